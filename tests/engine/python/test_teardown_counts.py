"""A count that ``teardown`` emits is emitted once, however the job keeps it and wherever the class is defined."""

import subprocess
import sys

import pytest

from tests.distributed.conftest import cluster  # noqa: F401

LINES = 1200
JOB = """
import collections, contextvars, functools, io, itertools, logging, os, queue, sqlite3, sys, threading
import mrcore as mr
import imported

number = 0
counter = collections.Counter()
buffer = io.StringIO()

def in_default(step, total=[0]):
    total[0] += step
    return total[0]

def closure():
    total = 0
    def add(step):
        nonlocal total
        total += step
        return total
    return add

in_closure = closure()

@functools.cache
def objects():
    database = sqlite3.connect(":memory:")
    database.execute("create table lines (n)")
    return itertools.count(), queue.Queue(), database, threading.local(), contextvars.ContextVar("lines", default=0)

def counts(step):
    '''Adds to a count in each way, and returns the counts.'''
    global number
    import imported_late
    ids, waiting, database, local, variable = objects()
    logger = logging.getLogger("lines")
    number += step
    counter["lines"] += step
    imported.lines += step
    imported_late.lines += step
    Job.lines += step
    counts.lines = getattr(counts, "lines", 0) + step
    local.lines = getattr(local, "lines", 0) + step
    logger.lines = getattr(logger, "lines", 0) + step
    variable.set(variable.get() + step)
    os.environ["JOB_LINES"] = str(int(os.environ.get("JOB_LINES", 0)) + step)
    if step:
        buffer.write("x")
        waiting.put(1)
        database.execute("insert into lines values (1)")
    return {
        "global": number, "Counter": counter["lines"], "module": imported.lines, "late module": imported_late.lines,
        "class attribute": Job.lines, "function attribute": counts.lines, "default": in_default(step),
        "closure": in_closure(step), "StringIO": buffer.tell(), "itertools.count": next(ids), "Queue": waiting.qsize(),
        "SQLite": database.execute("select count(*) from lines").fetchone()[0], "threading.local": local.lines,
        "ContextVar": variable.get(), "library object": logger.lines, "environment": int(os.environ["JOB_LINES"]),
    }

class Job(mr.MapReduce):
    combine = mr.Sum()
    lines = 0

    def map(self, line, ctx):
        int(line)
        counts(1)
        return ()

    def teardown(self, ctx):
        if ctx.phase == "map":
            yield from counts(0).items()
"""
WAYS = 16
RUN = """
import sys
import mrcore as mr

place, skip_bad, *token = sys.argv[1:]
executor = mr.Cluster(place, token_file=token[0]) if token else mr.Local(int(place))
for pair in mr.run(Job, "in", executor=executor, split="2KiB", skip_bad=int(skip_bad)).read():
    print(*pair, sep="\\t")
"""


def counts_of(shell, kind, place, bad_lines=0, token=None):
    lines = [b"bad\n"] * bad_lines + [b"%06d\n" % number for number in range(LINES)]
    shell.write("in", b"".join(lines[-LINES // 2 :] + lines[: -LINES // 2] + [b"bad\n"] * bad_lines))
    shell.write("imported.py", b"lines = 0\n")
    shell.write("imported_late.py", b"lines = 0\n")
    shell.write("job.py", JOB.encode())
    skip_bad = str(2 * bad_lines)
    if kind == "job file":
        where = (
            ["-j", place] if token is None else ["--executor", "cluster", "--coordinator", place, "--token-file", token]
        )
        done = shell.run("run", "job.py", "in", "--split", "2KiB", "--skip-bad", skip_bad, *where)
        out = done.out
        err = done.err
    else:
        shell.write("main.py", ((JOB if kind == "script" else "from job import Job\n") + RUN).encode())
        command = [sys.executable, "main.py", place, skip_bad, *filter(None, [token])]
        done = subprocess.run(command, cwd=shell.folder, env=shell.env, capture_output=True, check=False)
        out = done.stdout
        err = done.stderr
    assert [line for line in err.splitlines() if b"skipped" not in line] == []
    counts = dict(line.split("\t") for line in out.decode().splitlines())
    assert len(counts) == WAYS
    return {way: int(count) for way, count in counts.items() if int(count) != LINES}


@pytest.mark.parametrize("kind", ["script", "job file", "module"])
@pytest.mark.parametrize("workers", ["1", *[pytest.param(count, marks=pytest.mark.slow) for count in "234"]])
def test_each_way_of_counting_counts_each_line_once(shell, kind, workers):
    assert counts_of(shell, kind, workers) == {}


@pytest.mark.parametrize(("kind", "workers"), [("job file", "1"), pytest.param("module", "3", marks=pytest.mark.slow)])
def test_the_passes_that_find_bad_lines_leave_no_counts(shell, kind, workers):
    assert counts_of(shell, kind, workers, bad_lines=3) == {}


@pytest.mark.slow
@pytest.mark.parametrize(("kind", "bad_lines"), [("script", 0), ("job file", 0), ("module", 0), ("module", 3)])
def test_a_cluster_counts_each_line_once(shell, cluster, tmp_path, kind, bad_lines):  # noqa: F811
    assert counts_of(shell, kind, cluster.server.addresses[0], bad_lines, str(tmp_path / "token")) == {}


FAILS_ONCE = """
import itertools, os
import mrcore as mr

ids = itertools.count()

class Job(mr.MapReduce):
    combine = mr.Sum()

    def map(self, line, ctx):
        if next(ids) == 5 and not os.path.exists("failed"):
            os.mkdir("failed")
            raise OSError("only once")
        return ()

    def teardown(self, ctx):
        if ctx.phase == "map":
            yield "lines", next(ids)
"""


@pytest.mark.parametrize("options", [[], ["--skip-bad", "1"]])
def test_a_failed_attempt_leaves_no_counts(shell, options):
    shell.write("in", b"a\n" * 10)
    shell.write("job.py", FAILS_ONCE.encode())
    assert shell.run("run", "job.py", "in", "-j", "1", *options).out == b"lines\t10\n"


COMBINER = """
import itertools
import mrcore as mr

ids = itertools.count()

class Job(mr.MapReduce):
    def map(self, line, ctx):
        yield line, 2

    def reduce(self, key, values, ctx):
        next(ids)
        yield key, sum(values)

    combine = reduce

    def teardown(self, ctx):
        if ctx.phase == "reduce":
            yield b"calls", next(ids)
"""


def test_a_reduce_task_does_not_emit_what_a_combiner_has_counted(shell):
    shell.write("in", b"a\nb\n" * 100)
    shell.write("job.py", COMBINER.encode())
    done = shell.run("run", "job.py", "in", "-j", "1", "--reducers", "1", "--max-attempts", "1")
    assert done.out == b"a\t200\nb\t200\ncalls\t2\n"


DUPLICATES = """
import mrcore as mr

class Job(mr.MapReduce):
    def map(self, line, ctx):
        import state
        if line in state.seen:
            raise ValueError(line)
        state.seen.add(line)
        return ()

    def teardown(self, ctx):
        import state
        yield from [(line, 1) for line in state.seen]
"""


def test_records_are_judged_with_fresh_state_in_each_search(shell):
    shell.write("in", b"a\nb\na\nc\nb\nd\n")
    shell.write("state.py", b"seen = set()\n")
    shell.write("job.py", DUPLICATES.encode())
    assert shell.run("run", "job.py", "in", "-j", "1", "--skip-bad", "2").out == b"a\t1\nb\t1\nc\t1\nd\t1\n"
