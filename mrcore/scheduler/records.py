"""Journal records: everything that a scheduler needs in order to recover from a crash.

:meth:`mrcore.scheduler.ledger.Ledger.apply` builds the durable state by applying these records in order, and nothing
else changes the ledger. New fields must be added at the end of a record and have a default.
"""

import msgspec

from mrcore.base.ids import AttemptId
from mrcore.scheduler.spec import JobOptions, StageSpec


class _Record(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """Base of all records."""


class LifeBegan(_Record, frozen=True, tag="epoch"):
    """A coordinator started, with the incarnation number ``life``.

    Its worker generations start at ``life << 32`` and its attempt numbers at ``(life - 1) * 1000``, so no number is
    reused after a restart.
    """

    life: int


class JobAdmitted(_Record, frozen=True, tag="job"):
    """The scheduler has accepted a job."""

    job: str
    stages: tuple[StageSpec, ...]
    options: JobOptions
    payload: bytes


class OptionsChanged(_Record, frozen=True, tag="options"):
    """The options of a running job were replaced.

    If a paused job was resumed, ``stages`` and ``payload`` replace the job's, and its unfinished tasks lose their
    failures and their skipped records. Otherwise ``stages`` is empty.
    """

    job: str
    options: JobOptions
    stages: tuple[StageSpec, ...] = ()
    payload: bytes = b""


class AttemptCommitted(_Record, frozen=True, tag="commit"):
    """An attempt was committed: its output is now the task's output."""

    job: str
    stage: int
    task: int
    attempt: int
    holder: str  # the worker that stores the output, or empty for shared storage
    output_bytes: int
    output_check: int
    counters: dict[str, int]
    result: bytes
    output_digest: bytes = b""  # empty unless the job requires output digests

    @property
    def id(self) -> AttemptId:
        """The id of the committed attempt."""
        return AttemptId(self.job, self.stage, self.task, self.attempt)


class OutputLost(_Record, frozen=True, tag="lost"):
    """The output of a committed attempt is gone; the task has none now."""

    job: str
    stage: int
    task: int
    attempt: int


class OutputShared(_Record, frozen=True, tag="shared"):
    """A committed output is now on shared storage, and no longer depends on the worker that stored it."""

    job: str
    stage: int
    task: int
    attempt: int


class AttemptCharged(_Record, frozen=True, tag="charge"):
    """An attempt failed, and the failure counts against its task."""

    job: str
    stage: int
    task: int
    attempt: int
    record: bytes = b""  # identifies the input record that caused the failure, if known


class RecordSkipped(_Record, frozen=True, tag="skip"):
    """Future attempts of this task skip a bad input record."""

    job: str
    stage: int
    task: int
    record: bytes


class AnswerGiven(_Record, frozen=True, tag="answer"):
    """A worker reported its result (its *answer*) for a task that other workers must verify."""

    job: str
    stage: int
    task: int
    attempt: int
    worker: str
    host: str
    digest: bytes  # covers the output, the counters and the result
    output_digest: bytes  # covers only the output
    lot: int  # the seed for choosing the worker that verifies this answer


class WorkerEvicted(_Record, frozen=True, tag="evict"):
    """A worker is banned because its result for a task differed from the result of a quorum of other workers."""

    worker: str
    job: str
    stage: int
    task: int
    attempt: int  # the evicted worker's attempt
    digest: bytes  # digest of the evicted worker's answer
    others_digest: bytes  # digest of the quorum's answer
    others: tuple[tuple[int, str], ...]  # (attempt number, worker name) for each member of the quorum


class WorkerReadmitted(_Record, frozen=True, tag="readmit"):
    """An eviction was revoked, because the task turned out to be nondeterministic."""

    worker: str
    job: str  # the job that evicted the worker


class JobEnded(_Record, frozen=True, tag="end"):
    """A job succeeded, failed or was cancelled."""

    job: str
    outcome: str
    error: str = ""


class DatasetPart(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """One file of a dataset."""

    name: str  # relative path, which may include directories
    size_bytes: int
    check: int  # XXH3-64 of its bytes
    packing: str = ""  # compression format, or empty if uncompressed


class DatasetWritten(_Record, frozen=True, tag="dataset"):
    """A dataset was written completely. The locations of its parts are not journaled: the workers report them."""

    name: str
    id: str  # identifies the write attempt; unique across datasets
    replicas: int  # the number of hosts that should store each part
    written_ms: int  # Unix time; for display, and to distinguish its files from an earlier dataset's
    parts: tuple[DatasetPart, ...]


class DatasetRemoved(_Record, frozen=True, tag="no_dataset"):
    """A dataset was removed, and its name can be reused."""

    name: str


class DriverLeft(_Record, frozen=True, tag="driver"):
    """A driver disconnected from its job. ``waits`` is whether the job now waits indefinitely for another driver."""

    job: str  # the driver's job name, which is the prefix of its steps' job names
    waits: bool


ExternalRecord = DatasetWritten | DatasetRemoved | DriverLeft
"""Records that the scheduler journals on behalf of other components."""

Record = (
    LifeBegan
    | JobAdmitted
    | OptionsChanged
    | AttemptCommitted
    | OutputLost
    | OutputShared
    | AttemptCharged
    | RecordSkipped
    | AnswerGiven
    | WorkerEvicted
    | WorkerReadmitted
    | JobEnded
    | DatasetWritten
    | DatasetRemoved
    | DriverLeft
)

_DECODER: msgspec.msgpack.Decoder[Record] = msgspec.msgpack.Decoder(Record)
_ENCODER = msgspec.msgpack.Encoder()


def encode_record(record: Record) -> bytes:
    """Encodes a record."""
    return _ENCODER.encode(record)


def decode_record(data: bytes) -> Record:
    """Decodes a record.

    Raises:
        msgspec.DecodeError: the bytes are not a record.
    """
    return _DECODER.decode(data)
