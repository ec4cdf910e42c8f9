"""Records of the journal: all that a scheduler must know after a crash.

:meth:`mrcore.scheduler.ledger.Ledger.apply` makes the state that survives from these records, one after the other;
nothing else changes the ledger. Fields are only ever added at the end, with a default.
"""

import msgspec

from mrcore.base.ids import AttemptId
from mrcore.scheduler.spec import JobOptions, StageSpec


class _Record(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """Base of all records."""


class LifeBegan(_Record, frozen=True, tag="epoch"):
    """A coordinator started. Numbers of generations and of attempts depend on its life, so none is given twice.

    Generations of workers start at ``life << 32``, and attempts at ``(life - 1) * 1000``.
    """

    life: int


class JobAdmitted(_Record, frozen=True, tag="job"):
    """The scheduler has accepted a job."""

    job: str
    stages: tuple[StageSpec, ...]
    options: JobOptions
    payload: bytes


class OptionsChanged(_Record, frozen=True, tag="options"):
    """A running job has other options from now on."""

    job: str
    options: JobOptions


class AttemptCommitted(_Record, frozen=True, tag="commit"):
    """This attempt's output is the task's output."""

    job: str
    stage: int
    task: int
    attempt: int
    holder: str  # the worker on whose disk it is; empty: the disk that all share
    output_bytes: int
    output_check: int
    counters: dict[str, int]
    result: bytes
    output_digest: bytes = b""  # if workers say digests

    @property
    def id(self) -> AttemptId:
        """The attempt."""
        return AttemptId(self.job, self.stage, self.task, self.attempt)


class OutputLost(_Record, frozen=True, tag="lost"):
    """The output of a committed attempt is gone; the task has none now."""

    job: str
    stage: int
    task: int
    attempt: int


class OutputShared(_Record, frozen=True, tag="shared"):
    """The output of a committed attempt needs its holder no more: it is where all who want it can have it."""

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
    record: bytes = b""  # the one that it failed on, if that is known


class RecordSkipped(_Record, frozen=True, tag="skip"):
    """Attempts of this task skip a record from now on."""

    job: str
    stage: int
    task: int
    record: bytes


class AnswerGiven(_Record, frozen=True, tag="answer"):
    """A worker has run a task whose result is to be checked. Others have to give the same answer."""

    job: str
    stage: int
    task: int
    attempt: int
    worker: str
    host: str
    digest: bytes  # of all that counts of the answer
    output_digest: bytes  # of the output alone
    lot: int  # decides who checks it


class WorkerEvicted(_Record, frozen=True, tag="evict"):
    """A worker gets no attempts any more, because it gave another answer for a task than enough others."""

    worker: str
    job: str
    stage: int
    task: int
    attempt: int  # its own
    digest: bytes  # of its answer
    others_digest: bytes  # of the answer of the others
    others: tuple[tuple[int, str], ...]  # their attempts and names


class WorkerReadmitted(_Record, frozen=True, tag="readmit"):
    """An evicted worker gets attempts again, because the task gives another result each time."""

    worker: str
    job: str  # for which it was evicted


class JobEnded(_Record, frozen=True, tag="end"):
    """A job is over."""

    job: str
    outcome: str
    error: str = ""


class DatasetPart(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """A part of a dataset, which is one file."""

    name: str  # relative, with folders if it has some
    size_bytes: int
    check: int  # XXH3-64 of its bytes
    packing: str = ""  # the format in which it is compressed, if it is


class DatasetWritten(_Record, frozen=True, tag="dataset"):
    """A dataset is there, whole. Its parts are on the disks of workers, who say themselves which of them they have."""

    name: str
    id: str  # of the attempt to write it; no two datasets have the same
    replicas: int  # on how many hosts each part is to be
    written_ms: int  # since 1970; for people, and to tell its files from those of an earlier dataset
    parts: tuple[DatasetPart, ...]


class DatasetRemoved(_Record, frozen=True, tag="no_dataset"):
    """Nobody needs a dataset any more, and its name is free."""

    name: str


class DriverLeft(_Record, frozen=True, tag="driver"):
    """A driver has left its job. The job waits for another one as long as it takes, or waits no more."""

    job: str  # the driver's; those of its steps begin with it
    waits: bool


Loose = DatasetWritten | DatasetRemoved | DriverLeft
"""Records that the scheduler keeps for others."""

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
