"""Describes one job for ``mrcore jobs show``: phases, workers, counters, and the tasks that took longest."""

from __future__ import annotations

import collections

from mrcore.base.ids import step_name
from mrcore.cli.printing.tables import format_elapsed, progress_text, table
from mrcore.errors import shown
from mrcore.storage.job_history.history_replay import COMMITTED, NUMBERS, replay_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

    from mrcore.storage.job_history.history_reader import StoredJob
    from mrcore.storage.job_history.history_replay import Attempt, Phase, Replay, Worker

# How many of the slowest attempts are listed.
SLOWEST = 5
ERRORS_MAX = 5  # the maximum number of distinct errors in the text output
# Entries of status.json shown elsewhere.
_STATUS_KEYS_SHOWN_ELSEWHERE = ("t", "tasks", "outcome", "error", "counters", "history_error")
_KEYS_SHOWN_BELOW = ("traceback", "failed", "speculative")  # entries that the text shows in other places
_JSON_ONLY_KEYS = ("format", "version", "id", "plan", "served")  # entries of job.json that only --json has
_UNCOMMITTED_OUTCOMES = ("failed", "lost", "cancelled", "discarded")
# Columns of the table of phases.
_COLUMNS = ("tasks", "committed", "attempts", "retries", *_UNCOMMITTED_OUTCOMES, "speculative")


def describe(job: StoredJob) -> dict[str, Any]:
    """Returns the details of a job as the dict that ``--json`` prints."""
    replay = replay_of(job)
    summary = job.summary()
    status = job.status()
    slowest = sorted(replay.attempts, key=lambda attempt: attempt.start_ns - attempt.end_ns)[:SLOWEST]
    counters = status.get("counters")
    errors = collections.Counter(attempt.error for attempt in replay.attempts if attempt.error)
    damage = [
        *job.damage,
        *(
            [f"part of the job's history could not be written: {status['history_error']}"]
            if "history_error" in status
            else []
        ),
    ]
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
        "status": {name: value for name, value in status.items() if name not in _STATUS_KEYS_SHOWN_ELSEWHERE},
        "damage": damage
        + (["the job's history reached its size limit, so some events were left out"] if replay.left_out else []),
    }


def _phase(phase: Phase) -> dict[str, Any]:
    """Returns the task counts, attempt counts and timing of a phase."""
    attempts = phase.attempts
    outcomes = collections.Counter(attempt.outcome for attempt in attempts)
    regular_tasks = [attempt.task for attempt in attempts if not attempt.speculative]
    return {
        "name": phase.name,
        "step": phase.step,
        "repeat": phase.repeat,
        "stage": phase.stage,
        "tasks": phase.tasks,
        "committed": len({attempt.task for attempt in attempts if attempt.outcome == COMMITTED}),
        "attempts": len(attempts),
        "retries": len(regular_tasks) - len(set(regular_tasks)),
        **{outcome: outcomes[outcome] for outcome in _UNCOMMITTED_OUTCOMES},
        "speculative": len(attempts) - len(regular_tasks),
        "start_s": phase.start_ns / 1e9,
        "seconds": (phase.end_ns - phase.start_ns) / 1e9,
        "operators": phase.operators,
    }


def _worker(worker: Worker, replay: Replay) -> dict[str, Any]:
    """Returns the attempt count, busy time and lifetime of a worker."""
    end_ns = worker.end_ns if worker.end_ns >= 0 else replay.last_ns
    attempts = [
        attempt
        for attempt in replay.attempts
        if attempt.worker == worker.name and worker.start_ns <= attempt.start_ns <= end_ns
    ]
    end_s = None if worker.end_ns < 0 else worker.end_ns / 1e9
    return {
        "worker": worker.name,
        "pid": worker.pid,
        "attempts": len(attempts),
        "busy_s": sum(attempt.seconds for attempt in attempts),
        "start_s": worker.start_ns / 1e9,
        "end_s": end_s,
        "how": worker.how,
    }


def _attempt(attempt: Attempt, replay: Replay) -> dict[str, Any]:
    """Returns the task, worker, duration, outcome and counters of an attempt, for ``mrcore jobs show``."""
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


def show_lines(details: dict[str, Any]) -> list[str]:
    """Formats the result of :func:`describe` as lines of text."""
    facts = {name: value for name, value in details["about"].items() if name not in _JSON_ONLY_KEYS}
    facts = ({"error": details["error"]} if details["error"] else {}) | facts
    facts |= ({"progress": progress_text(details["tasks"])} if details["tasks"] else {}) | _status(details)
    lines = [f"job {details['id']}: {details['state']}, {format_elapsed(details['elapsed_s'])}"]
    lines += [f"  {shown(name):<12}  {value if name == 'pid' else _value(value)}" for name, value in facts.items()]
    if details["phases"]:
        rows = [
            (
                shown(phase["name"]),
                _step(phase),
                *(str(phase[column]) for column in _COLUMNS),
                f"{phase['seconds']:.3f}",
            )
            for phase in details["phases"]
        ]
        lines += ["", *table(("phase", "step", *_COLUMNS, "seconds"), rows)]
    if operator_rows := [
        (shown(phase["name"]), _step(phase), shown(phase["operators"]))
        for phase in details["phases"]
        if phase["operators"]
    ]:
        lines += ["", *table(("phase", "step", "operators"), operator_rows)]
    if details["workers"]:
        rows = [
            (
                shown(worker["worker"]),
                str(worker["pid"] or "-"),
                str(worker["attempts"]),
                f"{worker['busy_s']:.3f}",
                shown(worker["how"]) or "-",
            )
            for worker in details["workers"]
        ]
        lines += ["", *table(("worker", "pid", "attempts", "busy s", "ended"), rows)]
    if details["slowest"]:
        headers = ("slowest", "seconds", "worker", "outcome", *NUMBERS)
        lines += ["", *table(headers, [_slow_row(slow) for slow in details["slowest"]])]
    if details["counters"]:
        lines += [
            "",
            *table(
                ("counter", "value"), [(shown(str(name)), _value(value)) for name, value in details["counters"].items()]
            ),
        ]
    if details["errors"]:
        lines += ["", "errors of attempts, see 'mrcore jobs logs ID --failed':"]
        lines += [f"{count:9,d} {shown(error)}" for error, count in [*details["errors"].items()][:ERRORS_MAX]]
    if details["evictions"]:
        lines += ["", *map(shown, details["evictions"])]
    if traceback := details["status"].get("traceback"):
        lines += ["", *(shown(line) for line in str(traceback).splitlines())]
    return lines + [f"damaged: {shown(problem)}" for problem in details["damage"]]


def _status(details: dict[str, Any]) -> dict[str, Any]:
    """Returns the entries of the job's last status to display. For a running job, these include slow records."""
    is_running = details["state"] == "running"
    # `workers` is the current number of workers, which is meaningless once the job has ended.
    hidden_keys: tuple[str, ...] = ("stage", "share", "slow", "phase", "operators", *_KEYS_SHOWN_BELOW)
    hidden_keys += ("output_stamp", "report_stamp")
    hidden_keys += () if is_running else ("workers", "said", "waits")
    status = {name: value for name, value in details["status"].items() if name not in hidden_keys and value != ""}
    slow = details["status"].get("slow")
    if is_running and isinstance(slow, list):
        for entry in slow:
            if isinstance(entry, list) and len(entry) == 4 and isinstance(entry[3], int | float):
                task, path, offset, seconds = entry
                status[f"{task} is"] = f"at one record for {format_elapsed(seconds)}: {path}, byte {offset}"
    return status


def _step(phase: dict[str, Any]) -> str:
    """Returns the name of a phase's step without its ``p`` prefix."""
    return step_name(phase["step"], phase["repeat"]).removeprefix("p")


def _slow_row(slow: dict[str, Any]) -> tuple[str, ...]:
    """Formats one row of the table of slowest attempts."""
    numbers = (f"{slow[name]:,}" if name in slow else "-" for name in NUMBERS)
    return shown(slow["task"]), f"{slow['seconds']:.3f}", shown(slow["worker"]), slow["outcome"], *numbers


def _value(value: object) -> str:
    """Formats a JSON value on one line, with thousands separators in large integers."""
    if isinstance(value, list):
        return " ".join(map(_value, value))
    if isinstance(value, dict):
        return ", ".join(f"{shown(str(name))} {_value(item)}" for name, item in value.items())
    return f"{value:,}" if type(value) is int and value >= 10_000 else shown(str(value))
