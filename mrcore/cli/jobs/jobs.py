"""``mrcore jobs``: lists past and running jobs, shows their details and logs, and cancels them.

It reads the records of :mod:`mrcore.storage.job_history.history`, which also works while a job runs and after a crash.
With ``--server``, :mod:`mrcore.cli.jobs.jobs_served` queries a service instead.
"""

from __future__ import annotations

import argparse
import os
import time

from mrcore.cli.arguments.input_options import add_store
from mrcore.cli.parser import Commands, add_command, add_verbose
from mrcore.cli.printing.output import check_open, write_note, write_out
from mrcore.cli.printing.tables import format_elapsed, progress_text
from mrcore.errors import UsageError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.cli.jobs.jobs_list import JobRow
    from mrcore.storage.job_history.history_reader import JobSummary, StoredJob

_STATES = ("queued", "running", "succeeded", "failed", "cancelled", "interrupted", "crashed", "detached")
# The defaults of --limit: first for an unfiltered list on a terminal, then for all other cases.
TERMINAL_LIST_LIMIT = 20
DEFAULT_LIST_LIMIT = 200
WAIT_S = 5.0
POLL_S = 0.05

_HISTORY = """\
mrcore keeps a history of jobs in $XDG_STATE_HOME/mrcore/jobs (default: ~/.local/state/mrcore/jobs), limited to 200 jobs
and 512 MiB. Jobs that run without worker processes (-j 0) are not recorded.

With --server or $MRCORE_SERVER, the jobs commands query a job service ('mrcore serve') instead of the local history. A
service's jobs are recorded when they start, and the service's settings decide how long they are kept.
"""
_LIST = """\
A job's state is queued, running, succeeded, failed, cancelled, interrupted, crashed or detached. A queued job is
waiting for the job service to start it. A crashed job's process has died. A detached job runs on a cluster without the
process that started it.
"""
_LOGS = """\
Everything that the tasks printed, or logged with ctx.log, goes to standard output. The heading of each task attempt
goes to standard error. Anything that workers printed outside a task is included too, unless you pass --task or
--failed.
"""


def add_parser(verbs: Commands) -> None:
    """Registers ``mrcore jobs`` and its subcommands."""
    actions = add_command(verbs, "jobs COMMAND ...", "list, inspect and cancel jobs", notes=_HISTORY).add_commands()
    list_parser = add_command(
        actions,
        "list [options]",
        "list the latest jobs, newest last",
        "mrcore jobs list\nmrcore jobs list --state failed",
        f"{_LIST}\n{_HISTORY}",
    )
    list_parser.set_defaults(run=run_list)
    list_parser.add_argument(
        "--limit",
        type=int,
        metavar="N",
        help=f"list the newest N jobs (default: {DEFAULT_LIST_LIMIT}, or {TERMINAL_LIST_LIMIT} when an "
        "unfiltered table is printed to a terminal)",
    )
    list_parser.add_argument("--state", choices=_STATES, metavar="STATE", help="only jobs in this state")
    list_parser.add_argument(
        "--search", metavar="WORDS", help="only jobs whose ID, name or paths contain all these words"
    )
    show = add_command(actions, "show [options] JOB", "show a job's tasks and counters", "mrcore jobs show last")
    show.set_defaults(run=run_show)
    for action in (list_parser, show):
        action.add_argument("--json", action="store_true", help="print JSON")
    examples = "mrcore jobs logs last --failed\nmrcore jobs logs last --task map/0"
    logs = add_command(actions, "logs [options] JOB", "print the logs of a job's tasks", examples, _LOGS)
    logs.set_defaults(run=run_logs)
    logs.add_argument(
        "--task", metavar="PHASE/N", help="show only this task, such as map/3, or p0.0.3 in the form STEP.STAGE.TASK"
    )
    logs.add_argument("--failed", action="store_true", help="only attempts that failed or were lost")
    status = (
        "A running job stops and removes its work. For a failed job, the command removes the finished tasks that the "
        "job has kept. The exit status is 1 if the job is still running after --wait."
    )
    cancel = add_command(actions, "cancel [options] JOB", "cancel a job", "mrcore jobs cancel last", status)
    cancel.set_defaults(run=run_cancel)
    cancel.add_argument(
        "--wait",
        type=float,
        default=WAIT_S,
        metavar="SECONDS",
        help="how long to wait for the job to stop (default: 5)",
    )
    cancel.add_argument("--keep", action="store_true", help="service only: keep finished work for 'mrcore jobs resume'")
    watch = add_command(
        actions, "watch [options] JOB", "show a job's progress, and exit with its status", "mrcore jobs watch last"
    )
    watch.set_defaults(run=run_watch)
    output = add_command(actions, "output [options] JOB", "print a job's output", "mrcore jobs output last")
    output.set_defaults(run=run_output)
    output.add_argument("-o", "--output", metavar="DIR", help="service only: download the files to this directory")
    add_store(output)
    resume = add_command(actions, "resume [options] JOB", "resume a job on a service", "mrcore jobs resume last")
    resume.set_defaults(run=_run_served)
    for action in (show, logs, cancel, watch, output, resume):
        action.add_argument(
            "job",
            metavar="JOB",
            help="a job ID, or 'last' for the latest job. A prefix of the ID, or of the part after its last hyphen, "
            "is enough",
        )
    for action in (list_parser, show, logs, cancel, watch, output, resume):
        action.set_defaults(run=_local_or_service(action.get_default("run")))
        action.add_argument("--server", metavar="URL", help="query this service (default: $MRCORE_SERVER)")
        action.add_argument("--token-file", metavar="FILE", help="file with a service token")
        add_verbose(action)


def _local_or_service(run_local: Callable[[argparse.Namespace, set[int]], int]) -> Callable[..., int]:
    """Returns a handler that validates the shared options, then calls ``run_local`` or queries a service."""

    def run(arguments: argparse.Namespace, closed: set[int]) -> int:
        if not 0 <= getattr(arguments, "wait", 0) < 1e9:  # this also rejects NaN
            raise UsageError(f"--wait out of range: {arguments.wait}: write 0 or more seconds")
        if getattr(arguments, "limit", 1) is None:
            is_plain = os.isatty(1) and not (arguments.state or arguments.search or arguments.json)
            arguments.limit = TERMINAL_LIST_LIMIT if is_plain else DEFAULT_LIST_LIMIT
        if getattr(arguments, "limit", 1) < 1:
            raise UsageError(f"invalid --limit {arguments.limit}: write 1 or more")
        needs_service = arguments.token_file or getattr(arguments, "keep", False) or getattr(arguments, "output", None)
        is_served = arguments.server or os.environ.get("MRCORE_SERVER") or needs_service
        return (_run_served if is_served or _may_be_queued(getattr(arguments, "job", "")) else run_local)(
            arguments, closed
        )

    return run


def _may_be_queued(job_id: str) -> bool:
    """Whether the job may be queued in a local service: one is running, and the full ID has no record yet."""
    from mrcore.storage.job_history.history_files import ID
    from mrcore.storage.job_history.history_reader import job_by_id

    if not ID.fullmatch(job_id) or job_by_id(job_id) is not None:
        return False
    from mrcore.service.state_folder import local_service

    return local_service() is not None


def _run_served(arguments: argparse.Namespace, closed: set[int]) -> int:
    from mrcore.cli.jobs import jobs_served

    check_open()
    return jobs_served.run(arguments)


def run_watch(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Shows a job's progress until it ends."""
    from mrcore.cli.jobs.jobs_local import watch
    from mrcore.storage.job_history.history_reader import find_job

    watch(find_job(arguments.job))
    return 0


def run_output(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Prints the output of a job."""
    from mrcore.cli.jobs.jobs_local import print_output
    from mrcore.storage.job_history.history_reader import find_job

    print_output(find_job(arguments.job))
    return 0


def run_list(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Prints the list of jobs."""
    from mrcore.storage.job_history.history_files import jobs_folder
    from mrcore.storage.job_history.history_reader import list_jobs

    check_open()
    words = (arguments.search or "").casefold().split()
    jobs = [
        job
        for job in list_jobs(None if words or arguments.state else arguments.limit)
        if arguments.state in (None, job.state)
        if all(word in f"{job.id} {job.what} {job.output}".casefold() for word in words)
    ][-arguments.limit :]
    if arguments.json:
        from dataclasses import asdict

        from mrcore.cli.printing.json_output import write_json

        write_json([asdict(job) for job in jobs])
    elif jobs:
        from mrcore.cli.jobs.jobs_list import print_jobs

        if len(jobs) == arguments.limit == TERMINAL_LIST_LIMIT and os.isatty(1):
            write_note(f"mrcore: showing the latest {TERMINAL_LIST_LIMIT} jobs: --limit N lists more")
        print_jobs(["ID", "STATE", "ELAPSED", "WHAT"], [_list_row(job) for job in jobs])
    elif words or arguments.state:
        write_note("mrcore: no job matches the filter")
    else:
        write_note(f"mrcore: no jobs are recorded in {shown(jobs_folder())}")
    return 0


def run_show(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Prints the details of a job, as text or JSON."""
    from mrcore.cli.jobs.jobs_show import describe, show_lines
    from mrcore.storage.job_history.history_reader import find_job

    check_open()
    details = describe(find_job(arguments.job))
    if arguments.json:
        from mrcore.cli.printing.json_output import write_json

        write_json(details)
    else:
        write_out(*show_lines(details))
    return 0


def run_logs(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Prints the logs of a job's tasks."""
    from mrcore.cli.jobs.jobs_logs import print_logs
    from mrcore.storage.job_history.history_reader import find_job

    check_open()
    print_logs(find_job(arguments.job), arguments.task, failed=arguments.failed)
    return 0


def run_cancel(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Cancels a job and waits for it to end. Returns 1 if it is still running after ``--wait``, otherwise 0."""
    from mrcore.storage.job_history.history import DETACHED
    from mrcore.storage.job_history.history_reader import RUNNING, find_job

    job = find_job(arguments.job)
    if (state := job.state) == DETACHED:
        return _cancel_detached(job)
    if state == "failed" and _remove_kept_work(job):
        write_out(f"job {job.id}: its finished tasks are removed")
        return 0
    if state != RUNNING:
        raise UsageError(f"job {job.id} is not running: it {_ENDED[state]}, so there is nothing to cancel")
    job.request_cancel()
    deadline = time.monotonic() + arguments.wait
    while (state := job.state) == RUNNING and time.monotonic() < deadline:
        time.sleep(POLL_S)
    if state == RUNNING:
        write_note(f"mrcore: job {job.id} is still running after {arguments.wait:g} s; cancellation is pending")
        return 1
    write_out(f"job {job.id}: {state}")
    return 0


def _cancel_detached(job: StoredJob) -> int:
    """Cancels a detached job, by contacting the cluster that runs it."""
    if not _end_on_cluster(job):
        raise UsageError(f"job {job.id} is not running: the cluster no longer has it")
    job.request_cancel()
    write_out(f"job {job.id}: {job.state}")
    return 0


def _remove_kept_work(job: StoredJob) -> bool:
    """Removes the work that a failed job has kept, and returns whether there was any."""
    from mrcore.runtime.kept_work import remove_kept, sinks_with_work_of

    status = job.status()
    sinks = sinks_with_work_of(job.id, status.get("kept_outputs", ()))
    if sinks and "cluster_job" in status:  # first, so that the command can be repeated if the cluster is unreachable
        _end_on_cluster(job)
    for sink in sinks:
        remove_kept(sink, os.fsencode(status["tmp"]))
    return bool(sinks)


def _end_on_cluster(job: StoredJob) -> bool:
    """Ends a job on the cluster that its status names, and returns whether the cluster had it."""
    from mrcore.distributed.driver.cluster_place import cluster_at
    from mrcore.distributed.driver.opening import end_job
    from mrcore.plan.options import ClusterPlace

    status = job.status()
    token = status.get("token_file")
    place = ClusterPlace(
        str(status.get("coordinator")),
        os.fsencode(token) if isinstance(token, str) else None,
        str(status.get("pin", "")),
    )
    return end_job(cluster_at(place), str(status.get("cluster_job")))


_ENDED = {
    "succeeded": "succeeded", "failed": "failed", "cancelled": "was cancelled", "interrupted": "was interrupted",
    "crashed": "crashed",
}  # fmt: skip


def _list_row(job: JobSummary) -> JobRow:
    """Converts a job summary to a row of ``mrcore jobs list``."""
    from mrcore.cli.jobs.jobs_list import JobRow
    from mrcore.storage.job_history.history_reader import job_by_id, text_of

    metadata = record.about if (record := job_by_id(job.id)) else {}
    paths, argv = (
        list(map(text_of, value)) if isinstance(value := metadata.get(key), list) else [] for key in ("paths", "argv")
    )
    name = f"{text_of(metadata.get('verb'))} {text_of(metadata.get('name'))}".strip() or "?"
    if argv[:1] == ["mrcore"] and argv[1:2] in (["aggregate"], ["convert"], ["distinct"], ["join"]):
        name = argv[1]  # the record names every multi-stage job "run"
    progress = f" {progress_text(job.tasks)}" if job.state == "running" and job.tasks else ""
    file_count = count if type(count := metadata.get("inputs")) is int else 0
    return JobRow((job.id, job.state + progress, format_elapsed(job.elapsed_s), name), paths, job.output, file_count)
