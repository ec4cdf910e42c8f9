"""Rewrites the plan of a resumed stream so that it behaves as it did when it first started.

Its input may now infer different columns, and a newer release may plan the same program differently.

See :mod:`mrcore.streaming.planner.original_columns`.
"""

from __future__ import annotations

import contextlib
import functools

from msgspec.structs import replace

from mrcore.base.notes import note
from mrcore.engine.functions.implied_rows import TextOfRow
from mrcore.engine.keyed.steps import AsofJoin
from mrcore.errors import UsageError, shown
from mrcore.formats.arrow.arrow_types import PLAIN
from mrcore.formats.row_form import TextLines
from mrcore.plan.nodes import Apply, Ends, Keyed, Scan, Table, Write, rebuild, walk
from mrcore.plan.properties import columns_of, schema_of
from mrcore.plan.rewrite.line_tables import read_line_tables
from mrcore.streaming.planner.legacy_expressions import (
    extracting_in_python,
    with_legacy_comparisons,
    with_legacy_expressions,
    with_legacy_periods,
    with_unrounded_literals,
)
from mrcore.streaming.planner.legacy_folding import with_original_folding
from mrcore.streaming.planner.original_columns import (
    changed_column,
    guessed_columns,
    with_original_columns,
    with_original_dialect,
)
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

# The first state version with each behavior. A stream that began with an earlier version keeps the old behavior.
_PARSES_SINCE = 3
_LOGICAL_TYPES_SINCE = 5
_COMPARES_TIMES_SINCE = 7
_TYPED_FIELDS_SINCE = 8
_AGGREGATES_ROWS_SINCE = 8


def adapt_sinks_to_state(
    sinks: Sequence[Sink], state: bytes, identity: Identity, *, is_upgrade: bool = False
) -> Sequence[Sink]:
    """Returns the sinks of a resumed stream, rewritten to use the columns and semantics recorded in its state.

    An upgrade may read additional columns, and a column whose type the user declares gets that type.
    """
    # This must come first, because rebuilding a node drops the old plan attached to it.
    if (identity.began or identity.version) < _AGGREGATES_ROWS_SINCE:
        sinks = [_aggregating_keys(sink, state) for sink in sinks]
    sinks = [_with_begun_lines(sink, state, identity, is_upgrade=is_upgrade) for sink in sinks]
    sinks = [sink._replace(end=with_original_folding(sink.end, identity)) for sink in sinks]
    if len(sinks) == len(identity.program.ends):
        sinks = [_with_begun_form(sink, output) for sink, output in zip(sinks, identity.program.ends, strict=True)]
    if identity.close_delay != CLOSE_DELAY:
        sinks = _with_begun_sessions(sinks, state, identity)
    if identity.keeps_old_defaults and not is_upgrade and "join_asof(" in identity.steps:
        sinks = [
            sink._replace(end=replace(sink.end, input=rebuild(sink.end.input, _without_zero_grace))) for sink in sinks
        ]
    if identity.keeps_old_defaults and not is_upgrade:
        sinks = [sink._replace(end=replace(sink.end, input=with_legacy_periods(sink.end.input))) for sink in sinks]
    sinks = _with_begun_columns(sinks, state, identity, is_upgrade=is_upgrade)
    sinks = _with_begun_comparisons(sinks, state, identity)
    return _with_begun_expressions(sinks, state, identity, is_upgrade=is_upgrade)


def _aggregating_keys(sink: Sink, state: bytes) -> Sink:
    """Rewrites a sink so that ``mr.max("v")`` reads a computed key ``v``, as it did up to mrcore 0.11.0."""
    end = sink.end
    old_plans = {node: vars(node).get("reading_keys", node) for node in walk(end.input)}
    rows = rebuild(end.input, lambda node: old_plans.get(node, node))
    if rows == end.input:
        return sink
    note(
        f"{shown(state)}: if a computed group key and an input column are both named 'v', aggregates such as "
        "mr.max('v') still read the key, as in the mrcore release that started this stream: to read the input "
        "column, use a new state and a new output"
    )
    if isinstance(end, Write) and end.columns == columns_of(end.input):
        end = replace(end, columns=columns_of(rows) or ())
    return sink._replace(end=replace(end, input=rows))


def _with_begun_lines(sink: Sink, state: bytes, identity: Identity, *, is_upgrade: bool) -> Sink:
    """Rewrites a sink to write rows of text as dicts, if the stream did so when mrcore 0.12.0 or older started it."""
    lines = sink.end.input
    if not isinstance(lines, Apply) or not isinstance(lines.code, TextOfRow) or f".{lines.code!r}." in identity.steps:
        return sink
    original = sink._replace(end=replace(sink.end, input=lines.input))
    if is_upgrade and original.show_steps(is_whole=True) not in identity.steps:  # the user has changed its steps
        return sink
    note(
        f"{shown(state)}: the stream still writes each line as a Python dict, because an older mrcore started it: to "
        "write text, use a new state and a new output"
    )
    return original


def _without_zero_grace(node: Node) -> Node:
    """Replaces ``join_asof(grace="0s")`` with the default, to match a saved program from when zero was the default."""
    if isinstance(node, Keyed) and isinstance(node.step, AsofJoin) and not node.step.grace:
        return replace(node, step=replace(node.step, grace=TIME_MAX))
    return node


def _with_begun_form(sink: Sink, output: Output) -> Sink:
    """Rewrites a resumed stream's sink to keep the encoding that ``output``, its saved description, records.

    Rows that were passed to the sink as CSV stay CSV, and fields of nested values that were written as text stay text.
    """
    end = sink.end
    if isinstance(end, Write) and end.columns and end.format == "elements" and output.form == "csv":
        return sink._replace(end=replace(end, format="csv"))
    if isinstance(end, Write) and output.table is not None and (schema := schema_of(end.input)) is not None:
        text_columns = {column.name for column in output.table.columns if column.type == "json" and not column.arrow}
        nested_fields = {
            field.name for field in schema.fields if field.name in text_columns and field.lineage.first.path
        }
        columns = [replace(column, arrow=PLAIN) if column.name in nested_fields else column for column in end.columns]
        return sink._replace(end=replace(end, columns=tuple(columns)))
    return sink


def code_of(sinks: Sequence[Sink], identity: Identity | None, *, is_upgrade: bool = False) -> StreamCode:
    """Compiles the sinks of a stream to its code, compatible with the saved state ``identity`` where possible.

    Raises:
        UsageError: the plan has a step that streams do not support.
    """
    ends: list[Node] = [sink.end for sink in sinks]
    # Read lines as rows, unless the saved stream read raw text, whose functions counted bytes.
    if identity is None or any(source.rows for source in identity.program.sources):
        ends = [read_line_tables(end) for end in ends]
    if identity is None:
        return plan_stream(ends)
    number_of = functools.partial(
        _number_of_source, identity, [leaf.paths for leaf in _leaves(ends) if not leaf.is_bounded]
    )
    # Even an upgrade keeps this setting, because its replay and the keys in the state have the fields as text.
    reads_fields = (identity.began or identity.version) >= _TYPED_FIELDS_SINCE
    code = plan_stream(ends, identity.program, number_of, is_upgrade=is_upgrade, reads_fields=reads_fields)
    if _reads_in_python(identity.program) and _extracts(code.program) and not _extracts(identity.program):
        ends = [rebuild(end, extracting_in_python) for end in ends]
        return plan_stream(ends, identity.program, number_of, is_upgrade=is_upgrade, reads_fields=reads_fields)
    return code


def _leaves(ends: Sequence[Node]) -> list[Table | Scan]:
    """Returns the nodes that read input in the given plans."""
    return [node for node in walk(Ends(tuple(ends))) if isinstance(node, Table | Scan)]


def _number_of_source(
    identity: Identity,
    followed: Sequence[Sequence[str | bytes]],
    paths: Sequence[str | bytes],
    used_numbers: Sequence[int],
) -> int:
    """Returns the source number to use for ``paths`` in a resumed stream, skipping ``used_numbers``.

    It prefers a saved source that read one of the paths, then a saved source whose paths are no longer followed, and
    otherwise returns a new number.
    """

    def numbers_with(input_paths: Sequence[str | bytes]) -> list[int]:
        pairs = [
            (number, old, new)
            for number, saved_inputs in identity.places.items()
            for old in saved_inputs
            for new in inputs_of(input_paths)
        ]
        return [number for number, old, new in pairs if is_same_input(old, new)]

    claimed = [number for other_paths in followed for number in numbers_with(other_paths)]
    unclaimed = [number for number in identity.places if number not in claimed]
    unused = 1 + max([*identity.places, *used_numbers])
    return next((number for number in (*numbers_with(paths), *unclaimed) if number not in used_numbers), unused)


def _reads_in_python(program: Program) -> bool:
    """Whether a source feeds Python functions directly, in which case they may receive whole rows."""
    sources = [source.name for source in program.sources]
    return any(
        isinstance(operator, Functions | PythonAggregate) and operator.inputs[0].origin in sources
        for operator in program.operators
    )


def _extracts(program: Program) -> bool:
    """Whether a program evaluates ``extract`` natively. Up to mrcore 0.9.0, only Python evaluated it."""
    return "Call(operation='extract'" in repr(program)


def _with_begun_columns(sinks: Sequence[Sink], state: bytes, identity: Identity, *, is_upgrade: bool) -> Sequence[Sink]:
    """Rewrites the sinks to read the columns that the stream first inferred, with a note, if they would now differ."""
    rows = identity.program.sources[0].rows
    if rows is None or isinstance(rows.form, TextLines):  # its columns are declared, not inferred
        return sinks
    if len({leaf.paths for leaf in _leaves([sink.end for sink in sinks])}) > 1 or len(identity.sources) > 1:
        return sinks  # the readers have already applied the saved schemas
    columns = rows.columns
    is_python = _reads_in_python(identity.program)
    added = (
        sorted(_names_read(sinks, identity) - {column.name for column in columns})
        if is_python and not is_upgrade
        else []
    )
    if is_upgrade:
        sinks = [sink._replace(end=with_original_dialect(sink.end, rows.form)) for sink in sinks]
        columns = guessed_columns(sinks[0].end, columns)
    changed = changed_column(sinks[0].end, columns) or next(iter(added), None)
    if changed is None:
        return sinks
    # The rewrite fails if the user's program has changed. The check of the state reports that later.
    with contextlib.suppress(UsageError, KeyError):
        parses = (identity.began or identity.version) >= _PARSES_SINCE
        rewritten = [
            sink._replace(end=with_original_columns(sink.end, columns, added, parses=parses)) for sink in sinks
        ]
        plan_stream([sink.end for sink in rewritten])
        note(
            f"{shown(state)}: the stream keeps its original columns, although a new stream would read {changed!r} "
            "differently. Any other notes about columns apply only to a new stream. To start a new stream, use a "
            "new state and a new output"
        )
        return rewritten
    return sinks


def _with_begun_comparisons(sinks: Sequence[Sink], state: bytes, identity: Identity) -> Sequence[Sink]:
    """Rewrites the sinks of an old stream to still compare times as text, and float32 with unrounded literals."""
    if (identity.began or identity.version) >= _COMPARES_TIMES_SINCE:
        return sinks
    unrounded = [sink._replace(end=with_unrounded_literals(sink.end)) for sink in sinks]
    if any(new.end.input != old.end.input for new, old in zip(unrounded, sinks, strict=True)):
        note(
            f"{shown(state)}: the stream still compares float32 with unrounded literals, because an older mrcore "
            "started it: to round the literals to float32 first, use a new state"
        )
        sinks = unrounded
    rewritten = [sink._replace(end=with_legacy_comparisons(sink.end, identity.steps)) for sink in sinks]
    if all(new.end.input == old.end.input for new, old in zip(rewritten, sinks, strict=True)):
        return sinks
    note(
        f"{shown(state)}: the stream compares times as text, because an older mrcore started it: to compare them as "
        "times, use a new state and a new output"
    )
    return rewritten


def _with_begun_expressions(
    sinks: Sequence[Sink], state: bytes, identity: Identity, *, is_upgrade: bool
) -> Sequence[Sink]:
    """Rewrites the sinks of an old stream to omit the conversions and checks that later releases add."""
    if (identity.began or identity.version) >= _LOGICAL_TYPES_SINCE:
        return sinks
    steps = None if is_upgrade else identity.steps
    try:
        rewritten = [sink._replace(end=with_legacy_expressions(sink.end, steps)) for sink in sinks]
    except UsageError:  # the program has changed, so it needs an upgrade or has had one
        return sinks
    if all(new.end.input == old.end.input for new, old in zip(rewritten, sinks, strict=True)):
        return sinks
    note(
        f"{shown(state)}: the stream keeps the expressions of the older mrcore release that started it, so durations "
        "have no units, casts have no range checks, and map_batches() loses nested types: to get these features, "
        "use a new state and a new output"
    )
    return rewritten


def _with_begun_sessions(sinks: Sequence[Sink], state: bytes, identity: Identity) -> list[Sink]:
    """Rewrites the sinks so that sessions close as they did in the release that started the stream."""
    note(
        f"{shown(state)}: the stream keeps the session rule of the older mrcore release that started it, so a row "
        "exactly one gap after the previous row may start a new session: to merge such sessions, use a new state "
        "and a new output"
    )
    return [
        sink._replace(end=replace(sink.end, input=with_close_delay(sink.end.input, identity.close_delay)))
        for sink in sinks
    ]


def _names_read(sinks: Sequence[Sink], identity: Identity) -> set[str]:
    """Returns the columns that a new stream would read."""
    with contextlib.suppress(UsageError):
        sources = code_of(sinks, identity).program.sources
        return {column.name for source in sources if source.rows is not None for column in source.rows.columns}
    return set()
