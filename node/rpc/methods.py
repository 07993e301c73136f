"""The table of JSON-RPC methods: names, functions and the parsers of their parameters.

    @method("eth_getBalance")
    def get_balance(api: Api, address: Address, block: BlockId = Tag.LATEST) -> str: ...

A parameter's annotation selects its parser: ``Annotated[type, parser]``, or a type in SCALAR_PARSERS. A parameter
without a default is required. Clients may send null for a parameter with a default.
"""

from __future__ import annotations

import inspect
import sys
from collections.abc import Callable, Coroutine
from dataclasses import replace
from functools import cache, wraps
from inspect import iscoroutine
from types import NoneType
from typing import Annotated, Any, Final, TypeVar, cast, get_args, get_origin

from evmesh.node.primitives.frozen import frozen
from evmesh.node.rpc.errors import invalid_params
from evmesh.node.rpc.parameters import SCALAR_PARSERS, Parser, block_hash, parse

F = TypeVar("F", bound=Callable[..., Any])
T = TypeVar("T")
Json = dict[str, Any]

_REQUIRED: Final = inspect.Parameter.empty
_BY_NAME: Final = {"anvil_reorg": ("depth", "tx_block_pairs")}
"""The methods whose parameters can also come as an object, as alloy sends them, and the names in order."""


@frozen
class Parameter:
    """A parameter of a method."""

    name: str
    parser: Parser
    default: Any

    @property
    def is_required(self) -> bool:
        """Whether the parameter has no default."""
        return self.default is _REQUIRED


@frozen
class Method:
    """A method. ``function(api, *arguments)`` returns a JSON value, or a coroutine for one."""

    name: str
    function: Callable[..., Any]
    parameters: tuple[Parameter, ...]

    def bind(self, params: object) -> list[Any]:
        """Parse the request's ``params``. Raises RpcError(-32602) with geth's messages."""
        if params is None:
            params = []
        if not isinstance(params, list):
            if not isinstance(params, dict) or self.name not in _BY_NAME:
                raise invalid_params("non-array args")
            params = [params.get(name) for name in _BY_NAME[self.name]]
        parameters = self.parameters
        if len(params) > len(parameters):
            raise invalid_params(f"too many arguments, want at most {len(parameters)}")
        arguments = []
        for index, parameter in enumerate(parameters):
            value = params[index] if index < len(params) else None
            if value is not None:
                arguments.append(parse(parameter.parser, value, index))
            elif parameter.default is not _REQUIRED:
                arguments.append(parameter.default)
            else:
                raise invalid_params(f"missing value for required argument {index}")
        return arguments


async def awaited(result: T | Coroutine[Any, Any, T]) -> T:
    """Await a method's result if it is a coroutine. Methods that need not wait return their value directly."""
    return cast("T", await result if iscoroutine(result) else result)


class MethodTable(dict[str, Method]):
    """Methods by name."""

    def add(self, name: str, function: Callable[..., Any], parameters: tuple[Parameter, ...]) -> None:
        """Add a method."""
        assert name not in self, f"{name} is registered twice"
        self[name] = Method(name, function, parameters)

    def method(self, *names: str) -> Callable[[F], F]:
        """Decorator: register ``function(api, …)`` under each of ``names``."""

        def register(function: F) -> F:
            for name in names:
                self.add(name, function, _parameters(function))
            return function

        return register

    def cheat(self, name: str, *others: str) -> Callable[[F], F]:
        """Decorator for a method of two tools. ``anvil_name`` returns null, and ``hardhat_name`` true or the result.

        Libraries in typed languages refuse anything else. ``others`` return null, too.
        """

        def register(function: F) -> F:
            @wraps(function)
            async def run_for_hardhat(api: Any, *arguments: Any) -> Any:
                answer = await awaited(function(api, *arguments))
                return True if answer is None else answer

            @wraps(function)
            async def run_for_anvil(api: Any, *arguments: Any) -> None:
                await run_for_hardhat(api, *arguments)

            parameters = _parameters(function)
            self.add(f"hardhat_{name}", run_for_hardhat, parameters)
            for each in (f"anvil_{name}", *others):
                self.add(each, run_for_anvil, parameters)
            return function

        return register

    def block_method(self, by_number: str, by_hash: str) -> Callable[[F], F]:
        """Decorator for ``function(api, block, …)``: one method gets the block's number or tag, the other its hash."""

        def register(function: F) -> F:
            block, *others = parameters = _parameters(function)
            self.add(by_number, function, parameters)
            self.add(by_hash, function, (Parameter(block.name, block_hash, _REQUIRED), *others))
            return function

        return register

    def versions(self, name: str, *counts: int) -> Callable[[F], F]:
        """Decorator for ``function(api, version, …)``: the methods ``name`` with V1, V2, … after it.

        ``counts``: for each version the number of its parameters. The function gets None for all others.
        """

        def register(function: F) -> F:
            _, *parameters = _parameters(function)
            for version, count in enumerate(counts, 1):
                others = [None] * (len(parameters) - count)

                @wraps(function)
                def run(api: Any, *arguments: Any, version: int = version, others: list[None] = others) -> Any:
                    return function(api, version, *arguments, *others)

                self.add(f"{name}V{version}", run, tuple(parameters[:count]))
            return function

        return register

    def given(self, first: object) -> dict[str, Method]:
        """The same methods with ``first`` as the first argument of their functions, instead of the api."""

        def bound(function: Callable[..., Any]) -> Callable[..., Any]:
            return lambda api, *arguments: function(first, *arguments)

        return {name: replace(method, function=bound(method.function)) for name, method in self.items()}


METHODS: Final = MethodTable()
"""The methods of every node. Each module adds its own when service.py imports it."""
DEV_METHODS: Final = MethodTable()
"""The same for those that sign or change state on a development network. Pages of other sites may not call them."""

method, block_method = METHODS.method, METHODS.block_method
dev_method, cheat = DEV_METHODS.method, DEV_METHODS.cheat


def _parameters(function: Callable[..., Any]) -> tuple[Parameter, ...]:
    _, *parameters = inspect.signature(function).parameters.values()
    module = function.__module__
    return tuple(Parameter(each.name, _parser_for(module, each.annotation), each.default) for each in parameters)


@cache
def _parser_for(module: str, written: Any) -> Parser:
    """For an annotation in a module. Methods repeat a few, and ``get_type_hints`` would evaluate them each time."""
    annotation = eval(written, vars(sys.modules[module])) if isinstance(written, str) else written
    if NoneType in get_args(annotation):
        annotation = get_args(annotation)[0]
    return annotation.__metadata__[0] if get_origin(annotation) is Annotated else SCALAR_PARSERS[annotation]
