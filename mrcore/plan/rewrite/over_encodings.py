"""Encodes as bytes the values that the kernels of an :class:`~mrcore.plan.nodes.Over` node cannot compare or add.

One column may have several uses, each of which needs an encoding of its own:

===========  ===============================================================================================
``key``      A partition, sort or join key. Equal values have equal bytes, which sort as the values do.
``ordered``  The input of a minimum or maximum. The bytes sort as the values do, and can be decoded.
``wide``     The input of a sum of wide numbers.
===========  ===============================================================================================
"""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.base.tuples import NamedTuple
from mrcore.engine.analytic.steps import Over
from mrcore.engine.functions.builtins import Builtin
from mrcore.formats.row_form import Column
from mrcore.plan import nodes
from mrcore.plan.properties import can_materialize
from mrcore.plan.schemas import unused_name

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Sequence

    from mrcore.engine.analytic.python_values import Encoding
    from mrcore.engine.analytic.steps import AnalyticStep, WindowFunction
    from mrcore.plan.nodes import Node

    Rename = Callable[[int, str, str], str]  # (input index, column name, use) -> new column name


class Operand(NamedTuple):
    """A new column ``name`` that holds the values of column ``source``, encoded for ``use``."""

    name: str
    source: str
    use: str


def with_encoded_operands(
    step: AnalyticStep, names: Sequence[Collection[str]], encoded: Sequence[Collection[str]]
) -> tuple[AnalyticStep, list[list[Operand]]]:
    """Returns the step rewritten to read encoded copies of columns, and the copies that each input must provide.

    Args:
        names: all column names of each input.
        encoded: the columns of each input that need an encoding.
    """
    operands: list[dict[Operand, None]] = [{} for _ in names]

    def rename(side: int, name: str, use: str) -> str:
        if name not in encoded[side]:
            return name
        operand = Operand(unused_name(f"{name} as {use}", names[side]), name, use)
        operands[side][operand] = None
        return operand.name

    return _renamed(step, rename), list(map(list, operands))


def _renamed(step: AnalyticStep, rename: Rename) -> AnalyticStep:
    """Returns the step with ``rename`` applied to its keys and to the operands of its functions."""
    partition_by = tuple([rename(0, name, "key") for name in step.partition_by])
    if isinstance(step, Over):
        functions = tuple([_renamed_function(function, rename) for function in step.functions])
        return replace(step, partition_by=partition_by, functions=functions)
    right_by = tuple([rename(1, name, "key") for name in step.right_by])
    return replace(step, partition_by=partition_by, right_by=right_by)


def _renamed_function(function: WindowFunction, rename: Rename) -> WindowFunction:
    """Returns a window function with ``rename`` applied to its sort keys and any argument that needs encoding."""
    order = tuple([replace(key, column=rename(0, key.column, "key")) for key in function.order])
    argument = function.argument
    if function.function.startswith("rank"):
        argument = rename(0, argument, "key")
    elif function.function.endswith(("min", "max")):
        argument = rename(0, argument, "ordered")
    elif function.is_wide:
        argument = rename(0, argument, "wide")
    return replace(function, argument=argument, order=order)


def result_sources(step: AnalyticStep) -> list[dict[str, str]]:
    """Returns ``{output name: input name}`` for each input, for the output columns that hold that input's values."""
    kept_names = {name: name for name in step.kept}
    if isinstance(step, Over):
        return [kept_names | {function.name: function.argument for function in step.functions if function.keeps_type}]
    return [kept_names, dict(step.taken)]


def with_native_columns(node: nodes.Over) -> Node:
    """Returns the node with columns of Python objects encoded as bytes on input and decoded on output."""
    names = [[column.name for column in columns] for columns in node.columns]
    objects = [
        {column.name: column.type for column in columns if not can_materialize([Column(column.name, column.type)])}
        for columns in node.columns
    ]
    if not any(objects):
        return node
    step, operands = with_encoded_operands(node.step, names, objects)
    inputs = []
    native_columns = []
    decodings: list[Encoding] = []
    for side, sources in enumerate(result_sources(step)):
        types = objects[side]
        encodings = {name: (name, source, types[source], use) for name, source, use in operands[side]}
        encodings |= {name: (name, name, kind, "pickle") for name, kind in types.items()}
        encode = Builtin("map", "EncodeValues", (tuple(encodings.values()),))
        inputs.append(nodes.Operate(node.inputs[side], encode) if encodings else node.inputs[side])
        unchanged = [column for column in node.columns[side] if column.name not in types]
        native_columns.append((*unchanged, *[Column(name, "binary") for name in encodings]))
        decodings += [(new, new, *encodings[old][2:]) for new, old in sources.items() if old in encodings]
    native = nodes.Over(tuple(inputs), step, tuple(native_columns))
    return nodes.Operate(native, Builtin("map", "DecodeValues", (tuple(decodings),))) if decodings else native
