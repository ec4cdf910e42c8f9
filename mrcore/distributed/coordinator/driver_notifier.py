"""Forwards workers' attempt reports and the journal records of steps to the drivers.

It also dispatches the worker messages that do not concern the scheduler, such as requests for blob pieces.
"""

from __future__ import annotations

import msgspec

from mrcore.base.ids import LossReason, job_of_step
from mrcore.distributed.driver.checked_jobs import describe_eviction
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
from mrcore.wire import driver_messages as driver_wire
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
        """Dispatches a worker's message, and forwards reports on its running attempts to their drivers."""
        server = self._server
        is_running = server.coordinator.scheduler.has
        # The worker's latest connection, if it has one.
        connection = server.worker_connections.get(worker)
        stamp = 0 if connection is None else connection.stamp
        match message:
            # The new addresses have not been checked for reachability.
            case wire.Register() if connection is None or message.addresses != connection.addresses:
                raise ProtocolError(
                    "the worker registered again with different addresses: it must reconnect to change them"
                )
            case AskPiece() if connection is not None:
                connection.ask(message)
            case InputsFound():
                server.questions.forward_reply(worker, message)
            case PartsHeld() | PartGone() if connection is not None:
                server.datasets.handle_worker_report(worker, message)
            case wire.OutputLost():
                output = parse_output_name(message.name)
                committed = server.coordinator.scheduler.output(output)
                if message.reason is LossReason.CORRUPT and committed is not None and committed.digest:
                    description = f"a copy of {output} that differs from the verified result"
                    server.note(f"worker {committed.holder} serves {description}, as reported by worker {worker}")
                server.ports.verify_unreachable(server.coordinator, output, message.reason)
            case wire.AttemptNoted() | wire.AttemptFailed() if is_running(worker, message.attempt):
                server.notify_driver(
                    message.attempt.job, driver_wire.WorkerSaid(worker, FROM_WORKER.encode(message), stamp)
                )
            case wire.AttemptFinished() if is_running(worker, message.attempt):  # the commit record carries the result
                summary = msgspec.structs.replace(message, result=b"", counters={})
                server.notify_driver(
                    message.attempt.job, driver_wire.WorkerSaid(worker, FROM_WORKER.encode(summary), stamp)
                )
            case wire.Heartbeat():
                server.metrics.on_heartbeat(worker, message)
                self._forward_progress(worker, message)

    def _forward_progress(self, worker: str, message: wire.Heartbeat) -> None:
        """Sends each driver the part of a heartbeat that covers the attempts of its job."""
        by_job: dict[str, list[RunningAttempt]] = {}
        for running in message.running:
            if self._server.coordinator.scheduler.has(worker, running.attempt):
                by_job.setdefault(job_of_step(running.attempt.job), []).append(running)
        for job_attempts in by_job.values():
            job_heartbeat = wire.Heartbeat(
                message.generation, message.sequence, tuple(job_attempts), message.free_memory_bytes
            )
            self._server.notify_driver(
                job_attempts[0].attempt.job, driver_wire.WorkerSaid(worker, FROM_WORKER.encode(job_heartbeat))
            )

    def on_event(self, event: events.Event, now_ns: int) -> None:
        """Forwards a scheduler event to the metrics."""
        self._server.metrics.on_event(event)

    def on_answered(self, event: events.Event, made: Sequence[actions.Action], now_ns: int) -> None:
        """Forwards the scheduler's response to an event to the metrics."""
        self._server.metrics.on_answered(event, made, now_ns)

    def on_action(self, action: actions.Action, now_ns: int) -> None:
        """Notifies the driver when one of its attempts starts."""
        if isinstance(action, actions.StartAttempt):
            connection = self._server.worker_connections.get(action.worker)
            stamp = self._server.clock.stamp()
            host = "" if connection is None else connection.host
            message = driver_wire.AttemptStarted(action.attempt, action.worker, action.is_speculative, host, stamp)
            self._server.notify_driver(action.attempt.job, message)

    def on_record_durable(self, record: Record) -> None:
        """Routes a durable record to the dataset catalog, the server or the driver of its step."""
        if isinstance(record, DatasetWritten | DatasetRemoved):
            return self._server.datasets.on_record_durable(record)
        if isinstance(record, WorkerEvicted):
            self._server.note(describe_eviction(record))
        if isinstance(record, DriverLeft):
            self._server.on_detach_durable(record.job)
        elif isinstance(record, JobAdmitted):
            self._server.snapshots.request_snapshot(record.job)
        elif not isinstance(record, LifeBegan) and not self._server.snapshots.is_snapshot_pending(record.job):
            self._server.notify_driver(record.job, driver_wire.RecordWritten(encode_record(record)))
        return None

    def on_peer_error(self, worker: str, error: AuthenticationError | ProtocolError) -> None:
        """Logs a worker's authentication or protocol error."""
        self._server.note(f"refused {worker or 'a peer'}: {error}")
