"""Writes a job's events to its history record, which ``mrcore jobs`` and ``mrcore trace`` read.

The record can be read during and after the job. A job has no record if the history is not writable or the job needs no
worker processes. If a trace collector is configured, the events are also exported as spans, even for a job without a
record.
"""

from __future__ import annotations

import os
import time

from xxhash import xxh3_128_hexdigest

from mrcore.errors import JobCancelledError, JobDetached
from mrcore.executors.job_events import (
    AttemptBegan,
    AttemptEnded,
    Noted,
    RecordAtWork,
    StageBegan,
    WorkerBegan,
    WorkerEnded,
)
from mrcore.executors.local.worker_slot import JobRecorder
from mrcore.net.process_clock import process_clock
from mrcore.plan.options import ClusterPlace
from mrcore.runtime.progress.usage import Usage
from mrcore.runtime.trace.context import is_collector_configured, is_sampled, resource_attributes_from_env
from mrcore.storage.job_history.history_files import new_id

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping
    from threading import RLock

    from mrcore.executors.job_events import JobEvent
    from mrcore.runtime.progress.meter import ProgressMeter
    from mrcore.runtime.trace.context import Parent
    from mrcore.runtime.trace.export import TraceExport
    from mrcore.storage.job_history.history import JobRecord


PRINTED_MAX = 16 << 20
"""The maximum characters of text printed on a cluster that a record stores, to leave space for the other events."""


class _NoRecord(JobRecorder):
    """A stand-in for the history record of a job that has none. It discards all events."""

    def __init__(self) -> None:
        self.id = new_id()
        self._began_ns = time.monotonic_ns()

    def now_ns(self) -> int:
        return time.monotonic_ns() - self._began_ns

    def log_event(self, event: str, /, **fields: object) -> None:
        pass

    def progress(self, **fields: object) -> None:
        pass


class HistoryWriter(JobRecorder):
    """Writes one job's events to its history record and its trace exporter.

    Args:
        record: the job's history record, or None if it has none.
        meter: reads the same events, and supplies the progress figures for ``mrcore jobs``.
    """

    def __init__(self, record: JobRecord | None, meter: ProgressMeter, lock: RLock) -> None:
        self._lock = lock  # other threads hold it while they call read()
        self._record = record or _NoRecord()
        self._meter = meter
        self._export: TraceExport | None = None
        self._usage: Usage | None = None
        self._is_over = False
        self._printed = 0  # characters printed by user functions on a cluster
        self._pending_stages: dict[tuple[str, int], StageBegan] = {}  # stages without an attempt so far

    def begin(self, about: Mapping[str, object], parent: Parent | None, *, is_local: bool = False) -> None:
        """Writes the first event, with the attributes common to all spans, and starts the trace export if enabled.

        Args:
            about: the description of the job.
            parent: the parent of the job's span.
            is_local: whether all tasks run on this machine, so that their CPU time and memory can be measured.
        """
        job = self._record.id
        trace = xxh3_128_hexdigest(job.encode()) if parent is None else parent[0]
        self.trace = trace, job, is_sampled(trace, parent)
        fields: dict[str, object] = {
            "trace": trace,
            "parent": parent and parent[1],
            "unix_ns": time.time_ns() - self._record.now_ns(),
            "verb": about.get("verb"),
            "name": about.get("name"),
            "host": os.uname().nodename,
            "pid": os.getpid(),
            "resource": resource_attributes_from_env(),
        }
        self._write_event("trace", **{name: value for name, value in fields.items() if value})
        if self.trace[2] and is_collector_configured():
            from mrcore.runtime.trace.export import start_export

            self._export = start_export(job, fields)
        if is_local and not isinstance(self._record, _NoRecord):
            self._usage = Usage()
            self._measure()

    def _measure(self, *, is_last: bool = False) -> None:
        """Writes a sample of CPU time and memory, if one is due."""
        if self._usage is not None and (sample := self._usage.sample(self._record.now_ns(), is_last=is_last)):
            self._write_event("usage", **sample)
            self._record.progress(cpu_s=self._usage.cpu_s, memory_peak=self._usage.memory_peak)

    def end(self, error: BaseException | None) -> None:
        """Writes the job's outcome, after which events are ignored. No other thread may be in :meth:`read`."""
        self._measure(is_last=True)
        self._usage = None
        if isinstance(error, Exception):
            outcome = "cancelled" if isinstance(error, JobCancelledError) else "failed"
            self._write_event("ended", outcome=outcome, error=str(error), error_type=type(error).__name__)
        else:
            if error is None:
                outcome = "succeeded"
            elif isinstance(error, JobDetached):
                outcome = "detached"
            else:
                outcome = "interrupted"
            self._write_event("ended", outcome=outcome)
        export = self._export
        self._export = None
        self._is_over = True
        if export is not None:
            export.end(is_hurried=outcome == "interrupted")

    def read(self, event: JobEvent) -> None:
        """Writes a job event to the history. The start of a stage is written only when its first attempt starts."""
        match event:
            case StageBegan():
                self._pending_stages[event.step, event.stage] = event
            case AttemptBegan(attempt, worker, speculative, stamp):
                if stage := self._pending_stages.pop((attempt.job, attempt.stage), None):
                    plan_fields = (
                        {"operators": stage.operators, "plan_stage": stage.plan_stage} if stage.operators else {}
                    )
                    self._write_event(
                        "phase", name=stage.name, step=stage.step, stage=stage.stage, tasks=stage.tasks, **plan_fields
                    )
                self._write_event("start", stamp, attempt=str(attempt), worker=worker, speculative=speculative)
            case AttemptEnded():
                self._write_event("end", event.stamp, **_fields_of(event))
                self._measure()
            case WorkerBegan(worker, pid, host):
                self._write_event("worker", worker=worker, pid=pid, **({"host": host} if host else {}))
                if self._usage is not None:
                    self._usage.add(worker, pid)
            case WorkerEnded(worker, exit_reason):
                self._write_event("worker_ended", worker=worker, how=exit_reason)
                if self._usage is not None:
                    self._usage.remove(worker)
            case Noted("safe" | "waits" as kind, text):
                self._record.progress(**{kind: text})
            case Noted(kind, text, attempt, stamp):
                self._printed += len(text) if kind == "printed" else 0
                if attempt is not None and (kind != "printed" or self._printed <= PRINTED_MAX):
                    self._write_event("note", stamp, attempt=str(attempt), kind=kind, text=text)
            case RecordAtWork():
                pass  # tick() writes it, as part of the progress

    def _write_event(self, event: str, stamp: int = 0, /, **fields: object) -> None:
        """Writes an event to the record and the trace exporter, unless the job has ended. A stamp of 0 means now."""
        if self._is_over:
            return
        if self._export is None:
            self._record.log_event(event, at=stamp or process_clock().stamp(), **fields)
            return
        t_ns = self._record.now_ns()
        self._record.log_event(event, t=t_ns, at=stamp or process_clock().stamp(), **fields)
        self._export.tree.timeline.take(t_ns, event, fields)

    def tick(self) -> None:
        """Writes the progress and flushes buffered events. Call it several times a second."""
        with self._lock:
            self._write_progress()

    def _write_progress(self) -> None:
        meter = self._meter
        progress = self._meter.now()
        self._record.progress(
            workers=progress.workers,
            failed=progress.failed,
            speculative=meter.speculative,
            bytes_in=progress.bytes_in,
            tasks={name: list(counts) for name, counts in meter.tasks.items()},
            stage=[progress.number, progress.stages],
            share=round(progress.share, 4),
            slow=[[record.worker, record.path, record.offset, round(record.seconds, 1)] for record in progress.slow],
            phase=progress.stage,
            said=progress.status,
            operators=progress.operators,
        )
        self._measure()
        self._record.tick()

    def log_file(self, worker: str) -> bytes:
        """Returns the path of a worker's log file."""
        return self._record.log_file(worker)

    def cancel_wanted(self) -> bool:
        """Whether cancellation of the job has been requested."""
        return self._record.cancel_wanted()


def end_record(
    record: JobRecord, error: BaseException | None, place: object, kept_fields: Mapping[str, object] | None = None
) -> None:
    """Writes a job's outcome to its history record.

    Args:
        place: the cluster that ran the job, if any.
        kept_fields: the entries that say where a failed job has kept its work.
    """
    # A broken pipe only means that the consumer stopped reading.
    if error is None or isinstance(error, BrokenPipeError):
        record.end("succeeded")
    elif isinstance(error, JobCancelledError):
        record.end("cancelled", str(error))
    elif isinstance(error, JobDetached):
        assert isinstance(place, ClusterPlace)
        record.end("detached", "", **cluster_fields(place, error.job))
    elif isinstance(error, Exception):
        details = getattr(error, "user_traceback", "") or "\n".join(getattr(error, "__notes__", ()))
        record.end("failed", str(error), **({"traceback": details} if details else {}), **kept_fields or {})
    else:
        record.end("interrupted")


def cluster_fields(place: ClusterPlace, name: str) -> dict[str, object]:
    """Returns the entries of a job's status by which ``mrcore jobs cancel`` finds the job ``name`` on its cluster."""
    token = {} if place.token_file is None else {"token_file": os.path.abspath(os.fsdecode(place.token_file))}
    pin = {"pin": place.pin} if place.pin else {}
    return {"cluster_job": name, "coordinator": place.coordinator, **token, **pin}


def _fields_of(event: AttemptEnded) -> dict[str, object]:
    """Returns the fields of the history event for the end of an attempt, omitting empty optional fields."""
    fields = {"attempt": str(event.attempt), "worker": event.worker, "outcome": event.outcome, **event.numbers}
    if event.error:
        fields["error"] = event.error
    if event.error_type:
        fields["error_type"] = event.error_type
    if event.log is not None:
        fields["log"] = event.log
    if event.spans:
        fields["spans"] = event.spans
    if event.fetches:
        fields["fetches"] = event.fetches
    if event.pid:
        fields["pid"] = event.pid
    return fields
