"""Opens what a stream needs, runs it, and closes it again."""

from __future__ import annotations

import contextlib
import functools
import os
import secrets
from typing import NamedTuple

from msgspec.structs import replace

from mrcore.base.notes import note
from mrcore.engine.python.local_definitions import RunningCode
from mrcore.errors import plain_text, shown
from mrcore.storage.epochs.dead_letters import DeadLetters, with_refused
from mrcore.storage.outputs.output_guard import Kind, check_output, claim_output
from mrcore.streaming.epochs.options import Options
from mrcore.streaming.failover.entries import SKIPPED
from mrcore.streaming.planner.stream_code import StreamCode
from mrcore.streaming.planner.stream_options import StreamSettings, spelled
from mrcore.streaming.program import Keyed
from mrcore.streaming.runner.control import StreamControl
from mrcore.streaming.runner.first_start import FirstStart
from mrcore.streaming.runner.loop import StreamLoop
from mrcore.streaming.runner.meter import Meter
from mrcore.streaming.runner.opening_sources import check_apart, source_opener
from mrcore.streaming.runner.reconciler import Reconciler
from mrcore.streaming.runner.reports import Reports
from mrcore.streaming.runner.starting_workers import start_workers
from mrcore.streaming.runner.state_folder import VERSION, Identity, SourceIdentity, StateFolder
from mrcore.streaming.runner.stored import check_place
from mrcore.streaming.runner.stored_functions import store_functions
from mrcore.streaming.runner.stream_inputs import inputs_of
from mrcore.streaming.runner.stream_tables import StreamTables, TableSource
from mrcore.streaming.runner.upgrade import fit_state
from mrcore.streaming.runner.worker_processes import start_supply
from mrcore.streaming.sinks.epoch_sinks import EpochSinks
from mrcore.streaming.sinks.output_folder import FolderEnd
from mrcore.streaming.sinks.refused_rows import StreamRefusals
from mrcore.streaming.state.table_files import TABLES

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping

    from mrcore.connectors.outages import Outages
    from mrcore.executors.local.dedicated_workers import DedicatedWorkers
    from mrcore.storage.epochs.epoch_records import Record
    from mrcore.streaming.planner.kept_schema import KeptSchema
    from mrcore.streaming.program import Program
    from mrcore.streaming.sinks.epoch_sinks import StreamEnd
    from mrcore.streaming.sinks.served_end import ServedSink

    Began = Callable[[StreamLoop, Mapping[str, ServedSink]], None]


class StreamPlan(NamedTuple):
    """A stream that can be run: once, or again after it has stopped.

    Attributes:
        code: what the stream does.
        steps: of the dataset, as text.
        outages: repeats its calls to servers.
        state: an absolute path, or the URL of a state in a store. While that is held, it is the path of its cache.
        ends: where its rows go.
        memory: bytes that all its processes may hold.
        sync: see :class:`mrcore.dataflow.streams.StreamOptions`.
        workers: how many read and group rows. A single one is this process.
        settings: all options that the user has given.
        is_command: whether messages name flags instead of arguments.
        schemas: of the files of each source that has rows, by its number.
        tables: of its joins.
        begun: what the state said when this was planned.
        replan: returns the plan for a state that says something else.
        url, open_state: those of a state in a store, while it is held.
        replay_cause: why the replay is expected to differ, for its note; empty: it is not.
        has_fallback: whether other functions make the replay if these fail in it.
        supply: of worker processes, if it was started ahead. The stream's handle closes it.
    """

    code: StreamCode
    steps: str
    options: Options
    outages: Outages
    state: bytes
    ends: tuple[StreamEnd, ...]
    memory: int
    sync: str
    workers: int = 1
    settings: StreamSettings = StreamSettings()
    is_command: bool = False
    schemas: Mapping[int, KeptSchema | None] = {}
    tables: tuple[TableSource, ...] = ()
    begun: Identity | None = None
    replan: Callable[[Identity | None], StreamPlan] | None = None
    url: str = ""
    open_state: Callable[[Identity], StateFolder] | None = None
    replay_cause: str = ""
    has_fallback: bool = False
    supply: DedicatedWorkers | None = None


class StreamResult(NamedTuple):
    """The result of one run of a stream.

    Attributes:
        outputs: the directories of its output.
        counters: totals over all runs: ``rows_late``, ``rows_untimed``, ``rows_future``, ``rows_repeated``,
            ``records_skipped``, and how often input disappeared before it was read: ``files_lost``.
            For messages: ``gaps_skipped`` and ``tombstones_skipped``.
            For ``listen()``, in this run: ``lines_refused``, ``lines_cut_off``, ``connections_refused``.
            Also in this run: ``workers_lost`` (workers that died), ``files_emptied`` (files truncated or replaced).
        epochs, rows: how many it published in this run; the rows are those of its first sink.
        is_drained: whether it was drained, which ends it permanently.

    Example:
        >>> result = mr.read_csv("clicks/", follow=True).submit("copy/", state="state/").drain()
        >>> result.rows, result.is_drained
        (5, True)
    """

    outputs: tuple[str, ...]
    counters: dict[str, int]
    epochs: int
    rows: int
    is_drained: bool


def run_stream(plan: StreamPlan, began: Began) -> StreamResult:
    """Runs a stream until it is stopped or drained.

    Args:
        began: is told of the loop when it is about to run, and of the views.

    Raises:
        MrcoreError: as of the parts of the stream.
    """
    check_place(plan.state)
    wanted = identity_of(plan)
    check_apart(plan, wanted)
    places = _places_of(plan)
    for path, kind in places:
        check_output(path, kind, [own for own, _ in places])
    if (letters := plan.settings.skipped) is not None:
        check_output(letters, None, [own for own, _ in places])
    if (olddir := plan.settings.olddir) is not None and not os.path.isdir(olddir):
        name = "--olddir" if plan.is_command else "olddir="
        note(f"{name}: no such folder: {shown(olddir)}: unless rotation creates it, check the name")
    with StreamControl(plan.state, wanted.output) as control, spelled(is_command=plan.is_command):
        first = FirstStart(wanted.id, plan.state, [path for path, kind in places if kind == "output"])
        if any(source.messages for source in plan.code.sources.values()):
            from mrcore.streaming.runner.kept_rules import with_rules

            wanted = with_rules(plan, wanted)
        identity = fit_state(plan, wanted, _recover)
        first.is_kept = identity.id != wanted.id
        with _open_state(plan, identity) as state, first, _opened(plan, state) as (loop, output):
            for path, _ in places:
                claim_output(path)
            if letters is not None:
                claim_output(letters)
            if state.program.functions:
                store_functions(plan.state, state.identity, plan.code.functions)
            state.commit()
            first.is_kept = True
            is_drained = _run(loop, control, output, began)
    counters = loop.counters
    if loop.losses:
        counters["workers_lost"] = loop.losses
    outputs = tuple([path for end in plan.ends for path in end.paths])
    return StreamResult(outputs, counters, loop.epochs, loop.rows_out, is_drained)


def _open_state(plan: StreamPlan, identity: Identity) -> StateFolder:
    return StateFolder(plan.state, identity, plan.sync) if plan.open_state is None else plan.open_state(identity)


def _places_of(plan: StreamPlan) -> list[tuple[bytes, Kind]]:
    """Returns the folders that a stream writes."""
    places: list[tuple[bytes, Kind]] = [(plan.state, "state")]
    for end in plan.ends:
        places += [(os.fsencode(path), "output" if isinstance(end, FolderEnd) else "view") for path in end.paths]
    return places


def identity_of(plan: StreamPlan) -> Identity:
    """Returns what a new state would say of a stream."""
    sources = tuple(
        [
            SourceIdentity(number, inputs_of(source.leaf.paths), plan.schemas.get(number))
            for number, source in plan.code.sources.items()
        ]
    )
    inputs = [place for source in sources for place in source.places]
    ends = [os.path.realpath(end.name) if isinstance(end, FolderEnd) else end.name for end in plan.ends]
    return Identity(
        secrets.token_hex(8),
        "mrcore-stream",
        VERSION,
        tuple([plain_text(os.fsdecode(one.path)) for one in inputs]),
        plain_text(", ".join([end.name for end in plan.ends])),
        plain_text(plan.steps),
        plan.code.program,
        sources,
        began=VERSION,
        ends=tuple(map(plain_text, ends)),
        dropped=plan.settings.drop_state,
    )


@contextlib.contextmanager
def _opened(
    plan: StreamPlan, state: StateFolder, reporter: type[Reports] = Reports
) -> Iterator[tuple[StreamLoop, EpochSinks]]:
    """Opens the ends and the source of a stream, and yields its loop, which has not run."""
    if not state.program.is_shared:  # which may be that of an earlier start
        plan = plan._replace(workers=1)
    with contextlib.ExitStack() as opened:
        opened.enter_context(RunningCode(plan.code.functions).running())
        supply = None
        open_source = source_opener(plan, state)
        refusals = StreamRefusals(state, plan.settings.skip_bad)
        output = EpochSinks(
            plan.ends, state, plan.memory // 4, plan.sync, plan.outages, refusals, on_partial=plan.settings.on_partial
        )
        opened.callback(output.leave)
        if plan.workers > 1:
            # A new one loads while the state is read.
            supply = plan.supply or opened.enter_context(contextlib.closing(start_supply()))
        meter = Meter(plan.workers)
        last = state.records[-1] if state.records else state.snapshot
        tables = StreamTables(plan.tables, os.path.join(state.path, TABLES), last.tables)
        opened.callback(tables.close)
        # Epochs that another program has made are read again with the tables of this one.
        state.records = [
            record if record.tables else replace(record, tables=tables.versions) for record in state.records
        ]
        totals = dict(last.counters)
        letters = DeadLetters(
            plan.settings.skipped,
            state.path,
            state.id,
            last.epoch,
            totals.get("records_skipped", 0),
            syncs=plan.sync == "epoch",
        )
        opened.callback(letters.clear)
        totals = with_refused(totals, letters.refused)
        refusals.recover(letters)
        start = functools.partial(start_workers, supply, plan, state, output, meter, letters)
        has_keyed = any(isinstance(operator, Keyed) for operator in state.program.operators)
        shown_letters = os.fsencode(plan.url + SKIPPED) if plan.url else letters.path
        reports = reporter(totals, is_command=plan.is_command, letters=shown_letters, has_keyed=has_keyed)
        loop = StreamLoop(
            plan.options,
            plan.workers,
            open_source,
            start,
            state,
            output,
            meter,
            reports,
            letters,
            tables,
            plan.outages,
            Reconciler(plan, state.program, output.sinks, refusals),
        )
        opened.callback(lambda: loop.source.close())  # the last one
        yield loop, output


class _NoReports(Reports):
    """Leaves the reports of a recovery to the run that follows it."""

    def _note(self, text: str) -> None:
        pass


def _recover(plan: StreamPlan, identity: Identity, records: list[Record], program: Program) -> None:
    """Makes the epochs behind the last snapshot again, and ends them with a snapshot, before any new row is read."""
    with _open_state(plan, identity) as state:
        state.commit()
        state.records = records
        state.program = program
        with _opened(plan, state, _NoReports) as (loop, _):
            loop.stop_behind_journal()
            loop.run()


def _run(loop: StreamLoop, control: StreamControl, output: EpochSinks, began: Began) -> bool:
    """Runs the loop to its end. Returns whether the stream was drained."""
    loop.source.start(functools.partial(loop.stop, drains=True))
    with control.attend(loop, output.views):
        began(loop, output.views)
        is_drained = loop.run()
        if is_drained:
            output.finish()
            loop.state.finish()
            loop.source.forget()
    return is_drained
