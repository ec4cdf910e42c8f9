"""Modules beside JOB.py that are called as Python's: the user's files have them, and nobody else."""

import pytest

JOB = b"""
import mrcore as mr
import queue, statistics, email.sub, json
from email import sub
from statistics import R, Y
class Job(mr.MapReduce):
    def map(self, record, ctx):
        import queue as again
        yield record, (again.jobs, isinstance(queue.Q(), R), email.sub.Y, sub.Y + Y, queue.Q(), json.dumps([1]))
    def reduce(self, key, values, ctx):
        for value in values:
            yield key, (*value[:4], type(value[4]) is queue.Q, value[5])
"""


@pytest.mark.parametrize("workers", ["0", "1"])
def test_modules_beside_a_job_file_shadow_standard_modules(shell, workers):
    (shell.folder / "email").mkdir()
    for name, text in {
        "job.py": JOB,
        "in": b"a\n",
        "queue.py": b"jobs = [1]\nclass Q:\n    pass\n",
        "email/sub.py": b"Y = 5\n",
        "email/__init__.py": b"from email.sub import Y\n",
        "statistics.py": b"import queue\nfrom email import Y\nR = queue.Q\n",
    }.items():
        shell.write(name, text)
    done = shell.run("run", "job.py", "in", "-j", workers)
    assert (done.status, done.err, done.out) == (0, b"", b"a\t([1], True, 5, 10, True, '[1]')\n")


@pytest.mark.parametrize("workers", ["0", "1"])
def test_unimported_files_beside_a_job_are_harmless(shell, workers):
    """Whatever mrcore and the libraries that it needs import later, they have theirs."""
    names = ("queue", "uuid", "typing", "types", "random", "string", "traceback", "linecache", "tokenize", "pickle",
             "logging", "socket", "selectors", "tempfile", "numpy", "msgspec", "cloudpickle", "lz4", "xxhash", "mrcore",
             "dataclasses", "enum", "weakref", "copyreg", "secrets", "ast", "inspect", "platform", "json")  # fmt: skip
    for name in names:
        shell.write(f"{name}.py", b"1 / 0\n")
    shell.write(
        "job.py",
        b"import mrcore as mr\ndef job(inputs):\n"
        b"    pairs = mr.read_text(inputs).map(lambda line: (line, {1})).group_by_key()\n"
        b"    return pairs.map(lambda group: (group[0], list(group[1])))\n",
    )
    shell.write("in", b"a\n")
    done = shell.run("run", "job.py:job", "in", "-j", workers, "-o", "out")
    assert (done.status, done.err) == (0, b"")


def test_a_job_file_may_have_the_name_of_a_standard_module(shell):
    shell.write(
        "random.py",
        b"import random as itself, mrcore as mr\nclass Job(mr.MapReduce):\n"
        b"    def map(self, record, ctx):\n        yield record, type(self).__module__\n",
    )
    shell.write("in", b"a\n")
    shell.write("program.py", b"")
    for workers in ("0", "1"):
        assert shell.run("run", "random.py", "in", "-j", workers).out == b"a\tjob_file_random\n"


def test_logging_that_the_job_file_sets_up_holds_in_workers(shell):
    shell.write(
        "job.py",
        b"""
import logging
import mrcore as mr
logging.basicConfig(level=logging.INFO, format="%(levelname)s|%(name)s|%(message)s")
handler = logging.FileHandler("mine.log")
logging.getLogger("apart").addHandler(handler)
class Job(mr.MapReduce):
    def map(self, record, ctx):
        logging.info("saw %s", record)
        logging.getLogger("apart").warning("too")
        yield record, 1
    def reduce(self, key, values, ctx):
        logging.getLogger("reduces").debug("not said")
        logging.getLogger("reduces").error("said")
        yield key, 1
""",
    )
    shell.write("in", b"a\n")
    assert shell.run("run", "job.py", "in", "-j", "1").status == 0
    logged = shell.run("jobs", "logs", "last").out
    assert [
        logged.count(line)
        for line in (b"INFO|root|saw b'a'\n", b"WARNING|apart|too\n", b"ERROR|reduces|said\n", b"not said")
    ] == [1, 1, 1, 0]
    assert (shell.folder / "mine.log").read_text() == "too\n"


def test_the_import_function_of_a_job_takes_keywords(shell):
    shell.write("queue.py", b"jobs = [1]\n")
    shell.write(
        "job.py",
        b"import mrcore as mr\n"
        b"own = __import__('queue', globals=globals(), locals={}, fromlist=['jobs'], level=0)\n"
        b"standard = __import__(name='json', globals=globals(), locals={})\n"
        b"assert standard.dumps(own.jobs) == '[1]'\n"
        b"def job(inputs):\n    return mr.read_text(inputs).words().count()\n",
    )
    done = shell.run("run", "job.py:job", shell.write("in", b"a\n"), "-j", "0")
    assert (done.status, done.err, done.out) == (0, b"", b"a\t1\n")
