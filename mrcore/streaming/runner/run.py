"""Opens a stream's state, sources and sinks, runs the main loop, and closes them."""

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
from mrcore.streaming.planner.stream_options import StreamSettings, option_names_in_errors
from mrcore.streaming.program import Keyed
from mrcore.streaming.runner.control import StreamControl
from mrcore.streaming.runner.first_start import FirstStart
from mrcore.streaming.runner.loop import StreamLoop
from mrcore.streaming.runner.meter import Meter
from mrcore.streaming.runner.opening_sources import check_outputs_outside_input, source_opener
from mrcore.streaming.runner.reconciler import Reconciler
from mrcore.streaming.runner.reports import Reports
from mrcore.streaming.runner.starting_workers import start_workers
from mrcore.streaming.runner.state_folder import VERSION, Identity, SourceIdentity, StateFolder
from mrcore.streaming.runner.stored import check_state_directory
from mrcore.streaming.runner.stored_functions import store_functions
from mrcore.streaming.runner.stream_inputs import inputs_of
from mrcore.streaming.runner.stream_tables import StreamTables, TableSource
from mrcore.streaming.runner.upgrade import migrate_state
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
    from mrcore.streaming.sinks.served_sink import ServedSink

    Began = Callable[[StreamLoop, Mapping[str, ServedSink]], None]


class StreamPlan(NamedTuple):
    """Everything needed to run a stream, or to restart it after it has stopped.

    Attributes:
        code: the compiled program and its user functions.
        steps: the dataset's transformations, as text.
        outages: retries calls to servers.
        state: an absolute path, or the URL of a state in an object store. While this process holds the lease of such a
            state, it is the path of the local cache.
        ends: the sinks.
        memory: the memory budget in bytes, for all processes together.
        sync: see :class:`mrcore.dataflow.streams.StreamOptions`.
        workers: the number of workers. A single worker runs in this process.
        settings: all options that the user has given.
        is_command: whether messages name command-line flags instead of Python arguments.
        schemas: the schema of each source that reads rows, by source number.
        tables: the lookup tables of the joins.
        begun: the identity that was stored in the state when this plan was built.
        replan: builds a new plan if the stored identity has changed since.
        url, open_state: the URL of a state in an object store and its opener, set while the lease is held.
        replay_cause: why the replay is expected to differ, for the warning; empty if it should not differ.
        has_fallback: whether the replay is retried with other user functions if these fail.
        supply: the pool of worker processes, if it was started in advance. The stream's handle closes it.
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
        counters: counts of dropped input and other problems. The totals cover all runs of the stream, except where
            noted.
            - ``rows_late``, ``rows_untimed`` and ``rows_future`` count rows that were late, had no readable time, or
              were far ahead of the wall clock.
            - ``rows_repeated`` counts duplicate events that were dropped, and ``records_skipped`` counts bad rows.
            - ``files_lost`` and ``gaps_skipped`` count files and ranges of messages that disappeared before they were
              read.
            - ``tombstones_skipped`` counts messages without a value, and ``rows_incomplete`` counts rows with null in
              place of a field that their message lacks.
            - ``lines_refused``, ``lines_cut_off`` and ``connections_refused`` count what ``listen()`` dropped in this
              run.
            - ``workers_lost`` counts workers that died in this run, and ``files_emptied`` counts files that were
              truncated or replaced in this run.
        epochs, rows: the numbers of epochs (micro-batches) and rows that the stream published in this run. Only the
            first sink's rows are counted.
        is_drained: whether the stream was drained, which closes all windows and ends it permanently.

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
        began: called with the loop and the views just before the loop runs.

    Raises:
        MrcoreError: a source, an operator, a sink or the state failed.
    """
    check_state_directory(plan.state)
    wanted = identity_of(plan)
    check_outputs_outside_input(plan, wanted)
    directories = _written_directories(plan)
    for path, kind in directories:
        check_output(path, kind, [directory for directory, _ in directories])
    if (dead_letter_path := plan.settings.skipped) is not None:
        check_output(dead_letter_path, None, [directory for directory, _ in directories])
    if (olddir := plan.settings.olddir) is not None and not os.path.isdir(olddir):
        name = "--olddir" if plan.is_command else "olddir="
        note(f"{name}: no such directory: {shown(olddir)}: unless rotation creates it, check the name")
    with StreamControl(plan.state, wanted.output) as control, option_names_in_errors(is_command=plan.is_command):
        first_start = FirstStart(wanted.id, plan.state, [path for path, kind in directories if kind == "output"])
        if any(source.messages for source in plan.code.sources.values()):
            from mrcore.streaming.runner.kept_rules import with_rules

            wanted = with_rules(plan, wanted)
        identity = migrate_state(plan, wanted, _recover)
        first_start.is_kept = identity.id != wanted.id
        with _open_state(plan, identity) as state, first_start, _open_loop(plan, state) as (loop, output):
            for path, _ in directories:
                claim_output(path)
            if dead_letter_path is not None:
                claim_output(dead_letter_path)
            if state.program.functions:
                store_functions(plan.state, state.identity, plan.code.functions)
            state.commit()
            first_start.is_kept = True
            is_drained = _run(loop, control, output, began)
    counters = loop.counters
    if loop.losses:
        counters["workers_lost"] = loop.losses
    outputs = tuple([path for end in plan.ends for path in end.paths])
    return StreamResult(outputs, counters, loop.epochs, loop.rows_out, is_drained)


def _open_state(plan: StreamPlan, identity: Identity) -> StateFolder:
    return StateFolder(plan.state, identity, plan.sync) if plan.open_state is None else plan.open_state(identity)


def _written_directories(plan: StreamPlan) -> list[tuple[bytes, Kind]]:
    """Returns the path and kind of each directory that a stream writes."""
    directories: list[tuple[bytes, Kind]] = [(plan.state, "state")]
    for end in plan.ends:
        directories += [(os.fsencode(path), "output" if isinstance(end, FolderEnd) else "view") for path in end.paths]
    return directories


def identity_of(plan: StreamPlan) -> Identity:
    """Returns the identity that a new state would store for this plan, with a fresh stream ID."""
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
        tuple([plain_text(os.fsdecode(source_input.path)) for source_input in inputs]),
        plain_text(", ".join([end.name for end in plan.ends])),
        plain_text(plan.steps),
        plan.code.program,
        sources,
        began=VERSION,
        ends=tuple(map(plain_text, ends)),
        dropped=plan.settings.drop_state,
    )


@contextlib.contextmanager
def _open_loop(
    plan: StreamPlan, state: StateFolder, reporter: type[Reports] = Reports
) -> Iterator[tuple[StreamLoop, EpochSinks]]:
    """Opens a stream's sinks and sources, and yields its loop, not yet started, and the sinks."""
    if not state.program.is_shared:  # the stored program, which may date from an earlier start
        plan = plan._replace(workers=1)
    with contextlib.ExitStack() as stack:
        stack.enter_context(RunningCode(plan.code.functions).running())
        supply = None
        open_source = source_opener(plan, state)
        refusals = StreamRefusals(state, plan.settings.skip_bad)
        output = EpochSinks(
            plan.ends, state, plan.memory // 4, plan.sync, plan.outages, refusals, on_partial=plan.settings.on_partial
        )
        stack.callback(output.close)
        if plan.workers > 1:
            # A new pool imports its modules while the state is read.
            supply = plan.supply or stack.enter_context(contextlib.closing(start_supply()))
        meter = Meter(plan.workers)
        last_record = state.records[-1] if state.records else state.snapshot
        tables = StreamTables(plan.tables, os.path.join(state.path, TABLES), last_record.tables)
        stack.callback(tables.close)
        # Epochs written by another program are replayed with this program's tables.
        state.records = [
            record if record.tables else replace(record, tables=tables.versions) for record in state.records
        ]
        totals = dict(last_record.counters)
        letters = DeadLetters(
            plan.settings.skipped,
            state.path,
            state.id,
            last_record.epoch,
            totals.get("records_skipped", 0),
            syncs=plan.sync == "epoch",
        )
        stack.callback(letters.clear)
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
        stack.callback(lambda: loop.source.close())  # looked up late, because a restart replaces loop.source
        yield loop, output


class _NoReports(Reports):
    """Suppresses warnings during recovery. The run that follows prints them."""

    def _note(self, text: str) -> None:
        pass


def _recover(plan: StreamPlan, identity: Identity, records: list[Record], program: Program) -> None:
    """Replays the epochs after the last checkpoint and writes a new checkpoint, without reading new rows."""
    with _open_state(plan, identity) as state:
        state.commit()
        state.records = records
        state.program = program
        with _open_loop(plan, state, _NoReports) as (loop, _):
            loop.stop_after_replay()
            loop.run()


def _run(loop: StreamLoop, control: StreamControl, output: EpochSinks, began: Began) -> bool:
    """Runs the loop to its end. Returns whether the stream was drained."""
    loop.source.start(functools.partial(loop.stop, drains=True))
    with control.serving(loop, output.views):
        began(loop, output.views)
        is_drained = loop.run()
        if is_drained:
            output.finish()
            loop.state.finish()
            loop.source.forget()
    return is_drained
