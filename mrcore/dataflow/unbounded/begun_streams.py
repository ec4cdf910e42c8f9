"""Lets a stream that goes on read its input as it did when it began.

See :mod:`mrcore.streaming.planner.begun_columns`.
"""

from __future__ import annotations

import contextlib
import functools

from msgspec.structs import replace

from mrcore.base.notes import note
from mrcore.engine.keyed.steps import AsofJoin
from mrcore.errors import UsageError, shown
from mrcore.formats.arrow.arrow_types import PLAIN
from mrcore.formats.row_form import TextLines
from mrcore.plan.nodes import Ends, Keyed, Scan, Table, Write, rebuild, walk
from mrcore.plan.properties import columns_of, schema_of
from mrcore.plan.rewrite.line_tables import read_line_tables
from mrcore.streaming.planner.begun_columns import (
    changed_column,
    guessed_columns,
    with_begun_columns,
    with_begun_dialect,
)
from mrcore.streaming.planner.begun_expressions import (
    extracting_in_python,
    with_begun_comparisons,
    with_begun_expressions,
    with_begun_periods,
    with_unrounded_literals,
)
from mrcore.streaming.planner.begun_folding import with_begun_folding
from mrcore.streaming.planner.stream_code import plan_stream
from mrcore.streaming.planner.up_to_cut import with_close_delay
from mrcore.streaming.program import Functions, PythonAggregate
from mrcore.streaming.runner.stream_inputs import inputs_of, is_same_input
from mrcore.windowing.times import CLOSE_DELAY, TIME_MAX

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.dataflow.sink import Sink
    from mrcore.plan.nodes import Node
    from mrcore.streaming.planner.stream_code import StreamCode
    from mrcore.streaming.program import Output, Program
    from mrcore.streaming.runner.state_folder import Identity

_PARSES_SINCE = 3  # the version of the state
_LOGICAL_TYPES_SINCE = 5
_COMPARES_TIMES_SINCE = 7
_TYPED_FIELDS_SINCE = 8
_AGGREGATES_ROWS_SINCE = 8


def as_begun(sinks: Sequence[Sink], state: bytes, begun: Identity, *, is_upgrade: bool = False) -> Sequence[Sink]:
    """Returns the ends of a stream with the columns that its state has; as they are, if it has no others.

    An upgrade may read further columns, and those whose type the user states get that type.
    """
    if (begun.began or begun.version) < _AGGREGATES_ROWS_SINCE:  # first, because rebuilt nodes lose their old plans
        sinks = [_aggregating_keys(sink, state) for sink in sinks]
    sinks = [sink._replace(end=with_begun_folding(sink.end, begun)) for sink in sinks]
    if len(sinks) == len(begun.program.ends):
        sinks = [_with_begun_form(sink, files) for sink, files in zip(sinks, begun.program.ends, strict=True)]
    if begun.close_delay != CLOSE_DELAY:
        sinks = _with_begun_sessions(sinks, state, begun)
    if begun.keeps_old_defaults and not is_upgrade and "join_asof(" in begun.steps:
        sinks = [
            sink._replace(end=replace(sink.end, input=rebuild(sink.end.input, _without_zero_grace))) for sink in sinks
        ]
    if begun.keeps_old_defaults and not is_upgrade:
        sinks = [sink._replace(end=replace(sink.end, input=with_begun_periods(sink.end.input))) for sink in sinks]
    sinks = _with_begun_columns(sinks, state, begun, is_upgrade=is_upgrade)
    sinks = _with_begun_comparisons(sinks, state, begun)
    return _with_begun_expressions(sinks, state, begun, is_upgrade=is_upgrade)


def _aggregating_keys(sink: Sink, state: bytes) -> Sink:
    """Returns an end in which ``mr.max("v")`` reads a computed key ``v``, as it did up to mrcore 0.11.0."""
    end = sink.end
    old_plans = {node: vars(node).get("reading_keys", node) for node in walk(end.input)}
    rows = rebuild(end.input, lambda node: old_plans.get(node, node))
    if rows == end.input:
        return sink
    note(
        f"{shown(state)}: aggregates such as mr.max('v') read a computed key of that name, as in the release that "
        "began the stream: to read the column of the rows, use a new state and a new output"
    )
    if isinstance(end, Write) and end.columns == columns_of(end.input):
        end = replace(end, columns=columns_of(rows) or ())
    return sink._replace(end=replace(end, input=rows))


def _without_zero_grace(node: Node) -> Node:
    """Hides ``join_asof(grace="0s")`` from the comparison with a stored program that has this rule by default."""
    if isinstance(node, Keyed) and isinstance(node.step, AsofJoin) and not node.step.grace:
        return replace(node, step=replace(node.step, grace=TIME_MAX))
    return node


def _with_begun_form(sink: Sink, files: Output) -> Sink:
    """Returns an end that gets its rows through CSV, or parts of nested values as text, if it did at first."""
    end = sink.end
    if isinstance(end, Write) and end.columns and end.format == "elements" and files.form == "csv":
        return sink._replace(end=replace(end, format="csv"))
    if isinstance(end, Write) and files.table is not None and (schema := schema_of(end.input)) is not None:
        texts = {column.name for column in files.table.columns if column.type == "json" and not column.arrow}
        parts = {field.name for field in schema.fields if field.name in texts and field.lineage.first.path}
        columns = [replace(column, arrow=PLAIN) if column.name in parts else column for column in end.columns]
        return sink._replace(end=replace(end, columns=tuple(columns)))
    return sink


def code_of(sinks: Sequence[Sink], begun: Identity | None, *, is_upgrade: bool = False) -> StreamCode:
    """Returns what a stream does, if possible with the state that it has.

    Raises:
        UsageError: streams do not have a step.
    """
    ends: list[Node] = [sink.end for sink in sinks]
    if begun is None or any(source.rows for source in begun.program.sources):  # else functions have counted bytes
        ends = [read_line_tables(end) for end in ends]
    if begun is None:
        return plan_stream(ends)
    number_of = functools.partial(
        _number_of_source, begun, [leaf.paths for leaf in _leaves(ends) if not leaf.is_bounded]
    )
    # An upgrade does not change this: its replay, and the keys in the state, have the fields as text.
    reads_fields = (begun.began or begun.version) >= _TYPED_FIELDS_SINCE
    code = plan_stream(ends, begun.program, number_of, is_upgrade=is_upgrade, reads_fields=reads_fields)
    if _reads_in_python(begun.program) and _extracts(code.program) and not _extracts(begun.program):
        ends = [rebuild(end, extracting_in_python) for end in ends]
        return plan_stream(ends, begun.program, number_of, is_upgrade=is_upgrade, reads_fields=reads_fields)
    return code


def _leaves(ends: Sequence[Node]) -> list[Table | Scan]:
    return [node for node in walk(Ends(tuple(ends))) if isinstance(node, Table | Scan)]


def _number_of_source(
    begun: Identity, followed: Sequence[Sequence[str | bytes]], paths: Sequence[str | bytes], taken: Sequence[int]
) -> int:
    """Returns the number of the stored source with one of some paths; else of one whose paths are not followed now."""

    def numbers_with(given: Sequence[str | bytes]) -> list[int]:
        pairs = [
            (number, old, new) for number, places in begun.places.items() for old in places for new in inputs_of(given)
        ]
        return [number for number, old, new in pairs if is_same_input(old, new)]

    claimed = [number for other in followed for number in numbers_with(other)]
    unclaimed = [number for number in begun.places if number not in claimed]
    unused = 1 + max([*begun.places, *taken])
    return next((number for number in (*numbers_with(paths), *unclaimed) if number not in taken), unused)


def _reads_in_python(program: Program) -> bool:
    """Whether functions get what a source reads, which may be whole rows."""
    sources = [source.name for source in program.sources]
    return any(
        isinstance(one, Functions | PythonAggregate) and one.inputs[0].origin in sources for one in program.operators
    )


def _extracts(program: Program) -> bool:
    """Whether native code computes the expression ``extract``, which only Python did up to mrcore 0.9.0."""
    return "Call(operation='extract'" in repr(program)


def _with_begun_columns(sinks: Sequence[Sink], state: bytes, begun: Identity, *, is_upgrade: bool) -> Sequence[Sink]:
    rows = begun.program.sources[0].rows
    if rows is None or isinstance(rows.form, TextLines):  # its columns are stated, not guessed
        return sinks
    if len({leaf.paths for leaf in _leaves([sink.end for sink in sinks])}) > 1 or len(begun.sources) > 1:
        return sinks  # their readers have the kept schemas
    columns = rows.columns
    is_python = _reads_in_python(begun.program)
    added = sorted(_names_read(sinks, begun) - {one.name for one in columns}) if is_python and not is_upgrade else []
    if is_upgrade:
        sinks = [sink._replace(end=with_begun_dialect(sink.end, rows.form)) for sink in sinks]
        columns = guessed_columns(sinks[0].end, columns)
    changed = changed_column(sinks[0].end, columns) or next(iter(added), None)
    if changed is None:
        return sinks
    with contextlib.suppress(UsageError, KeyError):  # it is another program, which the state refuses
        parses = (begun.began or begun.version) >= _PARSES_SINCE
        fitted = [sink._replace(end=with_begun_columns(sink.end, columns, added, parses=parses)) for sink in sinks]
        plan_stream([sink.end for sink in fitted])
        note(
            f"{shown(state)}: the stream keeps its original columns, although a new stream would read {changed!r} "
            "differently, and notes about columns apply only to a new stream: to start one, use a new state and a new "
            "output"
        )
        return fitted
    return sinks


def _with_begun_comparisons(sinks: Sequence[Sink], state: bytes, begun: Identity) -> Sequence[Sink]:
    """Returns the ends of a stream that compares times as text and float32 with 64 bits, if its release did."""
    if (begun.began or begun.version) >= _COMPARES_TIMES_SINCE:
        return sinks
    unrounded = [sink._replace(end=with_unrounded_literals(sink.end)) for sink in sinks]
    if any(new.end.input != old.end.input for new, old in zip(unrounded, sinks, strict=True)):
        note(f"{shown(state)}: the stream still compares float32 with unrounded literals: a new state would round them")
        sinks = unrounded
    fitted = [sink._replace(end=with_begun_comparisons(sink.end, begun.steps)) for sink in sinks]
    if all(new.end.input == old.end.input for new, old in zip(fitted, sinks, strict=True)):
        return sinks
    note(
        f"{shown(state)}: the stream compares times as text, as the release that began it did: to compare them as "
        "times, use a new state and a new output"
    )
    return fitted


def _with_begun_expressions(
    sinks: Sequence[Sink], state: bytes, begun: Identity, *, is_upgrade: bool
) -> Sequence[Sink]:
    """Returns the ends of a stream without the conversions and checks that the release which began it did not add."""
    if (begun.began or begun.version) >= _LOGICAL_TYPES_SINCE:
        return sinks
    steps = None if is_upgrade else begun.steps
    try:
        fitted = [sink._replace(end=with_begun_expressions(sink.end, steps)) for sink in sinks]
    except UsageError:  # it is another program, which needs an upgrade or has had one
        return sinks
    if all(new.end.input == old.end.input for new, old in zip(fitted, sinks, strict=True)):
        return sinks
    note(
        f"{shown(state)}: the stream keeps the expressions of the release that began it, without units of durations, "
        "ranges of casts or nested types after map_batches(): to get these, use a new state and a new output"
    )
    return fitted


def _with_begun_sessions(sinks: Sequence[Sink], state: bytes, begun: Identity) -> list[Sink]:
    """Returns the ends of a stream whose sessions close as in the earlier release that began it."""
    note(
        f"{shown(state)}: the stream keeps the sessions of the release that began it, where a row exactly one gap "
        "after the last may start a new session: to merge such sessions, use a new state and a new output"
    )
    return [
        sink._replace(end=replace(sink.end, input=with_close_delay(sink.end.input, begun.close_delay)))
        for sink in sinks
    ]


def _names_read(sinks: Sequence[Sink], begun: Identity) -> set[str]:
    """Returns the columns that a new stream would read."""
    with contextlib.suppress(UsageError):
        sources = code_of(sinks, begun).program.sources
        return {column.name for source in sources if source.rows is not None for column in source.rows.columns}
    return set()
