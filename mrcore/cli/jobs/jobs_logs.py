"""Prints the output of tasks for ``mrcore jobs logs``: the bytes of the workers' logs, divided by attempt.

The end of an attempt says where its part of the worker's log begins and stops. An attempt without such an end still
runs, or its worker died. Its part is everything between the attempt before it on that worker and the next one.

Parts are in the order in which attempts began, on all workers. So a map task stands before the reduce tasks that need
it.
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
    """Some bytes of a worker's log, and the attempt that printed them."""

    worker: str
    start: int
    stop: int
    attempt: Attempt | None  # None: printed outside of tasks


def print_logs(job: StoredJob, task: str | None, *, failed: bool) -> None:
    """Prints everything, or only what the attempts or failed attempts of a task printed.

    Any parts of the record that cannot be read are named last, on standard error.

    Raises:
        UsageError: there is no such task.
    """
    replay = replay_of(job)
    chosen = replay.attempts
    if task is not None:
        is_it = _matcher(task, replay)
        chosen = [attempt for attempt in chosen if is_it(attempt)]
        if not chosen:
            raise UsageError(f"no task {shown(task)}: job {job.id}: {_tasks_there_are(replay)}")
    if failed:
        over = job.state != "running"
        chosen = [a for a in chosen if a.outcome in FAILED or a.error or (over and not a.outcome)]
    everything = task is None and not failed
    wanted = {attempt.key: attempt for attempt in chosen}
    for section in _in_order(job, replay):
        attempt = section.attempt
        if everything if attempt is None else wanted.get(attempt.key) is attempt:
            _print_section(job, section, replay, always=not everything)
    if everything:
        _print_notes(replay.notes)
    for what in job.damage:
        write_note(f"mrcore: damaged: job {job.id}: {shown(what)}")


def _in_order(job: StoredJob, replay: Replay) -> list[Section]:
    """Returns the parts of all logs. What was printed outside of tasks follows the attempt before it on that worker."""
    found = list[tuple[int, Section]]()
    for worker in _workers(job, replay):
        began_ns = -1
        for section in sections(replay, worker, job.log_size(worker)):
            began_ns = began_ns if section.attempt is None else section.attempt.start_ns
            found.append((began_ns, section))
    return [section for _, section in sorted(found, key=lambda one: one[0])]


def sections(replay: Replay, worker: str, size: int) -> list[Section]:
    """Returns a worker's whole log, divided by attempts in the order in which they started."""
    attempts = [attempt for attempt in replay.attempts if attempt.worker == worker]
    found: list[Section] = []
    at = 0
    for index, attempt in enumerate(attempts):
        start, stop = attempt.log or (at, _next_start(attempts, index, size))
        start = min(max(start, at), size)  # so that a forged range cannot show bytes twice
        stop = max(start, min(stop, size))
        if start > at:
            found.append(Section(worker, at, start, None))
        found.append(Section(worker, start, stop, attempt))
        at = stop
    if at < size:
        found.append(Section(worker, at, size, None))
    return found


def _next_start(attempts: list[Attempt], index: int, size: int) -> int:
    return next((attempt.log[0] for attempt in attempts[index + 1 :] if attempt.log), size)


def _workers(job: StoredJob, replay: Replay) -> list[str]:
    """Returns the workers that printed something or ran something, each once."""
    names = [worker.name for worker in replay.workers] + [attempt.worker for attempt in replay.attempts]
    return list(dict.fromkeys(names + job.log_workers()))


def _matcher(task: str, replay: Replay) -> Callable[[Attempt], bool]:
    name, slash, number = task.rpartition("/")
    if not slash:
        return lambda attempt: attempt.key == task or attempt.key.rpartition(".")[0] == task

    def is_it(attempt: Attempt) -> bool:
        phase = replay.phase_of(attempt)
        return str(attempt.task) == number and phase is not None and phase.name == name

    return is_it


def _tasks_there_are(replay: Replay) -> str:
    phases = {phase.name: max(a.task for a in phase.attempts) for phase in replay.phases if phase.attempts}
    if not phases:
        return "none of its tasks started"
    return "it has " + ", ".join(f"{shown(name)}/0 to {shown(name)}/{last}" for name, last in phases.items())


def _print_section(job: StoredJob, section: Section, replay: Replay, *, always: bool) -> None:
    """Prints a section below a line that says whose it is. ``always``: even if it is empty."""
    attempt = section.attempt
    notes = attempt.notes if attempt else []
    if section.start == section.stop and not notes and not always:
        return
    where = f"on {section.worker}" if section.worker else "on an unnamed worker"
    if attempt is None:
        write_note(f"==> {shown(where[3:])}, outside of tasks <==")
    else:
        how = attempt.outcome or ("running" if job.state == "running" else "did not end")
        error = f": {attempt.error}" if attempt.error else ""
        write_note(f"==> {shown(f'{replay.label(attempt)}, attempt {attempt.number} {where}: {how}{error}')} <==")
    _print_bytes(job, section)
    _print_notes(notes)


def _print_bytes(job: StoredJob, section: Section) -> None:
    last = b"\n"
    for piece in job.read_log(section.worker, section.start, section.stop):
        write_pieces([piece])
        last = piece[-1:]
    if last != b"\n":
        write_out("")  # so that the next output begins on a new line


def _print_notes(notes: list[Note]) -> None:
    for note in notes:
        write_out(note.text.removesuffix("\n") if note.kind == "printed" else f"{shown(note.kind)}: {shown(note.text)}")
