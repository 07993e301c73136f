"""The HTTP server of the page: its files, a stream of snapshots, the explorer, and the actions of the buttons.

    GET  /                   the page; its scripts and styles are next to it, all in memory
    GET  /api/stream         server-sent events: a snapshot after each look at the nodes
    GET  /api/snapshot       one snapshot
    GET  /api/explore/...    blocks, transactions, accounts, search (explorer.py)
    POST /                   JSON-RPC for tests in any language (cluster_methods.py)
    POST /api/action         start or end a fault (actions.py)
    POST /api/artifact       add a compiled contract for decoding
    POST /api/call, /send    call a contract's function, or send a transaction (calls.py)

The number of streams and of requests to nodes and the size of bodies are limited. While nobody watches, the nodes get
no requests.
"""

from __future__ import annotations

import asyncio
import contextlib
import html
import secrets
import socket
import sys
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from importlib import resources
from typing import Any, Final, TypeVar

import orjson
from aiohttp import web

from evmesh.network.client import NodeUnreachable
from evmesh.network.cluster.companion import COMPANION_PAGE, log_of
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.failures import BadInput, Failure, TimedOut
from evmesh.network.page.actions import Actions
from evmesh.network.page.calls import Calls
from evmesh.network.page.cluster_methods import ClusterMethods
from evmesh.network.page.explorer import Explorer, NotThere
from evmesh.network.page.guard import SECURITY_HEADERS, Guard
from evmesh.network.page.watch import Watch
from evmesh.network.say import say

STREAMS_MAX: Final = 16
QUESTIONS_MAX: Final = 4
"""The maximum number of requests that nodes answer at the same time."""
WAITING_MAX: Final = 32
"""The maximum number of waiting requests. Further ones are rejected."""
ACTIONS_MAX: Final = 3
BODY_BYTES_MAX: Final = 4 * 1024 * 1024
LOOK_SECONDS: Final = (0.25, 0.5)
"""The shortest and longest time between two looks. In between it is half the block time."""
HEARTBEAT_SECONDS: Final = 15.0
FRESH_SECONDS: Final = 2.0
"""A new viewer gets a snapshot at once if it is not older than this."""
SHUTDOWN_SECONDS: Final = 1.0
TOKEN_MARK: Final = b"{{token}}"
_TYPES: Final = {
    ".html": "text/html",
    ".css": "text/css",
    ".js": "text/javascript",
    ".svg": "image/svg+xml",
}

T = TypeVar("T")
Handler = Callable[[web.Request], Awaitable[web.StreamResponse]]


class PageServer:
    """The page of one network."""

    def __init__(self, run: RunDirectory, port: int) -> None:
        self._run = run
        self._port = port
        self._token = secrets.token_urlsafe(24)
        self._guard = Guard(port, self._token)
        self._watch = Watch(run)
        self._explorer = Explorer(run)
        self._calls = Calls(run, self._explorer)
        self._actions = Actions(run)
        self._methods = ClusterMethods(run, self._actions)
        block_seconds = run.network().block_time_ms / 1000
        self._pause = min(max(block_seconds / 2, LOOK_SECONDS[0]), LOOK_SECONDS[1])
        # separate threads, so that looks and buttons never wait for the explorer
        self._lookers = ThreadPoolExecutor(1, "look")
        self._answerers = ThreadPoolExecutor(QUESTIONS_MAX, "answer")
        self._doers = ThreadPoolExecutor(ACTIONS_MAX, "do")
        self._readers = ThreadPoolExecutor(1, "read")
        self._files = _load_files(self._token)
        self._snapshot = b""
        self._taken = -FRESH_SECONDS
        self._looked = asyncio.Condition()
        self._streams = 0
        self._doing = 0
        self._asking = 0
        self._runner: web.AppRunner | None = None
        self._looking: asyncio.Task[None] | None = None
        self._look_now: asyncio.Task[None] | None = None

    def application(self) -> web.Application:
        """The routes, with the checks of ``Guard``."""
        app = web.Application(middlewares=[self._check], client_max_size=BODY_BYTES_MAX)
        for path in self._files:
            app.router.add_get(path, self._file)
        app.router.add_get("/api/stream", self._stream)
        app.router.add_get("/api/snapshot", self._one_snapshot)
        app.router.add_get("/api/explore/{what}", self._explore)
        app.router.add_get("/api/explore/{what}/{which}", self._explore)
        app.router.add_post("/", self._call_method)
        app.router.add_post("/api/action", self._action)
        app.router.add_post("/api/artifact", self._posted(self._explorer.attach))
        app.router.add_post("/api/call", self._posted(self._calls.call))
        app.router.add_post("/api/send", self._posted(self._calls.send))
        return app

    async def start(self, listener: socket.socket) -> None:
        """Answer the connections to a socket that listens at the page's port."""
        self._runner = web.AppRunner(
            self.application(), access_log=None, handle_signals=False, shutdown_timeout=SHUTDOWN_SECONDS
        )
        await self._runner.setup()
        await web.SockSite(self._runner, listener).start()

    async def stop(self) -> None:
        """End all streams and stop listening."""
        for task in (self._looking, self._look_now):
            if task is not None:
                task.cancel()
        if self._runner is not None:
            await self._runner.cleanup()
        for pool in (self._lookers, self._answerers, self._doers, self._readers):
            pool.shutdown(wait=False, cancel_futures=True)
        self._watch.close()
        self._explorer.close()

    # ---- checks

    @web.middleware
    async def _check(self, request: web.Request, handler: Handler) -> web.StreamResponse:
        try:
            reason = self._guard.refusal(request.headers, page=request.path == "/")
            if not reason and request.method not in ("GET", "HEAD"):
                program = request.path == "/" and self._guard.is_program(request.headers)
                reason = self._guard.refusal_of_change(request.headers, request.content_type, program)
            response = _problem(403, reason) if reason else await handler(request)
        except web.HTTPException as error:
            response = _problem(error.status, error.reason)
        except BadInput as failure:
            response = _problem(400, failure.message, failure.hint)
        except TimedOut as failure:
            response = _problem(504, failure.message, failure.hint)
        except NodeUnreachable as failure:
            response = _problem(502, failure.message, failure.hint)
        except Failure as failure:
            response = _problem(409, failure.message, failure.hint)
        except Exception as error:  # details go to the log; the browser only learns that there was an error
            say(f"error: {request.method} {request.path}: {error!r}", sys.stderr)
            response = _problem(
                500, "internal error of the page's server", f"its log: {log_of(self._run, COMPANION_PAGE)}"
            )
        if not response.prepared:
            response.headers.update(SECURITY_HEADERS)
        return response

    # ---- files

    async def _file(self, request: web.Request) -> web.Response:
        if request.path == "/" and not self._streams:
            self._ensure_looking()  # start now, so that the nodes have answered when the scripts are loaded
        content, kind = self._files[request.path]
        return web.Response(body=content, content_type=kind, charset="utf-8")

    # ---- snapshots

    async def _stream(self, request: web.Request) -> web.StreamResponse:
        if self._streams >= STREAMS_MAX:
            return _problem(503, f"{STREAMS_MAX} browsers are already connected")
        response = web.StreamResponse(headers={**SECURITY_HEADERS, "Content-Type": "text/event-stream"})
        self._streams += 1
        try:
            await response.prepare(request)
            self._ensure_looking()
            loop = asyncio.get_running_loop()
            if self._snapshot and loop.time() - self._taken < FRESH_SECONDS:
                await response.write(b"data: " + self._snapshot + b"\n\n")
            while True:
                async with self._looked:
                    try:
                        await asyncio.wait_for(self._looked.wait(), HEARTBEAT_SECONDS)
                    except TimeoutError:
                        message = b": still here\n\n"
                    else:
                        message = b"data: " + self._snapshot + b"\n\n"
                # a slow viewer misses snapshots, but does not delay others; the next one has everything
                await response.write(message)
        except ConnectionError:  # the viewer has closed the page
            return response
        finally:
            self._streams -= 1

    async def _one_snapshot(self, request: web.Request) -> web.Response:
        if not self._snapshot or asyncio.get_running_loop().time() - self._taken > LOOK_SECONDS[0]:
            await self._look()
        return web.Response(body=self._snapshot, content_type="application/json")

    def _ensure_looking(self) -> None:
        if self._looking is None or self._looking.done():
            self._looking = asyncio.get_running_loop().create_task(self._look_on())

    async def _look_on(self) -> None:
        """Look at the nodes while somebody watches."""
        loop = asyncio.get_running_loop()
        reading: asyncio.Future[None] | None = None
        first = True
        while self._streams or first:
            first = False
            began = loop.time()
            try:
                await self._look()
            except (Failure, LookupError, ValueError, TypeError, AttributeError) as error:
                # invalid answers of a node must not end the page; try again
                say(f"cannot look: {error!r}", sys.stderr)
            if self._streams and (reading is None or reading.done()):
                reading = loop.run_in_executor(self._readers, self._explorer.read_on)
            async with self._looked:
                self._looked.notify_all()
            await asyncio.sleep(max(0.05, self._pause - (loop.time() - began)))

    async def _look(self) -> None:
        """Look at the nodes, or wait for the present look."""
        if self._look_now is None:
            self._look_now = asyncio.get_running_loop().create_task(self._look_once())
        await asyncio.shield(self._look_now)

    async def _look_once(self) -> None:
        loop = asyncio.get_running_loop()
        try:
            snapshot = await loop.run_in_executor(self._lookers, self._watch.look)
        finally:
            self._look_now = None
        self._snapshot = orjson.dumps(snapshot)
        self._taken = loop.time()

    # ---- requests and actions

    async def _explore(self, request: web.Request) -> web.Response:
        what, which = request.match_info["what"], request.match_info.get("which", "")
        asked = dict(request.query)
        try:
            return await self._answer(self._answerers, lambda: self._explorer.answer(what, which, asked))
        except (BadInput, NotThere) as failure:
            # status 200, because a search without results is no error in the browser's console
            return _problem(200, failure.message, failure.hint)

    async def _call_method(self, request: web.Request) -> web.Response:
        try:
            body = orjson.loads(await request.read())
        except ValueError:
            raise BadInput("the body is not JSON") from None
        return await self._do(lambda: self._methods.answer(body))

    async def _action(self, request: web.Request) -> web.Response:
        wanted = await _json_of(request)
        return await self._do(lambda: self._actions.do(wanted))

    async def _do(self, action: Callable[[], Any]) -> web.Response:
        if self._doing >= ACTIONS_MAX:
            return _problem(429, "too many actions at the same time", "wait until one of them has ended")
        self._doing += 1
        try:
            return await self._answer(self._doers, action)
        finally:
            self._doing -= 1
            self._taken = -FRESH_SECONDS  # the last snapshot is outdated

    def _posted(self, does: Callable[[dict[str, Any]], Any]) -> Handler:
        async def handle(request: web.Request) -> web.Response:
            wanted = await _json_of(request)
            return await self._answer(self._answerers, lambda: does(wanted))

        return handle

    async def _answer(self, pool: ThreadPoolExecutor, question: Callable[[], Any]) -> web.Response:
        if self._asking >= WAITING_MAX:
            return _problem(503, "too many requests are waiting")
        self._asking += 1
        try:
            found = await asyncio.get_running_loop().run_in_executor(pool, question)
        finally:
            self._asking -= 1
        return web.Response(body=orjson.dumps(found), content_type="application/json")


async def _json_of(request: web.Request) -> dict[str, Any]:
    with contextlib.suppress(ValueError):
        content = orjson.loads(await request.read())
        if isinstance(content, dict):
            return content
    raise BadInput("the body is not a JSON object")


def _problem(status: int, message: str, hint: str = "") -> web.Response:
    body = orjson.dumps({"error": message, "hint": hint})
    return web.Response(status=status, body=body, content_type="application/json", headers=dict(SECURITY_HEADERS))


def _load_files(token: str) -> dict[str, tuple[bytes, str]]:
    """The path, content and type of all files in ``static``. The server reads no other files."""
    files: dict[str, tuple[bytes, str]] = {}
    for entry in resources.files("evmesh.network.page").joinpath("static").iterdir():
        kind = _TYPES.get("." + entry.name.rpartition(".")[2])
        if kind is not None:
            files["/" + entry.name] = (entry.read_bytes(), kind)
    index = files.pop("/index.html")[0].replace(TOKEN_MARK, html.escape(token).encode())
    files["/"] = (index, "text/html")
    return files
