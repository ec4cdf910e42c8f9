"""A job says what it cannot make right: state that its tasks do not share, and variables that its workers lack."""

import subprocess
import sys

import pytest

from tests.distributed.conftest import cluster  # noqa: F401

HEAD = """
import functools, itertools, random, sys
import mrcore as mr

def first_occurrences():
    seen = set()
    def is_new(line):
        is_first = line not in seen
        seen.add(line)
        return is_first
    return is_new

class Changes:
    previous = None
    def __call__(self, line):
        previous, self.previous = self.previous, line
        return line != previous

ids = itertools.count()
model = None

def scored(line):
    global model
    if model is None:
        model = len
    return model(line), cached(line), random.random()

@functools.cache
def cached(line):
    return line

class InSelf(mr.MapReduce):
    seen = None
    def setup(self, ctx):
        self.seen = set()
    def map(self, line, ctx):
        self.seen.add(line)
        yield line, 1

class InClass(mr.MapReduce):
    seen = set()
    def map(self, line, ctx):
        self.seen.add(line)
        yield line, 1

class Emitted(InClass):
    def teardown(self, ctx):
        yield b"", len(self.seen)

class Numbered(mr.MapReduce):
    def map(self, line, ctx):
        yield line, 1
    def reduce(self, key, values, ctx):
        yield key, next(ids)

lines = mr.read_text("in")
options = {"executor": mr.Local(2), "split": "8"}
"""


def run(shell, script, *arguments):
    shell.write("in", b"a\nb\na\nc\n" * 3)
    shell.write("main.py", script.encode())
    command = [sys.executable, "main.py", *arguments]
    done = subprocess.run(command, cwd=shell.folder, env=shell.env, text=True, capture_output=True, check=False)
    return done.stdout, done.stderr.splitlines()


def test_each_function_with_divided_state_gets_one_note(shell):
    script = """
generator = random.Random(1)
lines.filter(first_occurrences()).filter(Changes()).map(lambda line: (line, generator.random())).run(**options)
lines.map(lambda line: (line, 1)).map_values(lambda value: next(ids)).write_tsv("out", **options)
mr.run(InClass, "in", **options)
mr.run(Numbered, "in", "numbered", reducers=2, **options)
"""
    _, notes = run(shell, HEAD + script)
    assert [note.partition(", of which each task or worker has its own copy")[0] for note in notes] == [
        "mrcore: note: filter(is_new) changes seen",
        "mrcore: note: filter(Changes) changes self.previous",
        "mrcore: note: map(lambda) changes generator",
        "mrcore: note: map_values(lambda) changes ids",
        "mrcore: note: map(InClass.map) changes self.seen",
        "mrcore: note: Numbered.reduce changes ids",
    ]


def test_state_that_is_shared_or_meant_for_one_task_gets_no_note(shell):
    script = """
lines.map(scored).run(**options)
lines.filter(first_occurrences()).run(executor=mr.Local(2))
lines.map(lambda line: next(ids)).run(executor=mr.Local(1), split="8")
mr.run(InSelf, "in", **options)
print(len(list(mr.run(Emitted, "in", **options).read())))
"""
    out, notes = run(shell, HEAD + script)
    assert (int(out) > 12, notes) == (True, [])


COUNTERS = """
import mrcore as mr

class Job(mr.MapReduce):
    def map(self, line, ctx):
        import tally
        tally.lines += 1
        return ()

    def teardown(self, ctx):
        import tally
        ctx.counter("lines").add(tally.lines)
"""


@pytest.mark.parametrize(("reset", "is_noted"), [("", True), ("        tally.lines = 0\n", False)])
def test_a_counter_that_teardown_fills_from_a_changed_global_gets_a_note(shell, reset, is_noted):
    shell.write("in", b"a\n" * 10)
    shell.write("tally.py", b"lines = 0\n")
    shell.write("job.py", (COUNTERS + reset).encode())
    done = shell.run("run", "job.py", "in", "-j", "1", "--split", "8")
    assert done.err.count(b"Job.teardown() adds to a counter, and reads tally.lines") == len(done.err.splitlines())
    assert bool(done.err) == is_noted


SETTINGS = """
import dataclasses, functools, logging, re, time

@dataclasses.dataclass
class Limits:
    most: int = 100

class Config:
    step = 1

LEAST = 0
PATH = None
STOP = {"a", "b", "c", "d"}
WORD = re.compile("a")
LIMITS = Limits()
UNUSED = time.time_ns()
log = logging.getLogger(__name__)
memo = {}

@functools.cache
def path():
    return PATH

def keeps(number):
    memo[number] = path(), log, WORD, STOP
    return LEAST <= number <= LIMITS.most and number % Config.step == 0
"""
PROGRAM = """
import re, sys
import mrcore as mr
import settings

executor = mr.Cluster(sys.argv[1], token_file=sys.argv[2]) if sys.argv[1:] else mr.Local(2)
numbers = mr.from_items(range(10)).filter(lambda number: settings.keeps(number))
settings.keeps(0)
numbers.collect(executor)
print("unchanged", file=sys.stderr)
settings.LEAST = 7
settings.PATH = "secret"
settings.STOP.add("e")
settings.WORD = re.compile("b")
settings.LIMITS.most = 8
settings.Config.step = 2
numbers.collect(mr.Inline())
print("inline", file=sys.stderr)
numbers.collect(executor)
"""


def check_warnings(shell, *arguments):
    shell.write("settings.py", SETTINGS.encode())
    _, lines = run(shell, PROGRAM, *arguments)
    lines = [line for line in lines if "changes memo" not in line]
    assert lines[:2] == ["unchanged", "inline"]
    assert sorted(line.partition(" has another value in the workers")[0] for line in lines[2:]) == [
        f"mrcore: warning: settings.{name}" for name in ("Config.step", "LEAST", "LIMITS", "PATH", "STOP", "WORD")
    ]


def test_each_variable_that_the_program_changed_in_a_module_gets_one_warning(shell):
    check_warnings(shell)


@pytest.mark.slow
def test_a_cluster_warns_of_the_same_variables(shell, cluster, tmp_path):  # noqa: F811
    check_warnings(shell, cluster.server.addresses[0], str(tmp_path / "token"))


UNCHANGED = """
import collections, re

counts = collections.Counter()
STOP = {"the", "of", "and", "to", "in", "is", "it", "as"}
STOP_LIST = list(STOP)
STOP_PATTERN = re.compile("|".join(STOP))
"""
UNSEEN_CHANGE = """
import mrcore as mr
import tally

class Job(mr.MapReduce):
    def box(self):
        return tally.counts

    def map(self, line, ctx):
        self.box()[line] += len(tally.STOP_LIST) + bool(tally.STOP_PATTERN)

    def teardown(self, ctx):
        yield from tally.counts.items()

print(len(list(mr.run(Job, "in").read())))
"""


def test_a_change_by_a_task_and_the_order_of_a_set_get_no_warning(shell):
    shell.write("tally.py", UNCHANGED.encode())
    shell.env["PYTHONHASHSEED"] = "random"
    assert run(shell, UNSEEN_CHANGE) == ("3\n", [])


SILENT_TEARDOWN = """
import mrcore as mr

lines = []

class Job(mr.MapReduce):
    def map(self, line, ctx):
        lines.append(line)

    def teardown(self, ctx):
        {}
"""


@pytest.mark.parametrize(
    ("teardown", "is_noted"),
    [
        ("print(lines)", True),
        ("if len(lines) > 100: yield 1, 1", True),
        ("print(lines); lines.clear()", False),
        ("if ctx.phase == 'map': yield 1, len(lines)", False),
    ],
)
def test_a_teardown_that_reads_a_changed_global_and_emits_nothing_gets_a_note(shell, teardown, is_noted):
    shell.write("in", b"a\nb\n")
    shell.write("job.py", SILENT_TEARDOWN.format(teardown).encode())
    done = shell.run("run", "job.py", "in", "-j", "1")
    assert done.status == 0
    assert (b"Job.teardown() emitted no pairs, and reads lines" in done.err) == is_noted


def test_the_warning_also_explains_a_failure(shell):
    shell.write("settings.py", b"FACTOR = None\n")
    script = """
import mrcore as mr
import settings
settings.FACTOR = 2
mr.from_items([1]).map(lambda number: number * settings.FACTOR).collect()
"""
    _, lines = run(shell, script)
    assert lines[0].startswith("mrcore: warning: settings.FACTOR has another value") and "TypeError" in "".join(lines)


FRESH_MODULES = """
import os
import mrcore as mr
import repeats

def imports_late(number):
    import repeats
    return repeats.is_new(number)

numbers = mr.from_items(range(10))
print([numbers.filter(keep).size(mr.Local(1)) for keep in (repeats.is_new, imports_late) * 2])
print(len({pid for _ in range(3) for pid in numbers.map(lambda _: os.getpid()).collect(mr.Local(1))}))
"""
REPEATS = """
import multiprocessing
multiprocessing.set_start_method("spawn")  # fails if the module is imported twice in one process
seen = set()

def is_new(element):
    is_first = element not in seen
    seen.add(element)
    return is_first
"""


def test_each_job_has_fresh_modules_and_a_job_without_any_keeps_its_worker(shell):
    shell.write("repeats.py", REPEATS.encode())
    assert run(shell, FRESH_MODULES) == ("[10, 10, 10, 10]\n1\n", [])
