"""Makes the program of a stream of rows that come too late for the sessions of their key."""

from __future__ import annotations

import functools

from mrcore.engine.column_names import TIMES
from mrcore.engine.functions.row_functions import KeyOfRow, line_of, value_of_column
from mrcore.engine.functions.window_functions import time_of, visible
from mrcore.engine.udf.fingerprint import fingerprint_of
from mrcore.errors import UsageError
from mrcore.plan import nodes
from mrcore.plan.rewrite.row_columns import state_columns
from mrcore.streaming.operators.python_windows import RowFunctions
from mrcore.streaming.operators.row_windows import LateForSessions
from mrcore.streaming.planner.row_streams import run_steps, steps_behind
from mrcore.streaming.planner.stream_programs import StreamCode, check_end, output_of
from mrcore.streaming.planner.stream_reading import listener_of, reading_of, source_of
from mrcore.streaming.program import PythonProgram

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

    from mrcore.plan.nodes import Node


def late_code(end: Node) -> StreamCode:
    """Returns what the stream does.

    Raises:
        UsageError: it has a step that such streams do not have.
    """
    end = check_end(end)
    functions: list[Callable[..., Any]] = []
    after, late = steps_behind(state_columns(end).inputs[0], nodes.LateForSessions, functions)
    assert isinstance(late, nodes.LateForSessions)
    between, clocked = steps_behind(late.input, nodes.Clocked, functions)
    assert isinstance(clocked, nodes.Clocked)
    source, reading = source_of(end), reading_of(clocked.input)
    step, output = clocked.step, output_of(end)
    if step.ids:
        raise UsageError("late() does not support sessions after distinct(within=...): remove one, or run a batch job")
    disorder, future = [None if one < 0 else one for one in (step.disorder, step.future)]
    taken = RowFunctions(
        reading, lambda row: time_of(value_of_column(row, step.time), step),
        disorder, future, TIMES, functools.partial(run_steps, between), KeyOfRow(late.by),
        lambda: LateForSessions(late.gap, late.grace, late.close_delay),
        lambda due: [made for row in due.rows for made in run_steps(after, visible(row))],
        line_of(output.form, output.columns),
    )  # fmt: skip
    digest = fingerprint_of((reading.program.steps, reading.program.batches, *functions))
    program = PythonProgram(reading.source, output, digest, source.raw)
    idle = None if step.idle < 0 else step.idle
    return StreamCode(source.paths, program, idle, 0, taken, listener_of(source))
