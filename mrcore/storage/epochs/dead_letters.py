"""The dead-letter file of a stream, which has a line of JSON for each row that was skipped.

::

    STATE/skipped.jsonl    the file, unless the user names another one
    STATE/skipped.path     the path of that other one
    STATE/skipped-N.tmp    the letters of worker N in the epoch at work
    STATE/skipped.count    its size is the number of rows that were skipped: workers share a limit through it

The letters of an epoch are appended before the journal gets the epoch, and each begins with the ids of stream and
epoch. So a start finds at the end of the file those that the journal does not have, and removes them: their rows are
read again. Nothing depends on the size of the file, so the user may rotate, empty or delete it.

The letters of rows that sinks refuse come after the journal has their epoch. They have serial numbers for the same
purpose; see :mod:`mrcore.streaming.sinks.refused_rows`.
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
"""No line is longer."""
_COUNT = b"skipped.count"
_PATH = b"skipped.path"


class SinkTotals(msgspec.Struct, frozen=True, array_like=True):
    """What a stream remembers of a sink's refusals.

    Attributes:
        settled_epoch: the last epoch whose refused rows have become letters.
        counted_epoch: the last epoch that ``rows`` includes.
        rows, refused, earlier_rows, earlier_refused: what a rate counts, in the present and the previous block of rows.
    """

    settled_epoch: int = 0
    counted_epoch: int = 0
    rows: int = 0
    refused: int = 0
    earlier_rows: int = 0
    earlier_refused: int = 0


class RefusalTotals(msgspec.Struct, frozen=True):
    """How many rows all sinks have refused since the stream began, and the totals of each end."""

    refused: Annotated[int, msgspec.Meta(ge=0, le=1 << 48)] = 0
    ends: dict[int, SinkTotals] = {}


def read_refusals(state: bytes) -> RefusalTotals:
    """Returns the totals in the folder of a state."""
    return decode_refusals(state, read_own_file(os.path.join(state, REFUSALS.encode())))


def decode_refusals(state: bytes | str, text: bytes | None) -> RefusalTotals:
    """Returns the totals of a state, which has no text before the first refusal; or raises CorruptionError."""
    try:
        return RefusalTotals() if text is None else msgspec.json.decode(text, type=RefusalTotals)
    except (msgspec.MsgspecError, UnicodeError, RecursionError) as error:
        raise CorruptionError(f"invalid file {REFUSALS!r} in {shown(state)}: {error}: restore the state") from None


def with_refused(counters: dict[str, int], refused: int) -> dict[str, int]:
    """Returns the counters of a journal, plus the rows that sinks have refused."""
    return counters | {"records_skipped": counters.get("records_skipped", 0) + refused} if refused else counters


def path_of_letters(state: bytes) -> bytes:
    """Returns the dead-letter file that a stream had when it was started last."""
    return read_own_file(os.path.join(state, _PATH)) or os.path.join(state, NAME)


def _spool_path(state: bytes, worker: int) -> bytes:
    return os.path.join(state, b"skipped-%d.tmp" % worker)


class LetterSpool:
    """Where a worker keeps letters until the end of the epoch. It opens no file before the first one."""

    def __init__(self, state: bytes, worker: int) -> None:
        self._path = _spool_path(state, worker)
        self._counter = os.path.join(state, _COUNT)
        self._file: BinaryIO | None = None

    def next_number(self) -> int:
        """Counts a row for the whole stream, and returns its number, from 1 on. An append is atomic."""
        with writing(self._counter), open(self._counter, "ab", buffering=0) as file:
            file.write(b"\0")
            return file.tell()

    def add(self, letter: bytes) -> None:
        """Takes an object of JSON."""
        with writing(self._path):
            self._file = self._file or open(self._path, "ab")  # noqa: SIM115 - see close()
            self._file.write(letter + b"\n")

    def close(self) -> None:
        """Leaves the letters to :meth:`DeadLetters.append`."""
        if self._file is not None:
            file = self._file
            self._file = None
            with writing(self._path):
                file.close()


class DeadLetters:
    """The file, as the coordinator writes it.

    Args:
        path: None: the default.
        stream: id of the stream.
        epoch, count: the last epoch of the journal, and how many rows were skipped up to there.
        syncs: whether letters are durable at once.

    Raises:
        OutputExistsError: the file cannot be written.
    """

    def __init__(
        self, path: bytes | None, state: bytes, stream: str, epoch: int, count: int, *, syncs: bool = False
    ) -> None:
        self.path = path or os.path.join(state, NAME)
        self.count = count
        self.refused = read_refusals(state).refused  # the rows of sinks, which ``count`` does not include
        self._reserved = self.refused  # how many of these the workers' shared count includes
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
        if os.path.isfile(before := path_of_letters(state)):
            with writing(before), open(before, "r+b") as file:
                self._remove_behind(file, epoch)
        if before != self.path:
            replace_file(os.path.join(state, _PATH), path or b"")

    def _remove_behind(self, file: BinaryIO, epoch: int) -> None:
        """Removes the letters of later epochs and of unsettled refusals, the last of which may be incomplete."""
        ours = re.compile(re.escape(self._start) + rb'([0-9]+),(?:"refusal":([0-9]+),)?')
        size = file.seek(0, os.SEEK_END)
        end = size
        while end:
            start = file.seek(max(0, end - LETTER_BYTES))
            lines = file.read(end - start).splitlines(keepends=True)
            for line in reversed(lines[1:] if start and len(lines) > 1 else lines):
                is_torn = not line.endswith(b"\n") and self._start.startswith(line[: len(self._start)])
                numbers = ours.match(line)
                if not is_torn and not (numbers and (int(numbers[1]) > epoch or int(numbers[2] or 0) > self.refused)):
                    break
                end -= len(line)
            else:
                continue
            break
        if end < size:
            file.truncate(end)

    def begin(self, workers: int, *, is_counted: bool) -> None:
        """Prepares for new workers, and drops what earlier ones have left.

        Args:
            is_counted: whether they will call :meth:`LetterSpool.next_number`.
        """
        self.clear()
        self._workers = workers
        if is_counted:
            self.recount()

    def recount(self) -> None:
        """Sets the shared count to the number of letters, while no worker reads."""
        self._reserved = self.refused
        path = os.path.join(self._state, _COUNT)
        with writing(path), open(path, "wb") as file:
            file.truncate(self.count + self.refused)

    def reserve(self, unsettled: int) -> int:
        """Adds the refused rows that have no letters yet to the workers' shared count, and returns that count."""
        path = os.path.join(self._state, _COUNT)
        missing = self.refused + unsettled - self._reserved  # a repeated commit reuses what the last one has reserved
        with writing(path), open(path, "ab", buffering=0) as file:
            self._reserved += file.write(bytes(max(0, missing)))
            return file.tell() + min(0, missing)

    def clear(self) -> None:
        """Removes the files of workers."""
        with writing(self._state):
            for name in os.listdir(self._state):
                if re.fullmatch(rb"skipped(-[0-9]+\.tmp|\.count)", name):
                    os.unlink(os.path.join(self._state, name))

    def append(self, epoch: int, count: int) -> None:
        """Appends the letters that the workers have of an epoch.

        Args:
            count: how many rows were skipped up to its end.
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
        """Yields the lines of the workers' files, and removes these."""
        for path in [_spool_path(self._state, worker) for worker in range(self._workers)]:
            with writing(path), contextlib.suppress(FileNotFoundError):
                with open(path, "rb") as spool:
                    yield from spool
                os.unlink(path)

    def append_refused(self, epoch: int, letters: Iterable[bytes]) -> None:
        """Durably appends the JSON objects of refused rows. The call must not overlap another one that appends."""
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
        with writing(self.path), open(self.path, "a+b") as file:
            if file.tell() and os.pread(file.fileno(), 1, file.tell() - 1) != b"\n":
                file.write(b"\n")
            yield file

    def sync(self) -> None:
        """Makes the letters durable. Any thread may call this."""
        if not self._is_synced:
            self._is_synced = True
            with writing(self.path), contextlib.suppress(FileNotFoundError):  # the user may have moved it
                sync_file(self.path)
                sync_directory(os.path.dirname(self.path))
