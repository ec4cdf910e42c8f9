"""Answers from one set of files: the batch part of one version, and the live part up to one epoch.

The files never change, so neither do the answers, whatever the stream and batch jobs do meanwhile.
"""

from __future__ import annotations

import datetime
import itertools
import operator
from typing import Any, NamedTuple

from mrcore.errors import UsageError
from mrcore.kernels.shuffle.merge import decode
from mrcore.kernels.streaming.key_index import decode_bytes
from mrcore.views.keys import PairKeys, behind, keys_of
from mrcore.views.kinds import MISSING, kind_of, merge, ranking_column

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from mrcore.storage.outputs.key_file import KeyFile
    from mrcore.views.documents import Current, Live

    Scored = list[tuple[bytes, Any]]

SCAN_MAX = 100_000
TOP_MAX = 1000
"""Most rows of an answer."""
RANKED = 2 * TOP_MAX
"""How many of the best keys of a batch part are remembered."""
LIVE_SHARE = 16
"""To look a key up takes about so many times longer than to pass it in a merge."""
_BEGINNING = datetime.datetime(1970, 1, 1)


class AsOf(NamedTuple):
    """How current the answers of a :class:`ServedView` are.

    Attributes:
        version: of the view; each ``write_view()`` makes a new one.
        cut: the batch part has the input up to the end of this epoch; None: the view has no batch part or no stream.
        epoch: the answers have the input up to the end of this epoch; None: the view has no stream.
        watermark: windows up to this time had closed by then; None: none had, or the rows have no time. The stream was
            drained if it is ``datetime.max``.
    """

    version: int
    cut: int | None
    epoch: int | None
    watermark: datetime.datetime | None


class Version:
    """What all moments of one version share.

    Attributes:
        rankings: by a column, the best keys of the batch part, once somebody has asked for them.
    """

    def __init__(self, current: Current, batch: KeyFile | None) -> None:
        self.current = current
        self.batch = batch
        self.keys = keys_of(current.form)
        self.kind = kind_of(current.form)
        self.rankings: dict[str, Scored] = {}


class Moment:
    """A view as it was at one moment. Any thread may ask.

    After ``count()``, a key is a word as bytes or str, and its value is a number. Of rows, a key is the value of the
    column of ``group_by``, or a tuple for several columns, with the start of the window first; its value is the row.

    Attributes:
        as_of: which moment it is.

    Raises:
        UsageError: a key has another form than those of the view.
        CorruptionError: a file is damaged where the answer is.
    """

    __iter__ = None  # else Python would ask for the keys 0, 1, 2 and so on

    def __init__(self, version: Version, live: Live | None, parts: Sequence[KeyFile]) -> None:
        # the newest first
        self.version = version
        self.live = live
        self.parts = tuple(parts)
        self._files = self.parts if version.batch is None else (*self.parts, version.batch)
        self._indexes = tuple([file.index for file in self._files])
        self._find = version.kind.find
        self._whole = version.keys.whole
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
            KeyError: it has none.
        """
        found = self._find(self._indexes, self._whole(key))
        if found is MISSING:
            raise KeyError(key)
        return found

    def get(self, key: Any, default: Any = None) -> Any:
        """Returns the value of a key, or ``default`` if it has none."""
        found = self._find(self._indexes, self._whole(key))
        return default if found is MISSING else found

    def __contains__(self, key: Any) -> bool:
        return self._find(self._indexes, self._whole(key)) is not MISSING

    def scan(self, start: Any = None, stop: Any = None, limit: int = 1000) -> list[Any]:
        """Returns elements in the order of their keys, as :meth:`mrcore.Dataset.collect` does.

        Args:
            start: the first key; of a key of several columns, its first ones are enough. None: that of the first row.
            stop: the key before which to end. None: go to the end.
            limit: most elements to return; :meth:`elements` has no limit.
        """
        return list(itertools.islice(self.elements(start, stop), checked("limit", limit, SCAN_MAX)))

    def elements(self, start: Any = None, stop: Any = None) -> Iterator[Any]:
        """Yields the elements of :meth:`scan`, however many they are."""
        bound = self.version.keys.bound
        between = self.between(b"" if start is None else bound(start), None if stop is None else bound(stop))
        return (element for _, element in between)

    def prefix(self, beginning: Any, limit: int = 1000) -> list[Any]:
        """Returns the elements whose keys begin so, in their order.

        Args:
            beginning: of a word; or the first columns of a key, of which the last one may go on if it is text. So
                ``("DE", "")`` finds all cities of ``"DE"``, and ``"DE"`` also finds those of ``"DEU"``.
            limit: most elements to return.
        """
        start = self.version.keys.prefix(beginning)
        found = itertools.islice(self.between(start, behind(start)), checked("limit", limit, SCAN_MAX))
        return [element for _, element in found]

    def top(self, count: int, by: str | None = None, *, prefix: Any = None) -> list[Any]:
        """Returns the elements with the largest values, largest first, and equal ones in the order of their keys.

        The first call for a version and a column reads the whole batch part; later ones mostly read the live part
        alone. With a prefix, each call reads the keys that begin so. Nulls and NaN are left out.

        Args:
            count: how many, up to 1,000.
            by: the column of rows that decides; it may be left out if there is one beside the key.
            prefix: as of :meth:`prefix`; None: all keys count.
        """
        start = b"" if prefix is None else self.version.keys.prefix(prefix)
        return self.top_between(checked("top", count, TOP_MAX), by, start, behind(start))

    # ---- by the bytes of keys -----------------------------------------------------------------------

    def element_of(self, key: bytes) -> Any:
        """Returns the element of a key, or :data:`mrcore.views.kinds.MISSING`."""
        return self.version.kind.element(self._indexes, key)

    def between(self, start: bytes, stop: bytes | None) -> Iterator[tuple[bytes, Any]]:
        """Yields keys and elements from one key on, up to another one without it."""
        for records in self._merged(self._files, start, stop, 4 << 10):
            yield from self.version.kind.elements(records)

    def top_between(self, count: int, by: str | None, start: bytes, stop: bytes | None) -> list[Any]:
        """Returns the top of these keys."""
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
        """Returns the top without a pass over the batch part; None: that is not certain, or takes longer.

        A key that the live part does not have keeps its value of the batch part. So if it is not among the best keys
        there, it comes behind the last of these, and cannot be in a top that ends no later.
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
        best = _first(count, [(key, self._score(key, by)) for key in keys])
        if len(ranked) < RANKED:
            return best
        (key, value) = (best or ranked)[-1]
        (last_key, last_value) = ranked[-1]
        return best if len(best) == count and (value, last_key) >= (last_value, key) else None

    def _keys_in(self, records: bytes) -> list[bytes]:
        return [key for key, _ in (decode if self._form.kind == "counts" else decode_bytes)(records)]

    def _score(self, key: bytes, by: str) -> Any:
        found = self._find(self._indexes, key)
        return None if found is MISSING else found[by] if self._form.columns else found

    def _best(
        self, files: Sequence[KeyFile], by: str, count: int, start: bytes = b"", stop: bytes | None = None
    ) -> Scored:
        """Returns the best keys of files by one pass. Keys ascend, so a later one must beat the last that is kept."""
        best: Scored = []
        floor = None
        for records in self._merged(files, start, stop, 64 << 10):
            scores = self.version.kind.scores(records, by, floor)
            best += scores if floor is None else [one for one in scores if one[1] is not None and one[1] > floor]
            if len(best) >= 2 * count:
                best = _first(count, best)
                floor = best[-1][1] if len(best) == count else None
        return _first(count, best)

    def _merged(self, files: Sequence[KeyFile], start: bytes, stop: bytes | None, room: int) -> Iterator[bytes]:
        if len(files) == 1:
            return filter(None, files[0].scan(start, stop))
        return map(bytes, merge(self._form, [file.scan(start, stop) for file in files], room))


def checked(name: str, count: int, most: int) -> int:
    """Returns a number of rows that somebody wants.

    Raises:
        UsageError: it is none, or too large.
    """
    if type(count) is not int or not 1 <= count <= most:
        raise UsageError(f"{name}={count!r}: use a number from 1 to {most:,}")
    return count


def _first(count: int, scored: Iterable[tuple[bytes, Any]]) -> Scored:
    """Returns the keys with the largest values, without null and NaN. Those of equal values stay in their order."""
    known = [one for one in scored if one[1] is not None and one[1] == one[1]]
    return sorted(known, key=operator.itemgetter(1), reverse=True)[:count]


def _time_of(time: int) -> datetime.datetime | None:
    try:
        return _BEGINNING + datetime.timedelta(microseconds=time)
    except OverflowError:
        return datetime.datetime.max if time > 0 else None
