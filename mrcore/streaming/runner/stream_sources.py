"""All sources of a stream as one: their partitions have names that begin with the number of their source."""

from __future__ import annotations

import collections

from mrcore.connectors.files.cut import Cut, cut_of
from mrcore.connectors.files.followed import Followed
from mrcore.connectors.listen.source import ListeningSource
from mrcore.errors import UsageError
from mrcore.storage.epochs.epoch_records import of_source, partition_name, split_partition_name

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

    from mrcore.connectors.base import Growing, Source
    from mrcore.storage.epochs.epoch_records import FutureRows, PartitionCut, Snapshot


class StreamSources:
    """The open sources; most methods are those of :class:`mrcore.connectors.base.Source`.

    Args:
        open_source: returns a source, given its number and what the snapshot knew of it.
        paths: of each source, by its number.

    Attributes:
        followed: the sources that are files, by their numbers.
        listening: the one to which others send, if there is one.
    """

    def __init__(
        self, open_source: Callable[[int, bytes], Source], paths: Mapping[int, Sequence[bytes]], snapshot: Snapshot
    ) -> None:
        self._paths = paths
        self._sources: dict[int, Source] = {}
        try:
            for number in paths:
                self._sources[number] = open_source(number, snapshot.found_of(number))
        except BaseException:
            self.close()
            raise
        self.followed = {number: source for number, source in self._sources.items() if isinstance(source, Followed)}
        self.listening = next((one for one in self._sources.values() if isinstance(one, ListeningSource)), None)

    def start(self, drain: Callable[[], None]) -> None:
        if self.listening is not None:
            self.listening.start(drain)

    def forget(self) -> None:
        if self.listening is not None:
            self.listening.forget()

    def descriptors(self) -> list[int]:
        """Returns those that can be read when there may be something new; none: ask often."""
        descriptors = [source.fileno() for source in self._sources.values()]
        return [] if min(descriptors) < 0 else descriptors

    def clear(self) -> bool:
        return any([source.clear() for source in self._sources.values()])  # noqa: C419 - all must be cleared

    def look(self, now_s: float) -> dict[str, Growing]:
        return {
            partition_name(number, lineage.name): lineage
            for number, source in self._sources.items()
            for lineage in source.look(now_s)
        }

    def find_again(self, name: str) -> Growing:
        number, own_name = split_partition_name(name)
        return self._sources[number].find_again(own_name)

    def wants_snapshot(self) -> bool:
        """See :meth:`mrcore.connectors.files.followed.Followed.wants_snapshot`."""
        return any([source.wants_snapshot() for source in self.followed.values()])  # noqa: C419 - each resets its wish

    def finish(self) -> None:
        for source in self._sources.values():
            source.finish()

    def counters(self) -> dict[str, int]:
        totals: dict[str, int] = {}
        for source in self._sources.values():
            for name, count in source.counters().items():
                totals[name] = totals.get(name, 0) + count
        return totals

    def state(self) -> dict[int, bytes]:
        return {number: source.state() for number, source in self._sources.items()}

    def close(self) -> None:
        for source in self._sources.values():
            source.close()

    # ---- mrcore.streaming.runner.state_folder.Spooled

    def sync(self) -> None:
        if self.listening is not None:
            self.listening.sync()

    def release(self, snapshot: Snapshot) -> None:
        for number, source in self._sources.items():
            if isinstance(source, ListeningSource):
                source.release(of_source(snapshot, number))

    # ---- cuts

    def check_cuts(self) -> None:
        """Checks that a batch job can read what these sources have read."""
        if self.listening is not None:
            raise UsageError("cut() is not supported for listen(): read the files that its keep= option retains")
        if len({tuple(paths) for paths in self._paths.values()}) < len(self._paths):
            raise UsageError(
                "cut() of a stream that reads the same files twice: give them one reader and one with_time()"
            )

    def cut(self, epoch: int, partitions: Iterable[PartitionCut], future: Sequence[FutureRows]) -> Cut:
        """Returns how far each file was read."""
        positions = collections.defaultdict[int, list[tuple[str, bytes]]](list)
        for cut in partitions:
            number, name = split_partition_name(cut.name)
            if cut.state != "finished":
                positions[number].append((name, cut.position))
        cuts = {
            number: cut_of(epoch, one.complete(), positions[number], future) for number, one in self.followed.items()
        }
        files = tuple([position for cut in cuts.values() for position in cut.files])
        sources = [(tuple(self._paths[number]), len(cut.files)) for number, cut in cuts.items()]
        dated = tuple([rows for cut in cuts.values() for rows in cut.future])
        return Cut(epoch, files, future=dated, sources=tuple(sources) if len(sources) > 1 else ())
