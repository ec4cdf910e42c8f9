"""Types of the fields that messages between coordinator and workers share, each with its bounds.

A reader checks the bounds while it decodes a message, before it allocates anything for them. Lengths of texts are in
characters, and a character takes at most four bytes.
"""

import enum
from typing import Annotated

import msgspec

from mrcore.base.ids import AttemptId

INT64_MAX = (1 << 63) - 1
SLOTS_MAX = 4096  # slots of one worker, and so its concurrent attempts
RESUMED_MAX = 2 * SLOTS_MAX  # attempts that a reconnecting worker resumes: running or just ended
BUILD_MAX = 200
FILES_MAX = 4096  # files in one heartbeat; a worker with more names the others in the next ones
INPUTS_MAX = 1 << 16  # inputs in one message; AddInputs brings more
INPUTS_TOTAL_MAX = 1 << 30
ADDRESSES_MAX = 4
COPIES_MAX = 2  # replicas of an output, in addition to the original
SPEC_BYTES_MAX = 128 << 20
COUNTERS_MAX = 2048  # counters of one attempt
COUNTER_NAME_MAX = 256
TEXT_MAX = 8 << 10
TRACEBACK_MAX = 64 << 10
RESULT_BYTES_MAX = 1 << 20
PATH_BYTES_MAX = 1 << 16
KEYS_MAX = 4096  # job keys in one message
SKIPS_MAX = 256  # records that one attempt may be told to skip
SPANS_MAX = 4  # parts of one attempt that its worker times
FETCHES_MAX = 60  # source workers per attempt for which fetch times are reported

# An identifier of a worker, a job or a file. It is safe in a path and in a line of a log.
Name = Annotated[str, msgspec.Meta(min_length=1, max_length=128, pattern=r"\A[A-Za-z0-9][A-Za-z0-9._-]*\Z")]
HostName = Annotated[str, msgspec.Meta(min_length=1, max_length=256)]
Count = Annotated[int, msgspec.Meta(ge=0, le=INT64_MAX)]
Bytes = Annotated[int, msgspec.Meta(ge=0, le=INT64_MAX)]  # a number of bytes
Generation = Annotated[int, msgspec.Meta(ge=1, le=INT64_MAX)]
DurationNs = Annotated[int, msgspec.Meta(ge=1, le=INT64_MAX)]
Check = Annotated[bytes, msgspec.Meta(min_length=8, max_length=8)]  # XXH3-64, big-endian like its hexadecimal digits
Digest = Annotated[bytes, msgspec.Meta(max_length=32)]  # see mrcore.storage.outputs.output_digests; empty: not known
Address = Annotated[str, msgspec.Meta(min_length=1, max_length=264, pattern=r"\A[!-~]+\Z")]  # HOST:PORT
PLAIN = "plain:"
"""The address prefix of a data port without TLS."""
Addresses = Annotated[tuple[Address, ...], msgspec.Meta(max_length=ADDRESSES_MAX)]
Text = Annotated[str, msgspec.Meta(max_length=TEXT_MAX)]
Traceback = Annotated[str, msgspec.Meta(max_length=TRACEBACK_MAX)]
CounterName = Annotated[str, msgspec.Meta(max_length=COUNTER_NAME_MAX)]
CounterValue = Annotated[int, msgspec.Meta(ge=-INT64_MAX - 1, le=INT64_MAX)]
Counters = Annotated[dict[CounterName, CounterValue], msgspec.Meta(max_length=COUNTERS_MAX)]

Word = Annotated[str, msgspec.Meta(max_length=32)]
Spans = Annotated[tuple[tuple[Word, Count, Count], ...], msgspec.Meta(max_length=SPANS_MAX)]
"""Parts of an attempt: name, start and end, in nanoseconds since the sender was told to start the attempt."""
WorkerCounts = Annotated[dict[Word, Count], msgspec.Meta(max_length=64)]
"""A worker's counters for its current generation, by name. A coordinator ignores unknown names."""
FIRST_BYTE_NS = (500_000, 2_000_000, 10_000_000, 50_000_000, 250_000_000, 1_000_000_000, 5_000_000_000)
"""Histogram bounds for the time to first byte. ``first_byte_N`` counts responses that exceeded exactly N of them."""
Holder = Annotated[str, msgspec.Meta(max_length=264)]
Fetches = Annotated[tuple[tuple[Holder, Count, Count, Bytes, bool, Word], ...], msgspec.Meta(max_length=FETCHES_MAX)]
"""For each worker from which an attempt fetched: its address, start and end as in spans, the bytes received, whether a
request was hedged, and the error, which is empty if everything arrived.
"""


class Field(msgspec.Struct, frozen=True, array_like=True):
    """Base class of the structs inside messages."""


class RunningAttempt(Field, frozen=True):
    """An attempt that runs in a worker."""

    attempt: AttemptId
    progress_bytes: Bytes  # input bytes that the attempt has consumed since it began

    def __post_init__(self) -> None:
        self.attempt.check()


class HeldFile(Field, frozen=True):
    """A finished output that a worker can serve to others."""

    name: Name
    size_bytes: Bytes
    check: Check  # checksum of the whole file


class InputFile(Field, frozen=True):
    """A file that an attempt reads, and the workers that hold it."""

    name: Name
    size_bytes: Bytes
    check: Check
    addresses: Addresses  # The holder's addresses in order of preference; empty if the file is on a shared file system.
    # The addresses of the workers that hold replicas.
    copies: Annotated[tuple[Addresses, ...], msgspec.Meta(max_length=COPIES_MAX)] = ()
    digest: Digest = b""  # the digest that workers agreed on, if they cross-checked the output


class JobKey(Field, frozen=True):
    """The key with which a worker fetches and serves the outputs of a job. Its ``repr`` hides the key."""

    job: Name
    key: Annotated[bytes, msgspec.Meta(min_length=32, max_length=32)]

    def __repr__(self) -> str:
        return f"JobKey({self.job!r})"


class RecordPosition(Field, frozen=True):
    """The position of the record on which a user function failed; see :mod:`mrcore.engine.record_page`."""

    path: Annotated[bytes, msgspec.Meta(max_length=PATH_BYTES_MAX)]
    offset: Bytes  # for text, the file offset of the record's first byte


class NoteKind(enum.Enum):
    """What kind of text a user's function sends."""

    LOG = "log"  # a line for the job's log
    STATUS = "status"  # what the task is doing
    PRINTED = "printed"  # the end of what an attempt printed, on a machine without the job's history


def clipped(text: str, length_max: int) -> str:
    """Returns a text of at most ``length_max`` characters.

    A longer text loses its middle, because errors say what happened at their beginning and at their end.
    """
    if len(text) <= length_max:
        return text
    cut = "\n[...]\n"
    head = (length_max - len(cut)) // 2
    return text[:head] + cut + text[len(text) - (length_max - len(cut) - head) :]
