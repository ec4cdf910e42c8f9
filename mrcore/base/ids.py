"""Names of steps, tasks and attempts, and the reasons why attempts end. All layers use them.

File names, journals, messages, records, the history and errors all use the same format::

    p0           step 0 of a job; the inline executor writes i0
    p0r1         the same step, run a second time because an output of an earlier step was lost
    p0.1.17      task 17 of its stage 1, and the file with its committed output
    p0.1.17.2    attempt 2 of that task, and the file that it writes; its first intermediate merge: p0.1.17.2.merge-0
                 if that file is a list of part files (mrcore.storage.outputs.part_list), the first of these:
                 p0.1.17.2.part-0

The scheduler calls each step a job, because a step is the largest unit that it handles. This module imports only the
standard library.
"""

from __future__ import annotations

import enum
import functools
import re

from mrcore.base.tuples import NamedTuple

STEP_NAME_MAX = 90
"""The maximum length of a step name. A file name may have 128 characters, and three numbers with dots take 33."""
NUMBER_MAX = (1 << 31) - 1
"""The largest number of a stage, a task or an attempt."""
JOURNAL = "journal"
"""The directory in a job's work directory that holds the journal of its coordinator."""

_NAME = r"[A-Za-z0-9][A-Za-z0-9_-]*"
_NUMBER = r"0|[1-9][0-9]{0,9}"
_ATTEMPT = rf"({_NAME})\.({_NUMBER})\.({_NUMBER})\.({_NUMBER})"
_STEP = r"[pi]?([0-9]{1,9})(?:r([0-9]{1,9}))?"
_FILE = rb"[pi][0-9]+(?:r[0-9]+)?\.[0-9]+\.[0-9]+(?:(?:\.[0-9]+)?\.part-[0-9]+|(\.[0-9]+)?(\.merge-[0-9]+)?)"
_JOURNAL = rb"journal(?:-p[0-9]+(?:r[0-9]+)?)?"  # mrcore 0.2 had one for each step
_compiled = functools.cache(re.compile)  # compile lazily, because many short commands need no pattern

Trace = tuple[str, str, bool]
"""A job's trace context: the trace ID in 32 hexadecimal digits, the job's ID, and whether it is sampled."""


class AttemptId(NamedTuple):
    """One execution of one task."""

    job: str  # the step's name
    stage: int  # its number in the step, from 0
    task: int  # its number in the stage, from 0
    attempt: int  # its number in the task; increasing, but not consecutive

    def __str__(self) -> str:
        return f"{self.job}.{self.stage}.{self.task}.{self.attempt}"

    @property
    def task_name(self) -> str:
        """The name of the task, with which the names of all its attempts begin."""
        return task_name(self.job, self.stage, self.task)

    def check(self) -> None:
        """Validates an attempt ID that came from outside this process.

        Raises:
            ValueError: the step name is invalid, or a number is out of range.
        """
        job, stage, task, attempt = self  # unpacked for speed: this runs four times per task
        is_in_range = 0 <= stage <= NUMBER_MAX and 0 <= task <= NUMBER_MAX and 0 <= attempt <= NUMBER_MAX
        if not is_in_range or not is_step_name(job):
            raise ValueError(f"{self!s:.200} is not an attempt ID")


def task_name(job: str, stage: int, task: int) -> str:
    """Returns the name of a task, which is also the name of the file with its committed output."""
    return f"{job}.{stage}.{task}"


def parse_attempt(text: str) -> AttemptId:
    """Parses an attempt ID such as ``p0.1.17.2``.

    Raises:
        ValueError: the text is not an attempt ID.
    """
    match = _compiled(_ATTEMPT).fullmatch(text)
    if match is None:
        raise ValueError(f"{text!r:.200} is not an attempt ID")
    attempt = AttemptId(match[1], int(match[2]), int(match[3]), int(match[4]))
    attempt.check()
    return attempt


def parse_task(text: str) -> AttemptId:
    """Parses a task name or an attempt ID. For a task name such as ``p0.1.17``, returns its attempt 0.

    Raises:
        ValueError: the text is neither a task name nor an attempt ID.
    """
    return parse_attempt(text if text.count(".") > 2 else f"{text}.0")


def is_step_name(name: str) -> bool:
    """Whether a step can have this name, which becomes a part of file names."""
    return len(name) <= STEP_NAME_MAX and _is_name(name)


@functools.lru_cache(1024)  # callers check the length first, because a remote peer controls the cached names
def _is_name(name: str) -> bool:
    return _compiled(_NAME).fullmatch(name) is not None


def step_name(number: int, repeat: int = 0) -> str:
    """Returns the name of a step of a job.

    Args:
        number: the number of the step, from 0.
        repeat: how often the step was run before.
    """
    return f"p{number}r{repeat}" if repeat else f"p{number}"


def job_of_step(name: str) -> str:
    """Returns the job name in the name of a step on a cluster: ``JOB`` for ``JOB-p0``."""
    return name.rpartition("-")[0] or name


def parse_step(name: str) -> tuple[int, int] | None:
    """Parses a step name such as ``p0r1`` into (step number, repeat count), or returns None for any other name."""
    match = _compiled(_STEP).fullmatch(name)
    return None if match is None else (int(match[1]), int(match[2] or 0))


class FileKind(enum.Enum):
    """The role of a file in a work directory, as indicated by its name."""

    FINAL = "final"  # the committed output of a task
    PASSING = "passing"  # the output of one attempt, or an intermediate merge of it
    JOURNAL = "journal"  # a directory
    OTHER = "other"


def kind_of_file(name: bytes) -> FileKind:
    """Classifies a file in a work directory by its name."""
    if match := _compiled(_FILE).fullmatch(name):
        return FileKind.PASSING if match[1] or match[2] else FileKind.FINAL
    return FileKind.JOURNAL if _compiled(_JOURNAL).fullmatch(name) else FileKind.OTHER


class FailureClass(enum.Enum):
    """Why an attempt ended without an output. The scheduler decides by this class; error texts are for people."""

    USER_CODE = "user_code"  # a user function raised, or returned an unsupported value
    LOST_WORKER = "lost_worker"  # the process that ran it died, or a process from which it read
    CORRUPT_INPUT = "corrupt_input"  # an earlier stage's output is missing or corrupt; another message names it
    OUT_OF_MEMORY = "out_of_memory"
    DISK_FULL = "disk_full"
    BAD_INPUT = "bad_input"  # the job's own input is missing, unreadable or malformed
    DEFECT = "defect"  # a bug in mrcore
    CANCELLED = "cancelled"  # it stopped on request
    TIMEOUT = "timeout"  # it read no input for too long


class LossReason(enum.Enum):
    """Why a task's output is unavailable."""

    MISSING = "missing"
    CORRUPT = "corrupt"  # size or checksum differ
    UNREACHABLE = "unreachable"  # the worker that holds it does not respond


class CancelReason(enum.Enum):
    """Why the coordinator tells an attempt to stop."""

    TWIN_COMMITTED = "twin_committed"  # another attempt of the task was faster
    JOB_ENDED = "job_ended"  # the job was cancelled, or it failed
    MOVED = "moved"  # tasks that produce its inputs need its slot, or its job needs workers of another build
    TIMED_OUT = "timed_out"  # it read no input for too long
    UNKNOWN = "unknown"  # the coordinator does not know the attempt, or no longer counts it
