"""Lets a stream that goes on read its input as it did when it began; see :mod:`mrcore.plan.begun_columns`."""

from __future__ import annotations

import contextlib

from mrcore.errors import UsageError, shown
from mrcore.notes import note
from mrcore.plan.begun_columns import changed_column, with_begun_columns
from mrcore.runtime.streams.state_folder import read_begun
from mrcore.streaming.program import CountProgram

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.dataflow.sink import Sink

_PARSES_SINCE = 3  # the version of the state


def as_begun(sinks: Sequence[Sink], state: bytes) -> Sequence[Sink]:
    """Returns the ends of a stream with the columns that its state has; as they are, if it has no others."""
    begun = read_begun(state)
    if begun is None or isinstance(begun.program, CountProgram) or begun.program.source is None:
        return sinks
    beside = begun.program.output.beside
    columns = (*begun.program.source.columns, *(() if beside is None else beside.source.columns))
    columns = tuple({column.name: column for column in columns}.values())
    changed = changed_column(sinks[0].end, columns)
    if changed is None:
        return sinks
    with contextlib.suppress(UsageError):  # it is another program, which the state refuses
        parses = begun.version >= _PARSES_SINCE
        sinks = [sink._replace(end=with_begun_columns(sink.end, columns, parses=parses)) for sink in sinks]
        note(
            f"{shown(state)}: the stream reads column {changed!r} as it did when it began, whatever is detected now: "
            "to change that, name a new state and a new output"
        )
    return sinks
