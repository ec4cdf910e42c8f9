"""The thread that minds processes: warm ones are taken again, but only where they suit."""

import contextlib
import errno
import importlib
import os
import queue
import signal
import socket
import subprocess
import sys
import time

import msgspec
import pytest
from each import each

from mrcore import resources
from mrcore.engine.operators.row_spec import Grouping, RowAggregate
from mrcore.engine.rows.row_sampling import RowKeys, plan_row_splitters
from mrcore.engine.spec import RowSource
from mrcore.errors import InputError
from mrcore.executors.attach import Attach
from mrcore.executors.local import pool as module
from mrcore.executors.local.pool import ProcessEnvironment, WorkerPool, worker_pool
from mrcore.executors.questions import Question, decode_answer
from mrcore.executors.worker_process import WorkerProcess, environment
from mrcore.formats.row_form import Column, Parquet
from mrcore.kernels.values.columns import encode_key
from mrcore.net.event_loop import EventLoop

HERE = ProcessEnvironment({"A": "1"}, None)


@pytest.fixture
def pool():
    made = WorkerPool(EventLoop())
    yield made
    made.loop.close()
    assert not made.loop._thread.is_alive()


def on(pool, call):
    """Does it on the thread; what it answers."""
    answers = queue.SimpleQueue()
    pool.loop.soon(lambda: answers.put(call()))
    return answers.get(timeout=10)


def give_and_take(pool, given, wanted, *, fresh=False):
    """Whether a process that was given back is taken again."""
    process = on(pool, lambda: pool.take(given, fresh=True))
    on(pool, lambda: pool.give(process, given, reusable=True))
    taken = on(pool, lambda: pool.take(wanted, fresh=fresh))
    same = taken is process
    on(pool, taken.close)
    return same


@each(
    ("given", "wanted", "suits"),
    [
        (HERE, HERE, True),
        (HERE, ProcessEnvironment({"A": "1"}, (b"/p",)), True),
        (HERE, ProcessEnvironment({"A": "2"}, None), False),
        (ProcessEnvironment({"A": "1"}, (b"/p",)), ProcessEnvironment({"A": "1"}, (b"/p",)), True),
        (ProcessEnvironment({"A": "1"}, (b"/p",)), ProcessEnvironment({"A": "1"}, (b"/q",)), False),
        (ProcessEnvironment({"A": "1"}, (b"/p",)), HERE, False),
    ],
)
def test_a_warm_process_is_reused_if_its_environment_matches(pool, given, wanted, suits):
    assert given.matches(wanted) == suits
    assert give_and_take(pool, given, wanted) == suits


def test_processes_of_another_environment_do_not_pile_up(pool):
    old = on(pool, lambda: pool.take(HERE, fresh=True))
    on(pool, lambda: pool.give(old, HERE, reusable=True))
    new = on(pool, lambda: pool.take(ProcessEnvironment({"A": "2"}, None), fresh=False))
    assert gone(old.pid)
    on(pool, new.close)


def test_a_fresh_process_is_a_new_one(pool):
    assert not give_and_take(pool, HERE, HERE, fresh=True)


def test_a_warm_process_that_died_is_not_taken(pool):
    process = on(pool, lambda: pool.take(HERE, fresh=True))
    on(pool, lambda: pool.give(process, HERE, reusable=True))
    os.kill(process.pid, signal.SIGKILL)
    while resources.process_state(process.pid) not in ("Z", ""):
        time.sleep(0.01)
    other = on(pool, lambda: pool.take(HERE, fresh=False))
    assert other is not process
    on(pool, other.close)


def gone(pid, seconds=5):
    end = time.monotonic() + seconds
    while os.path.exists(f"/proc/{pid}") and time.monotonic() < end:
        time.sleep(0.01)
    return not os.path.exists(f"/proc/{pid}")


def test_a_warm_process_is_let_go_after_a_while(pool, monkeypatch):
    monkeypatch.setattr(module, "IDLE_S", 0.05)
    process = on(pool, lambda: pool.take(HERE, fresh=True))
    on(pool, lambda: pool.give(process, HERE, reusable=True))
    assert gone(process.pid)


def test_a_process_that_is_not_reusable_exits_at_once(pool):
    process = on(pool, lambda: pool.take(HERE, fresh=True))
    on(pool, lambda: pool.give(process, HERE, reusable=False))
    assert gone(process.pid)


def test_closing_ends_all_warm_processes(pool):
    process = on(pool, lambda: pool.take(HERE, fresh=True))
    on(pool, lambda: pool.give(process, HERE, reusable=True))
    pool.loop.close()
    pool.loop.close()
    assert gone(process.pid)


def test_a_process_that_just_ended_a_job_answers_questions(pool, tmp_path):
    pytest.importorskip("pyarrow")
    folder = os.fsencode(tmp_path)
    answers = queue.SimpleQueue()
    process = on(pool, WorkerProcess)
    question = Question(Parquet(), ((folder + b"/none.parquet", 1, None),))

    def ask_at_once():
        process.attach(Attach(folder, folder, b"t" * 32, "w1", 1, 1 << 20, None, 1, b"", b""))  # of a job that is over
        pool.give(process, ProcessEnvironment(environment(), None), reusable=True)
        pool.ask(question, answers.put, may_start=True)

    on(pool, ask_at_once)
    with pytest.raises(InputError, match="none"):
        decode_answer(answers.get(timeout=30))


def inheritable(pid):
    """What the descriptors of a process lead to that a program would inherit, beside the standard three."""
    found = set()
    for fd in os.listdir(f"/proc/{pid}/fd"):
        with contextlib.suppress(FileNotFoundError), open(f"/proc/{pid}/fdinfo/{fd}") as info:
            flags = next(int(line.split()[1], 8) for line in info if line.startswith("flags:"))
            if int(fd) > 2 and not flags & os.O_CLOEXEC:
                found.add(os.readlink(f"/proc/{pid}/fd/{fd}"))
    return found


def test_a_process_that_looks_at_files_makes_clones_of_itself(pool, tmp_path):
    """Each is a child of this process, answers for itself, and stays when another one is killed."""
    parquet = pytest.importorskip("pyarrow.parquet")
    parquet.write_table(importlib.import_module("pyarrow").table({"n": [1, 2]}), tmp_path / "n.parquet")
    question = Question(Parquet(), ((os.fsencode(tmp_path / "n.parquet"), 1, None),))
    answers = queue.SimpleQueue()

    def ask(processes):
        on(pool, lambda: pool.ask(question, answers.put, may_start=True))
        found = decode_answer(answers.get(timeout=30)).columns
        on(pool, lambda: pool.prepare(processes, None))
        return [column.name for column in found]

    assert ask(3) == ["n"]
    here = ProcessEnvironment(environment(), None)
    first, second, third = [on(pool, lambda: pool.take(here, fresh=False)) for _ in range(3)]
    on(pool, first.close)
    on(pool, lambda: pool.give(second, here, reusable=True))
    assert ask(2) == ["n"]  # a clone makes one
    taken = [on(pool, lambda: pool.take(here, fresh=False)) for _ in range(2)]
    assert second in taken
    for one in (third, *taken):
        assert one.is_alive() and resources.children(one.pid) == []
        assert resources.children(os.getpid()).count(one.pid) == 1
        assert resources.processes_with(f"MRCORE_WORKER={one._channel.mark}") == [one.pid]
        assert inheritable(one.pid) <= inheritable(os.getpid()), "programs of users' functions would get them"
        on(pool, one.close)
        assert gone(one.pid)


def test_an_idle_process_finds_keys_that_divide_the_others(pool, tmp_path):
    arrow = pytest.importorskip("pyarrow")
    parquet = importlib.import_module("pyarrow.parquet")
    path = tmp_path / "n.parquet"
    parquet.write_table(arrow.table({"n": list(range(3000))}), path, row_group_size=300)
    columns = (Column("n", "int"),)
    rows = RowSource((), Parquet(), columns)
    grouping = Grouping(columns, ("n",), (RowAggregate("count", "count"),))
    wanted = RowKeys(((os.fsencode(path), path.stat().st_size, False, None, "", ""),), 3, rows, grouping)
    question = Question(keys=msgspec.msgpack.encode(wanted))
    answers = queue.SimpleQueue()
    on(pool, lambda: pool.ask(question, answers.put, may_start=False))
    assert answers.get(timeout=30) == b"", "none is started for this"
    on(pool, lambda: pool.give(WorkerProcess(), ProcessEnvironment(environment(), None), reusable=True))
    on(pool, lambda: pool.ask(question, answers.put, may_start=False))
    found = decode_answer(answers.get(timeout=30)).keys
    assert found == plan_row_splitters(wanted) == (encode_key([800]), encode_key([1900])), "of every other row group"


def test_a_question_that_cannot_be_sent_has_no_answer(pool, monkeypatch):
    def refuse(*_):
        raise OSError(errno.ETOOMANYREFS, "too many references")

    monkeypatch.setattr(socket, "send_fds", refuse)
    answers = queue.SimpleQueue()
    on(pool, lambda: pool.ask(Question(Parquet()), answers.put, may_start=True))
    assert answers.get(timeout=30) == b""


@pytest.mark.parametrize("after_s", [0.1, 0.15, 0.2])
def test_clones_that_are_being_made_end_with_the_pool(after_s):
    pool = WorkerPool(EventLoop())
    before = set(resources.children(os.getpid()))
    on(pool, lambda: pool.prepare(20, None))
    time.sleep(after_s)
    pool.loop.close()
    left = set(resources.children(os.getpid())) - before
    assert [pid for pid in left if resources.process_state(pid) not in ("Z", "")] == []


@pytest.mark.slow
def test_clones_end_with_their_parent(tmp_path):
    parquet = pytest.importorskip("pyarrow.parquet")
    rows = {"n": list(range(1 << 20))}
    parquet.write_table(importlib.import_module("pyarrow").table(rows), tmp_path / "n.parquet", row_group_size=1 << 17)
    program = (
        "import sys, time, mrcore as mr\n"
        "from mrcore import resources\n"
        "total = mr.read_parquet(sys.argv[1]).agg(n=mr.sum('n'))\n"
        "total.write_csv('sum.csv', executor=mr.Local(2), split='1MiB')\n"
        "print(*resources.children(__import__('os').getpid()), flush=True)\n"
        "time.sleep(60)\n"
    )
    process = subprocess.Popen(
        [sys.executable, "-P", "-c", program, tmp_path / "n.parquet"], stdout=subprocess.PIPE, text=True, cwd=tmp_path
    )
    workers = [int(pid) for pid in process.stdout.readline().split()]
    process.kill()
    process.communicate()
    assert len(workers) == 3, "the template and its two clones"
    assert all(map(gone, workers))


def test_loop_clients_are_called_after_each_round_and_on_timeout(pool):
    class Client:
        timeout_s = 0.01

        def __init__(self):
            self.calls = queue.SimpleQueue()

        def work(self, now_ns):
            self.calls.put(now_ns)

    client = Client()
    on(pool, lambda: pool.loop.add(client))
    times = [client.calls.get(timeout=5) for _ in range(3)]
    assert times == sorted(times)
    on(pool, lambda: pool.loop.remove(client))


def test_a_program_has_one_pool_and_a_fork_gets_its_own():
    assert worker_pool() is worker_pool()
    read, write = os.pipe()
    pid = os.fork()
    if not pid:
        os.write(write, b"%d" % (worker_pool().loop.pid == os.getpid()))
        os._exit(0)
    os.close(write)
    assert os.read(read, 9) == b"1"
    os.close(read)
    assert os.waitpid(pid, 0)[1] == 0
