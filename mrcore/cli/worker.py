"""``mrcore worker``: runs tasks for a cluster until it is stopped."""

from __future__ import annotations

import argparse
import os
import signal
import time

from mrcore.cli.service import add_service_verb, serve, write_line

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.cli.stop_requests import Requests
    from mrcore.distributed.worker.start import RunningWorker

_ABOUT = """\
Runs tasks of a cluster's jobs on this machine, and gives their outputs to other workers.
"""
_EXAMPLES = """\
example:
  mrcore worker --coordinator 192.168.1.10

Other workers connect to port 7462 of this machine, or to the next free one. After a break of the
network the worker goes on with what it runs. Started again with the same --dir, it still has
the outputs that it had.

After SIGTERM the worker drains: it takes no new tasks, and stays until its tasks have ended and no
job needs its outputs, for --patience at most. A second signal, or Ctrl-C, ends it at once.
"""
PATIENCE_S = 60
"""Systemd kills a service 90 seconds after SIGTERM, and a worker may need 20 of them to close."""
_PATIENCE_S_MAX = 7 * 86_400
_LOOK_S = 0.05
_TASK_BYTES_MIN = 16 << 20


def add_parser(verbs: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    """Adds the verb."""
    parser = add_service_verb(verbs, "worker", "run tasks for a cluster", _ABOUT, _EXAMPLES)
    parser.set_defaults(run=run)
    parser.add_argument(
        "--coordinator", metavar="HOST[:PORT]", help="several with commas (default: $MRCORE_COORDINATOR)"
    )
    parser.add_argument("--token-file", metavar="FILE", help="has the cluster's join token")
    parser.add_argument("-j", "--workers", type=int, metavar="N", help="tasks at a time (default: cores)")
    parser.add_argument("--memory", metavar="SIZE", help="for all tasks together (default: half of what is available)")
    parser.add_argument("--dir", metavar="DIR", help="for files (default: ~/.local/state/mrcore/worker)")
    parser.add_argument("--disk", metavar="SIZE", help="what these files may take (default: no limit)")
    parser.add_argument(
        "--data-port", type=int, metavar="PORT",
        help="the only port that it opens (default: $MRCORE_DATA_PORT, or the first free one from 7462)",
    )  # fmt: skip
    parser.add_argument("--advertise", metavar="HOST[:PORT]", help="where others reach this machine's data port")
    parser.add_argument("--host", metavar="NAME", help="the machine that fails with this worker (default: its name)")
    parser.add_argument("--plain-data", action="store_true", help="send outputs without TLS: for closed networks only")
    parser.add_argument("--pin", metavar="PIN", help="the coordinator's certificate, as it prints it")
    parser.add_argument(
        "--patience", type=int, default=PATIENCE_S, metavar="SECONDS",
        help=f"how long it may drain after SIGTERM (default: {PATIENCE_S})",
    )  # fmt: skip


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Runs the worker until a signal ends it."""
    from mrcore import resources
    from mrcore.config import parse_size
    from mrcore.distributed.worker.start import WorkerPlan, chosen_data_port, start_worker
    from mrcore.errors import UsageError
    from mrcore.net.addresses import COORDINATOR_PORT, parse_addresses
    from mrcore.net.tls import parse_pin
    from mrcore.net.tokens import TokenSource
    from mrcore.plan.options import WORKERS_MAX, check_number

    coordinator = arguments.coordinator or os.environ.get("MRCORE_COORDINATOR", "")
    if not coordinator:
        raise UsageError("a worker without a coordinator: name it with --coordinator HOST")
    slots = resources.cores() if arguments.workers is None else arguments.workers
    check_number("workers", slots, 1, WORKERS_MAX)
    check_number("patience", arguments.patience, 0, _PATIENCE_S_MAX)
    memory = resources.available_memory() // 2 if arguments.memory is None else parse_size(arguments.memory)
    if memory < _TASK_BYTES_MIN * slots:
        least = f"it needs {_TASK_BYTES_MIN >> 20} MiB for each task"
        how = "give it more with --memory, or fewer tasks with -j"
        raise UsageError(f"a worker with {memory:,} bytes of memory: {least}: {how}")
    state = os.environ.get("XDG_STATE_HOME") or os.path.expanduser("~/.local/state")
    plan = WorkerPlan(
        os.fsencode(arguments.dir or os.path.join(state, "mrcore", "worker")),
        parse_addresses(coordinator, COORDINATOR_PORT),
        TokenSource(None if arguments.token_file is None else os.fsencode(arguments.token_file)),
        slots,
        memory,
        None if arguments.disk is None else parse_size(arguments.disk),
        arguments.advertise or "",
        parse_pin(arguments.pin) if arguments.pin else None,
        arguments.host or "",
        arguments.plain_data,
        chosen_data_port(arguments.data_port),
    )
    return serve(
        arguments, lambda note: start_worker(plan, note),
        lambda worker: _drain(worker, arguments.requests, arguments.patience),
    )  # fmt: skip


def _drain(worker: RunningWorker, requests: Requests, patience_s: int) -> None:
    """After SIGTERM, waits until no job needs the worker, the time is over, or another signal comes."""
    if requests.number != signal.SIGTERM or not patience_s or not worker.is_awaited():
        return
    give_up = time.monotonic() + patience_s
    worker.drain(patience_s)
    write_line(f"drains: takes no new tasks, and stays while jobs need it, for {patience_s} s at most")
    while requests.count == 1 and worker.is_awaited():
        if time.monotonic() >= give_up:
            write_line("its patience is over: jobs have to do again what they still need of this worker")
            return
        time.sleep(_LOOK_S)
