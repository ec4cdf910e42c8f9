"""Tells drivers what happens in their cluster: what workers say of their attempts, and what the journal says of steps.

It also takes what workers say that is no business of the scheduler, such as questions for pieces of files.
"""

from __future__ import annotations

import msgspec

from mrcore.base.ids import LossReason, job_of_step
from mrcore.distributed.driver.checked_jobs import told_eviction
from mrcore.errors import AuthenticationError, ProtocolError
from mrcore.executors.coordinator.observer import Observer
from mrcore.executors.coordinator.wire_adapter import parse_output_name
from mrcore.scheduler import actions, events
from mrcore.scheduler.records import (
    DatasetRemoved,
    DatasetWritten,
    DriverLeft,
    JobAdmitted,
    LifeBegan,
    WorkerEvicted,
    encode_record,
)
from mrcore.wire import cluster_messages as wire
from mrcore.wire import driver_messages as told
from mrcore.wire.blob_messages import AskPiece
from mrcore.wire.cluster_messages import FROM_WORKER
from mrcore.wire.dataset_messages import PartGone, PartsHeld
from mrcore.wire.input_messages import InputsFound

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.distributed.coordinator.server import ClusterServer
    from mrcore.scheduler.records import Record
    from mrcore.wire.cluster_fields import RunningAttempt


class DriverNotifier(Observer):
    """Observes the coordinator, and notifies drivers."""

    def __init__(self, server: ClusterServer) -> None:
        self._server = server

    def on_message(self, worker: str, message: wire.FromWorker, now_ns: int) -> None:
        """Passes on what a worker says of attempts that it runs to the drivers of their jobs."""
        server = self._server
        # its last connection, if it has that
        runs = server.coordinator.scheduler.has
        end = server.ends.get(worker)
        stamp = 0 if end is None else end.stamp
        match message:
            case wire.Register() if end is None or message.addresses != end.addresses:  # these are not checked
                raise ProtocolError("it has other addresses than before: connect again")
            case AskPiece() if end is not None:
                end.ask(message)
            case InputsFound():
                server.questions.hear(worker, message)
            case PartsHeld() | PartGone() if end is not None:
                server.datasets.hear(worker, message)
            case wire.OutputLost():
                output = parse_output_name(message.name)
                found = server.coordinator.scheduler.output(output)
                if message.reason is LossReason.CORRUPT and found is not None and found.digest:
                    what = f"a copy of {output} that differs from the verified result"
                    server.note(f"worker {found.holder} serves {what}, as reported by worker {worker}")
                server.ports.doubt(server.coordinator, output, message.reason)
            case wire.AttemptNoted() | wire.AttemptFailed() if runs(worker, message.attempt):
                server.tell(message.attempt.job, told.WorkerSaid(worker, FROM_WORKER.encode(message), stamp))
            case wire.AttemptFinished() if runs(worker, message.attempt):  # the record has its result
                short = msgspec.structs.replace(message, result=b"", counters={})
                server.tell(message.attempt.job, told.WorkerSaid(worker, FROM_WORKER.encode(short), stamp))
            case wire.Heartbeat():
                server.metrics.on_heartbeat(worker, message)
                self._tell_progress(worker, message)

    def _tell_progress(self, worker: str, message: wire.Heartbeat) -> None:
        by_job: dict[str, list[RunningAttempt]] = {}
        for one in message.running:
            if self._server.coordinator.scheduler.has(worker, one.attempt):
                by_job.setdefault(job_of_step(one.attempt.job), []).append(one)
        for some in by_job.values():
            short = wire.Heartbeat(message.generation, message.sequence, tuple(some), message.free_memory_bytes)
            self._server.tell(some[0].attempt.job, told.WorkerSaid(worker, FROM_WORKER.encode(short)))

    def on_event(self, event: events.Event, now_ns: int) -> None:
        """Tells the metrics."""
        self._server.metrics.on_event(event)

    def on_answered(self, event: events.Event, made: Sequence[actions.Action], now_ns: int) -> None:
        """Tells the metrics."""
        self._server.metrics.on_answered(event, made, now_ns)

    def on_action(self, action: actions.Action, now_ns: int) -> None:
        """Tells drivers of attempts that begin."""
        if isinstance(action, actions.StartAttempt):
            end = self._server.ends.get(action.worker)
            stamp = self._server.clock.stamp()
            host = "" if end is None else end.host
            begun = told.AttemptStarted(action.attempt, action.worker, action.is_speculative, host, stamp)
            self._server.tell(action.attempt.job, begun)

    def on_record_durable(self, record: Record) -> None:
        """Tells drivers of records about their steps, and of datasets."""
        if isinstance(record, DatasetWritten | DatasetRemoved):
            return self._server.datasets.durable(record)
        if isinstance(record, WorkerEvicted):
            self._server.note(told_eviction(record))
        if isinstance(record, DriverLeft):
            self._server.driver_left(record.job)
        elif isinstance(record, JobAdmitted):
            self._server.snapshots.want(record.job)
        elif not isinstance(record, LifeBegan) and not self._server.snapshots.have(record.job):
            self._server.tell(record.job, told.RecordWritten(encode_record(record)))
        return None

    def on_peer_error(self, worker: str, error: AuthenticationError | ProtocolError) -> None:
        """Writes into the log that a worker made an error."""
        self._server.note(f"refused {worker or 'a peer'}: {error}")
