"""The dead-letter file of a stream, which has a line of JSON for each row that was skipped.

::

    STATE/skipped.jsonl    the default dead-letter file
    STATE/skipped.path     holds the path of the dead-letter file, if the user chose another one
    STATE/skipped-N.tmp    the dead letters of worker N in the current epoch
    STATE/skipped.count    its size is the number of skipped rows, so that workers can enforce a shared limit

The dead letters of an epoch are appended before the epoch is written to the journal, and each starts with the IDs of
its stream and epoch. On startup, the stream can therefore remove trailing dead letters whose epoch is not in the
journal: their rows will be read again. Nothing depends on the size of the file, so the user may rotate, truncate or
delete it.

Dead letters for rows that a sink refuses are appended after their epoch is in the journal. They carry serial numbers,
by which recovery recognizes the uncommitted ones; see :mod:`mrcore.streaming.sinks.refused_rows`.
"""

from __future__ import annotations

import contextlib
import os
import re
from typing import Annotated, BinaryIO

import msgspec

from mrcore.errors import CorruptionError, OutputExistsError, shown
from mrcore.storage.filesystem.files import sync_directory, sync_file, writing
from mrcore.storage.filesystem.small_files import read_own_file, replace_file

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

NAME = b"skipped.jsonl"
REFUSALS = "refusals"
REFUSAL_LOG = r"refused-([0-9]{12})-([0-9]{1,9})"
LETTER_BYTES = 1 << 20
"""The maximum length of a line in the dead-letter file."""
_COUNT = b"skipped.count"
_PATH = b"skipped.path"


class SinkTotals(msgspec.Struct, frozen=True, array_like=True):
    """The persistent counts of the rows that one sink has received and refused.

    Attributes:
        settled_epoch: the last epoch whose refused rows were written as dead letters.
        counted_epoch: the last epoch that ``rows`` includes.
        rows, refused: the numbers of all rows and of refused rows in the current block of rows, for the refusal rate.
        earlier_rows, earlier_refused: the same two counts for the previous block.
    """

    settled_epoch: int = 0
    counted_epoch: int = 0
    rows: int = 0
    refused: int = 0
    earlier_rows: int = 0
    earlier_refused: int = 0


class RefusalTotals(msgspec.Struct, frozen=True):
    """The number of rows that all sinks have refused since the stream began, and the totals of each sink."""

    refused: Annotated[int, msgspec.Meta(ge=0, le=1 << 48)] = 0
    ends: dict[int, SinkTotals] = {}


def read_refusals(state: bytes) -> RefusalTotals:
    """Returns the totals of refused rows that are stored in the state directory ``state``."""
    return decode_refusals(state, read_own_file(os.path.join(state, REFUSALS.encode())))


def decode_refusals(state: bytes | str, text: bytes | None) -> RefusalTotals:
    """Parses the refusals file of a stream's state and returns its totals.

    Args:
        state: the location of the state, for error messages.
        text: the content of the file, or None if it does not exist because no row was refused yet.

    Raises:
        CorruptionError: the content is invalid.
    """
    try:
        return RefusalTotals() if text is None else msgspec.json.decode(text, type=RefusalTotals)
    except (msgspec.MsgspecError, UnicodeError, RecursionError) as error:
        raise CorruptionError(f"invalid file {REFUSALS!r} in {shown(state)}: {error}: restore the state") from None


def with_refused(counters: dict[str, int], refused: int) -> dict[str, int]:
    """Returns the journal's counters, with the rows that sinks refused added to ``records_skipped``."""
    return counters | {"records_skipped": counters.get("records_skipped", 0) + refused} if refused else counters


def path_of_letters(state: bytes) -> bytes:
    """Returns the path of the dead-letter file that a stream used in its latest run."""
    return read_own_file(os.path.join(state, _PATH)) or os.path.join(state, NAME)


def _spool_path(state: bytes, worker: int) -> bytes:
    return os.path.join(state, b"skipped-%d.tmp" % worker)


class LetterSpool:
    """Buffers a worker's dead letters in a file until the epoch ends. The file is opened on the first write."""

    def __init__(self, state: bytes, worker: int) -> None:
        self._path = _spool_path(state, worker)
        self._counter = os.path.join(state, _COUNT)
        self._file: BinaryIO | None = None

    def next_number(self) -> int:
        """Counts a skipped row across all workers and returns its 1-based number.

        The count is the size of a shared file. Appending a byte to it is atomic.
        """
        with writing(self._counter), open(self._counter, "ab", buffering=0) as file:
            file.write(b"\0")
            return file.tell()

    def add(self, letter: bytes) -> None:
        """Appends a dead letter, given as an encoded JSON object."""
        with writing(self._path):
            self._file = self._file or open(self._path, "ab")  # noqa: SIM115 - see close()
            self._file.write(letter + b"\n")

    def close(self) -> None:
        """Closes the spool file, so that :meth:`DeadLetters.append` can collect its dead letters."""
        if self._file is not None:
            file = self._file
            self._file = None
            with writing(self._path):
                file.close()


class DeadLetters:
    """Writes a stream's dead-letter file in the coordinator.

    Args:
        path: the path of the file, or None for the default in the state directory.
        stream: the ID of the stream.
        epoch, count: the last epoch in the journal, and the number of rows skipped up to its end.
        syncs: whether to fsync after each append.

    Raises:
        OutputExistsError: the file cannot be written.
    """

    def __init__(
        self, path: bytes | None, state: bytes, stream: str, epoch: int, count: int, *, syncs: bool = False
    ) -> None:
        self.path = path or os.path.join(state, NAME)
        self.count = count
        self.refused = read_refusals(state).refused  # rows refused by sinks, which ``count`` does not include
        self._reserved = self.refused  # the number of refused rows in the workers' shared count
        self._state = state
        self._start = b'{"stream":"%b","epoch":' % stream.encode()
        self._syncs = syncs
        self._is_synced = True
        self._workers = 0
        if path is not None:  # so that a wrong path fails at the start, and not at the first bad row
            if os.path.exists(path) and not os.path.isfile(path):
                raise OutputExistsError(f"not a regular file: {shown(path)}: choose a regular file for skipped rows")
            with writing(path):
                os.makedirs(os.path.dirname(path), exist_ok=True)
                open(path, "ab").close()
        if os.path.isfile(previous_path := path_of_letters(state)):
            with writing(previous_path), open(previous_path, "r+b") as file:
                self._truncate_uncommitted(file, epoch)
        if previous_path != self.path:
            replace_file(os.path.join(state, _PATH), path or b"")

    def _truncate_uncommitted(self, file: BinaryIO, epoch: int) -> None:
        """Removes uncommitted lines from the end of the dead-letter file.

        These are the lines of epochs after ``epoch``, and of rows that a sink refused after the last saved total.

        The file is scanned backwards, block by block. Its last line may be incomplete.
        """
        letter_prefix = re.compile(re.escape(self._start) + rb'([0-9]+),(?:"refusal":([0-9]+),)?')
        size = file.seek(0, os.SEEK_END)
        end = size
        while end:
            start = file.seek(max(0, end - LETTER_BYTES))
            lines = file.read(end - start).splitlines(keepends=True)
            for line in reversed(lines[1:] if start and len(lines) > 1 else lines):
                is_torn = not line.endswith(b"\n") and self._start.startswith(line[: len(self._start)])
                numbers = letter_prefix.match(line)
                if not is_torn and not (numbers and (int(numbers[1]) > epoch or int(numbers[2] or 0) > self.refused)):
                    break
                end -= len(line)
            else:
                continue
            break
        if end < size:
            file.truncate(end)

    def begin(self, workers: int, *, is_counted: bool) -> None:
        """Prepares for new workers, and removes the files that earlier workers left.

        Args:
            is_counted: whether the workers will call :meth:`LetterSpool.next_number`.
        """
        self.clear()
        self._workers = workers
        if is_counted:
            self.recount()

    def recount(self) -> None:
        """Resets the workers' shared count of skipped rows to the number of dead letters written.

        No worker may be reading input meanwhile.
        """
        self._reserved = self.refused
        path = os.path.join(self._state, _COUNT)
        with writing(path), open(path, "wb") as file:
            file.truncate(self.count + self.refused)

    def reserve(self, unsettled: int) -> int:
        """Adds rows that sinks have refused to the workers' shared count of skipped rows, and returns the new count.

        Args:
            unsettled: the number of refused rows that are not yet in the dead-letter file.
        """
        path = os.path.join(self._state, _COUNT)
        missing = self.refused + unsettled - self._reserved  # a retried commit reuses the earlier reservation
        with writing(path), open(path, "ab", buffering=0) as file:
            self._reserved += file.write(bytes(max(0, missing)))
            return file.tell() + min(0, missing)

    def clear(self) -> None:
        """Removes the workers' spool files and their shared count."""
        with writing(self._state):
            for name in os.listdir(self._state):
                if re.fullmatch(rb"skipped(-[0-9]+\.tmp|\.count)", name):
                    os.unlink(os.path.join(self._state, name))

    def append(self, epoch: int, count: int) -> None:
        """Appends the dead letters that the workers spooled during an epoch.

        Args:
            count: the total number of rows skipped up to the end of the epoch.
        """
        if count == self.count:
            return
        start = b"%b%d," % (self._start, epoch)
        with self._appending() as file:
            file.writelines(start + letter[1:] for letter in self.take_spooled())
        self.count = count
        self._is_synced = False
        if self._syncs:
            self.sync()

    def take_spooled(self) -> Iterator[bytes]:
        """Yields the lines of the workers' spool files, and deletes each file after reading it."""
        for path in [_spool_path(self._state, worker) for worker in range(self._workers)]:
            with writing(path), contextlib.suppress(FileNotFoundError):
                with open(path, "rb") as spool:
                    yield from spool
                os.unlink(path)

    def append_refused(self, epoch: int, letters: Iterable[bytes]) -> None:
        """Durably appends the JSON objects of refused rows. Must not run concurrently with another append."""
        serial = self.refused
        with self._appending() as file:
            for serial, letter in enumerate(letters, self.refused + 1):
                file.write(b'%b%d,"refusal":%d,%b\n' % (self._start, epoch, serial, letter[1:]))
            file.flush()
            os.fsync(file.fileno())
            sync_directory(os.path.dirname(self.path))
        self.refused = serial

    @contextlib.contextmanager
    def _appending(self) -> Iterator[BinaryIO]:
        """Opens the dead-letter file for appending, and terminates its last line if the newline is missing."""
        with writing(self.path), open(self.path, "a+b") as file:
            if file.tell() and os.pread(file.fileno(), 1, file.tell() - 1) != b"\n":
                file.write(b"\n")
            yield file

    def sync(self) -> None:
        """Makes the dead letters durable. Any thread may call this."""
        if not self._is_synced:
            self._is_synced = True
            with writing(self.path), contextlib.suppress(FileNotFoundError):  # the user may have moved it
                sync_file(self.path)
                sync_directory(os.path.dirname(self.path))
