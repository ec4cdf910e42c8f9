"""Combines all sources of a stream into one, prefixing partition names with the source's number."""

from __future__ import annotations

import collections
from typing import Any

from msgspec.structs import replace

from mrcore.connectors.files.cut import joined_cuts
from mrcore.connectors.partitions import EnumeratorContext
from mrcore.errors import Unavailable, UsageError
from mrcore.storage.epochs.epoch_records import of_source, partition_name, split_partition_name

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

    from mrcore.connectors.files.cut import Cut
    from mrcore.connectors.outages import Outages
    from mrcore.connectors.partitions import PartitionEnumerator
    from mrcore.storage.epochs.epoch_records import FutureRows, PartitionCut, Snapshot
    from mrcore.streaming.worker.worker_sources import ReadSource


class StreamSources:
    """The open sources of a stream.

    Most methods forward to the :class:`mrcore.connectors.partitions.PartitionEnumerator` of each source.

    Args:
        sources: the sources by number.
        paths: the inputs of each source.
        snapshot: the checkpoint from which the enumerators restore their state.
        outages, on_gap, is_first_start: see :class:`mrcore.connectors.partitions.EnumeratorContext`.

    Attributes:
        last_cuts: the source offsets at which the stream ended.
    """

    def __init__(
        self,
        sources: Mapping[int, ReadSource],
        paths: Mapping[int, Sequence[bytes]],
        snapshot: Snapshot,
        outages: Outages,
        on_gap: str = "fail",
        *,
        is_first_start: bool = False,
    ) -> None:
        self.sources = sources
        self.last_cuts: Sequence[PartitionCut] = ()
        self._paths = paths
        self._outages = outages
        self._enumerators: dict[int, PartitionEnumerator] = {}
        try:
            for number, (source, _) in sources.items():
                place = EnumeratorContext(snapshot.found_of(number), outages, on_gap, is_first_start)
                self._enumerators[number] = source.open_enumerator(place)
        except BaseException:
            self.close()
            raise

    def start(self, drain: Callable[[], None]) -> None:
        for enumerator in self._enumerators.values():
            enumerator.start(drain)

    def descriptors(self) -> list[int]:
        """Returns the fds that become readable on new input, or an empty list if the caller must poll."""
        descriptors = [enumerator.fileno() for enumerator in self._enumerators.values()]
        return [] if min(descriptors) < 0 else descriptors

    def clear(self) -> bool:
        """Consumes the sources' pending notifications, and returns whether there may be new partitions."""
        return any([source.clear() for source in self._enumerators.values()])  # noqa: C419 - all must be cleared

    def check(self) -> None:
        """Raises the error of any source that has failed."""
        for enumerator in self._enumerators.values():
            enumerator.check()

    def check_replay(self) -> None:
        """Raises the error of a failed source, or Unavailable if the stream has given up waiting for a server.

        Nothing else could stop a replay during an outage.
        """
        self.check()
        if self._outages.has_given_up and (errors := self._outages.current):
            raise Unavailable(next(iter(errors.values())))

    def look(self, now_s: float) -> list[str]:
        """Scans all sources, and returns the prefixed names of the partitions discovered."""
        return [
            partition_name(number, name)
            for number, enumerator in self._enumerators.items()
            for name in enumerator.discover(now_s)
        ]

    def hand_over(self, name: str, send: Callable[[int, Any], None], *, is_remote: bool) -> Any:
        """Returns the handle with which a worker opens a partition.

        Messages for that worker are passed to ``send(source_number, message)``.
        """
        number, local_name = split_partition_name(name)
        return self._enumerators[number].hand_over(
            local_name, lambda message: send(number, message), is_remote=is_remote
        )

    def take(self, number: int, worker: int, note: Any) -> bool:
        """Passes a worker's message to the enumerator of source ``number``, and returns its answer."""
        return self._enumerators[number].on_worker_message(worker, note)

    def wants_snapshot(self) -> bool:
        return any([source.wants_snapshot() for source in self._enumerators.values()])  # noqa: C419 - all must reset

    def finish(self) -> None:
        for enumerator in self._enumerators.values():
            enumerator.finish()

    def forget(self) -> None:
        """Lets each source release its remaining input after the stream was drained."""
        for number, enumerator in self._enumerators.items():
            enumerator.on_drained(_by_source(self.last_cuts)[number])

    def counters(self) -> dict[str, int]:
        totals: dict[str, int] = {}
        for enumerator in self._enumerators.values():
            for name, count in enumerator.counters().items():
                totals[name] = totals.get(name, 0) + count
        return totals

    def lag(self, cut: PartitionCut) -> int | None:
        """Returns the number of messages left to read after a partition's offset, or None if that is unknown."""
        number, name = split_partition_name(cut.name)
        return self._enumerators[number].lag(replace(cut, name=name))

    def state(self) -> dict[int, bytes]:
        return {number: enumerator.state() for number, enumerator in self._enumerators.items()}

    def close(self) -> None:
        for enumerator in self._enumerators.values():
            enumerator.close()

    # ---- mrcore.streaming.runner.state_folder.Spooled

    def sync(self) -> None:
        for enumerator in self._enumerators.values():
            enumerator.sync()

    def release(self, snapshot: Snapshot) -> None:
        for number, enumerator in self._enumerators.items():
            enumerator.release(of_source(snapshot, number))

    # ---- cuts

    def check_cuts(self) -> None:
        """Raises UsageError if the sources do not support ``cut()``.

        ``cut()`` records how far the stream has read each source, so that a batch job can reread the same input.
        """
        for enumerator in self._enumerators.values():
            enumerator.check_cuts()
        if len({tuple(paths) for paths in self._paths.values()}) < len(self._paths):
            raise UsageError(
                "cannot cut() a stream that reads the same files twice: give them one reader and one with_time()"
            )

    def cut(self, epoch: int, partitions: Iterable[PartitionCut], future: Sequence[FutureRows]) -> Cut:
        """Returns the offsets of all sources at the end of an epoch."""
        unfinished = _by_source([cut for cut in partitions if cut.state != "finished"])
        cuts = [
            (
                self._paths[number],
                enumerator.cut(epoch, [(cut.name, cut.position) for cut in unfinished[number]], future),
            )
            for number, enumerator in self._enumerators.items()
        ]
        # So that a batch job resolves Avro schemas as the stream did.
        for index, number in enumerate(self._enumerators):
            message_format = self.sources[number].message_format
            if message_format is not None and message_format.rules.resolution == "inferred":
                paths, cut = cuts[index]
                ranges = [replace(ranges, schemas=message_format.rules.schemas) for ranges in cut.messages]
                cuts[index] = paths, replace(cut, messages=tuple(ranges))
        return joined_cuts(epoch, cuts)


def _by_source(cuts: Iterable[PartitionCut]) -> collections.defaultdict[int, list[PartitionCut]]:
    """Groups partition offsets by source number, stripping the source prefix from the partition names."""
    cuts_by_source = collections.defaultdict[int, list["PartitionCut"]](list)
    for cut in cuts:
        number, name = split_partition_name(cut.name)
        cuts_by_source[number].append(replace(cut, name=name))
    return cuts_by_source
