"""RpcService: the JSON-RPC server of a node, with all methods."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from evmesh.node.rpc import (  # noqa: F401 - importing a module adds its methods to the tables
    consensus,
    debug,
    dev_accounts,
    dev_dump,
    dev_estimates,
    dev_mining,
    dev_more,
    dev_numbers,
    dev_shown,
    dev_state,
    dev_tokens,
    devnet,
    eth_blocks,
    eth_calls,
    eth_config,
    eth_fees,
    eth_fill,
    eth_logs,
    eth_simulate,
    eth_state,
    eth_transactions,
    net,
    other_rules,
    otterscan,
    replay,
    testing,
    trace,
    txpool,
)
from evmesh.node.rpc.api import Api, make_api
from evmesh.node.rpc.backend import Backend
from evmesh.node.rpc.dispatch import Dispatcher
from evmesh.node.rpc.errors import refused
from evmesh.node.rpc.methods import DEV_METHODS, METHODS, Method
from evmesh.node.rpc.node_metrics import RequestMetrics, register_node_metrics
from evmesh.node.rpc.older_blocks import OlderBlocks
from evmesh.node.rpc.server import RpcServer, ServerConfig
from evmesh.node.telemetry.metrics import Metrics

ALL_METHODS: Final[Mapping[str, Method]] = METHODS | DEV_METHODS


def make_dispatcher(api: Api, metrics: Metrics) -> Dispatcher:
    """Create a dispatcher with all methods and their metrics."""
    backend = api.backend
    pinned = backend.chain.pinned
    methods = ALL_METHODS
    if backend.ledger is not None:
        methods = dev_shown.over(methods)
        dev_shown.follow(api)
    if backend.chain.genesis.consensus.dev:
        methods = dev_estimates.over(dev_numbers.over(methods))
    if pinned is not None:
        methods = OlderBlocks(backend.chain).over(methods)
    return Dispatcher(
        api,
        methods,
        clock=backend.runtime.clock,
        log=backend.log,
        limits=backend.limits,
        observe=RequestMetrics(metrics).observe,
        prepare=api.pending.prepare,
        fetch=None if pinned is None else pinned.fetch,
    )


class RpcService(RpcServer):
    """The JSON-RPC server of a node."""

    def __init__(self, backend: Backend, config: ServerConfig, metrics: Metrics) -> None:
        self.api = make_api(backend)
        register_node_metrics(metrics, backend)
        dispatcher = make_dispatcher(self.api, metrics)
        other_site = refused(
            "a page of another site may not move accounts or state of this network; start it with --cors and the page's"
            " origin to allow that (evmesh anvil: --allow-origin)"
        )
        self.restricted = dispatcher.refusing(DEV_METHODS, other_site)
        super().__init__(self.api, config, backend.limits, dispatcher, self.restricted, metrics)

    async def stop(self) -> None:
        """Close the port and unsubscribe from the chain. May be called twice."""
        await super().stop()
        self.api.close()
