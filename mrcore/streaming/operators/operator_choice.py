"""Chooses what a worker does with its rows: see :class:`mrcore.streaming.operators.base.Operator`."""

from __future__ import annotations

from typing import Any

from msgspec.structs import replace

from mrcore.engine.row_spec import Clock
from mrcore.engine.rows.row_pipeline import IDS_SHARE
from mrcore.streaming.operators.fed_rows import FedFunctions, FedRows
from mrcore.streaming.operators.group_functions import FunctionsBehind
from mrcore.streaming.operators.late_sessions import LateSessionRows
from mrcore.streaming.operators.native_sessions import NativeSessions
from mrcore.streaming.operators.native_windows import NativeWindows
from mrcore.streaming.operators.passed_elements import PassedElements, PassedFunctions
from mrcore.streaming.operators.passed_rows import PassedRows, RowsBeside
from mrcore.streaming.operators.python_groups import GroupFunctions, PythonGroups
from mrcore.streaming.operators.python_windows import PythonWindows, RowFunctions
from mrcore.streaming.operators.repeated_rows import WithoutRepeats
from mrcore.streaming.operators.row_windows import LateForSessions
from mrcore.streaming.operators.running_counts import RunningCounts
from mrcore.streaming.operators.running_groups import RunningGroups
from mrcore.streaming.operators.running_pairs import PairFunctions, RunningPairs
from mrcore.streaming.operators.window_changes import WindowChanges
from mrcore.streaming.program import (
    CountProgram,
    GroupProgram,
    NativeProgram,
    PairProgram,
    PythonProgram,
    RowsProgram,
    SessionProgram,
)

Functions = FunctionsBehind | FedFunctions | RowFunctions | GroupFunctions | PairFunctions | PassedFunctions

LEAST_BYTES, RESERVED_BYTES = 8 << 20, 16 << 20
"""An operator gets half of a worker's memory. In a budget below 160 MiB, the other half is too little for Python, the
readers and the merges, so the operator takes less: 20 MiB of 64."""

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.streaming.operators.base import Operator
    from mrcore.streaming.program import StreamProgram


def operator_of(
    program: StreamProgram, functions: Functions | None, memory: int, folder: bytes
) -> Operator:  # fmt: skip
    """Returns the operator of a program.

    Args:
        functions: of the user, and those of a program in Python, which are not data.
        memory: bytes that it may hold.
        folder: takes what does not fit.
    """
    if isinstance(functions, FedFunctions) and isinstance(program, PythonProgram) and program.native is None:
        functions = functions.python
    if isinstance(functions, RowFunctions | PairFunctions | PassedFunctions) and not isinstance(program, CountProgram):
        # The functions were planned at this start, but rows have the columns with which the stream began.
        functions = functions._replace(reading=functions.reading._replace(source=program.source))
    if isinstance(functions, PassedFunctions):
        return RowsBeside(PassedElements(functions, program.output, memory, folder), None)
    once = _once(program)
    ids = 0 if once is None else memory // IDS_SHARE
    operator = None if isinstance(program, RowsProgram) else _operator_of(program, functions, memory - ids, folder)
    beside = program if isinstance(program, RowsProgram) else program.output.beside
    passed = None if beside is None else PassedRows(beside, folder)
    found = operator if passed is None else RowsBeside(passed, operator)
    assert found is not None
    if once is None:
        return found
    takers: list[Any] = [one for one in (passed and passed.clock, operator) if one is not None]
    return WithoutRepeats(found, [one.clock for one in takers], once.within, ids, folder)


def _once(program: StreamProgram) -> Clock | None:
    """Returns the step that leaves out events that come again, in native code."""
    steps = () if isinstance(program, CountProgram) or program.source is None else program.source.steps
    return next((step for step in steps if isinstance(step, Clock) and step.ids), None)


def _operator_of(
    program: StreamProgram, functions: Functions | None, memory: int, folder: bytes
) -> Operator:  # fmt: skip
    whole, memory = memory, min(memory, max(LEAST_BYTES, (memory - RESERVED_BYTES) * 5 // 4))
    if isinstance(program, NativeProgram | SessionProgram):
        behind = functions if isinstance(functions, FunctionsBehind) else None
        assert behind is not None or not program.functions
        if isinstance(program, SessionProgram):
            return NativeSessions(program, memory, folder, behind)
        changes = program.windows.grace or program.windows.early
        return (WindowChanges if changes else NativeWindows)(program, memory, folder, behind)
    if isinstance(program, CountProgram):
        return RunningCounts(program.keys, program.least, memory, folder)
    if isinstance(program, GroupProgram):
        return RunningGroups(program, memory, folder)
    if isinstance(program, PairProgram):
        assert isinstance(functions, PairFunctions)
        return RunningPairs(functions, memory, folder)
    if isinstance(functions, FedFunctions):
        assert isinstance(program, PythonProgram) and program.native is not None
        feeding = functions.feeding_of(program.native)
        feeding = feeding._replace(reading=feeding.reading._replace(source=program.source))
        native = replace(program.native, output=replace(program.output, beside=None))
        return FedRows(operator_of(native, feeding.behind, whole, folder), feeding, native.source.columns, whole)
    if isinstance(functions, GroupFunctions):
        assert isinstance(program, PythonProgram) and program.source is not None
        return PythonGroups(functions, program.source, memory, folder)
    assert isinstance(functions, RowFunctions) and isinstance(program, PythonProgram)
    if isinstance(windows := functions.windows(), LateForSessions):
        return LateSessionRows(functions, windows, memory, folder)
    return PythonWindows(functions, whole)


def is_shared(program: StreamProgram) -> bool:
    """Whether several workers can have parts of the same windows; if not, one worker reads all partitions."""
    return not isinstance(program, PythonProgram | PairProgram) and _once(program) is None
