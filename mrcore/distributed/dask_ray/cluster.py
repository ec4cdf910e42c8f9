"""A temporary cluster for one job on the workers of Dask or Ray, with its coordinator in the driver's process.

One thread holds the connection to the engine and runs a relay for each node. The coordinator is the same as in ``mrcore
coordinator``, with a state directory that is deleted when the job ends. It listens only on loopback, and dials the
workers itself. Each run of a job gets new tokens.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import queue
import threading

from mrcore.base.notes import note
from mrcore.distributed.coordinator.server import ClusterServer, ServerOptions
from mrcore.distributed.dask_ray.nodes import NOTE_S, Nodes
from mrcore.distributed.dask_ray.pool import Secret
from mrcore.distributed.dask_ray.relay import Driver
from mrcore.distributed.driver.driver_job import Cluster
from mrcore.distributed.driver.driver_link import link_to_leader
from mrcore.errors import MrcoreError
from mrcore.net.addresses import Address, parse_addresses
from mrcore.net.port_tls import dialler_context
from mrcore.net.tokens import TokenSource, make_file
from mrcore.scheduler.records import LifeBegan
from mrcore.storage.filesystem.secret_files import read_secret
from mrcore.storage.intermediate.workdir import temporary

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.distributed.dask_ray.attempt_log import Handover
    from mrcore.distributed.dask_ray.pool import ForeignPool

_CLOSE_S = 15.0


class ForeignCluster:
    """A context manager that runs a coordinator in this process and an mrcore worker on each Dask or Ray node.

    Args:
        pool: the engine's workers. This object takes ownership of the pool.
        tmp: the directory in which the state directory is created.
        handover: identifies the run of a resumable job, or None if the job cannot be resumed.
        is_kept: returns whether the job can be resumed after the given error.

    Attributes:
        cluster: the connection settings with which a driver reaches the coordinator.
        notes: messages for the user, without duplicates.
    """

    def __init__(
        self,
        pool: ForeignPool,
        tmp: bytes,
        handover: Handover | None = None,
        is_kept: Callable[[BaseException], bool] = lambda error: False,
    ) -> None:
        pool.outlives_driver = handover is not None
        self._handover = handover
        self._is_resumable_after = is_kept
        self._pool = pool
        self._tmp = tmp
        self._stack = contextlib.ExitStack()
        self._ready: queue.SimpleQueue[MrcoreError | None] = queue.SimpleQueue()
        self._error: MrcoreError | None = None
        self.notes: list[str] = []
        self._shown_count = 0  # the number of notes already shown
        self._driver: Driver
        self._is_over = False
        self._cancel: Callable[[], object] = lambda: None
        self.cluster: Cluster

    def __enter__(self) -> ForeignCluster:
        with contextlib.ExitStack() as stack:
            state = stack.enter_context(temporary(self._tmp)).file("state")
            os.mkdir(state, 0o700)
            make_file(tokens := os.path.join(state, b"token"), replace=False)
            source = TokenSource(tokens)
            listening = (Address("127.0.0.1", 0),)
            server = ClusterServer(ServerOptions(state, listening, source, lambda text: None))
            stack.callback(server.close)
            # Start a new incarnation, so that attempt numbers differ from those of earlier runs.
            if self._handover is not None and self._handover.run:
                life = LifeBegan(self._handover.run + 1)
                server.loop.call(lambda: server.coordinator.scheduler.ledger.apply(life))
            detours = dict[str, str]()
            addresses = parse_addresses(server.addresses[0], 0)
            self.cluster = Cluster(link_to_leader(addresses, source), dialler_context(), detours=detours)
            token_text = Secret(read_secret(tokens).decode())
            self._driver = Driver(
                self._pool, server, source, token_text, detours, self._note, self._handover, threading.Event()
            )
            thread = threading.Thread(target=self._run, name="mrcore-engine", daemon=True)
            thread.start()
            stack.callback(thread.join, _CLOSE_S)
            stack.callback(self._stop)
            if (error := self._wait_until_ready()) is not None:
                raise error
            self._stack = stack.pop_all()
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, tb: object) -> None:
        # If a later run has taken over the job, keep the workers, because that run may not have reached them yet.
        is_fenced = isinstance(error, MrcoreError) and error._is_fenced
        if error is None or not (is_fenced or self._is_resumable_after(error)):
            self._driver.is_final.set()
        self._stack.close()

    def _wait_until_ready(self) -> MrcoreError | None:
        """Waits for startup to finish, and returns its error, if any.

        During a long wait it prints the notes itself, because no executor exists yet to show them.
        """
        while True:
            try:
                return self._ready.get(timeout=NOTE_S + 1)
            except queue.Empty:
                for text in self.take_notes():
                    note(text)

    def take_notes(self) -> list[str]:
        """Returns the notes that were added since the last call."""
        new_notes = self.notes[self._shown_count :]
        self._shown_count += len(new_notes)
        return new_notes

    def _note(self, text: str) -> None:
        if text not in self.notes:
            self.notes.append(text)

    def check(self) -> None:
        """Raises the error that stopped the thread that talks to Dask or Ray, if there is one."""
        if self._error is not None:
            raise self._error

    # ---- the thread of the pool -------------------------------------------------------------------

    def _run(self) -> None:
        try:
            asyncio.run(self._serve())
        except asyncio.CancelledError:
            pass  # the job has ended
        except BaseException as error:
            self._error = error if isinstance(error, MrcoreError) else MrcoreError(f"{self._pool.title}: {error}")
            self._ready.put(self._error)

    async def _serve(self) -> None:
        """Starts workers on the engine's nodes, signals readiness, and supervises them until cancelled."""
        loop = asyncio.get_running_loop()
        task = asyncio.current_task()
        nodes = Nodes(self._driver)
        assert task is not None
        self._cancel = lambda: loop.call_soon_threadsafe(task.cancel)
        if self._is_over:
            return
        try:
            await nodes.begin()
            self._ready.put(None)
            await nodes.supervise()
        finally:
            await nodes.close()

    def _stop(self) -> None:
        """Cancels the thread that talks to Dask or Ray, whatever state it is in. Called from another thread."""
        self._is_over = True
        with contextlib.suppress(RuntimeError):  # its event loop is already closed
            self._cancel()
