"""What tests of fetches share: outputs in a folder, a data port that serves them, and a network that breaks."""

from __future__ import annotations

import contextlib
import os
import queue
import random
import select
import socket
import threading
from collections.abc import Callable, Iterator
from pathlib import Path

from mrcore.errors import MrcoreError
from mrcore.net.certificates import Certificate
from mrcore.net.port_tls import dialler_context
from mrcore.storage.intermediate.runfile import BLOCK_SIZE, RunWriter
from mrcore.transfer.fetch_events import Input, Place, ReportLost
from mrcore.transfer.fetch_ledger import FileState
from mrcore.transfer.fetcher import Fetched, Fetcher
from mrcore.transfer.fetching import FetchPolicy
from mrcore.transfer.segment_server import SegmentServer

JOB = "means"
KEY = bytes(range(32))


class DataPort:
    """A server of outputs, and a reader's folder; a context manager that ends all and looks for what is left.

    Attributes:
        source, target: the folders.
        news: what the fetcher has told.
    """

    def __init__(self, folder: Path, certificate: Certificate | None = None) -> None:
        self.source = folder / "source"
        self.target = folder / "target"
        self.source.mkdir()
        self.target.mkdir()
        self._certificate = certificate
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port: int = self.listener.getsockname()[1]
        tls = (certificate.context, certificate.binding) if certificate else ()
        self.server = SegmentServer(self.listener, *tls)
        self.server.serve(JOB, KEY, os.fsencode(self.source))
        self.news: queue.SimpleQueue[Fetched | ReportLost | MrcoreError] = queue.SimpleQueue()

    def __enter__(self) -> DataPort:
        return self

    def __exit__(self, *error: object) -> None:
        self.server.close()
        assert [thread.name for thread in threading.enumerate() if thread.name.startswith(("data-port", "fetch"))] == []
        assert list(self.target.glob("*.part")) == []

    def write_run(self, name: str, size: int = 1000) -> Path:
        """Writes an output of two runs and four partitions, whose segments have ``size`` bytes that are no records."""
        rng = random.Random(name)
        with RunWriter(os.fsencode(self.source / name), 4, sync=False) as run:
            for partition in (0, 1, 2, 3) * 2:
                run.begin()
                for at in range(0, size, BLOCK_SIZE):
                    run.block(rng.randbytes(min(BLOCK_SIZE, size - at)))
                run.end(partition, 1)
        return self.source / name

    def fetcher(self, job: str = JOB, key: bytes = KEY, **options: object) -> Fetcher:
        """A fetcher into the target folder."""
        tls = dialler_context() if self._certificate else None
        return Fetcher(os.fsencode(self.target), job, key, self.news.put, tls=tls, **options)

    def wanted(self, name: str, partition: int, *ports: int, **known: object) -> Input:
        """The input that a worker wants, here or from other ports."""
        places = [Place(f"w{port}", (f"127.0.0.1:{port}",)) for port in ports or (self.port,)]
        return Input(name, partition, tuple(places), **known)  # type: ignore[arg-type]

    def told(self, count: int = 1) -> list[Fetched | ReportLost | MrcoreError]:
        """The next news."""
        return [self.news.get(timeout=30) for _ in range(count)]


@contextlib.contextmanager
def relay(port: int, *limits: int, then: Callable[[], object] = lambda: None) -> Iterator[tuple[int, list[int]]]:
    """A network to a port. Its first connections carry only so many bytes to the reader, the others all.

    Args:
        then: is called when a connection has carried its bytes; afterwards it is cut.

    Yields:
        Its port, and the bytes that each connection has carried.
    """
    listener = socket.create_server(("127.0.0.1", 0))
    carried = list[int]()
    left = list(limits)
    threads: list[threading.Thread] = []

    def carry(reader: socket.socket, number: int, limit: int) -> None:
        with reader, socket.create_connection(("127.0.0.1", port)) as server:
            while carried[number] < limit:
                for ready in select.select([reader, server], [], [])[0]:
                    data = ready.recv(min(1 << 16, limit - carried[number]))
                    if not data:
                        return
                    (server if ready is reader else reader).sendall(data)
                    carried[number] += len(data) if ready is server else 0
            then()

    def accept() -> None:
        with contextlib.suppress(OSError):
            while True:
                reader, _ = listener.accept()
                carried.append(0)
                how = reader, len(carried) - 1, left.pop(0) if left else 1 << 60
                threads.append(threading.Thread(target=_quietly, args=(carry, *how)))
                threads[-1].start()

    accepting = threading.Thread(target=accept)
    accepting.start()
    try:
        yield listener.getsockname()[1], carried
    finally:
        listener.shutdown(socket.SHUT_RDWR)
        accepting.join()
        listener.close()
        for thread in threads:
            thread.join()


def _quietly(work: Callable[..., None], *arguments: object) -> None:
    with contextlib.suppress(OSError):
        work(*arguments)


def is_unsettled(core: FetchPolicy) -> bool:
    """Whether the policy of fetches has a file that is neither stored nor lost."""
    return any(file.state in (FileState.WAITING, FileState.ASKED) for file in core._files.values())
