"""Prints the workers' logs for ``mrcore jobs logs``, split into one section per attempt.

An attempt's end event records its byte range in the worker's log. An attempt without that event is still running, or
its worker died. Its section is everything between the previous and the next attempt on that worker.

Sections are ordered by the start time of their attempts, across all workers. A map task therefore appears before the
reduce tasks that depend on it.
"""

from __future__ import annotations

from dataclasses import dataclass

from mrcore.cli.printing.output import write_note, write_out, write_pieces
from mrcore.errors import UsageError, shown
from mrcore.storage.job_history.history_replay import replay_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.storage.job_history.history_reader import StoredJob
    from mrcore.storage.job_history.history_replay import Attempt, Note, Replay

FAILED = ("failed", "lost", "unknown")


@dataclass(frozen=True, slots=True)
class Section:
    """A byte range of a worker's log, and the attempt that printed it."""

    worker: str
    start: int
    stop: int
    attempt: Attempt | None  # None: printed outside of tasks


def print_logs(job: StoredJob, task: str | None, *, failed: bool) -> None:
    """Prints a job's logs, optionally only for one task or only for failed attempts.

    Any unreadable parts of the job's record are reported last, on standard error.

    Raises:
        UsageError: there is no such task.
    """
    replay = replay_of(job)
    attempts = replay.attempts
    if task is not None:
        matches_task = _matcher(task, replay)
        attempts = [attempt for attempt in attempts if matches_task(attempt)]
        if not attempts:
            raise UsageError(f"no task {shown(task)} in job {job.id}: {_describe_task_ranges(replay)}")
    if failed:
        has_ended = job.state != "running"
        attempts = [
            attempt
            for attempt in attempts
            if attempt.outcome in FAILED or attempt.error or (has_ended and not attempt.outcome)
        ]
    is_unfiltered = task is None and not failed
    attempts_by_key = {attempt.key: attempt for attempt in attempts}
    for section in _in_order(job, replay):
        attempt = section.attempt
        if is_unfiltered if attempt is None else attempts_by_key.get(attempt.key) is attempt:
            _print_section(job, section, replay, always=not is_unfiltered)
    if is_unfiltered:
        _print_notes(replay.notes)
    for problem in job.damage:
        write_note(f"mrcore: damaged record: job {job.id}: {shown(problem)}")


def _in_order(job: StoredJob, replay: Replay) -> list[Section]:
    """Returns the sections of all worker logs, ordered by the start time of their attempts.

    Output printed outside of tasks follows the preceding attempt on the same worker.
    """
    timed_sections = list[tuple[int, Section]]()
    for worker in _workers(job, replay):
        start_ns = -1
        for section in sections(replay, worker, job.log_size(worker)):
            start_ns = start_ns if section.attempt is None else section.attempt.start_ns
            timed_sections.append((start_ns, section))
    return [section for _, section in sorted(timed_sections, key=lambda entry: entry[0])]


def sections(replay: Replay, worker: str, size: int) -> list[Section]:
    """Splits a worker's log of ``size`` bytes into sections: one per attempt, in start order, plus the gaps."""
    attempts = [attempt for attempt in replay.attempts if attempt.worker == worker]
    log_sections: list[Section] = []
    offset = 0
    for index, attempt in enumerate(attempts):
        start, stop = attempt.log or (offset, _next_start(attempts, index, size))
        start = min(max(start, offset), size)  # so that a forged range cannot show bytes twice
        stop = max(start, min(stop, size))
        if start > offset:
            log_sections.append(Section(worker, offset, start, None))
        log_sections.append(Section(worker, start, stop, attempt))
        offset = stop
    if offset < size:
        log_sections.append(Section(worker, offset, size, None))
    return log_sections


def _next_start(attempts: list[Attempt], index: int, size: int) -> int:
    """Returns the log offset of the next attempt after ``index`` that has a recorded range, or else ``size``."""
    return next((attempt.log[0] for attempt in attempts[index + 1 :] if attempt.log), size)


def _workers(job: StoredJob, replay: Replay) -> list[str]:
    """Returns the distinct names of the workers that have a log or appear in the job's history."""
    names = [worker.name for worker in replay.workers] + [attempt.worker for attempt in replay.attempts]
    return list(dict.fromkeys(names + job.log_workers()))


def _matcher(task: str, replay: Replay) -> Callable[[Attempt], bool]:
    """Returns a predicate that selects the attempts of ``--task``, given as ``map/3`` or as ``p0.0.3``."""
    name, slash, number = task.rpartition("/")
    if not slash:
        return lambda attempt: attempt.key == task or attempt.key.rpartition(".")[0] == task

    def matches(attempt: Attempt) -> bool:
        phase = replay.phase_of(attempt)
        return str(attempt.task) == number and phase is not None and phase.name == name

    return matches


def _describe_task_ranges(replay: Replay) -> str:
    """Returns the job's range of task names in each phase, for the error about an unknown task."""
    phases = {phase.name: max(a.task for a in phase.attempts) for phase in replay.phases if phase.attempts}
    if not phases:
        return "none of its tasks started"
    return "it has " + ", ".join(f"{shown(name)}/0 to {shown(name)}/{last}" for name, last in phases.items())


def _print_section(job: StoredJob, section: Section, replay: Replay, *, always: bool) -> None:
    """Prints a log section under a heading that names its attempt. Skips an empty section unless ``always``."""
    attempt = section.attempt
    notes = attempt.notes if attempt else []
    if section.start == section.stop and not notes and not always:
        return
    location = f"on {section.worker}" if section.worker else "on an unnamed worker"
    if attempt is None:
        write_note(f"==> {shown(location[3:])}, outside of tasks <==")
    else:
        outcome = attempt.outcome or ("running" if job.state == "running" else "did not end")
        error = f": {attempt.error}" if attempt.error else ""
        write_note(
            f"==> {shown(f'{replay.label(attempt)}, attempt {attempt.number} {location}: {outcome}{error}')} <=="
        )
    _print_bytes(job, section)
    _print_notes(notes)


def _print_bytes(job: StoredJob, section: Section) -> None:
    """Prints the bytes of a log section, and adds a final newline if it is missing."""
    last = b"\n"
    for piece in job.read_log(section.worker, section.start, section.stop):
        write_pieces([piece])
        last = piece[-1:]
    if last != b"\n":
        write_out("")  # so that the next output begins on a new line


def _print_notes(notes: list[Note]) -> None:
    for note in notes:
        write_out(note.text.removesuffix("\n") if note.kind == "printed" else f"{shown(note.kind)}: {shown(note.text)}")
