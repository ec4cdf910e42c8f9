"""``mrcore worker``: runs tasks for a cluster until it is stopped."""

from __future__ import annotations

import argparse
import os
import signal
import time

from mrcore.cli.arguments.options import place_of, seconds_of
from mrcore.cli.daemon import serve, write_line
from mrcore.cli.parser import Commands, add_command, add_verbose

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.cli.stop_requests import StopRequests
    from mrcore.distributed.worker.start import WorkerService

_NOTES = """\
Tasks keep running during a network outage. A worker that restarts with the same --dir keeps its task outputs.

On SIGTERM, the worker drains (shuts down gracefully). It accepts no new tasks, and exits once its tasks have finished
and no job needs their outputs. It waits at most --patience seconds. A second signal or Ctrl-C stops it at once.

A worker that is shutting down does not copy its task outputs elsewhere. If a job still needs them afterwards, other
workers recompute them. The worker does not wait for jobs that only read input files or datasets from it.

A graceful shutdown takes the full --patience time if the worker holds task outputs for a job that cannot move on: a job
that was started with --detach, was interrupted, or has no other worker.

A worker that connects to its coordinator over loopback (127.0.0.1) at first listens only on loopback. When another
machine connects to the coordinator, the worker moves to the address that this machine connected to.
"""
DRAIN_TIMEOUT_S = 60
"""The default drain timeout. Systemd kills a service 90 s after SIGTERM, and a worker may need 20 s to close."""
_DRAIN_TIMEOUT_S_MAX = 7 * 86_400
_DRAIN_POLL_INTERVAL_S = 0.05
_IDLE_S_MIN = 1  # a worker checks for idleness only twice a second
_TASK_BYTES_MIN = 16 << 20


def add_parser(verbs: Commands) -> None:
    """Registers ``mrcore worker``."""
    example = "mrcore worker --coordinator 10.0.0.1 -j 8 --memory 16G"
    parser = add_command(verbs, "worker [options]", "run a cluster worker", example, _NOTES, is_grouped=True)
    parser.set_defaults(run=run)
    common = parser.common
    network = parser.group("network")
    common.add_argument(
        "--coordinator", metavar="HOST[:PORT]", help="addresses, separated by commas (default: $MRCORE_COORDINATOR)"
    )
    common.add_argument("--token-file", metavar="FILE", help="file with the cluster's join token")
    common.add_argument("-j", "--workers", type=int, metavar="N", help="concurrent tasks (default: one per core)")
    common.add_argument("--memory", metavar="SIZE", help="total memory budget (default: half of available RAM)")
    common.add_argument("--dir", metavar="DIR", help="data directory (default: ~/.local/state/mrcore/worker-HOST)")
    common.add_argument("--disk", metavar="SIZE", help="disk budget for --dir (default: no limit)")
    common.add_argument(
        "--patience",
        type=int,
        default=DRAIN_TIMEOUT_S,
        metavar="SECONDS",
        help=f"longest wait for a graceful shutdown after SIGTERM (default: {DRAIN_TIMEOUT_S})",
    )
    common.add_argument(
        "--idle-timeout", metavar="TIME", help="exit when no job has needed this worker for this long, such as 10m"
    )
    common.add_argument(
        "--scrub-interval",
        metavar="TIME",
        help="how often to verify stored datasets, or 0 for never (default: 30s to 7d, depending on their size)",
    )
    add_verbose(parser)
    network.add_argument(
        "--data-port",
        type=int,
        metavar="PORT",
        help="the worker's only listening port, used by other workers (default: $MRCORE_DATA_PORT, or the first "
        "free port from 7462)",
    )
    network.add_argument("--advertise", metavar="HOST[:PORT]", help="address at which other workers reach --data-port")
    network.add_argument(
        "--host", metavar="NAME", help="name shared by workers that would fail together (default: the host name)"
    )
    network.add_argument("--plain-data", action="store_true", help="send outputs without TLS; trusted networks only")
    network.add_argument("--pin", metavar="PIN", help="certificate pin, as printed by the coordinator")


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Runs the worker until a signal ends it."""
    from mrcore import resources
    from mrcore.base.config import parse_size
    from mrcore.distributed.worker.claim import default_folder
    from mrcore.distributed.worker.start import WorkerPlan, WorkerService, chosen_data_port
    from mrcore.errors import UsageError
    from mrcore.net.addresses import COORDINATOR_PORT, parse_addresses
    from mrcore.net.tls import parse_pin
    from mrcore.net.tokens import TokenSource
    from mrcore.plan.options import WORKERS_MAX, check_number

    cluster = place_of(arguments)
    slots = resources.cores() if arguments.workers is None else arguments.workers
    check_number("workers", slots, 1, WORKERS_MAX)
    check_number("patience", arguments.patience, 0, _DRAIN_TIMEOUT_S_MAX)
    memory = resources.available_memory() // 2 if arguments.memory is None else parse_size(arguments.memory)
    if memory < _TASK_BYTES_MIN * slots:
        requirement = f"it needs {_TASK_BYTES_MIN >> 20} MiB for each task"
        remedy = "raise --memory, or lower -j"
        raise UsageError(f"not enough memory for a worker: {memory:,} bytes: {requirement}: {remedy}")
    idle_s = seconds_of(arguments.idle_timeout, "--idle-timeout")
    if idle_s is not None and idle_s < _IDLE_S_MIN:
        raise UsageError(f"--idle-timeout is too short: {arguments.idle_timeout}: write {_IDLE_S_MIN}s or more")
    plan = WorkerPlan(
        os.fsencode(arguments.dir) if arguments.dir else default_folder(write_line),
        parse_addresses(cluster.coordinator, COORDINATOR_PORT),
        TokenSource(cluster.token_file),
        slots,
        memory,
        None if arguments.disk is None else parse_size(arguments.disk),
        arguments.advertise or "",
        parse_pin(arguments.pin) if arguments.pin else None,
        arguments.host or "",
        arguments.plain_data,
        chosen_data_port(arguments.data_port),
        idle_s,
        seconds_of(arguments.scrub_interval, "--scrub-interval"),
    )
    return serve(
        arguments,
        lambda note: WorkerService(plan, note),
        lambda service: _drain(service, arguments.requests, arguments.patience),
        lambda service: _should_exit_idle(service, idle_s),
    )


def _should_exit_idle(service: WorkerService, idle_s: float | None) -> bool:
    """Returns whether the worker's idle timeout has expired, and logs it if so."""
    if not service.poll_worker():
        return False
    write_line(f"stopping: no job has needed this worker for {idle_s:g} s")
    return True


def _drain(service: WorkerService, requests: StopRequests, timeout_s: int) -> None:
    """After SIGTERM, waits until no job needs the worker, the timeout expires, or another signal arrives."""
    worker = service.worker
    if worker is None or requests.number != signal.SIGTERM or not timeout_s or not worker.is_awaited():
        return
    deadline = time.monotonic() + timeout_s
    worker.drain(timeout_s)
    write_line(f"draining: accepting no new tasks, and serving outputs for up to {timeout_s} s")
    while requests.count == 1 and worker.is_awaited():
        if time.monotonic() >= deadline:
            write_line("drain timed out: jobs must recompute the outputs that they need from this worker")
            return
        time.sleep(_DRAIN_POLL_INTERVAL_S)
