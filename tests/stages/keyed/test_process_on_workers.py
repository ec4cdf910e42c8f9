"""How the workers of a batch job load and run a ``KeyedProcess``."""

import sys

import pytest

from mrcore.distributed.sent_modules import SentModule
from tests.distributed.small_cluster import SmallCluster

MODULE = b"""
import mrcore as mr

class OwnFile(mr.KeyedProcess):
    def on_row(self, key, row, ctx):
        yield {"answer": __file__}

class Greedy(mr.KeyedProcess):
    def on_row(self, key, row, ctx):
        yield {"answer": str(len(bytes(1 << 30)))}
"""
PROGRAM = """
import mrcore as mr
import answers

events = mr.read_csv("events.csv").with_time("ts").group_by("user")
(row,) = events.process(answers.{name}(), schema="answer string").collect({executor})
print(row["answer"])
"""
SCRIPT_WITH_GLOBAL = b"""
import mrcore as mr
from mrcore.stages.keyed import driver

driver.PARTITION_BYTES = 1
driver.PARTITIONS_MAX = 3
seen_keys = []

class FirstOfTask(mr.KeyedProcess):
    def on_row(self, key, row, ctx):
        if not seen_keys:
            yield {"user": row["user"]}
        seen_keys.append(key)

events = mr.read_csv("events.csv").with_time("ts").group_by("user")
firsts = events.process(FirstOfTask(), schema="user int")
print(*[len(firsts.collect(executor)) for executor in (mr.Local(1), mr.Local(2))])
"""


@pytest.fixture
def run_process(shell):
    shell.write("answers.py", MODULE)
    shell.write("events.csv", b"ts,user\n2026-03-01T08:00:00,ann\n")
    shell.command = [sys.executable, "program.py"]

    def run(name, executor):
        shell.write("program.py", PROGRAM.format(name=name, executor=executor).encode())
        return shell.run()

    return run


def test_a_worker_on_another_machine_gets_the_module_of_the_class(run_process, tmp_path_factory, monkeypatch):
    monkeypatch.setattr(SentModule, "is_here", False)
    folder = tmp_path_factory.mktemp("cluster")
    cluster = SmallCluster(str(folder))
    try:
        executor = f"mr.Cluster({cluster.server.addresses[0]!r}, token_file={str(folder / 'token')!r})"
        done = run_process("OwnFile", executor)
    finally:
        cluster.close()
    assert done.status == 0, done
    assert done.out.startswith(bytes(folder))


def test_the_class_may_exceed_the_declared_memory_as_in_0_11(run_process):
    done = run_process("Greedy", "mr.Local(1, resources={'memory': '64MiB'})")
    assert (done.status, done.out) == (0, b"%d\n" % (1 << 30)), done


def test_each_task_starts_with_the_globals_of_the_script(shell):
    shell.write("events.csv", b"ts,user\n" + b"".join(b"2026-03-01T08:00:00,%d\n" % user for user in range(40)))
    shell.write("program.py", SCRIPT_WITH_GLOBAL)
    shell.command = [sys.executable, "program.py"]
    done = shell.run()
    assert (done.status, done.out) == (0, b"3 3\n"), done
