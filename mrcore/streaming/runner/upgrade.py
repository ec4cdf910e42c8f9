"""Fits the state of a stream to a start with other inputs or another program, or refuses that start.

Nothing is written before all differences are known to be allowed. Then each of these steps is atomic, and leaves a
state with which the stream can go on, so a crash between them does no harm:

1. The state gets today's version, and the inputs that are new or spelled differently.
2. If the program changes after a crash, the old program makes the epochs behind the last snapshot again, and writes a
   snapshot. It reads nothing new. So what was published neither repeats nor meets the new program.
3. The state gets the new program, and loses the inputs that were removed.
"""

from __future__ import annotations

import contextlib
import os

from msgspec.structs import replace

from mrcore.connectors.files.changed_inputs import shared_file, with_inputs
from mrcore.connectors.files.lost_epochs import lost_partitions, without_lost
from mrcore.errors import CorruptionError, UsageError, UserCodeError, plain_text, shown
from mrcore.formats.row_form import Csv
from mrcore.notes import note
from mrcore.storage.epochs.epoch_records import Epoch, Snapshot
from mrcore.streaming.operators.fed_rows import SURPLUS
from mrcore.streaming.planner.state_shape import calls_of, difference, obstacles, show_columns
from mrcore.streaming.planner.stream_options import as_flags
from mrcore.streaming.program import CountProgram, PythonProgram
from mrcore.streaming.runner.state_folder import READABLE, StateFolder, read_begun
from mrcore.streaming.runner.stored_functions import load_functions
from mrcore.streaming.runner.stream_inputs import Match, match_inputs
from mrcore.streaming.sinks.output_folder import FolderEnd
from mrcore.streaming.sinks.served_end import ServedEnd
from mrcore.streaming.worker.partition_time import StreamClock

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.storage.epochs.epoch_records import Record
    from mrcore.streaming.program import StreamProgram
    from mrcore.streaming.runner.run import StreamPlan
    from mrcore.streaming.runner.state_folder import Identity
    from mrcore.streaming.runner.stream_inputs import Input

    Recover = Callable[[StreamPlan, Identity, list[Record], StreamProgram], None]

_ANEW = "use a new state and output"


def fit_state(plan: StreamPlan, wanted: Identity, recover: Recover) -> Identity:
    """Changes the state as far as a start needs it, and returns what the state then says of the stream.

    Args:
        wanted: what a new state would say.
        recover: does step 2 with records and a program, and with a plan that has its functions.

    Raises:
        UsageError: the state cannot go on with this start.
    """
    found = read_begun(plan.state)
    if found is None:
        return wanted
    match = _check(plan, found, wanted)
    current = _with_inputs(replace(found, version=wanted.version, began=found.began or found.version), match.inputs)
    final = _upgraded(current, wanted) if plan.settings.upgrade else _kept(plan, found, current, wanted)
    if current != found:
        with StateFolder(plan.state, found, plan.sync) as state:
            state.replace(current, with_inputs(state.records, _paths(found), dict(enumerate(_paths(current)))))
    skips_gaps = plan.settings.on_gap == "skip" and plan.code.listener is None
    if not plan.settings.upgrade and final == current and not skips_gaps:
        return current
    with StateFolder(plan.state, current, plan.sync) as state:
        records = state.records
    epochs = [record for record in records if isinstance(record, Epoch)]
    if epochs and epochs[-1].is_last:
        return current  # it was drained
    olddirs = () if plan.settings.olddir is None else (plan.settings.olddir,)
    if lost := lost_partitions(records, olddirs) if skips_gaps else {}:
        _recover(_unchecked(plan), current, final, without_lost(records, lost), recover)
        name = shown(next(iter(lost.values())).name)
        _note(plan, f"{name} is missing: open windows and totals lack its rows between last checkpoint and crash")
    elif epochs and (plan.settings.upgrade or final.program != current.program):
        _recover(plan, current, final, records, recover)
    elif not plan.settings.upgrade and final == current:
        return current
    with StateFolder(plan.state, current, plan.sync) as state:
        left = {number: one for number, one in enumerate(match.inputs) if number not in match.removed}
        records = with_inputs(state.records, _paths(current), {number: one.path for number, one in left.items()})
        final = _with_inputs(final, list(left.values()))
        if plan.settings.upgrade and final.program != current.program:
            records = [_with_floors(record) for record in records] if _clocks(final) != _clocks(current) else records
            if not isinstance(final.program, PythonProgram):
                records = [_without_surplus(record) for record in records]
            if _columns(final) != _columns(current):
                final = replace(final, columns_since=state.snapshot.epoch)
            _tell_upgrade(plan, current, final, state.snapshot.epoch)
        state.replace(final, records)
    return final


def _paths(identity: Identity) -> list[bytes]:
    return [one.path for one in identity.paths]


def _with_inputs(identity: Identity, inputs: Sequence[Input]) -> Identity:
    return replace(identity, inputs=tuple([plain_text(os.fsdecode(one.path)) for one in inputs]), places=tuple(inputs))


def _digest(program: StreamProgram) -> str:
    return getattr(program, "functions", "")


def _columns(identity: Identity) -> list[str]:
    """Returns the columns of each end. Lines of JSON name their own, so they may change unnoticed."""
    ends = identity.program.output.ends
    return ["" if files.ending.startswith("jsonl") else show_columns(files.columns) for files in ends]


def _clocks(identity: Identity) -> list[str]:
    return [call for call in calls_of(identity.steps) if call.startswith("with_time(")]


def _upgraded(current: Identity, wanted: Identity) -> Identity:
    schema = wanted.schema if current.began >= 3 else None
    return replace(current, steps=wanted.steps, program=wanted.program, schema=schema)


def _kept(plan: StreamPlan, found: Identity, current: Identity, wanted: Identity) -> Identity:
    """Returns the identity for a start without an upgrade, which keeps the program but for its functions."""
    old, new = current.schema, wanted.schema
    if old is not None and new is not None and old.arguments != new.arguments:
        _note(plan, "the stream keeps its original reader arguments. To apply the new ones, pass upgrade=True")
    program, planned = current.program, wanted.program
    if isinstance(program, PythonProgram) and isinstance(planned, PythonProgram) and program.native is None:
        program = replace(program, native=planned.native)  # which holds the memory budget
    if _digest(program) and _digest(planned) not in ("", _digest(program)):
        program = replace(program, functions=_digest(planned))
        if found.version == wanted.version:  # the digests of earlier releases say nothing
            _note(plan, "its functions, or values that they use, have changed. Later rows use the new ones")
    return replace(current, program=program, schema=old or (new if current.began >= 3 else None))


def _note(plan: StreamPlan, text: str) -> None:
    note(f"{shown(plan.state)}: {as_flags(text) if plan.is_command else text}")


def _tell_upgrade(plan: StreamPlan, current: Identity, final: Identity, epoch: int) -> None:
    changed = difference(calls_of(current.steps), calls_of(final.steps)) or "its functions or its columns"
    note(f"{shown(plan.state)}: upgraded after epoch {epoch}: {changed}")
    if found := difference(_columns(current), _columns(final)):
        note(f"{shown(plan.state)}: later epochs have other columns: {found}. Read them separately from earlier ones")


def _with_floors(record: Record) -> Record:
    """Keeps the watermarks of partitions from going back with a larger ``disorder``, which would reopen windows."""
    assert isinstance(record, Snapshot)
    floors = [max(cut.times[2], cut.watermark) for cut in record.partitions]
    cuts = [replace(cut, times=(*cut.times[:2], floor)) for cut, floor in zip(record.partitions, floors, strict=True)]
    return replace(record, partitions=tuple(cuts))


def _without_surplus(record: Record) -> Record:
    """Leaves out the count of rows that functions have added, which only they go on with."""
    assert isinstance(record, Snapshot)
    return replace(record, runs=tuple([run for run in record.runs if not run.file.endswith(SURPLUS.decode())]))


def _unchecked(plan: StreamPlan) -> StreamPlan:
    return plan._replace(options=plan.options._replace(checks_replay=False))


def _recover(plan: StreamPlan, current: Identity, final: Identity, records: list[Record], recover: Recover) -> None:
    """Ends the journal with a snapshot, with the old functions if they can be had."""
    digest = _digest(current.program)
    ends = [end._replace(compact=0) if isinstance(end, FolderEnd) else end for end in plan.ends]
    clock = plan.code.clock and StreamClock(plan.code.clock.max_ahead_us)  # its steps belong to the new program
    plan = plan._replace(workers=1, ends=tuple(ends), code=plan.code._replace(clock=clock))
    old = plan.code.functions if final.program == current.program else None
    old = old or (load_functions(plan.state, digest) if digest else None)
    if old is not None or not digest:
        with contextlib.suppress(CorruptionError, UserCodeError):  # a class has changed, or a file that they read
            recover(plan._replace(code=plan.code._replace(functions=old)), current, records, current.program)
            return
    if not plan.settings.upgrade:
        recover(plan, current, records, current.program)
        return
    recover(_unchecked(plan), current, records, final.program)
    _note(plan, "the old program could not be replayed, so the new one rebuilt the state from the last checkpoint")


# ---- what is refused ----------------------------------------------------------------------------


def _check(plan: StreamPlan, found: Identity, wanted: Identity) -> Match:
    """Refuses a start that the state cannot survive, or that needs ``upgrade=True``. Returns how inputs match."""

    def refusal(what: str, remedy: str = f"{_ANEW}, or revert the change") -> UsageError:
        return UsageError(f"state belongs to a different stream: {shown(plan.state)}: {what}: {remedy}")

    if found.format != wanted.format or found.version not in (*READABLE, wanted.version):
        raise refusal(f"its version is {found.version}", f"use the release of mrcore that wrote it, or {_ANEW}")
    if not _has_same_ends(plan, found, wanted):
        raise refusal(f"its output: {found.output} -> {wanted.output}")
    match = match_inputs(found.paths, wanted.paths)
    if plan.code.listener is not None:  # its spool keeps the first spelling, which names its partition
        if [os.path.realpath(one.path) for one in found.paths] != [one.resolved for one in wanted.paths]:
            raise refusal(f"its inputs: {', '.join(found.inputs)} -> {', '.join(wanted.inputs)}")
        match = Match(found.paths, ())
    left = [one.path for number, one in enumerate(match.inputs) if number not in match.removed]
    for path in [match.inputs[number].path for number in match.removed]:
        if (file := shared_file(path, left)) is not None:
            what = f"its input {shown(path)} is missing, but another input also matches {shown(file)}"
            raise refusal(what, f"keep both inputs, so that no file is read twice, or {_ANEW}")
    if plan.settings.upgrade and (unnamed := _unnamed_column(wanted)) is not None:
        raise UsageError(f"no column {unnamed!r} in header=: add it there. The state is unchanged")
    changed = difference(calls_of(found.steps), calls_of(wanted.steps))
    if changed or plan.settings.upgrade:
        problems = [*obstacles(found.steps, found.program, wanted.steps, wanted.program)]
        if problems := problems or _changed_views(plan, found, wanted):
            raise refusal("; ".join(problems), f"the state is incompatible with this: {_ANEW}, or revert the change")
    if not plan.settings.upgrade and (changed or match.removed):
        gone = ", ".join([shown(match.inputs[number].path) for number in match.removed])
        what = f"its transformations: {changed}" if changed else f"its inputs: {gone} -> nothing"
        raise refusal(what, f"revert the change, {_ANEW}, or keep offsets, state and output with upgrade=True")
    return match


def _unnamed_column(wanted: Identity) -> str | None:
    """Returns a column that the program reads and that no file can have, because the reader names the fields."""
    source = None if isinstance(wanted.program, CountProgram) else wanted.program.source
    if source is None or not isinstance(source.form, Csv) or source.form.names is None:
        return None
    return next((one.name for one in source.columns if one.name not in source.form.names and not one.in_path), None)


def _has_same_ends(plan: StreamPlan, found: Identity, wanted: Identity) -> bool:
    if found.output == wanted.output:
        return True
    names = found.ends or ([found.output] if len(plan.ends) == 1 else found.output.split(", "))
    resolved = [os.path.realpath(name) if os.path.isabs(name) else name for name in names]
    return list(wanted.ends) in (resolved, list(names))


def _changed_views(plan: StreamPlan, found: Identity, wanted: Identity) -> list[str]:
    ends = zip(plan.ends, _columns(found), _columns(wanted), strict=True)
    changed = [(end, old, new) for end, old, new in ends if isinstance(end, ServedEnd) and old != new]
    return [f"the columns of {end.name}: {old} -> {new}" for end, old, new in changed]
