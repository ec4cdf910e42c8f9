"""``mrcore cluster``: shows who is in a cluster and what it does, ends jobs that nobody waits for, and keeps files."""

from __future__ import annotations

import argparse

from mrcore.cli.datasets import add_actions
from mrcore.cli.output import write_out
from mrcore.errors import MrcoreError, UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.wire.view_messages import SeenCoordinator, SeenLog, View

ANSWER_S = 10.0
_SHOW = """\
states of a worker: live; avoided: its tasks have failed; draining: it is about to stop; suspended:
its connection has broken; absent, lost: it is gone, and its tasks run elsewhere.
a job's driver: here; away: it has died or was interrupted, and has ten minutes to come back with
--resume; detached: the job waits for it as long as it takes.
clocks are compared with the coordinator's. One that is wrong by more than half a second is named.
"""
_RING = """\
Lists the ring of a cluster: workers of different hosts, each of which keeps a part of what is known
about its files. A ring needs four hosts; with fewer, the coordinator alone knows it.
"""
_LOOKUP = "Says who has an output or the parts of a dataset, and which worker of the ring has the entry about it."


def add_parser(verbs: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    """Adds the verb."""
    about = "Shows who is in a cluster and what it does, and keeps files on its workers."
    what = "show who is in a cluster, and keep files there"
    parser = verbs.add_parser("cluster", help=what, description=about, allow_abbrev=False)
    actions = parser.add_subparsers(dest="action", metavar="ACTION")

    show = actions.add_parser(
        "show", help="list workers and jobs", description="Lists the workers and the jobs of a cluster.", epilog=_SHOW,
        formatter_class=argparse.RawDescriptionHelpFormatter, allow_abbrev=False,
    )  # fmt: skip
    show.set_defaults(run=run_show)
    show.add_argument("--json", action="store_true", help="as one object")

    watch = actions.add_parser(
        "watch", help="print all about it, again and again", allow_abbrev=False,
        description="Prints what show, members, ring and ls know as one line of JSON, until somebody ends it.",
    )  # fmt: skip
    watch.set_defaults(run=run_watch)
    watch.add_argument("--every", default="2s", metavar="TIME", help="how often (default: 2s)")

    members = actions.add_parser(
        "members", help="list all processes", allow_abbrev=False,
        description="Lists who is in a cluster, as its processes tell each other.",
    )  # fmt: skip
    members.set_defaults(run=run_members)
    ring = actions.add_parser("ring", help="list who keeps what", description=_RING, allow_abbrev=False)
    ring.set_defaults(run=run_ring)
    lookup = actions.add_parser("lookup", help="find who has something", description=_LOOKUP, allow_abbrev=False)
    lookup.set_defaults(run=run_lookup)
    lookup.add_argument("key", metavar="KEY", help="cluster:NAME, or an output: JOB-p0.STAGE.TASK")
    for action in (members, ring, lookup):
        action.add_argument("--json", action="store_true", help="as one object")

    what = "Prints the metrics of a cluster as Prometheus reads them."
    metrics = actions.add_parser("metrics", help="print what it has counted", description=what, allow_abbrev=False)
    metrics.set_defaults(run=run_metrics)

    what = "Ends a job of any driver, by the name that 'mrcore cluster show' has, and removes its files."
    cancel = actions.add_parser("cancel", help="end a job that nobody waits for", description=what, allow_abbrev=False)
    cancel.set_defaults(run=run_cancel)
    cancel.add_argument("name", metavar="NAME", help="of the job")
    for action in (show, watch, members, ring, lookup, metrics, cancel, *add_actions(actions)):
        action.add_argument("--coordinator", metavar="HOST[:PORT]", help="(default: $MRCORE_COORDINATOR)")
        action.add_argument("--token-file", metavar="FILE", help="has the cluster's submit token")
        action.add_argument("-v", "--verbose", action="store_true", help="tracebacks of mrcore's own")


def run_show(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Prints the workers and the jobs."""
    from mrcore.cli.options import place_of
    from mrcore.distributed.driver.cluster_place import cluster_at
    from mrcore.distributed.driver.question import ask
    from mrcore.wire.view_messages import AskView, View

    view = ask(cluster_at(place_of(arguments)), AskView(), View, ANSWER_S)
    if arguments.json:
        from mrcore.cli.cluster_members import json_of_view
        from mrcore.cli.json_output import write_json

        write_json(json_of_view(view))
    else:
        write_out("\n".join(_lines(view)))
    return 0


def run_watch(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Prints all that is known of a cluster, until somebody ends it."""
    from mrcore.cli.cluster_watch import ClusterWatch
    from mrcore.cli.options import place_of
    from mrcore.cli.output import check_open
    from mrcore.distributed.driver.cluster_place import cluster_at
    from mrcore.windowing.times import parse_duration

    check_open()
    ClusterWatch(cluster_at(place_of(arguments)), parse_duration(arguments.every, "--every", least=1) / 1e6).run()


def _lines(view: View) -> list[str]:
    from mrcore.cli.tables import table
    from mrcore.cluster.clocks.hybrid import AHEAD_MAX_MS
    from mrcore.executors.coordinator.clock_watch import offset_text

    workers = [
        [one.name, one.host, one.state, f"{one.busy} of {one.slots}", ", ".join(one.addresses), one.build]
        for one in view.workers
    ]
    jobs = [[one.name, one.driver, f"{one.done} of {one.tasks}", str(one.running)] for one in view.jobs]
    clocks = [(f"worker {one.name}", one.clock_ahead_ms or 0) for one in view.workers]
    clocks += [(f"the driver of {one.name}", one.clock_ahead_ms or 0) for one in view.jobs]
    return [
        *([] if view.log is None else [*_log_lines(view.log), ""]),
        *(table(["worker", "host", "state", "busy", "data port", "build"], workers) if workers else ["no worker"]),
        "",
        *(table(["job", "driver", "tasks done", "running"], jobs) if jobs else ["no job"]),
        *[f"job {one.name} waits: {one.waits}" for one in view.jobs if one.waits],
        *[f"the clock of {name} is {offset_text(ms)}" for name, ms in clocks if abs(ms) > AHEAD_MAX_MS],
        *[one.evidence for one in view.evictions],
    ]


def _term_of(log: SeenLog) -> str:
    return "view" if log.has_views else "term"


def _log_lines(log: SeenLog) -> list[str]:
    from mrcore.cli.tables import table

    def state(one: SeenCoordinator) -> str:
        if one.leads:
            return f"leads in {_term_of(log)} {log.term}"
        return "does not answer" if one.behind is None else f"lacks {one.behind:,} entries" if one.behind else "has all"

    rows = [[one.address, state(one)] for one in log.coordinators]
    return table(["coordinator", f"of {log.final:,} entries"], rows)


def run_metrics(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Prints the metrics."""
    from mrcore.cli.options import place_of
    from mrcore.distributed.driver.cluster_place import cluster_at
    from mrcore.distributed.driver.question import ask
    from mrcore.wire.view_messages import AskView, View

    view = ask(cluster_at(place_of(arguments)), AskView(wants_metrics=True), View, ANSWER_S)
    if not view.metrics:
        raise MrcoreError("no metrics: the coordinator runs a release before 0.9.0: install this one there")
    write_out(view.metrics.removesuffix("\n"))
    return 0


def run_members(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Prints all processes of a cluster."""
    from mrcore.cli.cluster_members import show_members

    return show_members(arguments)


def run_ring(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Prints the ring."""
    from mrcore.cli.cluster_members import show_ring

    return show_ring(arguments)


def run_lookup(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Prints who has something."""
    from mrcore.cli.cluster_members import show_holders

    return show_holders(arguments)


def run_cancel(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Ends a job."""
    from mrcore.cli.options import place_of
    from mrcore.distributed.driver.cluster_place import cluster_at
    from mrcore.distributed.driver.opening import end_job

    if not end_job(cluster_at(place_of(arguments)), arguments.name):
        raise UsageError(f"no job {arguments.name} runs or waits: 'mrcore cluster show' lists them")
    write_out(f"job {arguments.name}: cancelled")
    return 0
