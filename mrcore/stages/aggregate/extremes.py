"""Skips the Parquet row groups that cannot change a global minimum or maximum.

Row group statistics are only bounds, which need not occur in the data. So they are compared with the values that the
task has read so far, and are never used as the result.
"""

from __future__ import annotations

from mrcore.engine.rows.group_layout import layout_of
from mrcore.kernels.groupby.gather import GroupReader
from mrcore.kernels.values.value import DECIMALS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.operators.row_spec import Grouping
    from mrcore.formats.schemas.column_ranges import Range
    from mrcore.kernels.groupby.grouping import GroupTable, States

_BOUNDED_TYPES = ("int", "date", "timestamp", *DECIMALS)  # statistics omit NaN, and may truncate strings


def may_change_extremes(grouping: Grouping, table: GroupTable, states: States, ranges: dict[str, Range]) -> bool:
    """Returns whether a row group with the column bounds ``ranges`` may change a minimum or maximum in ``table``.

    The aggregation must have no keys, and only min and max aggregates.
    """
    if not table.distinct or any(column.type not in _BOUNDED_TYPES for column in grouping.results):
        return True
    results = next(GroupReader([], states, layout_of(grouping).results).read_table(table))
    (extremes,) = results.dicts(tuple([aggregate.name for aggregate in grouping.aggregates]))
    for aggregate in grouping.aggregates:
        extreme = extremes[aggregate.name]
        bounds = ranges.get(aggregate.column)
        if extreme is None or bounds is None or bounds.least is None:
            return True
        if aggregate.function == "min":
            if bounds.least < extreme:
                return True
        elif bounds.most > extreme:
            return True
    return False
