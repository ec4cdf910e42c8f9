"""Gives an :class:`~mrcore.plan.nodes.Over` node bytes in place of the values that only Python has."""

from __future__ import annotations

from mrcore.engine.analytic.steps import Over
from mrcore.engine.operators.builtins import Builtin
from mrcore.formats.row_form import Column
from mrcore.plan import nodes
from mrcore.plan.properties import can_be_left

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from mrcore.engine.analytic.python_values import Encodings
    from mrcore.engine.analytic.steps import AnalyticStep
    from mrcore.plan.nodes import Node


def with_native_columns(node: nodes.Over) -> Node:
    """Returns the same rows, of which the kernels get bytes in place of the values that only Python has."""
    step = node.step
    of_inputs = [_encodings(columns, uses) for columns, uses in zip(node.columns, _uses(step), strict=True)]
    if not any(of_inputs):
        return node
    inputs = []
    columns = []
    for rows, given, encodings in zip(node.inputs, node.columns, of_inputs, strict=True):
        inputs.append(nodes.Operate(rows, Builtin("map", "EncodeValues", (encodings,))) if encodings else rows)
        encoded = {name for name, _, _ in encodings}
        columns.append(tuple([Column(column.name, "binary") if column.name in encoded else column for column in given]))
    decodings = _moved(of_inputs[0], [(name, name) for name in step.kept])
    if isinstance(step, Over):
        copies = [(function.name, function.argument) for function in step.functions if function.keeps_type]
        decodings += _moved(of_inputs[0], copies)
    else:
        decodings += _moved(of_inputs[1], step.taken)
    native = nodes.Over(tuple(inputs), step, tuple(columns))
    return nodes.Operate(native, Builtin("map", "DecodeValues", (decodings,))) if decodings else native


def _uses(step: AnalyticStep) -> list[dict[str, str]]:
    """Returns for each input the encoding that its operands need. The API gives each use a column of its own."""
    if not isinstance(step, Over):
        return [dict.fromkeys(step.operands, "key"), dict.fromkeys(step.right_operands, "key")]
    uses = dict.fromkeys(step.partition_by, "key")
    for function in step.functions:
        if function.is_wide:
            uses[function.argument] = "wide"
        elif function.keeps_type and function.function.endswith(("min", "max")):
            uses[function.argument] = "ordered"
        uses |= {key.column: "key" for key in function.order}
    return [uses]


def _encodings(columns: Sequence[Column], uses: Mapping[str, str]) -> Encodings:
    return tuple([
        (column.name, column.type, uses.get(column.name, "pickle"))
        for column in columns
        if not can_be_left([Column(column.name, column.type)])
    ])  # fmt: skip


def _moved(encodings: Encodings, names: Sequence[tuple[str, str]]) -> Encodings:
    """Returns the encodings of new columns, given pairs of a new name and that of the column whose values it has."""
    by_name = {name: (kind, encoding) for name, kind, encoding in encodings}
    return tuple([(new, *by_name[old]) for new, old in names if old in by_name])
