"""``mrcore doctor``: describes this installation and reports what is wrong with it."""

from __future__ import annotations

import argparse
import functools
import os
import sys

from mrcore.base.urls import is_url, without_secrets
from mrcore.cli.arguments.input_options import add_store
from mrcore.cli.arguments.server_options import add_kafka_config, names_server
from mrcore.cli.parser import Commands, add_command
from mrcore.cli.printing.colour import GREEN, RED, YELLOW, painted
from mrcore.cli.printing.output import write_out
from mrcore.errors import MrcoreError, UsageError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.plan.options import Options

    Check = Callable[[], str | tuple[str, list[str]]]  # returns a summary, optionally with warnings, or raises

_OPTIONAL_MODULES = {
    "ssl": "clusters and HTTPS", "sqlite3": "the service and its tokens", "ctypes": "Raft coordinators",
    "zlib": "gzip files", "bz2": "bzip2 files", "lzma": "xz files",
}  # fmt: skip
_NOTES = """\
Given an object store's URL, doctor shows the store's settings and where the credentials come from. It then tries to
list objects, to read, and to create a test object, which it deletes again.

If you pass only URLs, doctor does not check the installation.

Given kafka://HOST:PORT[/TOPIC], doctor checks the login, the addresses that the brokers advertise, the topic and its
retention, and transactions. It writes no messages.

Given postgresql://USER@HOST:PORT/DATABASE, doctor checks the login, the server, your privileges and the table named by
--table. It writes no rows.
"""
CORPUS = b"to be or not to be"
ANSWER = [(b"be", 2), (b"not", 1), (b"or", 1), (b"to", 2)]


def add_parser(verbs: Commands) -> None:
    """Registers ``mrcore doctor``."""
    parser = add_command(
        verbs,
        "doctor [options] [DIR|URL ...]",
        "check the installation",
        "mrcore doctor\nmrcore doctor out/ s3://logs/\nmrcore doctor kafka://localhost:9092/clicks\n"
        "mrcore doctor --cluster --coordinator 10.0.0.1",
        _NOTES,
        about="Check the installation, resource limits and file systems. The exit status is 1 if a check fails.",
    )
    parser.add_argument("folders", nargs="*", metavar="DIR|URL", help="check this directory, or access to this URL")
    add_store(parser)
    add_kafka_config(parser)
    parser.add_argument("--table", metavar="NAME", help="also check this table of a postgresql:// URL")
    parser.add_argument("--cluster", action="store_true", help="also check a cluster from this machine")
    parser.add_argument("--coordinator", metavar="HOST[:PORT]", help="cluster address (default: $MRCORE_COORDINATOR)")
    parser.add_argument("--token-file", metavar="FILE", help="file with the cluster's submit token")
    parser.set_defaults(run=run)


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Prints one line per check. Returns 1 if any check failed."""
    import platform

    from mrcore.base.server_urls import DATABASE_FORM, POSTGRES, server_kind
    from mrcore.version import __version__

    if arguments.table is not None and POSTGRES not in map(server_kind, arguments.folders):
        raise UsageError(f"--table applies only to a database: add {DATABASE_FORM}, or remove --table")
    write_out(f"mrcore {__version__}, Python {platform.python_version()}, {platform.platform()}")
    urls = [path for path in arguments.folders if is_url(path)]
    failed = 0
    if arguments.cluster or not urls or urls != arguments.folders:
        failed += _report(_checks_of_installation(arguments), "coordinator")
    for url in filter(names_server, urls):
        from mrcore.cli.tools.doctor_server import report_server

        failed += report_server(url, arguments.table)
    if urls := [url for url in urls if not names_server(url)]:
        from mrcore.cli.tools.doctor_store import StoreChecks

        for store in [StoreChecks(url) for url in urls]:  # capture all settings before a check changes them
            write_out("", shown(store.url))
            failed += _report(store.checks(), "credentials", "list")
    return 1 if failed else 0


def _checks_of_installation(arguments: argparse.Namespace) -> dict[str, Check]:
    """Returns the checks of the installation and the given directories, plus those of ``--cluster``, by name."""
    directories = [path for path in arguments.folders if not is_url(path)]
    checks: dict[str, Check] = {
        "python": _python,
        "kernels": _kernels,
        "hash": _hash,
        "cores": _cores,
        "memory": _memory,
        "system calls": _system_calls,
        "temporary files": _temporary,
        "job history": _history,
        **{f"folder {shown(path)}": functools.partial(_folder, path) for path in directories},
        "in-process count": lambda: _count(0),
        "worker count": lambda: _count(1),
    }
    if arguments.cluster:
        from mrcore.cli.arguments.options import place_of
        from mrcore.cli.tools.doctor_cluster import checks_of

        checks |= checks_of(place_of(arguments), count_words)
    return checks


def _report(checks: dict[str, Check], *prerequisites: str) -> int:
    """Runs the checks, prints their results, and returns how many failed. Stops if one of ``prerequisites`` fails."""
    failed = 0
    for name, check in checks.items():
        try:
            result = check()
            summary, warnings = (result, []) if isinstance(result, str) else result
            line = f"{painted('ok', GREEN)}    {name}: {shown(summary)}"
            line += "".join(f"\n{painted('warn', YELLOW)}  {name}: {shown(warning)}" for warning in warnings)
        except Exception as error:  # any error is reported as a failed check
            failed += 1
            line = f"{painted('FAIL', RED)}  {name}: {type(error).__name__}: {shown(str(error))}"
            if name in prerequisites:  # the checks after it would fail in the same way
                write_out(without_secrets(line), is_raw=True)
                break
        write_out(without_secrets(line), is_raw=True)
    return failed


def _python() -> tuple[str, list[str]]:
    """Returns the interpreter's path, with a warning for each optional function or module that it lacks."""
    import importlib

    warnings = [
        f"this Python has no os.{name}: mrcore makes the system call itself"
        for name in ("memfd_create", "pidfd_open")
        if not hasattr(os, name)
    ]
    for module, users in _OPTIONAL_MODULES.items():
        try:
            importlib.import_module(module)
        except ImportError:
            warnings.append(
                f"this Python has no module {module}, which {users} need: install a Python that was built with it"
            )
    return sys.executable, warnings


def _kernels() -> str:
    """Returns which CPU-specific variant of the kernels is active, and which are available."""
    from mrcore.kernels.base import cpu

    return f"CPU path {cpu.active()} of {', '.join(cpu.available())}"


def _hash() -> str:
    """Checks the native XXH3 implementation against the xxhash package."""
    import xxhash

    from mrcore.kernels.base.hash import xxh3_64

    for length in (0, 3, 8, 16, 100, 200, 1000):
        data = bytes(i & 0xFF for i in range(length))
        if xxh3_64(data) != xxhash.xxh3_64_intdigest(data):
            raise ValueError(f"XXH3 of {length} bytes differs from the xxhash package's")
    return "equal to the xxhash package's"


def _cores() -> str:
    """Returns a summary of the usable CPU cores and what limits them."""
    from mrcore.resources import cores

    allowed = len(os.sched_getaffinity(0))
    quota = f", and the CPU quota {cores()}" if cores() < allowed else ""
    return f"{cores()} usable of {os.cpu_count()}: affinity and cpuset allow {allowed}{quota}"


def _memory() -> str:
    """Returns a summary of the available memory, its limits and the transparent huge page setting."""
    from mrcore.base.config import show_size
    from mrcore.resources import address_space_limit, available_memory, memory_limits

    tightest = min(memory_limits(), key=lambda limit: limit.available, default=None)
    limit = "no cgroup limit" if tightest is None else f"limit of {show_size(tightest.size)} in {tightest.file}"
    if (address_space := address_space_limit()) is not None:
        limit += f"; ulimit -v of {show_size(address_space)}"
    try:
        with open("/sys/kernel/mm/transparent_hugepage/enabled") as file:
            huge = file.read().strip()
    except OSError:
        huge = "unknown"
    return f"{available_memory() / (1 << 30):.1f} GiB available; {limit}; transparent huge pages: {huge}"


def _system_calls() -> tuple[str, list[str]]:
    """Returns whether seccomp filters system calls, with a warning for each useful call that is unavailable."""
    from mrcore.kernels.system.process import open_watches, pidfd_open
    from mrcore.resources import has_syscall_filter

    warnings = []
    for fd, warning in (
        (pidfd_open(os.getpid()), "pidfd_open is unavailable: mrcore polls for process exits"),
        (
            open_watches(),
            "inotify is unavailable: streams poll their files; see the sysctl fs.inotify.max_user_instances",
        ),
    ):
        if fd < 0:
            warnings.append(warning)
        else:
            os.close(fd)
    if not has_syscall_filter():
        return "not filtered", warnings
    if not _can_query_clock():
        warnings.append(
            "adjtimex is unavailable: a new Raft leader waits up to half a second longer; allow adjtimex in the "
            "seccomp filter"
        )
    return "filtered by seccomp", warnings


def _can_query_clock() -> bool:
    """Whether this process may call adjtimex, which a seccomp filter can forbid."""
    from mrcore.distributed.raft.takeover import survives_clock_query
    from mrcore.resources import kernel_clock

    try:
        return survives_clock_query() and kernel_clock().error_ns >= 0
    except OSError:
        return False


def _folder(path: str | bytes) -> tuple[str, list[str]]:
    from mrcore.cli.tools.doctor_folder import check_folder

    return check_folder(os.fsencode(path))


def _temporary() -> tuple[str, list[str]]:
    """Checks the file system of the default temporary directory."""
    from mrcore.storage.intermediate.workdir import default_tmp

    return _folder(default_tmp())


def _history() -> tuple[str, list[str]]:
    """Checks the job history directory. If it is unusable, that is a warning rather than a failure."""
    from mrcore.storage.job_history.history_files import jobs_folder

    try:
        return _folder(os.path.dirname(jobs_folder()))
    except (OSError, MrcoreError) as error:
        return "disabled", [f"{error}; set XDG_STATE_HOME to another directory, or jobs are not recorded"]


def _count(workers: int) -> str:
    """Runs a test word count with ``workers`` worker processes, and returns a summary with its duration."""
    from mrcore.plan.options import Options

    where = f"a worker started by {sys.executable}" if workers else "this process"
    return f"correct, {1000 * count_words(Options(workers=workers)):.0f} ms in {where}"


def count_words(options: Options) -> float:
    """Runs a word count on a tiny file, and returns the elapsed seconds.

    Raises:
        ValueError: the answer is wrong.
    """
    import time

    from mrcore.plan.nodes import Collect, Counting, Group, Scan, Tokens
    from mrcore.plan.physical.lower import graph_of
    from mrcore.runtime.driver import run_graph
    from mrcore.storage.intermediate.workdir import default_tmp, temporary

    start = time.monotonic()
    with temporary(default_tmp()) as work:
        path = work.file("corpus")
        with open(path, "wb") as file:
            file.write(CORPUS)
        counts = graph_of(Collect(Group(Tokens(Scan((path,))), Counting())))
        result = run_graph(counts, options).elements
    if result != ANSWER:
        raise ValueError(f"wrong answer from the test word count: {result!r}")
    return time.monotonic() - start
