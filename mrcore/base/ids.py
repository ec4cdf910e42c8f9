"""Names of steps, tasks and attempts, and the reasons why attempts end. All layers use them.

File names, journals, messages, records, the history and errors have the same spelling::

    p0           step 0 of a job; the inline executor writes i0
    p0r1         the same step, run a second time because an output of an earlier step was lost
    p0.1.17      task 17 of its stage 1, and the file with the output that counts
    p0.1.17.2    attempt 2 of that task, and the file that it writes; its first intermediate merge: p0.1.17.2.merge-0
                 if that file is a list of part files (mrcore.storage.outputs.part_list), the first of these:
                 p0.1.17.2.part-0

The scheduler calls each step a job, because it knows nothing larger. This module imports only the standard library.
"""

from __future__ import annotations

import enum
import functools
import re

from mrcore.base.tuples import NamedTuple

STEP_NAME_MAX = 90
"""Characters in the name of a step. A file name has 128, and three numbers with their dots may take 33 of them."""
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
_compiled = functools.cache(re.compile)  # when it is needed: many short commands need none

Trace = tuple[str, str, bool]
"""What a worker knows of a job's trace: its id in 32 hexadecimal digits, the job's ID, and whether it is sampled."""


class AttemptId(NamedTuple):
    """One execution of one task."""

    job: str  # the step's name
    stage: int  # its number in the step, from 0
    task: int  # its number in the stage, from 0
    attempt: int  # its number in the task; rises, with gaps

    def __str__(self) -> str:
        return f"{self.job}.{self.stage}.{self.task}.{self.attempt}"

    @property
    def task_name(self) -> str:
        """The name of the task, with which the names of all its attempts begin."""
        return task_name(self.job, self.stage, self.task)

    def check(self) -> None:
        """Checks an id that came from outside this process.

        Raises:
            ValueError: no attempt can have this name.
        """
        job, stage, task, attempt = self  # this is checked four times for each task
        is_number = 0 <= stage <= NUMBER_MAX and 0 <= task <= NUMBER_MAX and 0 <= attempt <= NUMBER_MAX
        if not is_number or not is_step_name(job):
            raise ValueError(f"{self!s:.200} is not an attempt ID")


def task_name(job: str, stage: int, task: int) -> str:
    """Returns the name of a task, which is also the name of the file with the output that counts."""
    return f"{job}.{stage}.{task}"


def parse_attempt(text: str) -> AttemptId:
    """Returns the attempt whose ``str()`` is this text.

    Raises:
        ValueError: the text names no attempt.
    """
    found = _compiled(_ATTEMPT).fullmatch(text)
    if found is None:
        raise ValueError(f"{text!r:.200} is not an attempt ID")
    attempt = AttemptId(found[1], int(found[2]), int(found[3]), int(found[4]))
    attempt.check()
    return attempt


def parse_task(text: str) -> AttemptId:
    """Returns an attempt of the task whose name this text is: the one that it names, or the first.

    Raises:
        ValueError: the text names no task, and no attempt.
    """
    return parse_attempt(text if text.count(".") > 2 else f"{text}.0")


def is_step_name(name: str) -> bool:
    """Whether a step can have this name, which becomes a part of file names."""
    return len(name) <= STEP_NAME_MAX and _is_name(name)


@functools.lru_cache(1024)  # behind the look at the length: a peer chooses what is kept here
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
    """Returns the driver's job to which a step on a cluster belongs: all but the last part of the step's name."""
    return name.rpartition("-")[0] or name


def parse_step(name: str) -> tuple[int, int] | None:
    """Returns a step's number, and how often the step was run before; None if no driver of ours gives such a name."""
    found = _compiled(_STEP).fullmatch(name)
    return None if found is None else (int(found[1]), int(found[2] or 0))


class FileKind(enum.Enum):
    """What a file in a work directory holds, as its name says."""

    FINAL = "final"  # the output of a task that counts
    PASSING = "passing"  # the output of one attempt, or an intermediate merge of it
    JOURNAL = "journal"  # a directory
    OTHER = "other"


def kind_of_file(name: bytes) -> FileKind:
    """Returns what a file in a work directory holds, as its name says."""
    if found := _compiled(_FILE).fullmatch(name):
        return FileKind.PASSING if found[1] or found[2] else FileKind.FINAL
    return FileKind.JOURNAL if _compiled(_JOURNAL).fullmatch(name) else FileKind.OTHER


class FailureClass(enum.Enum):
    """Why an attempt ended without an output. The scheduler decides by this class; error texts are for people."""

    USER_CODE = "user_code"  # a user's function raised, or returned something that mrcore cannot take
    LOST_WORKER = "lost_worker"  # the process that ran it died, or a process from which it read
    CORRUPT_INPUT = "corrupt_input"  # an output of an earlier stage is missing or damaged; another message names it
    OUT_OF_MEMORY = "out_of_memory"
    DISK_FULL = "disk_full"
    BAD_INPUT = "bad_input"  # the job's own input is missing, unreadable or against its format
    DEFECT = "defect"  # a bug of mrcore
    CANCELLED = "cancelled"  # it stopped because it was told to
    TIMEOUT = "timeout"  # it read no input for too long


class LossReason(enum.Enum):
    """What is wrong with an output that should be there."""

    MISSING = "missing"
    CORRUPT = "corrupt"  # size or checksum differ
    UNREACHABLE = "unreachable"  # its holder does not answer


class CancelReason(enum.Enum):
    """Why the coordinator tells an attempt to stop."""

    TWIN_COMMITTED = "twin_committed"  # another attempt of the task was faster
    JOB_ENDED = "job_ended"  # the job was cancelled, or it failed
    MOVED = "moved"  # tasks that make its inputs need its slot, or its job wants workers of another build
    TIMED_OUT = "timed_out"  # it read no input for too long
    UNKNOWN = "unknown"  # the coordinator does not know the attempt, or no longer counts it
