"""Decides which rows of a Parquet file the task of a span reads, and skips row groups by their statistics.

By default, a span owns the row groups that begin in it. Jobs without a shuffle write a part file for each span, so that
rule must not change. A *balanced* span only stands for its share of the file: of the bytes of the columns that are
read, in the row groups that are not skipped. Its ends may be inside row groups. Each task computes its ends from the
footer with the same function, so neighbours agree, and the driver need not look into the file.
"""

from __future__ import annotations

import bisect
import itertools

from mrcore.base.tuples import NamedTuple
from mrcore.engine.expr.expressions import columns_in
from mrcore.engine.expr.predicates import conjuncts
from mrcore.engine.scan.pruning import may_be_true
from mrcore.kernels.values.columns import BATCH

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from mrcore.engine.expr.expressions import Expression
    from mrcore.engine.spec import Span
    from mrcore.formats.parquet.parquet_footer import Footer, RowGroup
    from mrcore.formats.parquet.parquet_schema import Leaf
    from mrcore.formats.parquet.pyarrow_reader import TableFile
    from mrcore.formats.row_form import Column
    from mrcore.formats.schemas.column_ranges import Range

PROBES = 12
"""Most row groups whose statistics every task checks, unless it can skip one of them."""
SNAP = 16
"""An end moves to the border of a row group if that is within this fraction of a split: both tasks of a divided row
group decode its dictionaries, and one page of each column."""


class Piece(NamedTuple):
    """The rows ``[start, stop)`` of a row group."""

    group: RowGroup
    start: int
    stop: int


class Pruner:
    """Finds the row groups for whose rows one of some conditions is never true."""

    def __init__(self, where: Sequence[Expression], columns: Sequence[Column]) -> None:
        # Terms are tried one by one, so that the first selective one spares most row groups the others.
        self.where = tuple([term for condition in where for term in conjuncts(condition)])
        self._names = [tuple(columns_in(condition)) for condition in self.where]
        self._columns = columns

    def wanted(self, file: Footer | TableFile, groups: Sequence[RowGroup]) -> list[RowGroup]:
        """Returns the other row groups."""
        left = list(groups)
        for condition, names in zip(self.where, self._names, strict=True):
            columns = [column for column in self._columns if column.name in names]
            ranges = [file.ranges(group, columns) for group in left]
            if len(left) < 2 or not _is_true_of_common(condition, names, ranges):
                left = [group for group, known in zip(left, ranges, strict=True) if may_be_true(condition, known)]
        return left


def _is_true_of_common(condition: Expression, names: Sequence[str], found: Sequence[dict[str, Range]]) -> bool:
    """Whether a condition may be true within what all ranges have in common, as is usual for unsorted data."""
    common = {}
    for name in names:
        ranges = [one[name] for one in found if name in one]
        if not ranges:
            continue
        if any(one.least is None or not one.has_values for one in ranges):
            return False
        least = max([one.least for one in ranges])
        most = min([one.most for one in ranges])
        if least > most:
            return False
        has_nulls = all(one.has_nulls for one in ranges)
        common[name] = ranges[0]._replace(least=least, most=most, has_nulls=has_nulls)
    return may_be_true(condition, common)


def owned_groups(groups: Sequence[RowGroup], span: Span) -> list[RowGroup]:
    """Returns the row groups that begin in a span."""
    return [group for group in groups if span.start <= group.start < span.stop]


def pieces_in(groups: Sequence[RowGroup], first: int, stop: int) -> list[Piece]:
    """Returns the pieces with the rows ``[first, stop)`` of a file."""
    pieces = [
        Piece(group, max(0, first - group.first_row), min(group.rows, stop - group.first_row)) for group in groups
    ]
    return [piece for piece in pieces if piece.start < piece.stop]


def pieces_of(
    footer: Footer, span: Span, columns: Sequence[Column], pruner: Pruner, *, may_divide: bool
) -> tuple[list[Piece], int]:
    """Returns the rows of a span, and how many skipped row groups it counts.

    Args:
        may_divide: the reader can begin inside a row group.
    """
    if span.row_range is not None:
        return pieces_in(footer.row_groups, *span.row_range), 0
    if not span.balanced_bytes or span.stop - span.start == span.size:
        owned = owned_groups(footer.row_groups, span)
        wanted = pruner.wanted(footer, owned)
        return [Piece(group, 0, group.rows) for group in wanted if group.rows], len(owned) - len(wanted)
    shares = _shares_of(footer, tuple(columns), pruner)
    pieces = list(shares.pieces(span, may_divide=may_divide))
    if shares.pruned is not None:
        return pieces, 0 if span.start else shares.pruned
    numbers = {group.number for group in pruner.wanted(footer, [piece.group for piece in pieces])}
    skipped = [piece for piece in pieces if piece.group.number not in numbers and not piece.start]
    return [piece for piece in pieces if piece.group.number in numbers], len(skipped)


def leaves_under(footer: Footer, columns: Sequence[Column]) -> list[Leaf]:
    """Returns the leaves that may be read for some columns: all of the nested columns that they are in."""
    roots = {name for one in columns for name in (one.name, one.name.partition(".")[0], *one.path[:1])}
    return [leaf for leaf in footer.schema.leaves if leaf.path[0] in roots]


class _Shares:
    """The work of reading some columns of a file, in bytes, and where it is.

    Attributes:
        pruned: number of row groups that are left out; None: probes found none, so each task checks only its own.
    """

    def __init__(self, footer: Footer, columns: Sequence[Column], pruner: Pruner) -> None:
        leaves = leaves_under(footer, columns)
        groups = footer.row_groups
        probes = groups[:: -(-len(groups) // PROBES) or 1]
        wanted = pruner.wanted(footer, probes)
        self.pruned: int | None = None
        if len(wanted) < len(probes) or len(probes) == len(groups):
            groups = wanted if len(probes) == len(groups) else pruner.wanted(footer, groups)
            self.pruned = len(footer.row_groups) - len(groups)
        self._groups = [group for group in groups if group.rows]
        self._starts = [0, *itertools.accumulate([one.rows + footer.size_of(one, leaves) for one in self._groups])]

    def pieces(self, span: Span, *, may_divide: bool) -> Iterator[Piece]:
        """Yields the rows of a balanced span."""
        total = self._starts[-1]
        snap = total * span.balanced_bytes // span.size // SNAP if may_divide else total
        (first, start), (last, stop) = [self._row_at(total * at // span.size, snap) for at in (span.start, span.stop)]
        for index, group in enumerate(self._groups[first : last + 1], first):
            piece = Piece(group, start if index == first else 0, stop if index == last else group.rows)
            if piece.start < piece.stop:
                yield piece

    def _row_at(self, work: int, snap: int) -> tuple[int, int]:
        """Returns the index of a row group and a row in it, which never descend as the work before them grows."""
        index = bisect.bisect_right(self._starts, work) - 1
        if index == len(self._groups):
            return index, 0
        before = work - self._starts[index]
        behind = self._starts[index + 1] - work
        if min(before, behind) <= snap:
            return index + (behind < before), 0
        return index, self._groups[index].rows * before // (before + behind) // BATCH * BATCH


_last: tuple[Footer, object, _Shares] | None = None


def _shares_of(footer: Footer, columns: tuple[Column, ...], pruner: Pruner) -> _Shares:
    """Consecutive tasks of a process mostly read the same file, so the last result is cached."""
    global _last
    # the literals 1, 1.0 and True are equal
    last = _last
    key = (columns, repr(pruner.where))
    if last is None or last[0] is not footer or last[1] != key:
        last = (footer, key, _Shares(footer, columns, pruner))
        _last = last
    return last[2]
