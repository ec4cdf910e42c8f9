"""One driver's job at the coordinator: takes its steps, and tells the driver what becomes of them.

The job outlives the driver's connection. While there is none, its steps go on, and nothing is told: the next connection
asks for what it wants to know.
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
"""Most bytes of submissions that wait for blobs of theirs, because a driver may never send these."""


class _Gathering(NamedTuple):
    """A submission whose blobs are on their way."""

    number: int  # of its message
    submission: Submission
    size: int  # of the message
    is_new: bool  # whether its step does not run yet


class DriverSession:
    """The state of one driver's job, across its connections.

    Args:
        job: its name; those of its steps begin with it.
        server: the coordinator's process.

    Attributes:
        seen: when the driver was here last, by the clock that does not jump.
        is_kept: whether the job waits for a driver as long as it takes.
        is_leaving: whether the driver waits until no worker runs anything of the job.
        is_over: whether the driver has ended the job.
        offset: by how much the clock of the driver is ahead.
    """

    def __init__(self, job: str, server: ClusterServer) -> None:
        self.job = job
        self._server = server
        self.seen = server.time.monotonic()
        self.is_kept = False
        self._connection: Connection | None = None
        self._unsent: list[bytes] = []
        self._frames = StampedFrames(server.clock, FROM_DRIVER_BYTES_MAX)
        self.offset = ClockOffset()
        self._puller = BlobPuller(server.blobs, self.say)
        self._build = ""
        self.is_leaving = False
        self.is_over = False
        self._wanted: dict[AttemptId, None] = {}  # outputs whose places the driver has asked for
        self._gathering: dict[str, _Gathering] = {}  # by step, the last one of each
        self._submissions = 0

    @property
    def is_connected(self) -> bool:
        """Whether there is a driver."""
        return self._connection is not None

    def serves(self, connection: Connection) -> bool:
        """Whether no other driver's connection has taken the place of this one."""
        return self._connection is None or self._connection is connection

    def open(self, message: wire.OpenJob, connection: Connection) -> None:
        """Takes a driver's connection in the place of an earlier one."""
        if self._connection is not None:
            self._connection.close()
        self._unsent.clear()
        self._connection = connection
        self.offset = ClockOffset()
        self._frames = StampedFrames(self._server.clock, FROM_DRIVER_BYTES_MAX, self.offset.hear)
        self._build = message.build
        self.is_kept = False
        self.is_over = False
        self._wanted.clear()
        self._server.detach(self.job, is_detached=False)
        steps = self._server.steps_of(self.job)
        complete = tuple([name for name, is_complete in steps.items() if is_complete])
        slots = self._server.slots_for(self._build)
        workers = self._server.coordinator.scheduler.count_workers(self._build)
        self.say(wire.JobOpened(tuple(steps), complete, slots, self._server.backend.safe, workers))
        self._puller.restart()

    def leave(self, connection: Connection) -> None:
        """Notes that a connection is over."""
        if self._connection is connection:
            self._connection = None
            self.seen = self._server.time.monotonic()

    def close(self) -> None:
        """Ends the connection, and leaves no unfinished blob and none that is kept for a step that never came."""
        self.flush()
        if self._connection is not None:
            self._connection.close()
            self._connection = None
        self._puller.close()
        for step in list(self._gathering):
            self._drop(step)

    def say(self, message: wire.ToDriver) -> None:
        """Tells the driver something, if there is one, with the next :meth:`flush`."""
        if self._connection is None:
            return
        try:
            self._unsent.append(self._frames.encode(TO_DRIVER.encode(message)))
        except ProtocolError as error:  # in our message
            if isinstance(message, wire.StepKnown):
                self.refuse(message.step, MrcoreError(f"too much is known of the step, so begin anew: {error}"))
            else:  # the driver connects again, and hears where its job is now
                self._server.note(f"job {self.job}: its driver cannot be told of {type(message).__name__}: {error}")
                connection = self._connection
                self.leave(connection)
                connection.close()

    def flush(self) -> None:
        """Sends what there is to say, in one piece: there may be several messages for each task."""
        if self._unsent:
            data = b"".join(self._unsent)
            self._unsent.clear()
            if self._connection is not None:
                try:
                    self._connection.send(data)
                except OSError:
                    self.leave(self._connection)

    # ---- what the driver says -----------------------------------------------------------------

    def receive(self, data: bytes) -> None:
        """Takes bytes of the driver.

        Raises:
            ProtocolError: they break the protocol.
        """
        for payload in self._frames.feed(data):
            message = FROM_DRIVER.decode(payload)
            assert not isinstance(message, UnknownMessage)
            self._take(message)

    def _take(self, message: wire.FromDriver) -> None:
        match message:
            case BlobPiece():
                self._puller.take(message)
            case wire.SubmitStep():
                self._check(message.step)
                self._gather(message.step, decode_submission(message.submission), len(message.submission))
            case wire.WantOutput():
                self._check(message.output.job)
                self._look_for(message.output)
            case wire.OutputPublished():
                self._check(message.output.job)
                self._server.coordinator.published(message.output, self._server.time.monotonic_ns())
            case wire.OutputMissed():
                self._check(message.output.job)
                coordinator = self._server.coordinator
                coordinator.report_lost(message.output, message.reason, self._server.time.monotonic_ns())
                self._server.ports.doubt(coordinator, message.output, message.reason)
            case wire.EndStep():
                self._check(message.step)
                self._server.end_step(message.step)
            case wire.LeaveJob():
                self.is_kept = message.keeping is wire.Keeping.DETACHED
                self.is_leaving = True
                self._server.detach(self.job, is_detached=self.is_kept)
                if message.keeping is wire.Keeping.ENDED:
                    self.is_over = True  # also for steps whose blobs are still on their way
                    self._server.end_steps(self.job)
            case FindInputs():
                self._server.questions.ask(message, self.say)
            case AskHolders() | AskMembers() | AskRing():
                self._server.members.answer(message, self.say)
            case ClaimDataset() | CommitDataset() | FindDataset() | ListDatasets() | RemoveDataset():
                self._server.backend.confirm(lambda log: self._server.datasets.ask(message, self.say))
            case AskView():
                self._server.backend.confirm(lambda log: self._show(log, wants_metrics=message.wants_metrics))
            case wire.OpenJob():
                raise ProtocolError("a driver opens a second job on its connection")

    def _show(self, log: SeenLog | None, *, wants_metrics: bool) -> None:
        metrics = self._server.metrics.text() if wants_metrics else ""
        self.say(msgspec.structs.replace(view_of(self._server, log), metrics=metrics))

    def _check(self, step: str) -> None:
        if step.rpartition("-")[0] != self.job:
            raise AuthenticationError(f"a driver of job {self.job} speaks of {step}")

    def _gather(self, step: str, submission: Submission, size: int) -> None:
        """Gets the blobs of a step that are not here, and then submits it."""
        if size + sum(one.size for name, one in self._gathering.items() if name != step) > WAITING_BYTES_MAX:
            self.refuse(step, UsageError("too many steps at a time wait for their files: submit one after the other"))
            return
        wanted = blobs_of(submission.payload)
        number = self._submissions + 1
        self._submissions = number
        self._gathering[step] = _Gathering(number, submission, size, step not in self._server.steps_of(self.job))
        self._server.blobs.pin(step, [blob.name for blob in wanted])
        left = len(wanted)

        def told(error: MrcoreError | None) -> None:  # it may be kept for long, and so must not know the submission
            nonlocal left
            left -= 1
            if not self._is_gathering(step, number):
                return
            if error is not None:
                self.refuse(step, error)
            elif not left:
                self._server.backend.spread(step, wanted, submit)

        def submit() -> None:
            if self._is_gathering(step, number):
                self._submit(step, self._gathering[step].submission)

        for blob in wanted:
            self._puller.want(blob.name, blob.size, told)
        if not wanted:
            submit()

    def _is_gathering(self, step: str, number: int) -> bool:
        """Whether a submission still waits: it was not refused, and its step not submitted again."""
        gathered = self._gathering.get(step)
        return gathered is not None and gathered.number == number

    def _submit(self, step: str, submission: Submission) -> None:
        if self.is_over:
            self._drop(step)
            return
        try:
            self._server.submit(step, submission, encode_payload(submission.payload))
            self._gathering.pop(step, None)
        except UsageError as error:
            self.refuse(step, error)

    def refuse(self, step: str, error: MrcoreError) -> None:
        """Tells the driver that a step cannot be run."""
        self._drop(step)
        self.say(wire.Refused(step, class_name(error), clipped(str(error), TEXT_MAX)))

    def _drop(self, step: str) -> None:
        """Lets the blobs of a step go that was not submitted."""
        gathered = self._gathering.pop(step, None)
        if gathered is not None and gathered.is_new:
            self._server.blobs.unpin(step)

    # ---- what the driver waits for --------------------------------------------------------------

    def look_for_news(self) -> None:
        """Tells the driver where outputs are that it has asked for, and that nothing of a job that it has left runs."""
        if self.is_leaving and self._server.is_quiet(self.job):
            self.is_leaving = False
            self.say(wire.JobLeft())
        for output in list(self._wanted):
            self._look_for(output)

    def _look_for(self, output: AttemptId) -> None:
        """Tells the driver where an output is, or keeps in mind to do so. It hears by a record of one that is lost."""
        coordinator = self._server.coordinator
        file = coordinator.output(output)
        if file is None and coordinator.scheduler.output(output) is not None:  # its holder has not come back yet
            self._wanted[output] = None
            return
        self._wanted.pop(output, None)
        if file is not None:
            self.say(wire.OutputAt(output, file, coordinator.key_of(output.job)))
