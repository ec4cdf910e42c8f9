"""Decompresses large inputs in a driver thread, while tasks read the decompressed pieces.

Each piece is a file in the work directory, which exists until its task finishes. The thread stays only a few pieces
ahead of the tasks. On an error it exits, and the waiting tasks decompress the input themselves
(:mod:`mrcore.engine.scan.unpacking`), so they hit the same error and report it as their own.
"""

from __future__ import annotations

import contextlib
import itertools
import os
import threading

from mrcore.engine.scan.pieces import Piece, PieceCutter, borders_of
from mrcore.engine.scan.unpacking import ASKED, LOCK, PREFIX, TEXT, name_of, stated_encoding
from mrcore.engine.spec import RowSource, TextSource
from mrcore.errors import BadRecordError, BudgetError, InputError
from mrcore.formats.codecs.compressed import HEAD_BYTES, packing_of
from mrcore.formats.codecs.decompression import planned_text, text_reader
from mrcore.formats.discovery.inputs import STREAM
from mrcore.storage.filesystem.files import open_above_stdio, write_atomically, writing
from mrcore.storage.filesystem.locks import lock_file
from mrcore.storage.inputs import streams
from mrcore.storage.inputs.mapped import open_input

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from mrcore.engine.spec import Span, TaskSpec
    from mrcore.formats.codecs.decompression import ReadInto
    from mrcore.storage.intermediate.budget import DiskBudget

STALL_TIMEOUT_S = 1.0
"""If no task finishes for this many seconds and a task is waiting for a piece, one extra piece is written."""


class _StoppedError(Exception):
    """Stops the decompression thread because the step has ended."""


class Unpacker:
    """A context manager that decompresses a step's inputs into one piece per task, in a background thread.

    Args:
        specs: the step's tasks, in order.
        folder: the job's work directory.
        disk: the disk budget that the pieces count against.
        ahead: the number of pieces that may exist at a time.
    """

    def __init__(self, specs: Iterable[TaskSpec], folder: bytes, disk: DiskBudget, ahead: int) -> None:
        self._specs = [spec for spec in specs if _is_piece(spec)]
        self._folder = folder
        self._disk = disk
        self._ahead = ahead
        self._changed = threading.Condition()  # guards the attributes below
        self._done: set[int] = set()  # the finished tasks
        self._piece_sizes: dict[int, int] = {}  # task -> size of its piece on disk
        self._is_over = False
        self._error: Exception | None = None
        self._has_streams = any(spec.spans[0].packing == STREAM for spec in self._specs)
        self._lock = -1
        self._thread = threading.Thread(target=self._run, name="mrcore-unpacker", daemon=True)

    def __enter__(self) -> Unpacker:
        if self._specs:
            self._clear()
            with writing(self._folder):
                self._lock = open_above_stdio(os.path.join(self._folder, LOCK), os.O_RDWR | os.O_CREAT)
                lock_file(self._lock, wait=True)
            self._thread.start()
        return self

    def __exit__(self, *error: object) -> None:
        if self._specs:
            with self._changed:
                self._is_over = True
                self._changed.notify_all()
            self._thread.join()
            self._clear()
            self._disk.give(sum(self._piece_sizes.values()))
            # A task whose piece of a pipe is missing does not know the cause, so raise the thread's error instead. A
            # task that found a malformed row did get its piece, so its error is earlier in the input than the thread's.
            lacks_piece = isinstance(error[1], InputError) and not isinstance(error[1], BadRecordError)
            if lacks_piece and self._has_streams and self._error is not None:
                raise self._error

    def release(self, task: int) -> None:
        """Marks a task as done, and deletes the decompressed piece of input that was written for it."""
        with self._changed:
            self._done.add(task)
            size = self._piece_sizes.pop(task, None)
            if size is not None:
                self._empty(next(spec for spec in self._specs if spec.task == task))
                self._disk.give(size)
            self._changed.notify_all()

    def _empty(self, spec: TaskSpec) -> None:
        """Deletes a task's decompressed input, leaving an empty marker to show that it will not be written again."""
        path = self._path(spec)
        write_atomically(path, b"", sync=False)
        os.unlink(path + TEXT)

    def _clear(self) -> None:
        """Removes all pieces and their marker files from the work directory."""
        for name in os.listdir(self._folder):
            if name.startswith(PREFIX):
                with contextlib.suppress(FileNotFoundError):
                    os.unlink(os.path.join(self._folder, name))

    def _path(self, spec: TaskSpec) -> bytes:
        source = spec.source
        assert isinstance(source, TextSource | RowSource)
        return os.path.join(self._folder, name_of(source.spans[0], source))

    # ---- the thread ---------------------------------------------------------------------------

    def _run(self) -> None:
        """Decompresses all inputs in order; the body of the thread."""
        try:
            for _, specs in itertools.groupby(self._specs, lambda spec: spec.spans[0].path):
                self._unpack(list(specs))
        except _StoppedError:  # the step ended before all pieces were written
            pass
        # Tasks waiting for a piece of a file will decompress it themselves and report the error.
        except Exception as error:
            self._error = error
        finally:
            os.close(self._lock)  # releasing the lock signals to waiting tasks that no more pieces will come

    def _unpack(self, specs: Sequence[TaskSpec]) -> None:
        """Decompresses one input into a file (a piece) for each of the given tasks, in order."""
        source = specs[0].source
        span = specs[0].spans[0]
        assert isinstance(source, TextSource | RowSource)
        with self._open(span, stated_encoding(source)) as read:
            cutter = PieceCutter(read, borders_of(source, span.path), self._reserve_disk)
            for spec in specs:
                self._wait()
                self._reserved_bytes = 0
                path = self._path(spec)
                fd = open_above_stdio(path + TEXT, os.O_RDWR | os.O_CREAT | os.O_TRUNC)
                try:
                    piece = cutter.write(fd, spec.spans[0].piece[1])  # type: ignore[index]  # it is a piece
                except BaseException:
                    self._disk.give(self._reserved_bytes)
                    raise
                finally:
                    os.close(fd)
                self._publish(spec, path, piece)

    @contextlib.contextmanager
    def _open(self, span: Span, encoding: str) -> Iterator[ReadInto]:
        """Opens a file or pipe, and yields a function that reads its decompressed text."""
        if span.packing != STREAM:
            with open_input(span.path, span.state) as fd:
                yield planned_text(fd, span, encoding)
            return
        stream = streams.take(span.path)
        with contextlib.closing(stream):

            def read(view: memoryview) -> int:
                while not stream.is_ready(STALL_TIMEOUT_S / 10):
                    self._raise_if_stopped()
                return stream.readinto(view)

            packing = "" if span.raw else packing_of(span.path, stream.head[:HEAD_BYTES])
            yield text_reader(read, packing, span.path, encoding)

    def _raise_if_stopped(self) -> None:
        if self._is_over:
            raise _StoppedError

    def _publish(self, spec: TaskSpec, path: bytes, piece: Piece) -> None:
        """Makes a decompressed piece of input visible to its task, or discards it if the task is already done."""
        with self._changed:
            if spec.task in self._done:  # an earlier run of the job completed the task
                os.unlink(path + TEXT)
                self._disk.give(self._reserved_bytes)
            else:
                self._piece_sizes[spec.task] = self._reserved_bytes
                write_atomically(path, piece.encode(), sync=False)

    def _wait(self) -> None:
        """Blocks while the maximum number of decompressed pieces is on disk.

        Returns early if no task finishes for ``STALL_TIMEOUT_S`` while a task waits for a piece that is not written
        yet.
        """
        with self._changed:
            while len(self._piece_sizes) >= self._ahead and not self._is_over:
                if not self._changed.wait(STALL_TIMEOUT_S) and self._has_waiting_task():
                    break

    def _has_waiting_task(self) -> bool:
        """Whether a task waits for a piece of decompressed input that is not written yet."""
        requests = [name for name in os.listdir(self._folder) if name.startswith(PREFIX) and name.endswith(ASKED)]
        return not all(os.path.lexists(os.path.join(self._folder, name.removesuffix(ASKED))) for name in requests)

    def _reserve_disk(self, size: int) -> None:
        """Reserves ``size`` bytes of the disk budget, waiting for tasks to release their pieces if necessary."""
        with self._changed:  # unless a task is waiting, leave a quarter of the budget for task outputs
            limit = self._disk.limit
            while limit and self._piece_sizes and not self._is_over and 4 * (self._disk.held + size) > 3 * limit:
                if not self._changed.wait(STALL_TIMEOUT_S / 10) and self._has_waiting_task():
                    break
        waited = 0.0
        while True:
            self._raise_if_stopped()
            try:
                self._reserved_bytes += self._disk.take(size, self._folder) if size else 0
                return
            except BudgetError:
                with self._changed:
                    if not self._piece_sizes or (waited > 3 * STALL_TIMEOUT_S and self._has_waiting_task()):
                        raise  # avoid a deadlock: the tasks that could free space may be waiting for this piece
                    waited = 0.0 if self._changed.wait(STALL_TIMEOUT_S) else waited + STALL_TIMEOUT_S


def _is_piece(spec: TaskSpec) -> bool:
    """Whether a task reads a piece of input that the driver has to decompress for it."""
    source = spec.source
    return isinstance(source, TextSource | RowSource) and bool(source.spans) and source.spans[0].needs_unpacker
