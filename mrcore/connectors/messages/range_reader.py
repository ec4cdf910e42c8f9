"""Reads ranges of offsets from a source of messages, for a batch job."""

from __future__ import annotations

import bisect
import contextlib
import time

from mrcore.connectors.messages.enumerator import call_source, list_partitions
from mrcore.connectors.messages.partition import checked_messages
from mrcore.connectors.source_reader import Messages, ReadStatus
from mrcore.errors import InputError, InputUnavailableError, Unavailable, local_fault, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Generator, Mapping

    from mrcore.connectors.source_reader import SourcePartition, SourceReader
    from mrcore.connectors.sources import StreamSource
    from mrcore.formats.discovery.message_ranges import MessageRange

POLL_S = 0.001
RETRY_S = 0.25
"""The pause behind a call that has raised :class:`mrcore.Unavailable`."""
SILENCE_S = 1.0
"""After so long without a message, the list of partitions has to show that the range is still there."""
_AGAIN = "run the job again, without resuming it"


class RangeReader:
    """What the tasks of a job get of a source. It is picklable.

    Args:
        patience_s: how long a read waits for the next message.
    """

    def __init__(self, source: StreamSource, patience_s: float) -> None:
        self._source = source
        self.patience_s = patience_s

    def read(
        self, whole: MessageRange, offsets: range, memory: int, check: Callable[[], None]
    ) -> Generator[Messages, None, None]:
        """Yields the messages at some offsets of a range.

        Each call has a reader of its own, since a reader goes on prefetching behind the last offset until it is closed.

        Args:
            check: is called while it waits, and raises to stop it.

        Raises:
            InputError: the messages are gone.
            InputUnavailableError: the server does not answer.
        """
        with contextlib.ExitStack() as stack:
            stack.callback(call_source, self._source, "close", self._source.close)
            cursor = _Cursor(self._source, whole, offsets, memory, stack)
            while cursor.offset < offsets.stop:
                if (messages := self._wait(cursor, check)) is not None:
                    yield messages

    def _wait(self, cursor: _Cursor, check: Callable[[], None]) -> Messages | None:
        """Returns the next messages; None: the range has no more."""
        began_s = time.monotonic()
        listed_s = began_s
        why = f"no message has arrived: {shown(cursor.url)}, offset {cursor.offset}: check the server"
        while True:
            pause_s = POLL_S
            try:
                answer = cursor.read()
                if isinstance(answer, Messages):
                    return answer
                if answer is not ReadStatus.PENDING or time.monotonic() - listed_s >= SILENCE_S:
                    cursor.check_position(answer)
                    listed_s = time.monotonic()
                    if answer is ReadStatus.AT_END:
                        return None
                    pause_s = RETRY_S if answer is ReadStatus.OUT_OF_RANGE else POLL_S
            except Unavailable as error:
                why = str(error)
                pause_s = RETRY_S
            if time.monotonic() - began_s >= self.patience_s:
                raise unavailable(why, self.patience_s)
            check()
            time.sleep(pause_s)


class _Cursor:
    """A reader of the source at the next offset of a range. ``stack`` closes it."""

    def __init__(
        self, source: StreamSource, whole: MessageRange, offsets: range, memory: int, stack: contextlib.ExitStack
    ) -> None:
        self._source = source
        self._whole = whole
        self._stop = offsets.stop
        self._memory = memory
        self._stack = stack
        self._reader: SourceReader | None = None
        self._is_assigned = False
        self.url = source.prefix + whole.name
        self.offset = offsets.start

    def read(self) -> Messages | ReadStatus:
        if self._reader is None:
            self._reader = call_source(self._source, "open_reader", lambda: self._source.open_reader(self._memory))
            self._stack.callback(call_source, self._reader, "close", self._reader.close)
        reader = self._reader
        if not self._is_assigned:
            call_source(reader, "assign", lambda: reader.assign(self._whole.name, self.offset))
            self._is_assigned = True
        answer = call_source(reader, "read", lambda: reader.read(self._whole.name))
        if isinstance(answer, ReadStatus):
            return answer
        messages = checked_messages(reader, answer, self.offset)
        if messages.next_offset == self.offset:
            return ReadStatus.PENDING
        self.offset = messages.next_offset
        if self.offset > self._stop:
            return messages.part(0, bisect.bisect_left(messages.offsets, self._stop))
        return messages

    def check_position(self, status: ReadStatus) -> None:
        """Raises InputError unless the partition still has the rest of the range."""
        now = listed_again(self._source, self._whole, self.url)
        partition = check_log(self._whole, self.url, now)
        if self.offset < partition.first:
            raise InputError(
                f"messages have expired: {shown(self.url)}: the job reads from offset {self.offset}, but it has "
                f"{_offsets_of(partition)}: keep messages longer, or begin later with start="
            )
        if status is ReadStatus.OUT_OF_RANGE:  # as after a change of its leader
            self._is_assigned = False
        elif status is ReadStatus.AT_END:  # the last offsets have no messages
            self.offset = self._stop


def listed_again(source: StreamSource, whole: MessageRange, url: str) -> dict[str, SourcePartition]:
    """Returns the partitions of a source, of which a job reads a range."""
    try:
        return list_partitions(source)
    except InputError as error:
        raise InputError(f"the job reads {_wanted(whole, url)}, which is gone: {error}") from None


def check_log(whole: MessageRange, url: str, listed: Mapping[str, SourcePartition]) -> SourcePartition:
    """Returns the partition of a range, or raises InputError if its offsets now mean other messages."""
    now = listed.get(url)
    wanted = f"the job reads {_wanted(whole, url)}"
    if now is None:
        raise InputError(f"{wanted}, but the source has only {len(listed):,} other partitions: restore it")
    if now.log_id != whole.log_id:
        raise InputError(
            f"a log was deleted and created again, or is on another server: {wanted} with ID {whole.log_id}, but its "
            f"ID is {now.log_id}, and it has {_offsets_of(now)}: {_AGAIN}"
        )
    if now.end < whole.end:
        raise InputError(f"a log was truncated or restored: {wanted}, but it has {_offsets_of(now)}: {_AGAIN}")
    return now


def unavailable(why: str, patience_s: float) -> InputUnavailableError:
    """Returns the error for an outage, after which a job can be resumed."""
    return local_fault(InputUnavailableError(f"gave up after {patience_s:.0f} s: {why}"))


def _wanted(whole: MessageRange, url: str) -> str:
    return f"offsets {whole.start} to {whole.end - 1} of {shown(url)}"


def _offsets_of(now: SourcePartition) -> str:
    return f"offsets {now.first} to {now.end - 1}" if now.end > now.first else f"no messages, and ends at {now.end}"
