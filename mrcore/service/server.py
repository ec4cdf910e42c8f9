"""Runs the service on its own thread, with uvicorn, job monitoring and maintenance on one event loop."""

from __future__ import annotations

import asyncio
import contextlib
import gc
import logging
import os
import queue
import socket
import sqlite3
import ssl
import threading
import traceback
from typing import NamedTuple

import uvicorn

from mrcore.errors import InputError, MrcoreError, reason, shown
from mrcore.service.app import make_app
from mrcore.service.connections import BACKLOG, limited_protocol
from mrcore.service.database import NAME, Database, connect, error_of, repair
from mrcore.service.job_index import drop_damaged_rows
from mrcore.service.parts import Service
from mrcore.service.state_folder import lock_state, own_token, state_folder

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.service.settings import Settings

    _Ready = queue.SimpleQueue[asyncio.AbstractEventLoop | None]

CLOSE_S = 2
"""The grace period for requests in progress at shutdown."""
UNREAD_MS = 60_000
"""``TCP_USER_TIMEOUT``: the kernel closes a connection whose peer accepts no data for this long."""


class ListenOptions(NamedTuple):
    """Where the service listens.

    Attributes:
        listen: returns a listening socket, and its URL as seen from this machine.
        certificate, key: the TLS files, or None for plain HTTP.
    """

    listen: Callable[[], tuple[socket.socket, str]]
    certificate: str | None = None
    key: str | None = None


class HttpService:
    """A running service. It is thread-safe, and its jobs keep running after it is closed.

    Attributes:
        url: the service's URL as seen from this machine.
        code: a one-time code that signs a browser in as the service's own user.

    Raises:
        UsageError: another service has locked the state directory.
        MrcoreError: its files cannot be used, or it cannot listen.
    """

    def __init__(self, settings: Settings, listen_options: ListenOptions, note: Callable[[str], None]) -> None:
        self._note = note
        self._is_failing = False
        self.folder = state_folder()
        _check_tls(listen_options)
        with contextlib.ExitStack() as stack:
            try:
                stack.callback(os.close, lock := lock_state(self.folder))
                listening, self.url = listen_options.listen()
                stack.enter_context(listening)
                repair(self.folder, note)
                with contextlib.closing(connect(self.folder)) as db:
                    token = own_token(db, self.folder)
                    for identity in drop_damaged_rows(db):
                        note(f"queued job {identity} cannot run, because its database row is damaged: submit it again")
                database = stack.enter_context(contextlib.closing(Database(self.folder, self._fail)))
                self._service = Service(settings, self.folder, database, note)
                os.write(lock, self.url.encode())
            except (OSError, sqlite3.Error) as error:
                raise error_of(error, os.path.join(self.folder, NAME)) from error
            listening.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, UNREAD_MS)
            listening.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.code = self._service.access.new_code(token)
            self._start(listen_options, listening)
            self._stack = stack.pop_all()

    def _start(self, listen_options: ListenOptions, listening: socket.socket) -> None:
        """Starts the server thread and waits until its event loop is ready."""
        # unauthenticated peers could fill the log with warnings
        logging.getLogger("uvicorn.error").setLevel(logging.ERROR)
        self._server = uvicorn.Server(
            uvicorn.Config(
                make_app(self._service),
                http=limited_protocol(),
                ws="none",
                lifespan="off",
                interface="asgi3",
                log_config=None,
                access_log=False,
                proxy_headers=False,
                server_header=False,
                backlog=BACKLOG,
                timeout_graceful_shutdown=CLOSE_S,
                ssl_certfile=listen_options.certificate,
                ssl_keyfile=listen_options.key,
            )
        )
        ready: _Ready = queue.SimpleQueue()
        self._stop = asyncio.Event()
        self._thread = threading.Thread(target=self._run, args=(listening, ready), name="mrcore-http", daemon=True)
        self._thread.start()
        if (loop := ready.get()) is None:
            raise MrcoreError("the service failed to start: see the lines above")
        self._loop = loop
        gc.freeze()  # otherwise a full collection would scan all imported objects while a request waits

    @property
    def is_alive(self) -> bool:
        """Whether the service is working. It logs the cause and stops if its database is corrupt or deleted."""
        return self._thread.is_alive() and not self._is_failing

    def close(self) -> None:
        """Stops the service and releases its database, socket and state directory."""
        with contextlib.suppress(RuntimeError):  # the loop has ended
            self._loop.call_soon_threadsafe(self._stop.set)
        self._thread.join()
        self._stack.close()

    def _fail(self, cause: str) -> None:
        if not self._is_failing:
            self._is_failing = True
            self._note(f"the service is stopping: {cause}")

    def _run(self, listening: socket.socket, ready: _Ready) -> None:
        try:
            asyncio.run(self._serve(listening, ready))
        except Exception as error:  # a bug: with a component missing, the service would give wrong answers
            self._fail("".join(traceback.format_exception(error)))
        finally:
            ready.put(None)

    async def _serve(self, listening: socket.socket, ready: _Ready) -> None:
        """Restores jobs and streams, then serves HTTP and runs the background tasks until the service is closed."""
        service = self._service
        await service.watch.recover()
        await service.streams.restarts.recover()
        async with asyncio.TaskGroup() as group:
            group.create_task(self._server.serve([listening]))
            background_tasks = [group.create_task(service.watch.run()), group.create_task(service.upkeep.run())]
            background_tasks += [
                group.create_task(service.cluster.run()),
                group.create_task(service.streams.restarts.run()),
            ]
            ready.put(asyncio.get_running_loop())
            await self._stop.wait()
            service.changes.close()
            self._server.should_exit = True
            for task in background_tasks:
                task.cancel()


def _check_tls(listen_options: ListenOptions) -> None:
    if listen_options.certificate is not None:
        try:
            ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).load_cert_chain(
                listen_options.certificate, listen_options.key, password=""
            )
        except OSError as error:
            files = f"{shown(listen_options.certificate)} and {shown(listen_options.key or '')}"
            raise InputError(f"cannot use {files}: {reason(error)}: name PEM files without a password") from error
