"""Starts the workers of a stream: one in this process, or several processes."""

from __future__ import annotations

import os

from mrcore.streaming.runner.in_process_worker import InProcessWorker
from mrcore.streaming.runner.stream_sources import StreamSources
from mrcore.streaming.runner.worker_processes import WorkerProcesses
from mrcore.streaming.state.table_files import TABLES
from mrcore.streaming.worker.bad_rows import Skipping
from mrcore.streaming.worker.worker import Settings, SourceSettings

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.executors.local.dedicated_workers import DedicatedWorkers
    from mrcore.storage.epochs.dead_letters import DeadLetters
    from mrcore.streaming.runner.loop import Workers
    from mrcore.streaming.runner.meter import Meter
    from mrcore.streaming.runner.run import StreamPlan
    from mrcore.streaming.runner.state_folder import StateFolder
    from mrcore.streaming.sinks.epoch_sinks import EpochSinks, StreamEnd
    from mrcore.streaming.worker.bad_rows import Retry


def start_workers(
    supply: DedicatedWorkers | None,
    plan: StreamPlan,
    state: StateFolder,
    output: EpochSinks,
    meter: Meter,
    letters: DeadLetters,
    source: StreamSources,
    retry: Retry | None,
) -> Workers:
    """Starts worker processes from ``supply``, or one in-process worker if ``supply`` is None."""
    memory = plan.memory // plan.workers
    count = plan.workers
    code = plan.code
    limit = plan.settings.skip_bad
    letters.begin(count, is_counted=limit.rows > 0)
    journalled_skips = letters.count - dict(state.snapshot.counters).get("records_skipped", 0)
    skipping = Skipping(limit, state.path, code.listener is not None, journalled_skips, retry, plan.has_fallback)
    sources = {
        number: SourceSettings(source_code.idle_us, source_code.clock) for number, source_code in code.sources.items()
    }
    tables = os.path.join(state.path, TABLES)
    ordered_ends = tuple([number for number, end in enumerate(plan.ends) if _sees_order(end, skips_rows=bool(limit))])
    settings = [
        Settings(
            number,
            state.runs,
            output.staged,
            memory,
            count,
            sources=sources,
            skipping=skipping,
            tables=tables,
            ordered_ends=ordered_ends,
            overlaps=output.has_thread,
        )
        for number in range(count)
    ]
    if supply is not None:
        return WorkerProcesses(supply, state.program, settings, source, meter.add_worker_time, code.functions)
    return InProcessWorker(state.program, plan.code.functions, settings[0], source, meter.watch)


def _sees_order(end: StreamEnd, *, skips_rows: bool) -> bool:
    """Returns whether the order of rows is observable in a sink.

    If refused rows are skipped, order matters even for an append: a unique index refuses the later of two duplicates.
    """
    return end.traits.is_ordered or (skips_rows and end.traits.is_external)
