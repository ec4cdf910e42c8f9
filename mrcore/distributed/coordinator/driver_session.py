"""The coordinator's session for one driver's job, which accepts its steps and reports their progress.

The job outlives the driver's connection. While the driver is disconnected, its steps keep running and notifications are
dropped. After reconnecting, the driver requests the state that it needs.
"""

from __future__ import annotations

from typing import NamedTuple

import msgspec

from mrcore.cluster.clocks.offset import ClockOffset
from mrcore.distributed.blob_puller import BlobPuller
from mrcore.distributed.coordinator.cluster_view import view_of
from mrcore.distributed.driver.submissions import blobs_of, decode_submission, encode_payload
from mrcore.errors import AuthenticationError, MrcoreError, ProtocolError, UsageError, class_name
from mrcore.wire import driver_messages as wire
from mrcore.wire.blob_messages import BlobPiece
from mrcore.wire.cluster_fields import TEXT_MAX, clipped
from mrcore.wire.dataset_messages import ClaimDataset, CommitDataset, FindDataset, ListDatasets, RemoveDataset
from mrcore.wire.driver_messages import FROM_DRIVER, FROM_DRIVER_BYTES_MAX, TO_DRIVER
from mrcore.wire.input_messages import FindInputs
from mrcore.wire.member_views import AskHolders, AskMembers, AskRing
from mrcore.wire.payloads import UnknownMessage
from mrcore.wire.stamped_frames import StampedFrames
from mrcore.wire.view_messages import AskView

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.base.ids import AttemptId
    from mrcore.distributed.coordinator.server import ClusterServer
    from mrcore.distributed.driver.submissions import Submission
    from mrcore.executors.coordinator.session import Connection
    from mrcore.wire.view_messages import SeenLog


WAITING_BYTES_MAX = 2 * FROM_DRIVER_BYTES_MAX
"""The limit on the total size of submissions that wait for their blobs, which a driver might never send."""


class _PendingSubmission(NamedTuple):
    """A submission whose blobs are still being transferred."""

    number: int  # the submission's sequence number in this session
    submission: Submission
    size: int  # the size of the encoded submission in bytes
    is_new: bool  # whether the step is not running yet


class DriverSession:
    """The state of one driver's job, across its connections.

    Args:
        job: the job's name, which is the prefix of its step names.
        server: the coordinator's server.

    Attributes:
        last_seen: the monotonic time at which the driver was last connected.
        is_detached: whether the job is detached, and so waits for a driver indefinitely.
        is_leaving: whether the driver is waiting for all of the job's attempts to stop.
        is_over: whether the driver has ended the job.
        sends_heartbeats: whether the driver has sent one, which those of earlier releases do not.
        offset: how far the driver's clock is ahead of the coordinator's.
    """

    def __init__(self, job: str, server: ClusterServer) -> None:
        self.job = job
        self._server = server
        self.last_seen = server.time.monotonic()
        self.is_detached = False
        self._connection: Connection | None = None
        self._unsent: list[bytes] = []
        self._frames = StampedFrames(server.clock, FROM_DRIVER_BYTES_MAX)
        self.offset = ClockOffset()
        self._puller = BlobPuller(server.blobs, self.queue_message)
        self._build = ""
        self.is_leaving = False
        self.is_over = False
        self.sends_heartbeats = False
        self._requested_outputs: dict[AttemptId, None] = {}  # outputs whose location the driver is waiting for
        self._pending_submissions: dict[str, _PendingSubmission] = {}  # the latest submission of each step
        self._submissions = 0

    @property
    def is_connected(self) -> bool:
        """Whether a driver is connected."""
        return self._connection is not None

    @property
    def pending_steps(self) -> list[str]:
        """The steps that wait for their blobs to be uploaded or replicated."""
        return list(self._pending_submissions)

    def serves(self, connection: Connection) -> bool:
        """Returns False if another driver connection has replaced the given one."""
        return self._connection is None or self._connection is connection

    def open(self, message: wire.OpenJob, connection: Connection) -> None:
        """Attaches a driver's connection, closing any previous one, and replies with the state of the job."""
        if self._connection is not None:
            self._connection.close()
        self._unsent.clear()
        self._connection = connection
        self.offset = ClockOffset()
        self._frames = StampedFrames(self._server.clock, FROM_DRIVER_BYTES_MAX, self.offset.hear)
        self._build = message.build
        self.is_detached = False
        self.is_over = False
        self._requested_outputs.clear()
        self._server.detach(self.job, is_detached=False)
        steps = self._server.steps_of(self.job)
        complete = tuple([name for name, is_complete in steps.items() if is_complete])
        slots = self._server.slots_for(self._build)
        workers = self._server.coordinator.scheduler.count_workers(self._build)
        self.queue_message(wire.JobOpened(tuple(steps), complete, slots, self._server.backend.durability, workers))
        self._puller.restart()

    def on_disconnected(self, connection: Connection) -> None:
        """Records that a connection has ended. Does nothing if it was already replaced."""
        if self._connection is connection:
            self._connection = None
            self.last_seen = self._server.time.monotonic()

    def close(self) -> None:
        """Closes the connection, deletes partial blobs, and unpins the blobs of steps that were never submitted."""
        self.flush()
        if self._connection is not None:
            self._connection.close()
            self._connection = None
        self._puller.close()
        for step in list(self._pending_submissions):
            self._drop(step)

    def queue_message(self, message: wire.ToDriver) -> None:
        """Queues a message for the next :meth:`flush`, or drops it if no driver is connected."""
        if self._connection is None:
            return
        try:
            self._unsent.append(self._frames.encode(TO_DRIVER.encode(message)))
        except ProtocolError as error:  # our own message cannot be encoded
            if isinstance(message, wire.StepKnown):
                self.refuse(
                    message.step,
                    MrcoreError(f"too much is known of the step, so begin anew: {error}"),
                )
            else:  # the driver will reconnect and receive the job's current state
                self._server.note(f"job {self.job}: cannot send {type(message).__name__} to its driver: {error}")
                connection = self._connection
                self.on_disconnected(connection)
                connection.close()

    def flush(self) -> None:
        """Sends all queued messages in one write, because there may be several for each task."""
        if self._unsent:
            data = b"".join(self._unsent)
            self._unsent.clear()
            if self._connection is not None:
                try:
                    self._connection.send(data)
                except OSError:
                    self.on_disconnected(self._connection)

    # ---- messages from the driver -----------------------------------------------------------------

    def receive(self, data: bytes) -> None:
        """Decodes bytes from the driver and handles each complete message.

        Raises:
            ProtocolError: the bytes violate the protocol.
        """
        for payload in self._frames.feed(data):
            message = FROM_DRIVER.decode(payload)
            assert not isinstance(message, UnknownMessage)
            self._handle_message(message)

    def _handle_message(self, message: wire.FromDriver) -> None:
        match message:
            case BlobPiece():
                self._puller.receive_piece(message)
            case wire.SubmitStep():
                self._check_step_ownership(message.step)
                self._fetch_blobs_and_submit(
                    message.step, decode_submission(message.submission), len(message.submission)
                )
            case wire.WantOutput():
                self._check_step_ownership(message.output.job)
                self._send_output_location(message.output)
            case wire.OutputPublished():
                self._check_step_ownership(message.output.job)
                self._server.coordinator.published(message.output, self._server.time.monotonic_ns())
            case wire.OutputMissed():
                self._check_step_ownership(message.output.job)
                coordinator = self._server.coordinator
                coordinator.report_lost(message.output, message.reason, self._server.time.monotonic_ns())
                self._server.ports.verify_unreachable(coordinator, message.output, message.reason)
            case wire.EndStep():
                self._check_step_ownership(message.step)
                self._server.end_step(message.step)
            case wire.LeaveJob():
                self.is_detached = message.keeping is wire.Keeping.DETACHED
                self.is_leaving = True
                self._server.detach(self.job, is_detached=self.is_detached)
                if message.keeping is wire.Keeping.ENDED:
                    self.is_over = True  # also drops steps whose blobs are still being transferred
                    self._server.end_steps(self.job)
            case FindInputs():
                self._server.questions.ask(message, self.queue_message)
            case AskHolders() | AskMembers() | AskRing():
                self._server.members.answer(message, self.queue_message)
            case ClaimDataset() | CommitDataset() | FindDataset() | ListDatasets() | RemoveDataset():
                self._server.backend.confirm_leadership(
                    lambda log: self._server.datasets.ask(message, self.queue_message)
                )
            case AskView(is_heartbeat=True):
                self.sends_heartbeats = True
                self.queue_message(wire.DriverHeard())
            case AskView():
                self._server.backend.confirm_leadership(
                    lambda log: self._send_cluster_view(log, wants_metrics=message.wants_metrics)
                )
            case wire.OpenJob():
                raise ProtocolError("the driver tried to open a second job on one connection")

    def _send_cluster_view(self, log: SeenLog | None, *, wants_metrics: bool) -> None:
        metrics = self._server.metrics.text() if wants_metrics else ""
        self.queue_message(msgspec.structs.replace(view_of(self._server, log), metrics=metrics))

    def _check_step_ownership(self, step: str) -> None:
        """Raises AuthenticationError unless the step belongs to this session's job."""
        if step.rpartition("-")[0] != self.job:
            raise AuthenticationError(
                f"the driver of job {self.job} referred to step {step}, which belongs to another job"
            )

    def _fetch_blobs_and_submit(self, step: str, submission: Submission, size: int) -> None:
        """Downloads a step's missing blobs from the driver, replicates them, and then submits the step."""
        if (
            size + sum(pending.size for name, pending in self._pending_submissions.items() if name != step)
            > WAITING_BYTES_MAX
        ):
            self.refuse(step, UsageError("too many steps at a time wait for their files: submit one after the other"))
            return
        blobs = blobs_of(submission.payload)
        number = self._submissions + 1
        self._submissions = number
        self._pending_submissions[step] = _PendingSubmission(
            number, submission, size, step not in self._server.steps_of(self.job)
        )
        self._server.blobs.pin(step, [blob.name for blob in blobs])
        remaining = len(blobs)

        # This callback may live for a long time, so it must not capture the submission.
        def on_blob_done(error: MrcoreError | None) -> None:
            nonlocal remaining
            remaining -= 1
            if not self._is_submission_pending(step, number):
                return
            if error is not None:
                self.refuse(step, error)
            elif not remaining:
                self._server.backend.replicate_blobs(step, blobs, submit)

        def submit() -> None:
            if self._is_submission_pending(step, number):
                self._submit(step, self._pending_submissions[step].submission)

        for blob in blobs:
            self._puller.request_blob(blob.name, blob.size, on_blob_done)
        if not blobs:
            submit()

    def _is_submission_pending(self, step: str, number: int) -> bool:
        """Returns whether a submission is still pending: neither refused nor replaced by a newer one."""
        pending = self._pending_submissions.get(step)
        return pending is not None and pending.number == number

    def _submit(self, step: str, submission: Submission) -> None:
        """Submits a step to the scheduler, or drops it if the driver has ended the job in the meantime."""
        if self.is_over:
            self._drop(step)
            return
        try:
            self._server.submit(step, submission, encode_payload(submission.payload))
            self._pending_submissions.pop(step, None)
        except UsageError as error:
            self.refuse(step, error)

    def refuse(self, step: str, error: MrcoreError) -> None:
        """Drops a step's pending submission, and sends the driver the error that prevents it from running."""
        self._drop(step)
        self.queue_message(wire.Refused(step, class_name(error), clipped(str(error), TEXT_MAX)))

    def _drop(self, step: str) -> None:
        """Discards a step's pending submission, and unpins its blobs unless the step is already running."""
        pending = self._pending_submissions.pop(step, None)
        if pending is not None and pending.is_new:
            self._server.blobs.unpin(step)

    # ---- deferred replies --------------------------------------------------------------

    def send_deferred_replies(self) -> None:
        """Sends the replies that have become ready: output locations, and the confirmation of leaving the job."""
        if self.is_leaving and self._server.can_driver_leave(self.job):
            self.is_leaving = False
            self.queue_message(wire.JobLeft())
        for output in list(self._requested_outputs):
            self._send_output_location(output)

    def _send_output_location(self, output: AttemptId) -> None:
        """Sends the driver the location of an output, or defers the reply until the output's worker reconnects.

        Sends nothing for a lost output, because the driver learns of the loss from a journal record.
        """
        coordinator = self._server.coordinator
        file = coordinator.output(output)
        if file is None and coordinator.scheduler.output(output) is not None:  # its worker has not reconnected yet
            self._requested_outputs[output] = None
            return
        self._requested_outputs.pop(output, None)
        if file is not None:
            self.queue_message(wire.OutputAt(output, file, coordinator.key_of(output.job)))
