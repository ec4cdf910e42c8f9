"""Derives a stream's Python functions and their input by planning the same steps as the stage of a batch job."""

from __future__ import annotations

import functools
from typing import Any

import msgspec

from mrcore.engine.functions.elements import alone
from mrcore.engine.operators.row_spec import Select, Where
from mrcore.engine.spec import RowSource
from mrcore.errors import UsageError
from mrcore.formats.row_form import JsonLines
from mrcore.plan.nodes import Apply, Clocked, Collect, FollowedScan, FollowedTable, Node, Write, first_source, walk
from mrcore.plan.physical.fusion import scanned
from mrcore.plan.physical.lower import lower
from mrcore.plan.physical.scans import Rows, Text
from mrcore.plan.rewrite import prepare
from mrcore.plan.rewrite.typed_fields import parse_typed_fields
from mrcore.streaming.operators.element_input import Reading
from mrcore.streaming.program import OF_OBJECTS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.connectors.listen.listener import Listener
    from mrcore.engine.operators import Operator
    from mrcore.engine.operators.program import Program
    from mrcore.formats.row_form import Column, RowForm

_JSON_TYPES = ("bool", "int", "float", "string", "json")
_SKIPS_MAX = 1 << 62
"""The limit on skipped malformed rows for ``listen()``: effectively none, since received rows cannot be fixed."""


def check_source(form: RowForm, columns: tuple[Column, ...]) -> None:
    """Raises ``UsageError`` if streams cannot read files of this format."""
    if isinstance(form, JsonLines) and form.has_documents:
        raise UsageError(
            "a stream needs one JSON object per line, but a file has an array or multi-line objects: read it without "
            "follow=True, or convert it with mrcore convert --to jsonl"
        )
    if form.encoding:
        raise UsageError(
            "a stream reads text in UTF-8, or in UTF-16 with a byte order mark: remove encoding=, and convert other "
            "files as they arrive"
        )


def listener_of(source: Node) -> Listener | None:
    """Returns the listener of a ``listen()`` source, or None for any other node."""
    return source.listener if isinstance(source, FollowedScan | FollowedTable) else None


def skips_of(source: Node) -> int:
    """Returns how many malformed rows a source's reader may skip."""
    return 0 if listener_of(source) is None else _SKIPS_MAX


def as_lines(end: Write) -> Node:
    """Returns a write node that produces the same lines as ``end``, in a format that batch jobs support."""
    if end.format not in OF_OBJECTS:
        return end
    elements = Apply(end.input, "map", alone) if end.format == "elements" else end.input
    return msgspec.structs.replace(end, input=elements, format="tsv")


def reading_of(plan: Node, *, reads_fields: bool, has_keys: bool = False) -> Reading:
    """Returns the input and the Python functions that compute a plan's elements or write its lines.

    Args:
        reads_fields: expressions see nested fields with their column types, instead of as plain JSON values.
        has_keys: the plan groups by key exactly once.

    Raises:
        UsageError: the plan does not fit into a single stage.
    """
    if any(isinstance(node, Clocked) and node.step.ids for node in walk(plan)):
        raise UsageError("distinct(within=...) of a stream must directly precede window() or group_by()")
    if reads_fields:
        plan = parse_typed_fields(plan)
    graph = lower(prepare(plan if isinstance(plan, Write) else Collect(plan)), native=False)
    stage = graph.stages[0]
    if (
        len(graph.stages) > 1
        or len(stage.sources) > 1
        or stage.sources[0].sides
        or (stage.exchange is not None) != has_keys
    ):
        raise UsageError(
            "a stream can group key-value pairs only once, and the pairs must come from a single source: group rows "
            "with group_by() instead, or run a batch job over the stream's output, or over its input with "
            "upto(stream.cut())"
        )
    (scan,) = stage.sources
    (plan_of_tasks,) = stage.kind.task_plans(graph, 0)
    program = plan_of_tasks.compile()
    read = scan.read
    if isinstance(read, Text):
        return Reading(program, read.keys, None)
    assert isinstance(read, Rows)
    check_source(read.form, read.columns)
    columns = scanned(scan).columns if isinstance(read.form, JsonLines) else read.columns
    if reads_fields and isinstance(read.form, JsonLines) and scan.row_batches is None:
        program, fields = _with_typed_fields(program, scan.operators, read.inner)
        columns = (*columns, *[field for field in fields if field not in columns])
    steps = () if scan.row_batches is None else scan.leading_steps
    rows = RowSource((), read.form, columns, certain=True, skips=skips_of(first_source(plan)), steps=steps)
    return Reading(program, None, rows)


def _with_typed_fields(
    program: Program, operators: Sequence[Operator], inner: Sequence[Column]
) -> tuple[Program, list[Column]]:
    """Returns the program, and the nested fields that its leading expressions must read as typed columns.

    An expression prefers a column ``a.b`` to the field in ``a``, where a decimal or a time is only text. The returned
    program hides these extra columns from later steps.
    """
    typed = [field for field in inner if field.type not in _JSON_TYPES]
    used: set[str] = set()
    assigned: set[str] = set()
    count = 0
    for operator in operators:
        if not isinstance(operator, Where | Select):
            break
        count += 1
        used.update(operator.columns_read)
        assigned.update(dict(operator.columns) if isinstance(operator, Select) else ())
        if not operator.keeps_columns or any(field.path[0] in assigned for field in typed):
            break
    fields = [field for field in typed if field.name in used]
    if fields and operators[count - 1].keeps_columns:
        drop = functools.partial(_without_keys, [field.name for field in fields if field.name not in assigned])
        program = program._replace(steps=(*program.steps[:count], ("map", drop), *program.steps[count:]))
    return program, fields


def _without_keys(names: list[str], row: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in row.items() if name not in names}
