"""Answers queries from a snapshot of a view: one version's batch part, and the live part up to one epoch.

The files are immutable, so the answers do not change, whatever the stream and batch jobs do in the meantime.
"""

from __future__ import annotations

import datetime
import itertools
import operator
from typing import Any, NamedTuple

from mrcore.errors import UsageError
from mrcore.kernels.shuffle.merge import decode
from mrcore.kernels.streaming.key_index import decode_bytes
from mrcore.views.keys import PairKeys, keys_of, prefix_upper_bound
from mrcore.views.kinds import MISSING, kind_of, merge, ranking_column

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from mrcore.storage.outputs.key_file import KeyFile
    from mrcore.views.documents import Current, Live

    Scored = list[tuple[bytes, Any]]

SCAN_MAX = 100_000
TOP_MAX = 1000
"""The maximum number of rows that a scan or a top query returns."""
RANKED = 2 * TOP_MAX
"""The number of a batch part's top keys that are cached."""
LIVE_SHARE = 16
"""Looking up a key takes about this many times longer than scanning it in a merge."""
_BEGINNING = datetime.datetime(1970, 1, 1)


class AsOf(NamedTuple):
    """How current the answers of a :class:`ServedView` are.

    Attributes:
        version: the view's version; each ``write_view()`` creates a new one.
        cut: the stream's last epoch (micro-batch) whose input the view's batch job covered. It is None unless the view
            has both a batch job's results and a stream.
        epoch: the stream's last epoch (micro-batch) that the answers include; None if the view has no stream.
        watermark: the event time up to which the view's windows have closed. It is None if no window has closed or the
            rows have no event time, and ``datetime.max`` if the stream was drained.
    """

    version: int
    cut: int | None
    epoch: int | None
    watermark: datetime.datetime | None


class Version:
    """The data shared by all snapshots (:class:`Moment`) of one version of a view.

    Attributes:
        rankings: a cache of the batch part's top keys, by ranking column.
    """

    def __init__(self, current: Current, batch: KeyFile | None) -> None:
        self.current = current
        self.batch = batch
        self.keys = keys_of(current.form)
        self.kind = kind_of(current.form)
        self.rankings: dict[str, Scored] = {}


class Moment:
    """An immutable snapshot of a view. Any thread may query it.

    After ``count()``, a key is a word as bytes or str, and its value is a number. For rows, a key is the value of the
    ``group_by`` column, or a tuple for several columns with the window's start first, and its value is the row.

    Attributes:
        as_of: the version and epoch of the snapshot.

    Raises:
        UsageError: a key does not match the view's key columns.
        CorruptionError: the part of a file that holds the answer is corrupt.
    """

    __iter__ = None  # otherwise Python would iterate by looking up the keys 0, 1, 2 and so on

    def __init__(self, version: Version, live: Live | None, parts: Sequence[KeyFile]) -> None:
        self.version = version
        self.live = live
        # The live files, the newest first
        self.parts = tuple(parts)
        self._files = self.parts if version.batch is None else (*self.parts, version.batch)
        self._indexes = tuple([file.index for file in self._files])
        self._find = version.kind.find
        self._encode_key = version.keys.whole
        self._form = version.current.form
        self._tops: dict[str, Scored] = {}
        if isinstance(version.keys, PairKeys) and not version.keys.types:
            for file in [file for file in self._files if file.records][:1]:
                records = decode_bytes(file.index.read(0, 1))
                version.keys.learn(records[0][0])
                version.keys.learn(records[-1][0])  # the first key is the likeliest to have None
        cut = None if version.current.cut is None else version.current.cut.epoch
        epoch, watermark = (None, None) if live is None else (live.epoch, _time_of(live.watermark))
        self.as_of = AsOf(version.current.number, cut, epoch, watermark)

    def __getitem__(self, key: Any) -> Any:
        """Returns the value of a key.

        Raises:
            KeyError: the key is not in the view.
        """
        value = self._find(self._indexes, self._encode_key(key))
        if value is MISSING:
            raise KeyError(key)
        return value

    def get(self, key: Any, default: Any = None) -> Any:
        """Returns the value of a key, or ``default`` if it has none."""
        value = self._find(self._indexes, self._encode_key(key))
        return default if value is MISSING else value

    def __contains__(self, key: Any) -> bool:
        return self._find(self._indexes, self._encode_key(key)) is not MISSING

    def scan(self, start: Any = None, stop: Any = None, limit: int = 1000) -> list[Any]:
        """Returns elements in key order, in the form of :meth:`mrcore.Dataset.collect`.

        Args:
            start: the first key, or the leading columns of a composite key. None starts at the first row.
            stop: the exclusive upper bound. None scans to the end.
            limit: the maximum number of elements; :meth:`elements` has no limit.
        """
        return list(itertools.islice(self.elements(start, stop), checked_row_count("limit", limit, SCAN_MAX)))

    def elements(self, start: Any = None, stop: Any = None) -> Iterator[Any]:
        """Yields the rows or (key, value) pairs with keys in ``[start, stop)``, in key order, without a limit."""
        bound = self.version.keys.bound
        between = self.between(b"" if start is None else bound(start), None if stop is None else bound(stop))
        return (element for _, element in between)

    def prefix(self, beginning: Any, limit: int = 1000) -> list[Any]:
        """Returns the elements whose keys start with a prefix, in key order.

        Args:
            beginning: the start of a word, or the leading columns of a key. A final text value is itself a prefix:
                ``("DE", "")`` finds all cities of ``"DE"``, while ``"DE"`` also finds those of ``"DEU"``.
            limit: the maximum number of elements.
        """
        start = self.version.keys.prefix(beginning)
        matches = itertools.islice(
            self.between(start, prefix_upper_bound(start)), checked_row_count("limit", limit, SCAN_MAX)
        )
        return [element for _, element in matches]

    def top(self, count: int, by: str | None = None, *, prefix: Any = None) -> list[Any]:
        """Returns the elements with the largest values, largest first, with ties in key order.

        The first call for a version and a column reads the whole batch part; later calls usually read only the live
        part. With a prefix, each call reads all keys with that prefix. Nulls and NaN are left out.

        Args:
            count: the number of elements, up to 1,000.
            by: the column to rank by. It may be omitted if there is only one non-key column.
            prefix: restricts the keys, as in :meth:`prefix`; None ranks all keys.
        """
        start = b"" if prefix is None else self.version.keys.prefix(prefix)
        return self.top_between(checked_row_count("top", count, TOP_MAX), by, start, prefix_upper_bound(start))

    # ---- queries by encoded key ---------------------------------------------------------------------

    def element_of(self, key: bytes) -> Any:
        """Returns the element of a key, or :data:`mrcore.views.kinds.MISSING`."""
        return self.version.kind.element(self._indexes, key)

    def between(self, start: bytes, stop: bytes | None) -> Iterator[tuple[bytes, Any]]:
        """Yields (encoded key, element) for the encoded keys in ``[start, stop)``."""
        for records in self._merged(self._files, start, stop, 4 << 10):
            yield from self.version.kind.elements(records)

    def top_between(self, count: int, by: str | None, start: bytes, stop: bytes | None) -> list[Any]:
        """Returns the top ``count`` elements among the encoded keys in ``[start, stop)``."""
        by = ranking_column(self._form, by)
        try:
            if start or stop is not None:
                best = self._best(self._files, by, count, start, stop)
            elif (best := self._tops.get(by, [])) == [] or len(best) < count:
                best = self._top_by_ranking(by, count) or self._best(self._files, by, count)
                self._tops[by] = best
        except TypeError as error:
            raise UsageError(f"top needs values that can be ordered: {error}: query by key or prefix") from error
        return [self.element_of(key) for key, _ in best[:count]]

    def _top_by_ranking(self, by: str, count: int) -> Scored | None:
        """Returns the top keys without a full scan, or None if this shortcut would be inexact or slower.

        The candidates are the cached top keys of the batch job's file, and all keys that the stream has changed since.
        Any other key still ranks after the last cached key. The result is therefore exact if its own last key ranks no
        lower than that.
        """
        batch = self.version.batch
        rankings = self.version.rankings
        if batch is None or LIVE_SHARE * sum([part.records for part in self.parts]) > batch.records:
            return None
        if by not in rankings:
            rankings[by] = self._best([batch], by, RANKED)
        ranked = rankings[by]
        changed = [key for part in self.parts for records in part.scan() for key in self._keys_in(records)]
        keys = sorted({*changed, *[key for key, _ in ranked]})
        best = _largest(count, [(key, self._score(key, by)) for key in keys])
        if len(ranked) < RANKED:
            return best
        (key, value) = (best or ranked)[-1]
        (last_key, last_value) = ranked[-1]
        return best if len(best) == count and (value, last_key) >= (last_value, key) else None

    def _keys_in(self, records: bytes) -> list[bytes]:
        return [key for key, _ in (decode if self._form.kind == "counts" else decode_bytes)(records)]

    def _score(self, key: bytes, by: str) -> Any:
        """Returns the value by which a key is ranked, or None if the key is absent."""
        value = self._find(self._indexes, key)
        if value is MISSING:
            return None
        return value[by] if self._form.columns else value

    def _best(
        self, files: Sequence[KeyFile], by: str, count: int, start: bytes = b"", stop: bytes | None = None
    ) -> Scored:
        """Returns the top ``count`` (key, value) pairs of the files, in one scan.

        Keys ascend and ties go to the smaller key, so a later key must strictly exceed the lowest value kept.
        """
        best: Scored = []
        floor = None
        for records in self._merged(files, start, stop, 64 << 10):
            scores = self.version.kind.scores(records, by, floor)
            best += scores if floor is None else [pair for pair in scores if pair[1] is not None and pair[1] > floor]
            if len(best) >= 2 * count:
                best = _largest(count, best)
                floor = best[-1][1] if len(best) == count else None
        return _largest(count, best)

    def _merged(self, files: Sequence[KeyFile], start: bytes, stop: bytes | None, block_bytes: int) -> Iterator[bytes]:
        """Returns blocks of the files' merged records with keys in ``[start, stop)``."""
        if len(files) == 1:
            return filter(None, files[0].scan(start, stop))
        return map(bytes, merge(self._form, [file.scan(start, stop) for file in files], block_bytes))


def checked_row_count(name: str, count: int, most: int) -> int:
    """Validates and returns the row count given for the argument ``name``.

    Raises:
        UsageError: it is not an int from 1 to ``most``.
    """
    if type(count) is not int or not 1 <= count <= most:
        raise UsageError(f"{name}={count!r}: use a number from 1 to {most:,}")
    return count


def _largest(count: int, scored: Iterable[tuple[bytes, Any]]) -> Scored:
    """Returns the ``count`` pairs with the largest values, skipping null and NaN. Ties keep their order."""
    comparable = [pair for pair in scored if pair[1] is not None and pair[1] == pair[1]]
    return sorted(comparable, key=operator.itemgetter(1), reverse=True)[:count]


def _time_of(time: int) -> datetime.datetime | None:
    """Converts a watermark to a datetime: ``datetime.max`` above the valid range, and None below it."""
    try:
        return _BEGINNING + datetime.timedelta(microseconds=time)
    except OverflowError:
        return datetime.datetime.max if time > 0 else None
