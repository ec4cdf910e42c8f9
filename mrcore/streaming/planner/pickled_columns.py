"""Takes the nested and wide columns of a joined table through native code as pickles.

Text would lose the types of the dates, decimals and bytes in them. Python restores the values for the steps and sinks
behind the join.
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
    """Returns a row with the values of some pickled columns."""
    return row | {name: pickle.loads(row[name]) for name in names if row.get(name) is not None}  # the state is ours


def pickled_results(run: Run, names: Sequence[str], row: Row) -> list[Row]:
    """Returns what some steps make of a row, with pickles in some columns."""
    return [new | {name: pickle.dumps(new[name]) for name in names if new.get(name) is not None} for new in run(row)]


def stored_values(names: Sequence[str], columns: Sequence[Column], row: Row) -> list[Row]:
    """Returns the columns that a stateful operator takes of a row with pickles. It keeps nested values as JSON."""
    row = unpickled(names, row)
    values = {column.name: value_of_column(row, column.name) for column in columns}
    for name in [column.name for column in columns if column.type == "json"]:
        if msgspec.json.decode(msgspec.json.encode(values[name])) != values[name]:
            raise ValueError(
                f"a stream's state keeps column {name!r} as JSON, which would change {shown_value(values[name])}: "
                "join the table after this step, or select the fields that it needs"
            )
    return [values]
