"""``mrcore jobs --server``: the ``mrcore jobs`` subcommands for the jobs of a service."""

from __future__ import annotations

import argparse
import contextlib
import os
import sys

import msgspec

from mrcore.cli.printing.output import write_note, write_out, write_pieces
from mrcore.cli.printing.tables import format_elapsed, progress_text, table
from mrcore.client.client import Client
from mrcore.client.handle import ServedHandle, error_of, progress_of
from mrcore.errors import UsageError, shown
from mrcore.service.messages import LIVE

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    from mrcore.service.messages import Job, JobDetail


def client_of(arguments: argparse.Namespace) -> Client:
    """Returns a client for the service selected by ``--server`` and ``--token-file``."""
    return Client(arguments.server, token_file=arguments.token_file)


def run(arguments: argparse.Namespace) -> int:
    """Runs a subcommand of ``mrcore jobs`` against a service, and returns the exit status."""
    client = client_of(arguments)
    if arguments.action == "list":
        _list(client, arguments)
        return 0
    handle = client.job(arguments.job)
    match arguments.action:
        case "show":
            job = handle.detail()
            if arguments.json:
                write_pieces([msgspec.json.encode(job), b"\n"])
            else:
                write_out(*_lines(job))
        case "watch":
            watch(handle, shows=True, always=True)
            write_out(f"job {handle.id}: succeeded")
        case "logs":
            write_pieces(handle.logs(arguments.task, failed=arguments.failed))
        case "output" if arguments.output is not None:
            handle.download(arguments.output)
        case "output":
            print_output(handle)
        case "resume":
            write_out(handle.resume().id)
        case _:
            return _cancel(handle, arguments)
    return 0


def watch(handle: ServedHandle, *, shows: bool, always: bool) -> None:
    """Waits for a job to end. Raises the job's error unless it succeeded.

    Args:
        shows: whether to show progress.
        always: whether to show it even if standard error is not a terminal.
    """
    try:
        show_states(handle.states(), shows=shows and (always or os.isatty(2)))
    except KeyboardInterrupt as interrupt:
        interrupt.add_note(f": job {handle.id} is still running: cancel it with 'mrcore jobs cancel'")
        raise
    if (job := handle.detail()).state != "succeeded":
        raise error_of(job)


def show_states(states: Iterable[Job], *, shows: bool) -> None:
    """Consumes a job's state updates and, if ``shows``, displays its progress.

    A terminal gets one status line that is updated in place. Otherwise a line is printed for each 10% of a phase.
    """
    from mrcore.runtime import display
    from mrcore.runtime.progress.status_line import StatusLine

    last_milestone = None
    with contextlib.closing(StatusLine(sys.stderr)) as line:
        for job in states:
            progress = progress_of(job)
            text = f"queued: {job.pending_reason}" if job.state == "queued" else display.progress_text(progress)
            milestone = job.pending_reason, progress.number, int(10 * progress.share)
            if shows and job.state in LIVE and os.isatty(2):
                line.show(f"mrcore: {shown(text)}")
            elif shows and job.state in LIVE and milestone != last_milestone:
                write_note(f"mrcore: {shown(text)}")
            last_milestone = milestone


def print_output(handle: ServedHandle) -> None:
    """Prints the parts of a job's output, one after the other."""
    for part in handle.parts():
        write_pieces(handle.read_part(part))


def _list(client: Client, arguments: argparse.Namespace) -> None:
    """Prints the service's jobs, newest last, as a table or as JSON."""
    jobs = list(client.jobs(state=arguments.state, search=arguments.search, limit=arguments.limit))[::-1]
    if arguments.json:
        write_pieces([msgspec.json.encode(jobs), b"\n"])
    elif jobs:
        from mrcore.cli.jobs.jobs_list import JobRow, print_jobs

        rows = [
            JobRow(
                (job.id, _state(job), format_elapsed(job.seconds), job.owner or "-", job.name),
                job.inputs,
                job.output or "",
            )
            for job in jobs
        ]
        print_jobs(["ID", "STATE", "ELAPSED", "OWNER", "WHAT"], rows)
    else:
        write_note(f"mrcore: no jobs found at {client.url}")


def _state(job: Job) -> str:
    """Returns a job's state, followed by its progress if it is running."""
    return f"{job.state} {_phases(job)}".strip() if job.state == "running" else job.state


def _phases(job: Job) -> str:
    """Returns the percentage completed of each of a job's phases, as text."""
    return progress_text({phase.name: (int(phase.percent), 100) for phase in job.phases})


def _describe_command(job: Job) -> str:
    """Returns a job's name, inputs and output as one line."""
    return shown(" ".join([job.name, *job.inputs, *(["-o", job.output] if job.output else [])]))


def _lines(job: JobDetail) -> list[str]:
    """Returns the output lines of ``mrcore jobs show`` for a job of a service."""
    facts = {
        "error": job.error,
        "waits": job.pending_reason,
        "what": _describe_command(job),
        "owner": job.owner,
        "submitted": job.submitted,
        "progress": _phases(job),
        "resumes": job.resumes,
        "command": " ".join(job.command),
    }
    lines = [f"job {job.id}: {job.state}, {format_elapsed(job.seconds)}"]
    lines += [f"  {name:<12}  {shown(value)}" for name, value in facts.items() if value]
    if job.counters:
        lines += ["", *table(("counter", "value"), [(shown(name), f"{n:,}") for name, n in job.counters.items()])]
    if job.translation:
        rows = [(shown(name), f"{count:,}") for name, count in job.translation.items()]
        lines += ["", *table(("translation", "value"), rows)]
    return lines + (["", *map(shown, job.traceback.splitlines())] if job.traceback else [])


def _cancel(handle: ServedHandle, arguments: argparse.Namespace) -> int:
    """Cancels a job and waits for it to end. Returns 1 if it is still running after ``--wait``, otherwise 0."""
    if (state := handle.status) not in (*LIVE, "detached"):
        raise UsageError(f"job {handle.id} is not running: its state is {state}, so there is nothing to cancel")
    handle.cancel(keep=arguments.keep)
    for _ in handle.states(arguments.wait):
        pass
    if (state := handle.status) in LIVE:
        write_note(f"mrcore: job {handle.id} is still running after {arguments.wait:g} s; cancellation is pending")
        return 1
    write_out(f"job {handle.id}: {state}")
    return 0
