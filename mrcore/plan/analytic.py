"""Derives the input and output columns of :class:`~mrcore.plan.nodes.Over` nodes: window functions and their joins."""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.engine.analytic.steps import Over, WindowFunction
from mrcore.formats.row_form import Column
from mrcore.kernels.values.cell_types import logical_type
from mrcore.plan import text_types
from mrcore.plan.narrow_floats import float_width
from mrcore.plan.schemas import PLAIN, Field, Schema, computed_field

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from mrcore.engine.analytic.steps import AnalyticStep


def schema_after(step: AnalyticStep, inputs: Sequence[Schema]) -> Schema:
    """Returns the output schema of an analytic step, given the schemas of its inputs."""
    rows = inputs[0]
    kept_fields = [rows.field(name) for name in step.kept]
    inner_fields = rows.renamed_inner_fields({name: name for name in step.kept})
    if isinstance(step, Over):
        return Schema([*kept_fields, *[_result_field(function, rows) for function in step.functions]], inner_fields)
    right = inputs[1]
    right_fields = [right.field(old)._replace(column=replace(right[old], name=new, path=())) for new, old in step.taken]
    inner_fields += right.renamed_inner_fields({old: new for new, old in step.taken})
    column_names = {field.name for field in (*kept_fields, *right_fields)}
    return Schema([*kept_fields, *right_fields], [field for field in inner_fields if field.name not in column_names])


def _result_field(function: WindowFunction, rows: Schema) -> Field:
    """Returns the field for the result of a window function, given the input schema ``rows``."""
    if not function.keeps_type:
        logical = rows.logical_type(function.argument) if function.function == "rolling_mean" else PLAIN
        return computed_field(Column(function.name, function.result_type("")), logical)
    argument = rows.field(function.argument)
    source = argument.column
    if logical_type(source.type) == "json":  # the types of nested values are recorded only in the lineage
        return argument._replace(column=Column(function.name, source.type, arrow=source.arrow))
    non_numbers = source.markers if source.type == "string" and not source.numbers else ()  # quoted in error messages
    column = Column(function.name, source.type, markers=non_numbers)
    keeps_width = not function.function.endswith("sum") and float_width(argument.lineage)
    logical = argument.logical.with_text(text_types.derived(argument.logical.text))
    if source.type == "string" or keeps_width:  # keep the lineage, which gives ordered categories or the float width
        return Field(column, logical, argument.lineage.as_computed())
    return computed_field(column, logical)


# ---- projections


def pruned_step(step: AnalyticStep, names: Collection[str]) -> AnalyticStep:
    """Returns a copy of the step that outputs the columns ``names`` and as few others as possible."""
    kept_names = tuple([name for name in step.kept if name in names])
    if isinstance(step, Over):
        functions = [function for function in step.functions if function.name in names]
        cheapest = WindowFunction(step.functions[0].name, "len")  # a step needs a function
        return replace(step, kept=kept_names, functions=tuple(functions) or (cheapest,))
    right_columns = tuple([(new, old) for new, old in step.taken if new in names])
    if not kept_names and not step.taken:
        return step
    if not kept_names and not right_columns:  # keep at least one output column
        right_columns = step.taken[:1]
    return replace(step, kept=kept_names, taken=right_columns)


def columns_required(step: AnalyticStep) -> list[set[str]]:
    """Returns the names of the columns that a step reads, as one set per input."""
    left_names = {*step.kept, *step.operands}
    if isinstance(step, Over):
        return [left_names]
    return [left_names, {*step.right_operands, *[old for _, old in step.taken]}]
