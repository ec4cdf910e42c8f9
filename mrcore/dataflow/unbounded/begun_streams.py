"""Lets a stream that goes on read its input as it did when it began; see :mod:`mrcore.streaming.planner.begun_columns`.
"""

from __future__ import annotations

import contextlib

from msgspec.structs import replace

from mrcore.errors import UsageError, shown
from mrcore.formats.row_form import TextLines
from mrcore.notes import note
from mrcore.streaming.planner.begun_columns import (
    changed_column,
    guessed_columns,
    with_begun_columns,
    with_begun_dialect,
)
from mrcore.streaming.planner.begun_expressions import with_begun_expressions
from mrcore.streaming.planner.stream_ends import code_of_ends
from mrcore.streaming.planner.up_to_cut import with_close_delay
from mrcore.streaming.planner.upgraded_programs import code_like
from mrcore.streaming.program import CountProgram, PairProgram, PythonProgram
from mrcore.windowing.times import CLOSE_DELAY

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.dataflow.sink import Sink
    from mrcore.streaming.runner.state_folder import Identity

_PARSES_SINCE = 3  # the version of the state
_LOGICAL_TYPES_SINCE = 5


def as_begun(sinks: Sequence[Sink], state: bytes, begun: Identity, *, is_upgrade: bool = False) -> Sequence[Sink]:
    """Returns the ends of a stream with the columns that its state has; as they are, if it has no others.

    An upgrade may read further columns, and those whose type the user states get that type.
    """
    if begun.close_delay != CLOSE_DELAY:
        sinks = _with_begun_sessions(sinks, state, begun)
    sinks = _with_begun_columns(sinks, state, begun, is_upgrade=is_upgrade)
    return _with_begun_expressions(sinks, state, begun, is_upgrade=is_upgrade)


def _with_begun_columns(sinks: Sequence[Sink], state: bytes, begun: Identity, *, is_upgrade: bool) -> Sequence[Sink]:
    if isinstance(begun.program, CountProgram) or begun.program.source is None:
        return sinks
    if isinstance(begun.program.source.form, TextLines):  # its columns are stated, not guessed
        return sinks
    beside = begun.program.output.beside
    columns = (*begun.program.source.columns, *(() if beside is None else beside.source.columns))
    columns = tuple({column.name: column for column in columns}.values())
    is_python = isinstance(begun.program, PythonProgram | PairProgram)  # whose functions may get whole rows
    added = sorted(_names_read(sinks, begun) - {one.name for one in columns}) if is_python and not is_upgrade else []
    if is_upgrade:
        sinks = [sink._replace(end=with_begun_dialect(sink.end, begun.program.source.form)) for sink in sinks]
        columns = guessed_columns(sinks[0].end, columns)
    changed = changed_column(sinks[0].end, columns) or next(iter(added), None)
    if changed is None:
        return sinks
    with contextlib.suppress(UsageError, KeyError):  # it is another program, which the state refuses
        parses = (begun.began or begun.version) >= _PARSES_SINCE
        fitted = [sink._replace(end=with_begun_columns(sink.end, columns, added, parses=parses)) for sink in sinks]
        code_of_ends([sink.end for sink in fitted])
        note(
            f"{shown(state)}: the stream keeps its original columns, although a new stream would read {changed!r} "
            "differently, and notes about columns apply only to a new stream: to start one, use a new state and a new "
            "output"
        )
        return fitted
    return sinks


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
        program = code_like([sink.end for sink in sinks], begun.program).program
        if not isinstance(program, CountProgram) and program.source is not None:
            return {column.name for column in program.source.columns}
    return set()
