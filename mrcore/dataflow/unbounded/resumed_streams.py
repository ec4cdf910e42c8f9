"""Plans a resumed stream with the columns and the source numbers of its first start.

Its input may now infer different columns (:mod:`mrcore.streaming.planner.original_columns`), and a newer release may
plan the same program differently (:mod:`mrcore.streaming.planner.legacy_behaviors`).
"""

from __future__ import annotations

import contextlib
import functools

from mrcore.base.notes import note
from mrcore.errors import UsageError, shown
from mrcore.formats.row_form import TextLines
from mrcore.plan.nodes import Ends, Scan, Table, rebuild, walk
from mrcore.plan.rewrite.line_tables import read_line_tables
from mrcore.streaming.planner.legacy_behaviors import (
    AFTER_COLUMNS,
    BEFORE_COLUMNS,
    FIELDS_AS_TEXT,
    UNPARSED_TEXT,
    with_behavior,
)
from mrcore.streaming.planner.legacy_expressions import extracting_in_python, extracts_natively
from mrcore.streaming.planner.legacy_steps import StoredSink
from mrcore.streaming.planner.original_columns import (
    changed_column,
    guessed_columns,
    with_original_columns,
    with_original_dialect,
)
from mrcore.streaming.planner.stream_code import plan_stream
from mrcore.streaming.program import Functions, PythonAggregate
from mrcore.streaming.runner.stream_inputs import inputs_of, is_same_input

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.dataflow.sink import Sink
    from mrcore.plan.nodes import End, Node
    from mrcore.streaming.planner.stream_code import StreamCode
    from mrcore.streaming.program import Program
    from mrcore.streaming.runner.state_folder import Identity


def adapt_sinks_to_state(
    sinks: Sequence[Sink], state: bytes, identity: Identity, *, is_upgrade: bool = False
) -> Sequence[Sink]:
    """Returns the sinks of a resumed stream, rewritten to use the columns and semantics recorded in its state.

    An upgrade may read additional columns, and a column whose type the user declares gets that type.
    """
    outputs = identity.program.ends if len(sinks) == len(identity.program.ends) else [None] * len(sinks)
    stored = [
        StoredSink(identity, is_upgrade, output, functools.partial(_steps_with, sink))
        for sink, output in zip(sinks, outputs, strict=True)
    ]
    ends: Sequence[End] = [sink.end for sink in sinks]
    for behavior in BEFORE_COLUMNS:
        ends = with_behavior(behavior, ends, stored, state)
    ends = _with_first_columns(ends, state, identity, is_upgrade=is_upgrade)
    for behavior in AFTER_COLUMNS:
        ends = with_behavior(behavior, ends, stored, state)
    return [sink._replace(end=end) for sink, end in zip(sinks, ends, strict=True)]


def _steps_with(sink: Sink, end: End) -> str:
    """Returns the steps of a sink with another plan, as text."""
    return sink._replace(end=end).show_steps(is_whole=True)


def code_of(ends: Sequence[Node], identity: Identity | None, *, is_upgrade: bool = False) -> StreamCode:
    """Compiles the plans of a stream's sinks to its code, compatible with the saved state ``identity`` where possible.

    Raises:
        UsageError: the plan has a step that streams do not support.
    """
    # Read lines as rows, unless the saved stream read raw text, whose functions counted bytes.
    if identity is None or any(source.rows for source in identity.program.sources):
        ends = [read_line_tables(end) for end in ends]
    if identity is None:
        return plan_stream(ends)
    number_of = functools.partial(
        _number_of_source, identity, [leaf.paths for leaf in _leaves(ends) if not leaf.is_bounded]
    )
    reads_fields = not FIELDS_AS_TEXT.applies_to(identity)
    code = plan_stream(ends, identity.program, number_of, is_upgrade=is_upgrade, reads_fields=reads_fields)
    if (
        _reads_in_python(identity.program)
        and extracts_natively(code.program)
        and not extracts_natively(identity.program)
    ):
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


def _with_first_columns(ends: Sequence[End], state: bytes, identity: Identity, *, is_upgrade: bool) -> Sequence[End]:
    """Rewrites the plans to read the columns that the stream first inferred, with a note, if they would now differ."""
    rows = identity.program.sources[0].rows
    if rows is None or isinstance(rows.form, TextLines):  # its columns are declared, not inferred
        return ends
    if len({leaf.paths for leaf in _leaves(ends)}) > 1 or len(identity.sources) > 1:
        return ends  # the readers have already applied the saved schemas
    columns = rows.columns
    is_python = _reads_in_python(identity.program)
    added = (
        sorted(_names_read(ends, identity) - {column.name for column in columns})
        if is_python and not is_upgrade
        else []
    )
    if is_upgrade:
        ends = [with_original_dialect(end, rows.form) for end in ends]
        columns = guessed_columns(ends[0], columns)
    changed = changed_column(ends[0], columns) or next(iter(added), None)
    if changed is None:
        return ends
    # The rewrite fails if the user's program has changed. The check of the state reports that later.
    with contextlib.suppress(UsageError, KeyError):
        parses = not UNPARSED_TEXT.applies_to(identity)
        rewritten = [with_original_columns(end, columns, added, parses=parses) for end in ends]
        plan_stream(rewritten)
        note(
            f"{shown(state)}: the stream keeps its original columns, although a new stream would read {changed!r} "
            "differently. Any other notes about columns apply only to a new stream. To start a new stream, use a "
            "new state and a new output"
        )
        return rewritten
    return ends


def _names_read(ends: Sequence[End], identity: Identity) -> set[str]:
    """Returns the columns that a new stream would read."""
    with contextlib.suppress(UsageError):
        sources = code_of(ends, identity).program.sources
        return {column.name for source in sources if source.rows is not None for column in source.rows.columns}
    return set()
