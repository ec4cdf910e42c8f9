"""``mrcore cluster``: shows a cluster's workers and jobs, cancels jobs, and manages datasets."""

from __future__ import annotations

import argparse

from mrcore.cli.cluster.datasets import add_actions
from mrcore.cli.parser import Commands, add_command, add_verbose
from mrcore.cli.printing.output import write_out
from mrcore.errors import MrcoreError, UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.wire.view_messages import SeenCoordinator, SeenLog, View

REPLY_TIMEOUT_S = 10.0
_SHOW = """\
worker states:
  live          connected and accepting tasks
  avoided       gets no tasks for a while, because its tasks keep failing
  draining      finishing its tasks before it stops
  suspended     disconnected, though its tasks may still be running
  absent, lost  gone, so its tasks run on other workers

states of a job's driver (the process that started the job):
  here          connected
  away          crashed or interrupted; has ten minutes to return with --resume
  detached      not connected; the job waits for it indefinitely

The command also reports any machine whose clock differs from the coordinator's by more than half a second.
"""
_WAIT = """\
Run this command before a job, because a job is planned for the workers that are available when it starts. It counts
only the workers whose software versions match its own. You can run it before the coordinator is up.
"""
_RING = """\
The Chord ring is a distributed hash table in which the workers record where files are stored. It needs workers on at
least four hosts. In a smaller cluster, only the coordinator keeps the file locations.
"""


def add_parser(verbs: Commands) -> None:
    """Registers ``mrcore cluster`` and its subcommands."""
    notes = "The examples assume that $MRCORE_COORDINATOR is set. Otherwise, add --coordinator HOST."
    parser = add_command(verbs, "cluster COMMAND ...", "inspect a cluster and manage its datasets", notes=notes)
    actions = parser.add_commands()
    show = add_command(actions, "show [options]", "list workers and jobs", "mrcore cluster show", _SHOW)
    show.set_defaults(run=run_show)
    summary = "print the cluster's state periodically as JSON"
    watch = add_command(actions, "watch [options]", summary, "mrcore cluster watch --every 10s")
    watch.set_defaults(run=run_watch)
    watch.add_argument("--every", default="2s", metavar="TIME", help="interval (default: 2s)")
    summary = "wait until enough workers are ready"
    wait = add_command(actions, "wait [options]", summary, "mrcore cluster wait --workers 8 --timeout 10m", _WAIT)
    wait.set_defaults(run=run_wait)
    wait.add_argument("--workers", type=int, default=1, metavar="N", help="number of workers (default: 1)")
    wait.add_argument("--timeout", metavar="TIME", help="fail after this long, such as 90 (seconds) or 10m")
    members = add_command(
        actions, "members [options]", "list the members known to the gossip protocol", "mrcore cluster members"
    )
    members.set_defaults(run=run_members)
    ring = add_command(
        actions, "ring [options]", "show the index of file locations (the Chord ring)", "mrcore cluster ring", _RING
    )
    ring.set_defaults(run=run_ring)
    summary = "locate a dataset or a task output"
    lookup = add_command(actions, "lookup [options] KEY", summary, "mrcore cluster lookup cluster:books")
    lookup.set_defaults(run=run_lookup)
    lookup.add_argument("key", metavar="KEY", help="cluster:NAME, or a task output: JOB-p0.STAGE.TASK")
    for action in (show, members, ring, lookup):
        action.add_argument("--json", action="store_true", help="print JSON")
    metrics = add_command(actions, "metrics [options]", "print metrics in Prometheus format", "mrcore cluster metrics")
    metrics.set_defaults(run=run_metrics)
    summary = "cancel anyone's job and delete its files"
    cancel = add_command(actions, "cancel [options] NAME", summary, "mrcore cluster cancel NAME")
    cancel.set_defaults(run=run_cancel)
    cancel.add_argument("name", metavar="NAME", help="a job name from 'mrcore cluster show'")
    add_actions(actions)
    for action in actions.choices.values():
        action.add_argument(
            "--coordinator", metavar="HOST[:PORT]", help="coordinator's address (default: $MRCORE_COORDINATOR)"
        )
        action.add_argument("--token-file", metavar="FILE", help="file with the cluster's submit token")
        add_verbose(action)


def run_show(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Prints the workers and the jobs."""
    from mrcore.cli.arguments.options import place_of
    from mrcore.distributed.driver.cluster_place import cluster_at
    from mrcore.distributed.driver.question import ask
    from mrcore.wire.view_messages import AskView, View

    view = ask(cluster_at(place_of(arguments)), AskView(), View, REPLY_TIMEOUT_S)
    if arguments.json:
        from mrcore.cli.cluster.cluster_members import json_of_view
        from mrcore.cli.printing.json_output import write_json

        write_json(json_of_view(view))
    else:
        write_out("\n".join(_lines(view)))
    return 0


def run_watch(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Prints the cluster's state periodically as JSON, until the process is stopped."""
    from mrcore.cli.arguments.options import place_of
    from mrcore.cli.cluster.cluster_watch import ClusterWatch
    from mrcore.cli.printing.output import check_open
    from mrcore.distributed.driver.cluster_place import cluster_at
    from mrcore.windowing.times import parse_duration

    check_open()
    ClusterWatch(cluster_at(place_of(arguments)), parse_duration(arguments.every, "--every", least=1) / 1e6).run()


def run_wait(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Waits until ``--workers`` workers are ready, and prints how many are."""
    from mrcore.cli.arguments.options import place_of, seconds_of
    from mrcore.distributed.driver.worker_wait import wait_for_workers

    timeout_s = seconds_of(arguments.timeout, "--timeout")
    ready = wait_for_workers(place_of(arguments), arguments.workers, timeout_s)
    write_out(f"{ready} {'worker is' if ready == 1 else 'workers are'} ready")
    return 0


def _lines(view: View) -> list[str]:
    """Returns the output lines of ``mrcore cluster show``."""
    from mrcore.cli.printing.tables import table
    from mrcore.cluster.clocks.hybrid import AHEAD_MAX_MS
    from mrcore.executors.coordinator.clock_watch import offset_text

    workers = [
        [
            worker.name,
            worker.host,
            worker.state,
            f"{worker.busy} of {worker.slots}",
            ", ".join(worker.addresses),
            worker.build,
        ]
        for worker in view.workers
    ]
    jobs = [[job.name, job.driver, f"{job.done} of {job.tasks}", str(job.running)] for job in view.jobs]
    clocks = [(f"worker {worker.name}", worker.clock_ahead_ms or 0) for worker in view.workers]
    clocks += [(f"the driver of {job.name}", job.clock_ahead_ms or 0) for job in view.jobs]
    return [
        *([] if view.log is None else [*_log_lines(view.log), ""]),
        *(table(["worker", "host", "state", "busy", "data port", "build"], workers) if workers else ["no worker"]),
        "",
        *(table(["job", "driver", "tasks done", "running"], jobs) if jobs else ["no job"]),
        *[f"job {job.name} waits: {job.waits}" for job in view.jobs if job.waits],
        *[f"the clock of {name} is {offset_text(ms)}" for name, ms in clocks if abs(ms) > AHEAD_MAX_MS],
        *[eviction.evidence for eviction in view.evictions],
        *[f"worker {refusal.worker} is refused: {refusal.reason}" for refusal in view.refusals],
    ]


def _term_of(log: SeenLog) -> str:
    """Returns the protocol's word for a period of leadership: "view" in PBFT, "term" in Raft."""
    return "view" if log.has_views else "term"


def _log_lines(log: SeenLog) -> list[str]:
    """Returns a table that shows which coordinator leads the replicated log, and how far the others lag."""
    from mrcore.cli.printing.tables import table

    def state(coordinator: SeenCoordinator) -> str:
        if coordinator.leads:
            return f"leads in {_term_of(log)} {log.term}"
        if coordinator.refusal:
            return "refused"
        lag = f"{coordinator.behind:,} entries behind" if coordinator.behind else "up to date"
        return "does not answer" if coordinator.behind is None else lag

    rows = [[coordinator.address, state(coordinator)] for coordinator in log.coordinators]
    refusals = [f"coordinator {row.address} is refused: {row.refusal}" for row in log.coordinators if row.refusal]
    return [*table(["coordinator", f"of {log.final:,} entries"], rows), *refusals]


def run_metrics(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Prints the coordinator's metrics in Prometheus format."""
    from mrcore.cli.arguments.options import place_of
    from mrcore.distributed.driver.cluster_place import cluster_at
    from mrcore.distributed.driver.question import ask
    from mrcore.wire.view_messages import AskView, View

    view = ask(cluster_at(place_of(arguments)), AskView(wants_metrics=True), View, REPLY_TIMEOUT_S)
    if not view.metrics:
        raise MrcoreError("no metrics: the coordinator runs a release before 0.9.0: upgrade it")
    write_out(view.metrics.removesuffix("\n"))
    return 0


def run_members(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Prints the cluster members known by gossip."""
    from mrcore.cli.cluster.cluster_members import show_members

    return show_members(arguments)


def run_ring(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Prints the Chord ring."""
    from mrcore.cli.cluster.cluster_members import show_ring

    return show_ring(arguments)


def run_lookup(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Prints the workers that hold a dataset or a task output."""
    from mrcore.cli.cluster.cluster_members import show_holders

    return show_holders(arguments)


def run_cancel(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Cancels a job on the cluster."""
    from mrcore.cli.arguments.options import place_of
    from mrcore.distributed.driver.cluster_place import cluster_at
    from mrcore.distributed.driver.opening import end_job

    if not end_job(cluster_at(place_of(arguments)), arguments.name):
        raise UsageError(f"no job {arguments.name} is running or waiting: 'mrcore cluster show' lists the jobs")
    write_out(f"job {arguments.name}: cancelled")
    return 0
