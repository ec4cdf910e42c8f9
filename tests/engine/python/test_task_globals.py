"""What a job counts in its globals and emits in ``teardown`` is emitted once, and a model is still loaded once."""

import subprocess
import sys

import pytest

JOB = """
import array, collections, functools, os
import numpy as np
import mrcore as mr
import imported

words = collections.Counter()
lines = 0
histogram = np.zeros(2, int)
packed = array.array("q", [0])
cells = {number: [0] for number in range(2000)}
reduced = []

@functools.cache
def cached():
    return [0]

class Job(mr.MapReduce):
    encoding = "utf-8"
    seen = 0

    def map(self, line, ctx):
        global lines
        words.update(line.split())
        lines += 1
        Job.seen += 1
        for counter in (histogram, packed, cells[1999], cached(), imported.counter):
            counter[0] += 1
        if line == "bad":
            raise ValueError(line)
        return ()

    def reduce(self, key, values, ctx):
        reduced.append(key)
        yield key, sum(values)

    def teardown(self, ctx):
        if ctx.phase == "reduce":
            return [("reduced", len(reduced))]
        counts = [lines, Job.seen, int(histogram[0]), packed[0], cells[1999][0], cached()[0], imported.counter[0]]
        return [*words.items(), *((f"count {index}", count) for index, count in enumerate(counts))]

if __name__ == "__main__":
    import sys
    executor = mr.Local(int(sys.argv[1])) if int(sys.argv[1]) else mr.Inline()
    for pair in mr.run(Job, "in", executor=executor, split="4KiB", reducers=3, skip_bad=1).read():
        print(*pair, sep="\\t")
"""
MODEL = """
import functools, os
import mrcore as mr

@functools.cache
def model():
    with open("loads", "a") as file:
        print(os.getpid(), file=file)

class Job(mr.MapReduce):
    def setup(self, ctx):
        model()

    def map(self, line, ctx):
        yield line, 1

    def reduce(self, key, values, ctx):
        yield key, sum(values)

    def teardown(self, ctx):
        yield from ()

mr.run(Job, "in", executor=mr.Local(1), split="4KiB", reducers=3)
"""
COMBINER = """
import mrcore as mr

keys = []

class Job(mr.MapReduce):
    def map(self, line, ctx):
        yield line, 1

    def reduce(self, key, values, ctx):
        keys.append(key)
        yield key, sum(values)

    combine = reduce

    def teardown(self, ctx):
        if ctx.phase == "reduce":
            yield b"keys", len(keys)
"""


@pytest.fixture
def folder(shell):
    shell.write("in", b"red green red\n" * 700 + b"bad\n" + b"red green red\n" * 300)
    shell.write("imported.py", b"counter = [0]\n")
    return shell


def run_script(shell, *arguments):
    return subprocess.run([sys.executable, "job.py", *arguments], cwd=shell.folder, capture_output=True, check=True)


@pytest.mark.sampled(2)
@pytest.mark.parametrize(("is_script", "workers"), [(True, "0"), (True, "2"), (False, "0"), (False, "1")])
def test_counts_are_emitted_once_although_a_task_is_retried(folder, is_script, workers):
    folder.write("job.py", JOB.encode())
    if is_script:
        out = run_script(folder, workers).stdout
    else:
        options = ["--split", "4KiB", "--reducers", "3", "--skip-bad", "1"]
        out = folder.run("run", "job.py", "in", "-j", workers, *options).out
    totals = {}
    for line in out.decode().splitlines():
        key, count = line.split("\t")
        totals[key] = totals.get(key, 0) + int(count)
    assert totals == {"red": 2000, "green": 1000, "reduced": 9, **{f"count {index}": 1000 for index in range(7)}}


def test_a_model_is_loaded_once_if_teardown_gives_nothing(folder):
    folder.write("job.py", MODEL.encode())
    run_script(folder)
    with open(f"{folder.folder}/loads") as loads:
        assert len(loads.readlines()) == 1


def test_the_counts_of_a_combiner_do_not_reach_the_teardown_of_a_reduce_task(folder):
    folder.write("job.py", COMBINER.encode())
    assert b"keys\t2\n" in folder.run("run", "job.py", "in", "-j", "0", "--split", "4KiB", "--reducers", "1").out


SETUP_ONCE = """
import os

is_ready = False

def prepare():
    global is_ready
    if not is_ready:
        os.mkdir(f"scratch-{os.getpid()}")
        is_ready = True
"""
COUNTS_IN_SELF = """
import sys
import mrcore as mr
import imported

class Job(mr.MapReduce):
    combine = mr.Sum()

    def setup(self, ctx):
        self.lines = 0

    def map(self, line, ctx):
        imported.prepare()
        self.lines += 1
        return ()

    def teardown(self, ctx):
        if self.lines:
            yield "lines", self.lines

executor = mr.Local(1) if sys.argv[1] == "1" else mr.Inline()
print(dict(mr.run(Job, "in", executor=executor, split="4KiB").read()))
"""


@pytest.mark.parametrize("workers", ["0", "1"])
def test_the_setup_of_an_imported_module_is_not_repeated_for_counts_in_self(folder, workers):
    folder.write("imported.py", SETUP_ONCE.encode())
    folder.write("job.py", COUNTS_IN_SELF.encode())
    assert run_script(folder, workers).stdout == b"{'lines': 1001}\n"


COUNTERS = """
import functools, sys
import mrcore as mr

lines = 0

@functools.cache
def model():
    with open("loads", "a") as file:
        print("loaded", file=file)

class InGlobal(mr.MapReduce):
    def map(self, line, ctx):
        global lines
        lines += 1
        return ()

    def teardown(self, ctx):
        ctx.counter("lines").add(lines)

class InSelf(mr.MapReduce):
    def setup(self, ctx):
        model()
        self.lines = 0

    def map(self, line, ctx):
        self.lines += 1
        return ()

    def teardown(self, ctx):
        ctx.counter("lines").add(self.lines)

executor = mr.Local(1) if sys.argv[1] == "1" else mr.Inline()
print(*[mr.run(job, "in", executor=executor, split="4KiB").counters["lines"] for job in (InGlobal, InSelf)])
"""


@pytest.mark.parametrize("workers", ["0", "1"])
def test_a_global_reaches_a_counter_once_and_counts_in_self_keep_the_model(folder, workers):
    folder.write("job.py", COUNTERS.encode())
    assert run_script(folder, workers).stdout == b"1001 1001\n"
    with open(f"{folder.folder}/loads") as loads:
        assert loads.read() == "loaded\n"


JOB_FILE = """
import collections, functools, sqlite3
import mrcore as mr

{state}

class Job(mr.MapReduce):
    encoding = "utf-8"
    combine = mr.Sum()

    def setup(self, ctx):
        self.counts = {counts}
        self.stop_words = {stop_words}

    def map(self, line, ctx):
        for word in line.split():
            if word not in self.stop_words:
                self.add(word)
        return ()

    def add(self, word):
        self.table()[word] = self.table().get(word, 0) + 1

    def table(self):
        return {table}

    def pairs(self):
        return self.table().items()

    def __iter__(self):
        return iter(self.pairs())

    def teardown(self, ctx):
        return {emitted}
"""
USUAL_PARTS = {"counts": "{}", "stop_words": "['green', 'bad']", "table": "self.counts", "emitted": "self.pairs()"}
READ_ONCE = """
source = open("stop")
words = None

def stop_words():
    global words
    if words is None:
        words = source.read().split()
    return words
"""
CREATED_ONCE = """
database = sqlite3.connect(":memory:")

@functools.cache
def stop_words():
    database.execute("create table stop as select 'green' union select 'bad'")
    return [word for (word,) in database.execute("select * from stop")]
"""
MADE_ON_FIRST_USE = """
shared = None

def counts():
    global shared
    shared = {} if shared is None else shared
    return shared
"""
REGISTERED_ONCE = """
import imported

def stop_words():
    import plugin
    return ["green", "bad"]
"""
OPENED_AGAIN = """
database = sqlite3.connect(":memory:")

def stop_words():
    global database
    database = database or sqlite3.connect(":memory:")
    return [word for (word,) in database.execute("select 'green' union select 'bad'")]

def closing(pairs):
    global database
    database.close()
    database = None
    return pairs
"""
PROXY = """
class Proxy:
    __module__ = property(lambda self: "elsewhere")

proxy = Proxy()
"""
JOB_FILES = {
    "a registry that an import fills": {
        "state": REGISTERED_ONCE,
        "stop_words": "stop_words()",
        "emitted": "imported.steps[0](self.pairs())",
    },
    "a connection that teardown closes": {
        "state": OPENED_AGAIN,
        "stop_words": "stop_words()",
        "emitted": "closing(self.pairs())",
    },
    "a cached function in teardown": {
        "state": READ_ONCE + "lower = functools.cache(lambda word: word.lower())",
        "stop_words": "stop_words()",
        "emitted": "[(lower(word), count) for word, count in self.pairs()]",
    },
    "a proxy": {"state": PROXY, "emitted": "proxy and self.pairs()"},
    "a cached value of the import": {"state": "get = functools.cache(lambda: {})\nget()", "table": "get()"},
    "a method of a global": {"state": "shared = {}\nitems = shared.items", "counts": "shared", "emitted": "items()"},
    "a job that is iterated": {"state": "shared = {}", "table": "shared", "emitted": "list(self)"},
    "a method by its name": {"state": "shared = {}", "table": "shared", "emitted": "getattr(self, 'pairs')()"},
    "a file that is read once": {"state": READ_ONCE, "stop_words": "stop_words()"},
    "a table that is created once": {"state": CREATED_ONCE, "stop_words": "stop_words()"},
    "a global behind two methods": {"state": "shared = {}", "table": "shared"},
    "a global in self": {"state": "shared = {}", "counts": "shared"},
    "a global inside a value of self": {"state": "shared = {}", "counts": "[shared]", "table": "self.counts[0]"},
    "a new global in self": {"state": MADE_ON_FIRST_USE, "counts": "counts()"},
    "a cached value in self": {"state": "counts = functools.lru_cache(1)(lambda: {})", "counts": "counts()"},
    "a UserDict": {"state": "shared = collections.UserDict()", "table": "shared"},
    "a ChainMap": {"state": "shared = collections.ChainMap()", "table": "shared"},
}


@pytest.mark.sampled(3)
@pytest.mark.parametrize("case", JOB_FILES)
def test_the_file_of_a_job_is_reset_only_if_teardown_reads_its_changed_state(folder, case):
    folder.write("job.py", JOB_FILE.format(**USUAL_PARTS | JOB_FILES[case]).encode())
    folder.write("imported.py", b"steps = []\n")
    folder.write("plugin.py", b"import imported\nimported.steps.append(list)\n")
    folder.write("stop", b"green bad\n")
    assert folder.run("run", "job.py", "in", "-j", "1", "--split", "4KiB").out == b"red\t2000\n"


@pytest.mark.parametrize("executor", ["Inline()", "Local(1)"])
def test_all_methods_of_a_script_have_the_same_globals(folder, executor):
    parts = USUAL_PARTS | {"state": "shared = {}", "table": "shared", "emitted": "shared.items()"}
    run = f"print(list(mr.run(Job, 'in', executor=mr.{executor}, split='4KiB').read()), shared)"
    folder.write("job.py", (JOB_FILE.format(**parts) + run).encode())
    assert run_script(folder).stdout == b"[('red', 2000)] {}\n"


SIDE_FILES = """
import mrcore as mr

saved = 0

class Job(mr.MapReduce):
    def map(self, line, ctx):
        return ()

    def teardown(self, ctx):
        global saved
        saved += 1
        open(f"side-{saved}", "x").close()
        ctx.counter("files").add(1)
"""


def test_a_counter_alone_does_not_reset_the_file_of_a_job(folder):
    folder.write("job.py", SIDE_FILES.encode())
    folder.run("run", "job.py", "in", "-j", "1", "--split", "4KiB")
    assert (folder.folder / "side-4").exists()
