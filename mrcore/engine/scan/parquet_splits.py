"""Decides which rows of a Parquet file belong to a span, and prunes row groups by their statistics.

By default, a span owns the row groups that begin in it. Jobs without a shuffle write one part file per span, so that
rule must not change.

The offsets of a *balanced* span only denote a fraction of the file's work, which is the bytes of the requested columns
in the row groups that are not pruned. Such a span may begin and end inside row groups. Every task computes its
boundaries from the footer with the same function, so adjacent tasks agree, and the driver need not read the file.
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
"""The maximum number of row groups whose statistics every task probes. If any can be pruned, it checks all."""
SNAP = 16
"""A span boundary moves to a row group boundary that is within 1/SNAP of a split.

Dividing a row group has a cost: both tasks decode its dictionaries and one page of each column.
"""


class Piece(NamedTuple):
    """The rows ``[start, stop)`` of a row group."""

    group: RowGroup
    start: int
    stop: int


class Pruner:
    """Prunes the row groups whose statistics show that no row satisfies all the predicates."""

    def __init__(self, where: Sequence[Expression], columns: Sequence[Column]) -> None:
        # Conjuncts are tested one at a time, so that after a selective one, few row groups need the remaining tests.
        self.where = tuple([term for condition in where for term in conjuncts(condition)])
        self._names = [tuple(columns_in(condition)) for condition in self.where]
        self._columns = columns

    def wanted(self, file: Footer | TableFile, groups: Sequence[RowGroup]) -> list[RowGroup]:
        """Returns the row groups that may contain a matching row."""
        remaining = list(groups)
        for condition, names in zip(self.where, self._names, strict=True):
            columns = [column for column in self._columns if column.name in names]
            ranges = [file.ranges(group, columns) for group in remaining]
            if len(remaining) < 2 or not _may_hold_in_intersection(condition, names, ranges):
                remaining = [
                    group for group, stats in zip(remaining, ranges, strict=True) if may_be_true(condition, stats)
                ]
        return remaining


def _may_hold_in_intersection(
    condition: Expression, names: Sequence[str], group_stats: Sequence[dict[str, Range]]
) -> bool:
    """Returns whether a predicate may be true within the intersection of all row groups' value ranges.

    If so, it can prune no row group, and need not be tested on each. This is the usual case for unsorted data.
    """
    intersection = {}
    for name in names:
        ranges = [stats[name] for stats in group_stats if name in stats]
        if not ranges:
            continue
        if any(column_range.least is None or not column_range.has_values for column_range in ranges):
            return False
        lower = max([column_range.least for column_range in ranges])
        upper = min([column_range.most for column_range in ranges])
        if lower > upper:
            return False
        has_nulls = all(column_range.has_nulls for column_range in ranges)
        intersection[name] = ranges[0]._replace(least=lower, most=upper, has_nulls=has_nulls)
    return may_be_true(condition, intersection)


def owned_groups(groups: Sequence[RowGroup], span: Span) -> list[RowGroup]:
    """Returns the row groups that begin in a span."""
    return [group for group in groups if span.start <= group.start < span.stop]


def pieces_in(groups: Sequence[RowGroup], first: int, stop: int) -> list[Piece]:
    """Returns the part of each row group that lies within the rows ``[first, stop)`` of a file."""
    pieces = [
        Piece(group, max(0, first - group.first_row), min(group.rows, stop - group.first_row)) for group in groups
    ]
    return [piece for piece in pieces if piece.start < piece.stop]


def pieces_of(
    footer: Footer, span: Span, columns: Sequence[Column], pruner: Pruner, *, may_divide: bool
) -> tuple[list[Piece], int]:
    """Returns the row ranges that a span's task must read, and the number of pruned row groups that it reports.

    Args:
        may_divide: whether the reader can start inside a row group.
    """
    if span.row_range is not None:
        return pieces_in(footer.row_groups, *span.row_range), 0
    if not span.balanced_bytes or span.stop - span.start == span.size:
        owned = owned_groups(footer.row_groups, span)
        remaining = pruner.wanted(footer, owned)
        return [Piece(group, 0, group.rows) for group in remaining if group.rows], len(owned) - len(remaining)
    shares = _shares_of(footer, tuple(columns), pruner)
    pieces = list(shares.pieces(span, may_divide=may_divide))
    if shares.pruned is not None:
        # The whole file is already pruned, and its first span reports the count.
        return pieces, 0 if span.start else shares.pruned
    remaining_numbers = {group.number for group in pruner.wanted(footer, [piece.group for piece in pieces])}
    skipped = [piece for piece in pieces if piece.group.number not in remaining_numbers and not piece.start]
    return [piece for piece in pieces if piece.group.number in remaining_numbers], len(skipped)


def leaves_under(footer: Footer, columns: Sequence[Column]) -> list[Leaf]:
    """Returns the Parquet leaves that reading ``columns`` may touch: all leaves of their top-level fields."""
    roots = {name for column in columns for name in (column.name, column.name.partition(".")[0], *column.path[:1])}
    return [leaf for leaf in footer.schema.leaves if leaf.path[0] in roots]


class _WorkDistribution:
    """Maps fractions of a file's work to rows, using prefix sums over its row groups.

    The work of a row group is the bytes of the requested columns, plus one per row.

    Attributes:
        pruned: the number of pruned row groups. None if no probed row group could be pruned, in which case each task
            prunes only its own.
    """

    def __init__(self, footer: Footer, columns: Sequence[Column], pruner: Pruner) -> None:
        leaves = leaves_under(footer, columns)
        groups = footer.row_groups
        probes = groups[:: -(-len(groups) // PROBES) or 1]
        remaining = pruner.wanted(footer, probes)
        self.pruned: int | None = None
        if len(remaining) < len(probes) or len(probes) == len(groups):
            groups = remaining if len(probes) == len(groups) else pruner.wanted(footer, groups)
            self.pruned = len(footer.row_groups) - len(groups)
        self._groups = [group for group in groups if group.rows]
        self._starts = [
            0,
            *itertools.accumulate([group.rows + footer.size_of(group, leaves) for group in self._groups]),
        ]

    def pieces(self, span: Span, *, may_divide: bool) -> Iterator[Piece]:
        """Yields the row ranges of a span whose offsets denote a fraction of the file's work, not of its bytes."""
        total = self._starts[-1]
        snap = total * span.balanced_bytes // span.size // SNAP if may_divide else total
        first, start = self._row_at(total * span.start // span.size, snap)
        last, stop = self._row_at(total * span.stop // span.size, snap)
        for index, group in enumerate(self._groups[first : last + 1], first):
            piece = Piece(group, start if index == first else 0, stop if index == last else group.rows)
            if piece.start < piece.stop:
                yield piece

    def _row_at(self, work: int, snap: int) -> tuple[int, int]:
        """Returns the row group index, and the row within it, at a given amount of cumulative work.

        The result snaps to a row group boundary within ``snap`` of ``work``, or else is rounded down to a whole batch.
        It never decreases as ``work`` grows.
        """
        index = bisect.bisect_right(self._starts, work) - 1
        if index == len(self._groups):
            return index, 0
        before = work - self._starts[index]
        after = self._starts[index + 1] - work
        if min(before, after) <= snap:
            return index + (after < before), 0
        return index, self._groups[index].rows * before // (before + after) // BATCH * BATCH


_last: tuple[Footer, object, _WorkDistribution] | None = None


def _shares_of(footer: Footer, columns: tuple[Column, ...], pruner: Pruner) -> _WorkDistribution:
    """Returns how a file's work is distributed over its row groups.

    The last result is cached, because consecutive tasks of a process usually read the same file.
    """
    global _last
    last = _last
    # repr() distinguishes the literals 1, 1.0 and True, which compare equal.
    key = (columns, repr(pruner.where))
    if last is None or last[0] is not footer or last[1] != key:
        last = (footer, key, _WorkDistribution(footer, columns, pruner))
        _last = last
    return last[2]
