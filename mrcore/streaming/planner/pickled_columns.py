"""Passes the nested and wide columns of a joined table through native code as pickles.

Text would lose the types of the dates, decimals and bytes in them. Python restores the values for the steps and sinks
after the join.
"""

from __future__ import annotations

import pickle
from typing import Any

import msgspec

from mrcore.engine.functions.row_functions import value_of_column
from mrcore.engine.python.user_code import shown_value

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.formats.row_form import Column
    from mrcore.streaming.planner.python_steps import Run

    Row = dict[str, Any]


def unpickled(names: Sequence[str], row: Row) -> Row:
    """Returns the row with the columns ``names`` unpickled."""
    # safe: the stream wrote these pickles.
    return row | {name: pickle.loads(row[name]) for name in names if row.get(name) is not None}


def pickled_results(run: Run, names: Sequence[str], row: Row) -> list[Row]:
    """Runs steps on a row, and returns the results with the columns ``names`` pickled."""
    return [new | {name: pickle.dumps(new[name]) for name in names if new.get(name) is not None} for new in run(row)]


def stored_values(names: Sequence[str], columns: Sequence[Column], row: Row) -> list[Row]:
    """Unpickles a row and returns the columns for a stateful operator, checking that nested values survive JSON."""
    row = unpickled(names, row)
    values = {column.name: value_of_column(row, column.name) for column in columns}
    for name in [column.name for column in columns if column.type == "json"]:
        if msgspec.json.decode(msgspec.json.encode(values[name])) != values[name]:
            raise ValueError(
                f"a stream's state keeps column {name!r} as JSON, which would change {shown_value(values[name])}: "
                "join the table after this step, or select the fields that it needs"
            )
    return [values]
