"""``mrcore doctor``: describes this installation and reports what is wrong with it."""

from __future__ import annotations

import argparse
import os
import sys

from mrcore.cli.colour import GREEN, RED, painted
from mrcore.cli.output import write_out
from mrcore.errors import shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.plan.options import Options

CORPUS = b"to be or not to be"
ANSWER = [(b"be", 2), (b"not", 1), (b"or", 1), (b"to", 2)]


def add_parser(verbs: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    """Adds the verb."""
    parser = verbs.add_parser(
        "doctor",
        help="check this installation",
        description="Checks this installation; exit status 1 when a check fails.",
        allow_abbrev=False,
    )
    parser.add_argument("--cluster", action="store_true", help="also check a cluster, from here")
    parser.add_argument("--coordinator", metavar="HOST[:PORT]", help="of the cluster (default: $MRCORE_COORDINATOR)")
    parser.add_argument("--token-file", metavar="FILE", help="has the cluster's submit token")
    parser.set_defaults(run=run)


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Prints one line per check. Returns 1 if any check failed."""
    import platform

    from mrcore.version import __version__

    write_out(f"mrcore {__version__}, Python {platform.python_version()}, {platform.platform()}")
    failed = 0
    checks: dict[str, Callable[[], str]] = {
        "kernels": _kernels,
        "hash": _hash,
        "cores": _cores,
        "memory": _memory,
        "temporary files": _temporary,
        "in-process count": lambda: _count(0),
        "worker count": lambda: _count(1),
    }
    if arguments.cluster:
        from mrcore.cli.doctor_cluster import checks_of
        from mrcore.cli.options import place_of

        checks |= checks_of(place_of(arguments), count_words)
    for name, check in checks.items():
        try:
            line = f"{painted('ok', GREEN)}    {name}: {shown(check())}"
        except Exception as error:  # any error is a finding here
            failed += 1
            line = f"{painted('FAIL', RED)}  {name}: {type(error).__name__}: {shown(str(error))}"
            if name == "coordinator":  # the checks after it would wait for the same
                write_out(line, is_raw=True)
                break
        write_out(line, is_raw=True)
    return 1 if failed else 0


def _kernels() -> str:
    from mrcore.kernels import cpu

    return f"CPU path {cpu.active()} of {', '.join(cpu.available())}"


def _hash() -> str:
    import xxhash

    from mrcore.kernels.hash import xxh3_64

    for length in (0, 3, 8, 16, 100, 200, 1000):
        data = bytes(i & 0xFF for i in range(length))
        if xxh3_64(data) != xxhash.xxh3_64_intdigest(data):
            raise ValueError(f"XXH3 of {length} bytes differs from the xxhash package's")
    return "equal to the xxhash package's"


def _cores() -> str:
    from mrcore.resources import cores

    return f"{cores()} usable of {os.cpu_count()}"


def _memory() -> str:
    pages, size = os.sysconf("SC_AVPHYS_PAGES"), os.sysconf("SC_PAGE_SIZE")
    try:
        with open("/sys/kernel/mm/transparent_hugepage/enabled") as file:
            huge = file.read().strip()
    except OSError:
        huge = "unknown"
    return f"{pages * size / (1 << 30):.1f} GiB free; transparent huge pages: {huge}"


def _temporary() -> str:
    from mrcore.storage.workdir import default_tmp, temporary

    with temporary(default_tmp()) as work:
        with open(work.file("probe"), "wb") as file:
            file.write(CORPUS)
            os.fsync(file.fileno())
        space = os.statvfs(work.path)
    return f"{shown(default_tmp())} is writable, {space.f_bavail * space.f_frsize / (1 << 30):.1f} GiB free"


def _count(workers: int) -> str:
    from mrcore.plan.options import Options

    where = f"a worker started by {sys.executable}" if workers else "this process"
    return f"right, {1000 * count_words(Options(workers=workers)):.0f} ms in {where}"


def count_words(options: Options) -> float:
    """Counts the words of a small file; returns how many seconds that took.

    Raises:
        ValueError: the answer is wrong.
    """
    import time

    from mrcore.plan.lower import graph_of
    from mrcore.plan.nodes import Collect, Counting, Group, Scan, Tokens
    from mrcore.runtime.driver import run_graph
    from mrcore.storage.workdir import default_tmp, temporary

    start = time.monotonic()
    with temporary(default_tmp()) as work:
        path = work.file("corpus")
        with open(path, "wb") as file:
            file.write(CORPUS)
        counts = graph_of(Collect(Group(Tokens(Scan((path,))), Counting())))
        found = run_graph(counts, options).elements
    if found != ANSWER:
        raise ValueError(f"wrong answer: {found!r}")
    return time.monotonic() - start
