"""Computes several sums of one column plus constants from one sum: ``sum(x + c) = sum(x) + c * count(x)``.

This holds for ints if nothing overflows, which Parquet statistics must prove for both forms. The rule applies only to
scalar aggregates, because a projection after a grouped aggregation would change its part files.
"""

from __future__ import annotations

from collections import Counter

from msgspec.structs import replace

from mrcore.engine.expr.expressions import INT_MAX, Call, Col, Lit
from mrcore.engine.operators.row_spec import RowAggregate, columns_used
from mrcore.errors import InputError, StoreUnavailableError
from mrcore.formats.discovery.inputs import find_inputs, sampled
from mrcore.formats.row_form import Parquet
from mrcore.plan import nodes
from mrcore.plan.nodes import Node
from mrcore.plan.properties import schema_of
from mrcore.plan.rewrite.purity import PurityProver
from mrcore.plan.schemas import unused_name
from mrcore.storage.filesystem.files import reading
from mrcore.storage.inputs.mapped import open_input

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.expr.expressions import Expression

SUMS_MIN = 8  # per column; with fewer sums, the stage that finishes the row costs more than it saves


def share_shifted_sums(plan: Node) -> Node:
    """Returns a plan that derives many ``sum(x + c)`` from one sum and count of ``x``. Expressions must be typed."""

    def change(node: Node) -> Node:
        if isinstance(node, nodes.GroupBy) and not node.by and isinstance(node.input, nodes.Select):
            return _with_shared_sums(node, node.input)
        return node

    return nodes.rebuild(plan, change)


def _with_shared_sums(groups: nodes.GroupBy, select: nodes.Select) -> Node:
    """Rewrites a scalar aggregation over ``select`` using ``sum(x + c) = sum(x) + c * count(x)``, where safe."""
    values = dict(select.columns)
    shifts = {
        aggregate.name: shift
        for aggregate in groups.aggregates
        if aggregate.function == "sum" and (shift := _as_shift(values.get(aggregate.column))) is not None
    }
    uses = Counter(column for column, _ in shifts.values())
    largest = max([abs(constant) for _, constant in shifts.values()], default=0)
    shared_columns = [
        column for column in uses if uses[column] >= SUMS_MIN and _cannot_overflow(select.input, column, largest)
    ]
    if not shared_columns:
        return groups

    reserved_names = {*(schema_of(select) or ()), *[aggregate.name for aggregate in groups.aggregates]}
    copies = {column: unused_name(f"shared {number}", reserved_names) for number, column in enumerate(shared_columns)}
    sums = {column: unused_name(f"sum of {copy}", reserved_names) for column, copy in copies.items()}
    counts = {column: unused_name(f"count of {copy}", reserved_names) for column, copy in copies.items()}
    aggregates = [RowAggregate(sums[column], "sum", copy) for column, copy in copies.items()]
    aggregates += [RowAggregate(counts[column], "count", copy) for column, copy in copies.items()]
    results: list[tuple[str, Expression]] = []
    for aggregate in groups.aggregates:
        column, constant = shifts.get(aggregate.name, ("", 0))
        if column in copies:  # without values the sum is null, and so is the result
            total_shift = Call("multiply", (Col(counts[column]), Lit(constant)))
            results.append((aggregate.name, Call("add", (Col(sums[column]), total_shift))))
        else:
            aggregates.append(aggregate)
            results.append((aggregate.name, Col(aggregate.name)))
    unused = columns_used((), groups.aggregates).keys() - columns_used((), tuple(aggregates)).keys()
    columns = [(name, value) for name, value in select.columns if name not in unused]
    rows = replace(select, columns=(*columns, *[(copy, Col(column)) for column, copy in copies.items()]))
    return nodes.Select(nodes.GroupBy(rows, (), tuple(aggregates)), tuple(results))


def _as_shift(value: Expression | None) -> tuple[str, int] | None:
    """Returns ``(x, c)`` for ``x + c`` and ``(x, -c)`` for ``x - c``, with an int literal ``c``; otherwise None."""
    match value:
        case Call("add", (Col(name), Lit(constant, "")) | (Lit(constant, ""), Col(name))) if type(constant) is int:
            return name, constant
        case Call("subtract", (Col(name), Lit(constant, ""))) if type(constant) is int:
            return name, -constant
    return None


def _cannot_overflow(rows: Node, name: str, constant: int) -> bool:
    """Whether the sum of an int column provably fits in int64, even with each value shifted by up to ``constant``."""
    schema = schema_of(rows)
    if schema is None or name not in schema or schema[name].type != "int":
        return False
    table = rows
    while isinstance(table, nodes.Where | nodes.Select):
        table = table.input
    if not isinstance(table, nodes.Table) or (count := _rows_in_footers(table)) is None or constant > INT_MAX:
        return False
    prover = PurityProver()
    extremes = [Call("multiply", (Call("add", (Col(name), Lit(shift))), Lit(count))) for shift in (constant, -constant)]
    return all(prover.is_pure(extreme, rows) for extreme in extremes)


def _rows_in_footers(table: nodes.Table) -> int | None:
    """Returns the exact number of rows, but at least 1; None if planning does not read all footers."""
    if not isinstance(table.form, Parquet):
        return None
    from mrcore.formats.parquet.parquet_footer import expect_footers, open_footer

    count = 0
    try:
        inputs = find_inputs(table.paths)
        if len(sampled(inputs)) < len(inputs) or any(source.is_stream for source in inputs):
            return None
        with expect_footers(inputs):
            for source in inputs:
                with open_input(source.path) as fd, reading(source.path):
                    count += sum(group.rows for group in open_footer(fd, source.path, table.form).row_groups)
    except StoreUnavailableError:
        raise
    except InputError:  # the job reports it
        return None
    return max(1, count)
