"""Rewrites a resumed stream's steps and outputs to those of the release that first started the stream.

:mod:`mrcore.streaming.planner.legacy_behaviors` says which streams need which rewrite.
"""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.base.tuples import NamedTuple
from mrcore.engine.functions.implied_rows import TextOfRow
from mrcore.engine.keyed.steps import AsofJoin
from mrcore.formats.arrow.arrow_types import PLAIN
from mrcore.plan.nodes import Apply, GroupBy, Keyed, Write, rebuild, walk
from mrcore.plan.properties import columns_of, schema_of
from mrcore.windowing.times import TIME_MAX

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.plan.nodes import End, Node
    from mrcore.streaming.program import Output
    from mrcore.streaming.runner.state_folder import Identity


class StoredSink(NamedTuple):
    """What a rewriter knows about the sink whose plan it gets.

    Attributes:
        identity: the stored description of the stream.
        is_upgrade: whether this start may replace the stored program.
        output: the sink's stored output; None if the number of sinks has changed.
        show_steps: returns the text that ``identity.steps`` would have for the sink with a given plan.
    """

    identity: Identity
    is_upgrade: bool
    output: Output | None
    show_steps: Callable[[End], str]


def with_former_plans(end: End) -> End:
    """Returns a plan in which ``mr.max("v")`` reads a computed key ``v``, as it did up to mrcore 0.11.0."""
    former_plans = dict([node.former for node in walk(end) if isinstance(node, GroupBy) and node.former])
    rows = rebuild(end.input, lambda node: former_plans.get(node, node))
    if rows == end.input:
        return end
    if isinstance(end, Write) and end.columns == columns_of(end.input):
        end = replace(end, columns=columns_of(rows) or ())
    return replace(end, input=rows)


def with_lines_as_dicts(end: End, stored: StoredSink) -> End:
    """Returns a plan that writes rows of text as dicts, if the stream did so when mrcore 0.12.0 or older started it."""
    lines = end.input
    steps = stored.identity.steps
    if not isinstance(lines, Apply) or not isinstance(lines.code, TextOfRow) or f".{lines.code!r}." in steps:
        return end
    original = replace(end, input=lines.input)
    has_new_steps = stored.is_upgrade and stored.show_steps(original) not in steps
    return end if has_new_steps else original


def with_stored_encoding(end: End, stored: StoredSink) -> End:
    """Returns a plan whose output has the encoding that the state records.

    Rows that were passed to the sink as CSV stay CSV, and fields of nested values that were written as text stay text.
    """
    if not isinstance(end, Write) or (output := stored.output) is None:
        return end
    if end.columns and end.format == "elements" and output.form == "csv":
        return replace(end, format="csv")
    if output.table is None or (schema := schema_of(end.input)) is None:
        return end
    text_columns = {column.name for column in output.table.columns if column.type == "json" and not column.arrow}
    nested_fields = {field.name for field in schema.fields if field.name in text_columns and field.lineage.first.path}
    columns = [replace(column, arrow=PLAIN) if column.name in nested_fields else column for column in end.columns]
    return replace(end, columns=tuple(columns))


def without_zero_grace(end: End, stored: StoredSink) -> End:
    """Replaces ``join_asof(grace="0s")`` with the default, to match a saved program from when zero was the default."""

    def change(node: Node) -> Node:
        if isinstance(node, Keyed) and isinstance(node.step, AsofJoin) and not node.step.grace:
            return replace(node, step=replace(node.step, grace=TIME_MAX))
        return node

    return replace(end, input=rebuild(end.input, change)) if "join_asof(" in stored.identity.steps else end
