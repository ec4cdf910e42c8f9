"""Migrates the state of a stream that is restarted with different inputs or a different program.

Nothing is written until all differences are known to be allowed (:mod:`mrcore.streaming.runner.upgrade_checks`). Each
of the following steps is atomic and leaves a resumable state, so a crash between them is harmless:

1. Store the current format version, and the inputs that are new or spelled differently.
2. If the program changes after a crash, replay the epochs after the last checkpoint with the old program, and write a
   checkpoint. No new input is read. Published rows are therefore neither repeated nor recomputed by the new program.
3. Store the new program. Drop the removed inputs, and the runs that no operator uses any more.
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
from mrcore.streaming.planner.legacy_behaviors import NO_STORED_SCHEMA
from mrcore.streaming.planner.stream_options import as_flags
from mrcore.streaming.program import Keyed, functions_name
from mrcore.streaming.runner.state_folder import RUNS, SourceIdentity, StateFolder, read_stored_identity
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


def migrate_state(plan: StreamPlan, wanted: Identity, recover: Recover) -> Identity:
    """Migrates the state as far as this start requires, and returns the identity that it then stores.

    Args:
        wanted: the identity that a new state would store.
        recover: replays journal records with a program and writes a checkpoint. The plan passed to it holds that
            program's user functions.

    Raises:
        UsageError: the state is incompatible with this start.
    """
    stored = read_stored_identity(plan.state)
    if stored is None:
        return wanted
    matches, dropped = check_start(plan, stored, wanted)
    # Step 1: store the format version and the new or respelled inputs.
    current = replace(stored, version=wanted.version, began=stored.first_version)
    current = _with_inputs(current, {number: match.inputs for number, match in matches.items()})
    final = _upgraded(current, wanted) if plan.settings.upgrade else _without_upgrade(plan, stored, current, wanted)
    if current != stored:
        current_paths = {number: dict(enumerate(paths)) for number, paths in current.paths.items()}
        with StateFolder(plan.state, stored, plan.sync) as state:
            state.replace(current, _records_for(state.records, stored, current_paths))
    skips_gaps = plan.settings.on_gap == "skip" and plan.code.listener is None
    if not plan.settings.upgrade and final == current and not skips_gaps:
        return current
    # Step 2: if necessary, replay the epochs after the last checkpoint.
    with StateFolder(plan.state, current, plan.sync) as state:
        records = state.records
    epochs = [record for record in records if isinstance(record, Epoch)]
    if epochs and epochs[-1].is_last:
        return current  # it was drained
    if lost := _lost_partitions(plan, records) if skips_gaps else {}:
        _recover(
            _allow_replay_difference(plan, "some of its input is gone"),
            current,
            final,
            without_lost(records, lost),
            recover,
        )
        name = shown(next(iter(lost.values())).name)
        _note(
            plan, f"{name} is missing: open windows and totals lack its rows between the last checkpoint and the crash"
        )
    elif epochs and (plan.settings.upgrade or final.program != current.program):
        _recover(plan, current, final, records, recover, is_converted=stored.version != wanted.version)
    elif not plan.settings.upgrade and final == current:
        return current
    # Step 3: store the new program, without removed inputs and unused state.
    with StateFolder(plan.state, current, plan.sync) as state:
        remaining_inputs = {
            source: {
                number: source_input for number, source_input in enumerate(match.inputs) if number not in match.removed
            }
            for source, match in matches.items()
        }
        paths = {
            source: {number: source_input.path for number, source_input in inputs.items()}
            for source, inputs in remaining_inputs.items()
        }
        records = _records_for(state.records, current, paths)
        final = _with_inputs(final, {source: list(inputs.values()) for source, inputs in remaining_inputs.items()})
        if plan.settings.upgrade:
            records = [_migrate_checkpoint(record, current, final, plan.code.renamed, dropped) for record in records]
            records = [_migrate_buffered_rows(plan, record, current.program, final.program) for record in records]
            if columns_of_ends(final) != columns_of_ends(current):
                final = replace(final, columns_since=state.snapshot.epoch)
            _report_upgrade(plan, current, final, state.snapshot.epoch, dropped)
        state.replace(final, records)
    return final


def _lost_partitions(plan: StreamPlan, records: Sequence[Record]) -> dict[int, PartitionCut]:
    """Returns the last offsets of each partition that cannot be replayed, by partition number."""
    lost = lost_partitions(records, () if plan.settings.olddir is None else (plan.settings.olddir,))
    for number, code in plan.code.sources.items():
        if code.messages is None or not any(isinstance(record, Epoch) for record in records):
            continue
        from mrcore.connectors.messages.enumerator import list_partitions

        source = code.messages.source
        with contextlib.closing(source):
            listed = plan.outages.retry(", ".join(source.inputs), functools.partial(list_partitions, source))
        lost |= positions.lost_partitions(
            records, {partition_name(number, url): partition for url, partition in listed.items()}
        )
    return lost


def _with_inputs(identity: Identity, inputs: Mapping[int, Sequence[Input]]) -> Identity:
    """Returns a copy of an identity with the given inputs, which are keyed by source number."""
    sources = tuple(
        [replace(source, places=tuple(inputs.get(source.number, source.places))) for source in identity.sources]
    )
    texts = tuple([plain_text(os.fsdecode(place.path)) for source in sources for place in source.places])
    return replace(identity, inputs=texts, sources=sources)


def _records_for(records: list[Record], before: Identity, now: Mapping[int, Mapping[int, bytes]]) -> list[Record]:
    """Returns the journal records rewritten for the input paths ``now``.

    See :func:`mrcore.connectors.files.changed_inputs.with_inputs`, which does this for one source.
    """
    for source, paths in before.paths.items():
        if not records or dict(enumerate(paths)) == now[source]:
            continue
        if not isinstance(records[0], Snapshot):
            records = [Snapshot(0, (), 0, TIME_MIN, ()), *records]
        source_records = [of_source(record, source) for record in records]
        if is_url(paths[0]):
            source_records = positions.with_inputs(source_records, [os.fsdecode(url) for url in now[source].values()])
        elif now[source]:
            source_records = with_inputs(source_records, paths, now[source])
        else:
            source_records = [replace(record, partitions=(), found=b"") for record in source_records]
        records = [
            with_source(record, source, changed) for record, changed in zip(records, source_records, strict=True)
        ]
    return records


def _upgraded(current: Identity, wanted: Identity) -> Identity:
    """Returns the identity for a start with ``upgrade=True``: ``current`` with the program of ``wanted``."""
    sources = [
        source
        if not NO_STORED_SCHEMA.applies_to(current) or (source.schema and source.schema.rules)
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


def _without_upgrade(plan: StreamPlan, stored: Identity, current: Identity, wanted: Identity) -> Identity:
    """Returns the identity for a start without an upgrade: the stored program with the new user functions."""
    schemas = {source.number: source.schema for source in wanted.sources if not NO_STORED_SCHEMA.applies_to(current)}
    pairs = [(source.schema, schemas.get(source.number)) for source in current.sources]
    if any(old is not None and new is not None and old.arguments != new.arguments for old, new in pairs):
        _note(plan, "the stream keeps its original reader arguments. To apply the new ones, pass upgrade=True")
    # A program with Python windows includes the memory budget, so take the new one.
    program = wanted.program if has_python_windows(current.program) else current.program
    if program.has_functions and wanted.program.functions not in ("", program.functions):
        program = replace(program, functions=wanted.program.functions)
        if stored.version == wanted.version:  # digests from earlier releases are not comparable
            _note(
                plan, "the stream's functions, or values that they use, have changed. Later rows use the new versions"
            )
    sources = [replace(source, schema=old or new) for source, (old, new) in zip(current.sources, pairs, strict=True)]
    return replace(current, program=program, sources=tuple(sources), dropped=())


def _migrate_checkpoint(
    snapshot: Record, current: Identity, final: Identity, renamed: Mapping[str, str], dropped: Collection[str]
) -> Record:
    """Returns a checkpoint adapted to the upgraded program.

    Operator state is renamed or dropped, and the table versions are cleared so that the tables are reloaded.
    """
    assert isinstance(snapshot, Snapshot)
    program = final.program
    names = {old: new for old, new in renamed.items() if old not in dropped}
    names |= {functions_name(old): functions_name(new) for old, new in names.items()}
    names |= {f"numbers of {old} 0": f"numbers of {new} 0" for old, new in renamed.items()}
    live_operators = {*program.named, *[source.ids_name for source in program.sources if program.clock_of_ids(source)]}
    runs = [
        replace(run, operator=names.get(run.operator, run.operator))
        for run in snapshot.runs
        if run.operator not in dropped
    ]
    runs = [run for run in runs if run.operator in live_operators or run.operator.startswith("numbers of ")]
    cuts = list(snapshot.partitions)
    if _clocks(final) != _clocks(current):  # a larger disorder= must not move watermarks back and reopen windows
        cuts = [replace(cut, times=(*cut.times[:2], max(cut.times[2], cut.watermark))) for cut in cuts]
    return replace(snapshot, partitions=tuple(cuts), runs=tuple(runs), tables=())


def _migrate_buffered_rows(plan: StreamPlan, snapshot: Record, old: Program, new: Program) -> Record:
    """Returns the checkpoint with the rows buffered for each ``process()`` converted to its new columns."""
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
            _note(
                plan,
                f"rows that were buffered for {name!r} before the upgrade have None in {', '.join(map(repr, added))}",
            )
        runs = changed
    return replace(snapshot, runs=tuple(runs))


def _clocks(identity: Identity) -> list[str]:
    """Returns the text of the ``with_time()`` calls in a stream's steps."""
    return [call for call in calls_of(identity.steps) if "with_time(" in call]


def _note(plan: StreamPlan, text: str) -> None:
    """Prints a note prefixed with the state's path."""
    note(f"{shown(plan.state)}: {as_flags(text) if plan.is_command else text}")


def _report_upgrade(plan: StreamPlan, current: Identity, final: Identity, epoch: int, dropped: Collection[str]) -> None:
    """Prints the changes made by an upgrade: the program, dropped state and output columns."""
    state = shown(plan.state)
    if final.program != current.program:
        changed = difference(calls_of(current.steps), calls_of(final.steps)) or "its functions or its columns"
        note(f"{state}: upgraded after epoch {epoch}: {changed}")
    if dropped:
        note(f"{state}: dropped the state of {', '.join(map(repr, dropped))} after epoch {epoch}")
    if column_change := difference(columns_of_ends(current), columns_of_ends(final)):
        note(f"{state}: later epochs have different columns: {column_change}. Read them separately from earlier ones")


def _allow_replay_difference(plan: StreamPlan, cause: str) -> StreamPlan:
    """Returns a plan whose replay may differ from the journal because of ``cause``.

    ``on_partial="fail"`` becomes ``"resend"``: the option that allowed this replay also accepts repeated rows.
    """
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
    """Replays the journal and writes a checkpoint, using the old user functions if they are available."""
    program = current.program
    ends = [end._replace(compact=0) if isinstance(end, FolderEnd) else end for end in plan.ends]
    sources = {  # strip the clocks' steps, which belong to the new program
        number: source._replace(clock=source.clock and StreamClock(source.clock.max_ahead_us))
        for number, source in plan.code.sources.items()
    }
    options = plan.options._replace(
        sources=tuple([source for source in plan.options.sources if source.number in current.paths])
    )
    plan = plan._replace(workers=1, ends=tuple(ends), code=plan.code._replace(sources=sources), options=options)
    if has_python_windows(program):
        recover(
            _allow_replay_difference(plan, "mrcore 0.9.0 wrote these windows in another order"),
            current,
            records,
            final.program,
        )
        return
    new_program = _with_grace_of(final.program, program)
    is_unchanged = new_program == program and calls_of(final.steps) == calls_of(current.steps)
    functions = plan.code.functions
    old_functions, copies = (functions, {}) if is_unchanged else load_functions(plan.state, current, functions)
    if old_functions is not None or not program.has_functions:
        # The old functions may fail because a file that they read has changed.
        with replaying(copies), contextlib.suppress(CorruptionError, UserCodeError):
            code = plan.code._replace(functions=dict(old_functions or {}))
            recover(plan._replace(code=code, tables=(), has_fallback=True), current, records, program)
            return
    if not plan.settings.upgrade:
        recover(plan, current, records, program)
        if is_converted:  # an earlier release computed different digests for the same functions
            return
    elif final.paths.keys() != current.paths.keys() or plan.code.renamed or plan.settings.drop_state:
        raise UsageError(
            f"{shown(plan.state)}: after a crash, this upgrade must replay the old program, but the old program "
            "cannot be replayed: start the old program once more, stop it, and then upgrade"
        )
    else:
        plan = _allow_replay_difference(plan, "the upgraded program was used for the replay")
        recover(plan, current, [replace(record, tables=()) for record in records], new_program)
    _note(plan, "the old program could not be replayed, so the new one rebuilt the state from the last checkpoint")


def _with_grace_of(new: Program, old: Program) -> Program:
    """Returns ``new`` with the ``grace`` of the old as-of joins, so that a replay accepts the same late rows."""
    operators = []
    for operator in new.operators:
        before = getattr(old.named.get(operator.name), "step", None)
        if isinstance(operator, Keyed) and isinstance(operator.step, AsofJoin) and isinstance(before, AsofJoin):
            operator = replace(operator, step=replace(operator.step, grace=before.grace))
        operators.append(operator)
    return replace(new, operators=tuple(operators))
