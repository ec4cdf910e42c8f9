"""Fits the state of a stream to a start with other inputs or another program.

Nothing is written before all differences are known to be allowed (:mod:`mrcore.streaming.runner.upgrade_checks`). Then
each of these steps is atomic, and leaves a state with which the stream can go on, so a crash between them does no harm:

1. The state gets today's version, and the inputs that are new or spelled differently.
2. If the program changes after a crash, the old program makes the epochs behind the last snapshot again, and writes a
   snapshot. It reads nothing new. So what was published neither repeats nor meets the new program.
3. The state gets the new program. It loses the inputs that were removed, and the runs that no operator goes on with.
"""

from __future__ import annotations

import contextlib
import functools
import os

from msgspec.structs import replace

from mrcore.base.notes import note
from mrcore.base.urls import is_url
from mrcore.connectors.files.changed_inputs import with_inputs
from mrcore.connectors.files.lost_epochs import lost_partitions, without_lost
from mrcore.connectors.messages import positions
from mrcore.engine.keyed.steps import AsofJoin
from mrcore.engine.running_code import replaying
from mrcore.errors import CorruptionError, UsageError, UserCodeError, plain_text, shown
from mrcore.storage.epochs.epoch_records import Epoch, Snapshot, of_source, partition_name, with_source
from mrcore.streaming.planner.stream_options import as_flags
from mrcore.streaming.program import Keyed, functions_name
from mrcore.streaming.runner.state_folder import RUNS, SourceIdentity, StateFolder, read_begun
from mrcore.streaming.runner.stored_functions import load_functions
from mrcore.streaming.runner.upgrade_checks import check_start, columns_of_ends, has_python_windows
from mrcore.streaming.sinks.output_folder import FolderEnd
from mrcore.streaming.step_text import calls_of, difference
from mrcore.streaming.worker.partition_time import StreamClock
from mrcore.windowing.times import TIME_MIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Mapping, Sequence

    from mrcore.storage.epochs.epoch_records import PartitionCut, Record
    from mrcore.streaming.program import Program
    from mrcore.streaming.runner.run import StreamPlan
    from mrcore.streaming.runner.state_folder import Identity
    from mrcore.streaming.runner.stream_inputs import Input

    Recover = Callable[[StreamPlan, Identity, list[Record], Program], None]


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
    matches, dropped = check_start(plan, found, wanted)
    current = replace(found, version=wanted.version, began=found.began or found.version)
    current = _with_inputs(current, {number: match.inputs for number, match in matches.items()})
    final = _upgraded(current, wanted) if plan.settings.upgrade else _kept(plan, found, current, wanted)
    if current != found:
        now = {number: dict(enumerate(paths)) for number, paths in current.paths.items()}
        with StateFolder(plan.state, found, plan.sync) as state:
            state.replace(current, _records_for(state.records, found, now))
    skips_gaps = plan.settings.on_gap == "skip" and plan.code.listener is None
    if not plan.settings.upgrade and final == current and not skips_gaps:
        return current
    with StateFolder(plan.state, current, plan.sync) as state:
        records = state.records
    epochs = [record for record in records if isinstance(record, Epoch)]
    if epochs and epochs[-1].is_last:
        return current  # it was drained
    if lost := _lost_partitions(plan, records) if skips_gaps else {}:
        _recover(_expecting(plan, "some of its input is gone"), current, final, without_lost(records, lost), recover)
        name = shown(next(iter(lost.values())).name)
        _note(plan, f"{name} is missing: open windows and totals lack its rows between last checkpoint and crash")
    elif epochs and (plan.settings.upgrade or final.program != current.program):
        _recover(plan, current, final, records, recover, is_converted=found.version != wanted.version)
    elif not plan.settings.upgrade and final == current:
        return current
    with StateFolder(plan.state, current, plan.sync) as state:
        left = {
            source: {number: one for number, one in enumerate(match.inputs) if number not in match.removed}
            for source, match in matches.items()
        }
        paths = {source: {number: one.path for number, one in inputs.items()} for source, inputs in left.items()}
        records = _records_for(state.records, current, paths)
        final = _with_inputs(final, {source: list(inputs.values()) for source, inputs in left.items()})
        if plan.settings.upgrade:
            records = [_for_program(record, current, final, plan.code.renamed, dropped) for record in records]
            records = [_with_new_rows(plan, record, current.program, final.program) for record in records]
            if columns_of_ends(final) != columns_of_ends(current):
                final = replace(final, columns_since=state.snapshot.epoch)
            _tell_upgrade(plan, current, final, state.snapshot.epoch, dropped)
        state.replace(final, records)
    return final


def _lost_partitions(plan: StreamPlan, records: Sequence[Record]) -> dict[int, PartitionCut]:
    """Returns the last cut of each partition whose epochs cannot be read again, by its number."""
    lost = lost_partitions(records, () if plan.settings.olddir is None else (plan.settings.olddir,))
    for number, code in plan.code.sources.items():
        if code.messages is None or not any(isinstance(record, Epoch) for record in records):
            continue
        from mrcore.connectors.messages.enumerator import list_partitions

        source = code.messages.source
        with contextlib.closing(source):
            listed = plan.outages.retry(", ".join(source.inputs), functools.partial(list_partitions, source))
        lost |= positions.lost_partitions(records, {partition_name(number, url): one for url, one in listed.items()})
    return lost


def _with_inputs(identity: Identity, inputs: Mapping[int, Sequence[Input]]) -> Identity:
    sources = tuple([replace(one, places=tuple(inputs.get(one.number, one.places))) for one in identity.sources])
    texts = tuple([plain_text(os.fsdecode(place.path)) for source in sources for place in source.places])
    return replace(identity, inputs=texts, sources=sources)


def _records_for(records: list[Record], before: Identity, now: Mapping[int, Mapping[int, bytes]]) -> list[Record]:
    """Does what :func:`mrcore.connectors.files.changed_inputs.with_inputs` does, for each source."""
    for source, paths in before.paths.items():
        if not records or dict(enumerate(paths)) == now[source]:
            continue
        if not isinstance(records[0], Snapshot):
            records = [Snapshot(0, (), 0, TIME_MIN, ()), *records]
        own = [of_source(record, source) for record in records]
        if is_url(paths[0]):
            own = positions.with_inputs(own, [os.fsdecode(url) for url in now[source].values()])
        elif now[source]:
            own = with_inputs(own, paths, now[source])
        else:
            own = [replace(record, partitions=(), found=b"") for record in own]
        records = [with_source(record, source, changed) for record, changed in zip(records, own, strict=True)]
    return records


def _upgraded(current: Identity, wanted: Identity) -> Identity:
    sources = [
        source
        if current.began >= 3 or (source.schema and source.schema.rules)
        else SourceIdentity(source.number, source.places)
        for source in wanted.sources
    ]
    return replace(
        current,
        steps=wanted.steps,
        program=wanted.program,
        sources=tuple(sources),
        dropped=wanted.dropped,
        upgraded=wanted.version,
    )


def _kept(plan: StreamPlan, found: Identity, current: Identity, wanted: Identity) -> Identity:
    """Returns the identity for a start without an upgrade, which keeps the program but for its functions."""
    schemas = {source.number: source.schema for source in wanted.sources if current.began >= 3}
    pairs = [(source.schema, schemas.get(source.number)) for source in current.sources]
    if any(old is not None and new is not None and old.arguments != new.arguments for old, new in pairs):
        _note(plan, "the stream keeps its original reader arguments. To apply the new ones, pass upgrade=True")
    program = wanted.program if has_python_windows(current.program) else current.program  # which holds the budget
    if program.has_functions and wanted.program.functions not in ("", program.functions):
        program = replace(program, functions=wanted.program.functions)
        if found.version == wanted.version:  # the digests of earlier releases say nothing
            _note(plan, "its functions, or values that they use, have changed. Later rows use the new ones")
    sources = [replace(source, schema=old or new) for source, (old, new) in zip(current.sources, pairs, strict=True)]
    return replace(current, program=program, sources=tuple(sources), dropped=())


def _for_program(
    snapshot: Record, current: Identity, final: Identity, renamed: Mapping[str, str], dropped: Collection[str]
) -> Record:
    """Returns the snapshot of an upgrade as the new program needs it. Its tables are read again."""
    assert isinstance(snapshot, Snapshot)
    program = final.program
    names = {old: new for old, new in renamed.items() if old not in dropped}
    names |= {functions_name(old): functions_name(new) for old, new in names.items()}
    names |= {f"numbers of {old} 0": f"numbers of {new} 0" for old, new in renamed.items()}
    kept = {*program.named, *[source.ids_name for source in program.sources if program.clock_of_ids(source)]}
    runs = [
        replace(run, operator=names.get(run.operator, run.operator))
        for run in snapshot.runs
        if run.operator not in dropped
    ]
    runs = [run for run in runs if run.operator in kept or run.operator.startswith("numbers of ")]
    cuts = list(snapshot.partitions)
    if _clocks(final) != _clocks(current):  # a larger disorder must not take watermarks back, and reopen windows
        cuts = [replace(cut, times=(*cut.times[:2], max(cut.times[2], cut.watermark))) for cut in cuts]
    return replace(snapshot, partitions=tuple(cuts), runs=tuple(runs), tables=())


def _with_new_rows(plan: StreamPlan, snapshot: Record, old: Program, new: Program) -> Record:
    """Returns the snapshot of an upgrade in which the rows that wait for a ``process()`` have its new columns."""
    assert isinstance(snapshot, Snapshot)
    runs = list(snapshot.runs)
    old_names = {now: before for before, now in plan.code.renamed.items()}
    for name in dict.fromkeys([run.operator for run in runs]):
        if not isinstance(new.named.get(name), Keyed):
            continue
        from mrcore.streaming.runner.buffered_rows import columns_of_rows, with_new_columns

        before = columns_of_rows(old, old_names.get(name, name))
        now = columns_of_rows(new, name)
        if before is None or now is None or before == now:
            continue
        folder = os.path.join(plan.state, RUNS)
        changed = [with_new_columns(run, folder, before, now) if run.operator == name else run for run in runs]
        if changed != runs and (added := [column.name for column in now if column not in before]):
            _note(plan, f"rows that were read and wait for {name!r} have None in {', '.join(map(repr, added))}")
        runs = changed
    return replace(snapshot, runs=tuple(runs))


def _clocks(identity: Identity) -> list[str]:
    return [call for call in calls_of(identity.steps) if "with_time(" in call]


def _note(plan: StreamPlan, text: str) -> None:
    note(f"{shown(plan.state)}: {as_flags(text) if plan.is_command else text}")


def _tell_upgrade(plan: StreamPlan, current: Identity, final: Identity, epoch: int, dropped: Collection[str]) -> None:
    state = shown(plan.state)
    if final.program != current.program:
        changed = difference(calls_of(current.steps), calls_of(final.steps)) or "its functions or its columns"
        note(f"{state}: upgraded after epoch {epoch}: {changed}")
    if dropped:
        note(f"{state}: dropped the state of {', '.join(map(repr, dropped))} after epoch {epoch}")
    if found := difference(columns_of_ends(current), columns_of_ends(final)):
        note(f"{state}: later epochs have other columns: {found}. Read them separately from earlier ones")


def _expecting(plan: StreamPlan, cause: str) -> StreamPlan:
    """Returns the plan for a replay that may differ. The option that has led here also accepts repeated rows."""
    on_partial = "resend" if plan.settings.on_partial == "fail" else plan.settings.on_partial
    return plan._replace(replay_cause=cause, settings=plan.settings._replace(on_partial=on_partial))


def _recover(
    plan: StreamPlan,
    current: Identity,
    final: Identity,
    records: list[Record],
    recover: Recover,
    *,
    is_converted: bool = False,
) -> None:
    """Ends the journal with a snapshot, with the old functions if they can be had."""
    program = current.program
    ends = [end._replace(compact=0) if isinstance(end, FolderEnd) else end for end in plan.ends]
    sources = {  # the steps of their clocks belong to the new program
        number: source._replace(clock=source.clock and StreamClock(source.clock.max_ahead_us))
        for number, source in plan.code.sources.items()
    }
    options = plan.options._replace(sources=tuple([one for one in plan.options.sources if one.number in current.paths]))
    plan = plan._replace(workers=1, ends=tuple(ends), code=plan.code._replace(sources=sources), options=options)
    if has_python_windows(program):
        recover(_expecting(plan, "mrcore 0.9.0 wrote these windows in another order"), current, records, final.program)
        return
    new_program = _with_grace_of(final.program, program)
    is_unchanged = new_program == program and calls_of(final.steps) == calls_of(current.steps)
    functions = plan.code.functions
    old, copies = (functions, {}) if is_unchanged else load_functions(plan.state, current, functions)
    if old is not None or not program.has_functions:
        with replaying(copies), contextlib.suppress(CorruptionError, UserCodeError):  # a file that they read is changed
            code = plan.code._replace(functions=dict(old or {}))
            recover(plan._replace(code=code, tables=(), has_fallback=True), current, records, program)
            return
    if not plan.settings.upgrade:
        recover(plan, current, records, program)
        if is_converted:  # an earlier release has other digests for the same functions
            return
    elif final.paths.keys() != current.paths.keys() or plan.code.renamed or plan.settings.drop_state:
        raise UsageError(
            f"{shown(plan.state)}: the old program cannot be replayed, which this upgrade needs after a crash: start "
            "the old program once more, stop it, and then upgrade"
        )
    else:
        plan = _expecting(plan, "the upgraded program ran it")
        recover(plan, current, [replace(record, tables=()) for record in records], new_program)
    _note(plan, "the old program could not be replayed, so the new one rebuilt the state from the last checkpoint")


def _with_grace_of(new: Program, old: Program) -> Program:
    """Returns a program for a replay, whose as-of joins take the same late rows as those that have run."""
    operators = []
    for operator in new.operators:
        before = getattr(old.named.get(operator.name), "step", None)
        if isinstance(operator, Keyed) and isinstance(operator.step, AsofJoin) and isinstance(before, AsofJoin):
            operator = replace(operator, step=replace(operator.step, grace=before.grace))
        operators.append(operator)
    return replace(new, operators=tuple(operators))
