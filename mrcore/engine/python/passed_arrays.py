"""Passes nested columns through filters and projections into a data frame as Arrow arrays, without encoding them.

The steps carry each row's index instead of its binary-encoded value, and the writer gathers those rows from the array.
File output still encodes the values, because otherwise its bytes would depend on the input's batch boundaries and on
the data hidden under nulls.
"""

from __future__ import annotations

import array
import functools
from typing import Any, cast

from mrcore.engine.expr.expressions import Col
from mrcore.engine.operators.program import RowWriting
from mrcore.engine.operators.row_spec import Select, Where
from mrcore.engine.parts.table_part import TablePart
from mrcore.engine.python.python_output import PythonOutput
from mrcore.formats.arrow.arrow_cells import layout_of
from mrcore.formats.arrow.arrow_library import import_pyarrow
from mrcore.formats.arrow.arrow_types import output_type, without_views
from mrcore.formats.row_form import FOR_FRAME


def pass_arrays(writing: RowWriting, output: PythonOutput, arrays: dict[str, Any]) -> dict[str, Any]:
    """Hands a batch's nested Arrow arrays directly to the writer where possible, so that they need no encoding.

    Returns an array of row indices for each such column. The steps carry these indices instead of the values, and the
    writer uses them to gather the surviving rows.
    """
    part = cast(TablePart, output.part)  # or a MemoryPart
    assert part.target.table is not None
    sources = {name: name for name in arrays}  # the input column behind each renamed column; "" if computed
    for step in writing.steps:
        if isinstance(step, Select):
            sources |= {new: sources.get(old.name, "") if isinstance(old, Col) else "" for new, old in step.columns}
        elif not isinstance(step, Where):
            return {}
    passed = {}
    for column in part.target.table.columns:
        values = arrays.get(sources.get(column.name, "")) if column.arrow.startswith(FOR_FRAME) else None
        if values is None or values.type != output_type(column) or not values.type.num_fields:
            continue
        can_take = values.type == without_views(values.type) and "extension<" not in str(values.type)
        if can_take and layout_of(values.type) and _hides_no_nulls(values):
            passed[column.name] = values
    output.finish()  # rows that fell back to Python still index the previous arrays
    part.flush_text()
    part.pass_arrays(passed)
    return {sources[name]: _indices(len(values).bit_length())[: len(values)] for name, values in passed.items()}


def _hides_no_nulls(values: Any) -> bool:
    """Whether no array has nulls both in itself and in a child. Hidden nulls make pandas convert ints to floats."""
    fields = range(values.type.num_fields)
    children = [values.values if hasattr(values, "values") else values.field(index) for index in fields]
    return all(_hides_no_nulls(child) and not (values.null_count and child.null_count) for child in children)


@functools.cache
def _indices(bits: int) -> Any:
    """Returns an Arrow binary array with the 4-byte indices from 0 up to ``2**bits``."""
    arrow = import_pyarrow()
    numbers = arrow.py_buffer(array.array("i", range(1 << bits)))
    return arrow.Array.from_buffers(arrow.binary(4), 1 << bits, [None, numbers]).cast(arrow.binary())
