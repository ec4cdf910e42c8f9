"""Lists the partitions of a source of messages for a stream: new ones, their ends, and logs that were replaced."""

from __future__ import annotations

import threading
from typing import Any, NamedTuple

from mrcore.base.notes import note
from mrcore.connectors.messages.positions import is_below, offset_position
from mrcore.connectors.outages import FIRST_CONTACT_S
from mrcore.connectors.partitions import PartitionEnumerator
from mrcore.connectors.source_reader import SourcePartition
from mrcore.errors import InputError, MrcoreError, Unavailable, UsageError, UserCodeError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.connectors.files.cut import Cut
    from mrcore.connectors.partitions import EnumeratorPlace
    from mrcore.connectors.sources import StreamSource
    from mrcore.storage.epochs.epoch_records import FutureRows, PartitionCut, Snapshot

PARTITIONS_PER_SKIP = 32
SKIPS_MAX = 4
"""How many listings in a row are left out while all partitions are silent."""
LIST_S = 1.0
CLOSE_S = 3.0
"""How long a stream that ends waits for a call to the source that is under way."""


class Listed(NamedTuple):
    """The handle of a partition, and the message that says what has changed.

    Attributes:
        url: its name in the journal.
        partition: ``start`` is where to begin, unless the journal knows better.
        drain_end: nothing from this offset on is read; None: the stream is not drained.
        skips_gaps: whether to go on behind messages that are gone.
    """

    url: str
    partition: SourcePartition
    drain_end: int | None
    skips_gaps: bool


class Outage(NamedTuple):
    """A worker's note: it waits for a server, and this is the error; empty: it no longer waits."""

    error: str


class Jumped(NamedTuple):
    """A worker's note: it has gone on behind a gap."""


def list_partitions(source: StreamSource) -> dict[str, SourcePartition]:
    """Returns the partitions of a source by their URLs.

    Raises:
        MrcoreError: it has failed, or has broken its contract.
    """
    found: dict[str, SourcePartition] = {}
    for partition in call_source(source, "partitions", lambda: list(source.partitions())):
        is_sound = isinstance(partition, SourcePartition) and isinstance(partition.name, str) and partition.name
        if not is_sound or not partition.first <= partition.end or source.prefix + partition.name in found:
            raise UsageError(
                f"{type(source).__name__}.partitions() returned {partition!r}: return a mr.SourcePartition for each, "
                "with a name of its own and first <= end"
            )
        found[source.prefix + partition.name] = partition
    return found


def call_source(source: object, method: str, call: Callable[[], Any]) -> Any:
    """Returns the result of a call to a source or its reader, whose exceptions become errors of ours."""
    try:
        return call()
    except (MrcoreError, MemoryError):
        raise
    except Exception as error:
        raise failure_of(source, method, error) from error


def failure_of(source: object, method: str, error: Exception) -> UserCodeError:
    """Returns our error for an exception of a source or its reader."""
    import traceback

    failure = UserCodeError(
        f"{type(error).__name__}: {error}: in {type(source).__name__}.{method}(): mend it, or raise mr.Unavailable "
        "there to have the call repeated"
    )
    failure.user_traceback = "".join(traceback.format_exception(error))
    return failure


class MessageEnumerator(PartitionEnumerator):
    """See :class:`mrcore.connectors.partitions.PartitionEnumerator`. A thread makes its repeated calls to the source.

    Raises:
        MrcoreError: the partitions cannot be listed.
    """

    def __init__(self, source: StreamSource, place: EnumeratorPlace) -> None:
        self._source = source
        self._name = ", ".join(source.inputs)
        self._outages = place.outages
        self._skips_gaps = place.on_gap == "skip"
        self._calling = threading.Lock()  # the source gets one call at a time
        self._senders: dict[str, Callable[[Listed], None]] = {}  # of the partitions that workers have
        self._log_ids: dict[str, str] = {}  # as workers know them
        self._starts: dict[str, int] = {}  # of those that look() has returned
        self._drain_ends: dict[str, int] | None = None
        self._skips_left = 0  # how many refreshes need no offsets
        self._has_looked = False
        self._has_jumped = False
        self._failure: BaseException | None = None
        self._unsent: dict[str, int] | None = None  # offsets of the last checkpoint
        self._is_closed = threading.Event()
        try:
            patience_s = FIRST_CONTACT_S if place.is_first_start else float("inf")
            self._listed = self._outages.retry(self._name, self._list, patience_s)
        except BaseException:
            source.close()
            raise
        self._first_listed = self._listed
        self._looked_at: object = None
        self._thread = threading.Thread(target=self._keep_listing, name="mrcore-source", daemon=True)
        self._thread.start()

    def _list(self) -> dict[str, SourcePartition]:
        with self._calling:
            return list_partitions(self._source)

    def _refresh(self) -> None:
        """Lists the partitions. Offsets of many silent ones cost much, so between listings Kafka gives only IDs."""
        if self._skips_left and hasattr(self._source, "topic_ids_by_partition"):
            self._skips_left -= 1
            with self._calling:
                log_ids = self._source.topic_ids_by_partition()
            if log_ids == {partition.name: partition.log_id for partition in self._listed.values()}:
                return
        listed = self._list()
        self._skips_left = min(SKIPS_MAX, len(listed) // PARTITIONS_PER_SKIP) if listed == self._listed else 0
        self._listed = listed

    def _keep_listing(self) -> None:
        try:
            while not self._is_closed.wait(LIST_S):
                try:
                    self._refresh()
                    self._outages.note_up(self._name)
                    self._tell_offsets()
                except (Unavailable, InputError) as error:
                    if isinstance(error, InputError) and not self._skips_gaps:
                        raise
                    self._outages.note_down(self._name, error)  # a deleted topic may be created again
        except BaseException as error:
            self._failure = error

    def _tell_offsets(self) -> None:
        with self._calling:
            offsets = self._unsent
            if offsets is not None:
                call_source(self._source, "checkpointed", lambda: self._source.checkpointed(offsets))
                self._unsent = None if self._unsent is offsets else self._unsent

    # ---- partitions

    def check(self) -> None:
        if self._failure is not None:
            raise self._failure

    def clear(self) -> bool:
        return self._listed is not self._looked_at

    def look(self, now_s: float) -> Sequence[str]:
        listed = self._listed
        self._looked_at = listed
        for url, log_id in self._log_ids.items():
            if self._find(url, listed).log_id != log_id:
                self._senders[url](self._handle(url, listed))
        # Only the partitions with which an input begins start late. Else messages would be skipped silently.
        inputs = () if self._has_looked else self._source.inputs
        new_inputs = [one for one in inputs if not any(is_below(url, [one]) for url in self._senders)]
        new = [url for url in listed if url not in self._senders and url not in self._starts]
        for url in new:
            begun = self._first_listed.get(url) if is_below(url, new_inputs) else None
            self._starts[url] = listed[url].first if begun is None or begun.start is None else begun.start
        self._has_looked = True
        return new

    def _find(self, url: str, listed: dict[str, SourcePartition]) -> SourcePartition:
        if url not in listed:
            raise InputError(
                f"the stream has read {shown(url)}, but the source has only {len(listed):,} other partitions: restore "
                "it, or start over with a new state and output. If an upgrade removes it, first start the old program "
                "once more, and stop it"
            )
        return listed[url]

    def hand_over(self, name: str, send: Callable[[Any], None], *, is_remote: bool) -> Listed:
        handle = self._handle(name, self._listed)
        self._senders[name] = send
        return handle

    def _handle(self, url: str, listed: dict[str, SourcePartition]) -> Listed:
        partition = self._find(url, listed)._replace(start=self._starts.get(url))
        self._log_ids[url] = partition.log_id
        drain_end = None if self._drain_ends is None else self._drain_ends.get(url, partition.first)
        return Listed(url, partition, drain_end, self._skips_gaps)

    def finish(self) -> None:
        if self._drain_ends is not None:
            return
        listed = self._outages.retry(self._name, self._list)
        self._listed = listed
        self._drain_ends = {url: partition.end for url, partition in listed.items()}
        for url, send in self._senders.items():
            send(self._handle(url, listed))

    def take(self, worker: int, note: Outage | Jumped) -> bool:
        name = f"{self._name} in worker {worker}"
        if isinstance(note, Jumped):
            self._has_jumped = True
        elif note.error:
            self._outages.note_down(name, Unavailable(note.error))
        else:
            self._outages.note_up(name)
        return True

    def wants_snapshot(self) -> bool:
        has_jumped = self._has_jumped
        self._has_jumped = False
        return has_jumped

    # ---- offsets

    def lag(self, cut: PartitionCut) -> int | None:
        position = offset_position(cut.position)
        partition = self._listed.get(cut.name)
        if position is None or partition is None:
            return None
        return max(0, partition.end - position.offset)

    def cut(self, epoch: int, positions: Sequence[tuple[str, bytes]], future: Sequence[FutureRows]) -> Cut:
        from xxhash import xxh3_64_intdigest

        from mrcore.connectors.files.cut import Cut
        from mrcore.formats.discovery.message_ranges import MessageRange, SourceRanges

        ranges = []
        for url, encoded in positions:
            if (position := offset_position(encoded)) is None:
                continue
            start = position.start
            if (now := self._listed.get(url)) is not None and now.log_id == position.log_id:
                start = max(start, now.first)  # like files that were deleted, expired messages are not part of a cut
            name = url.removeprefix(self._source.prefix)
            ranges.append(MessageRange(0, name, position.log_id, min(start, position.offset), position.offset))
        keys = {(xxh3_64_intdigest(url.encode()), 0) for url, _ in positions}
        dated = tuple([rows for rows in future if rows.file in keys])
        return Cut(epoch, (), future=dated, messages=(SourceRanges(tuple(self._source.inputs), tuple(ranges)),))

    def release(self, snapshot: Snapshot) -> None:
        self.forget(snapshot.partitions)

    def forget(self, cuts: Sequence[PartitionCut]) -> None:
        positions = {cut.name.removeprefix(self._source.prefix): offset_position(cut.position) for cut in cuts}
        self._unsent = {name: position.offset for name, position in positions.items() if position is not None}
        if self._is_closed.is_set():
            self._hang_up()

    def close(self) -> None:
        self._is_closed.set()
        self._thread.join(CLOSE_S)
        self._hang_up()

    def _hang_up(self) -> None:
        if self._thread.is_alive():  # the source does not answer
            return
        try:
            if self._name not in self._outages.current:
                self._tell_offsets()
        except MrcoreError as error:  # the stream's own offsets are safe
            note(f"the last offsets were not told to {self._name}: {error}")
        finally:
            self._source.close()
