"""What the planner needs to know of an :class:`~mrcore.plan.nodes.Over` node: which columns it needs and gives."""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.engine.analytic.steps import Over, WindowFunction
from mrcore.formats.row_form import Column
from mrcore.kernels.values.cell_types import logical_type
from mrcore.plan.narrow_floats import float_width
from mrcore.plan.schemas import PLAIN, Field, Schema, computed_field

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from mrcore.engine.analytic.steps import AnalyticStep


def schema_after(step: AnalyticStep, inputs: Sequence[Schema]) -> Schema:
    """Returns the schema of the rows that a step makes of those of its inputs."""
    rows = inputs[0]
    kept = [rows.field(name) for name in step.kept]
    inner = rows.renamed_inner_fields({name: name for name in step.kept})
    if isinstance(step, Over):
        return Schema([*kept, *[_result_field(function, rows) for function in step.functions]], inner)
    right = inputs[1]
    taken = [right.field(old)._replace(column=replace(right[old], name=new, path=())) for new, old in step.taken]
    inner += right.renamed_inner_fields({old: new for new, old in step.taken})
    own_names = {field.name for field in (*kept, *taken)}
    return Schema([*kept, *taken], [field for field in inner if field.name not in own_names])


def _result_field(function: WindowFunction, rows: Schema) -> Field:
    if not function.keeps_type:
        logical = rows.logical_type(function.argument) if function.function == "rolling_mean" else PLAIN
        return computed_field(Column(function.name, function.result_type("")), logical)
    argument = rows.field(function.argument)
    source = argument.column
    if logical_type(source.type) == "json":  # only the lineage knows what is inside the values
        return argument._replace(column=Column(function.name, source.type, arrow=source.arrow))
    non_numbers = source.markers if source.type == "string" and not source.numbers else ()  # which error messages show
    column = Column(function.name, source.type, markers=non_numbers)
    keeps_width = not function.function.endswith("sum") and float_width(argument.lineage)
    if source.type == "string" or keeps_width:  # texts keep their format
        return Field(column, argument.logical, argument.lineage.as_computed())
    return computed_field(column, argument.logical)


# ---- projections


def pruned_step(step: AnalyticStep, names: Collection[str]) -> AnalyticStep:
    """Returns a step that gives these columns and as few others as it can."""
    kept = tuple([name for name in step.kept if name in names])
    if isinstance(step, Over):
        functions = [function for function in step.functions if function.name in names]
        cheapest = WindowFunction(step.functions[0].name, "len")  # a step needs a function
        return replace(step, kept=kept, functions=tuple(functions) or (cheapest,))
    taken = tuple([(new, old) for new, old in step.taken if new in names])
    return replace(step, kept=kept, taken=taken if taken or kept else step.taken[:1]) if kept or step.taken else step


def columns_required(step: AnalyticStep) -> list[set[str]]:
    """Returns the columns that a step needs of each input."""
    of_rows = {*step.kept, *step.operands}
    if isinstance(step, Over):
        return [of_rows]
    return [of_rows, {*step.right_operands, *[old for _, old in step.taken]}]
