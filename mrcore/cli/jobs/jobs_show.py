"""Describes one job for ``mrcore jobs show``: phases, workers, counters, and the tasks that took longest."""

from __future__ import annotations

import collections

from mrcore.base.ids import step_name
from mrcore.cli.printing.tables import clock, progress_text, table
from mrcore.errors import shown
from mrcore.storage.job_history.history_replay import COMMITTED, NUMBERS, replay_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

    from mrcore.storage.job_history.history_reader import StoredJob
    from mrcore.storage.job_history.history_replay import Attempt, Phase, Replay, Worker

SLOWEST = 5
ERRORS_MAX = 5  # most different errors in the text
_PLACED = ("t", "tasks", "outcome", "error", "counters", "history_error")  # entries of status.json shown elsewhere
_BELOW = ("traceback", "failed", "speculative")  # entries that the text shows in other places
_NO_FACTS = ("format", "version", "id", "plan", "served")  # entries of job.json that only --json has
_LOSSES = ("failed", "lost", "cancelled", "discarded")
_COLUMNS = ("tasks", "committed", "attempts", "retries", *_LOSSES, "speculative")  # columns of the table of phases


def describe(job: StoredJob) -> dict[str, Any]:
    """Returns everything about a job, as ``--json`` prints it."""
    replay = replay_of(job)
    summary = job.summary()
    status = job.status()
    slowest = sorted(replay.attempts, key=lambda attempt: attempt.start_ns - attempt.end_ns)[:SLOWEST]
    counters = status.get("counters")
    errors = collections.Counter(attempt.error for attempt in replay.attempts if attempt.error)
    wrong = [*job.damage, *([f"not all was written: {status['history_error']}"] if "history_error" in status else [])]
    return {
        "id": job.id,
        "state": summary.state,
        "what": summary.what,
        "elapsed_s": summary.elapsed_s,
        "error": summary.error,
        "about": job.about,
        "tasks": {name: list(counts) for name, counts in summary.tasks.items()},
        "phases": [_phase(phase) for phase in replay.phases],
        "workers": [_worker(worker, replay) for worker in replay.workers],
        "slowest": [_attempt(attempt, replay) for attempt in slowest],
        "errors": dict(errors.most_common()),
        "evictions": [note.text for attempt in replay.attempts for note in attempt.notes if note.kind == "evicted"],
        "counters": counters if isinstance(counters, dict) else replay.counters,
        "status": {name: value for name, value in status.items() if name not in _PLACED},
        "damage": wrong + (["events past the limit of a record were left out"] if replay.left_out else []),
    }


def _phase(phase: Phase) -> dict[str, Any]:
    attempts = phase.attempts
    outcomes = collections.Counter(attempt.outcome for attempt in attempts)
    planned = [attempt.task for attempt in attempts if not attempt.speculative]
    return {
        "name": phase.name,
        "step": phase.step,
        "repeat": phase.repeat,
        "stage": phase.stage,
        "tasks": phase.tasks,
        "committed": len({attempt.task for attempt in attempts if attempt.outcome == COMMITTED}),
        "attempts": len(attempts),
        "retries": len(planned) - len(set(planned)),
        **{outcome: outcomes[outcome] for outcome in _LOSSES},
        "speculative": len(attempts) - len(planned),
        "start_s": phase.start_ns / 1e9,
        "seconds": (phase.end_ns - phase.start_ns) / 1e9,
        "operators": phase.operators,
    }


def _worker(worker: Worker, replay: Replay) -> dict[str, Any]:
    end_ns = worker.end_ns if worker.end_ns >= 0 else replay.last_ns
    its = [a for a in replay.attempts if a.worker == worker.name and worker.start_ns <= a.start_ns <= end_ns]
    end_s = None if worker.end_ns < 0 else worker.end_ns / 1e9
    return {
        "worker": worker.name,
        "pid": worker.pid,
        "attempts": len(its),
        "busy_s": sum(a.seconds for a in its),
        "start_s": worker.start_ns / 1e9,
        "end_s": end_s,
        "how": worker.how,
    }


def _attempt(attempt: Attempt, replay: Replay) -> dict[str, Any]:
    return {
        "task": replay.label(attempt),
        "attempt": attempt.key,
        "worker": attempt.worker,
        "seconds": attempt.seconds,
        "outcome": attempt.outcome or "running",
        "speculative": attempt.speculative,
        **attempt.numbers,
    }


# ---- as text -----------------------------------------------------------------------------


def show_lines(about: dict[str, Any]) -> list[str]:
    """Returns what :func:`describe` found as lines of text."""
    facts = {name: value for name, value in about["about"].items() if name not in _NO_FACTS}
    facts = ({"error": about["error"]} if about["error"] else {}) | facts
    facts |= ({"progress": progress_text(about["tasks"])} if about["tasks"] else {}) | _status(about)
    lines = [f"job {about['id']}: {about['state']}, {clock(about['elapsed_s'])}"]
    lines += [f"  {shown(n):<12}  {value if n == 'pid' else _value(value)}" for n, value in facts.items()]
    if about["phases"]:
        rows = [
            (shown(p["name"]), _step(p), *(str(p[column]) for column in _COLUMNS), f"{p['seconds']:.3f}")
            for p in about["phases"]
        ]
        lines += ["", *table(("phase", "step", *_COLUMNS, "seconds"), rows)]
    if named := [(shown(p["name"]), _step(p), shown(p["operators"])) for p in about["phases"] if p["operators"]]:
        lines += ["", *table(("phase", "step", "operators"), named)]
    if about["workers"]:
        rows = [
            (shown(w["worker"]), str(w["pid"] or "-"), str(w["attempts"]), f"{w['busy_s']:.3f}", shown(w["how"]) or "-")
            for w in about["workers"]
        ]
        lines += ["", *table(("worker", "pid", "attempts", "busy s", "ended"), rows)]
    if about["slowest"]:
        head = ("slowest", "seconds", "worker", "outcome", *NUMBERS)
        lines += ["", *table(head, [_slow_row(slow) for slow in about["slowest"]])]
    if about["counters"]:
        lines += ["", *table(("counter", "value"), [(shown(str(n)), _value(v)) for n, v in about["counters"].items()])]
    if about["errors"]:
        lines += ["", "errors of attempts, see 'mrcore jobs logs ID --failed':"]
        lines += [f"{count:9,d} {shown(error)}" for error, count in [*about["errors"].items()][:ERRORS_MAX]]
    if about["evictions"]:
        lines += ["", *map(shown, about["evictions"])]
    if traceback := about["status"].get("traceback"):
        lines += ["", *(shown(line) for line in str(traceback).splitlines())]
    return lines + [f"damaged: {shown(what)}" for what in about["damage"]]


def _status(about: dict[str, Any]) -> dict[str, Any]:
    """Returns the last status that the job wrote. For a running job, this includes the records that take long."""
    is_running = about["state"] == "running"
    # `workers` is the number of workers, which says nothing after the end of the job.
    elsewhere: tuple[str, ...] = ("stage", "share", "slow", "phase", "operators", *_BELOW)
    elsewhere += () if is_running else ("workers", "said", "waits")
    status = {name: value for name, value in about["status"].items() if name not in elsewhere and value != ""}
    slow = about["status"].get("slow")
    if is_running and isinstance(slow, list):
        for at in slow:
            if isinstance(at, list) and len(at) == 4 and isinstance(at[3], int | float):
                status[f"{at[0]} is"] = f"at one record for {clock(at[3])}: {at[1]}, byte {at[2]}"
    return status


def _step(phase: dict[str, Any]) -> str:
    return step_name(phase["step"], phase["repeat"]).removeprefix("p")


def _slow_row(slow: dict[str, Any]) -> tuple[str, ...]:
    numbers = (f"{slow[name]:,}" if name in slow else "-" for name in NUMBERS)
    return shown(slow["task"]), f"{slow['seconds']:.3f}", shown(slow["worker"]), slow["outcome"], *numbers


def _value(value: object) -> str:
    if isinstance(value, list):
        return " ".join(map(_value, value))
    if isinstance(value, dict):
        return ", ".join(f"{shown(str(name))} {_value(item)}" for name, item in value.items())
    return f"{value:,}" if type(value) is int and value >= 10_000 else shown(str(value))
