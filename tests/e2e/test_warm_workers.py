"""Programs that run several jobs: their worker processes are kept warm, and what they keep is never stale."""

import ast
import sys

import pytest

PROGRAM = """
import os, sys, threading, time
import mrcore as mr

LOCAL = mr.Local(2)

class Pids(mr.MapReduce):
    def map(self, record, ctx):  # waits for the other process, so that both have a part
        open(f"met/{os.getpid()}", "w").close()
        end = time.monotonic() + 20
        while len(os.listdir("met")) < 2 and time.monotonic() < end:
            time.sleep(0.002)
        yield os.getpid(), 1

class Words(mr.MapReduce):
    combine = mr.Sum()
    def map(self, record, ctx):
        for word in record.split():
            yield word, 1

def pids():
    for name in os.listdir("met"):
        os.unlink(f"met/{name}")
    return {pid for pid, _ in mr.run(Pids, "two", executor=LOCAL, split=2, speculation="off").read()}

def once(function):
    return next(iter(mr.read_text("one").map(function).collect(LOCAL)))

if __name__ == "__main__":
    {body}
"""


@pytest.fixture
def program(shell):
    shell.write("in", b"".join(b"%d\n" % number for number in range(3000)))
    shell.write("one", b"one\n")
    shell.write("two", b"1\n2\n")
    (shell.folder / "met").mkdir()
    # From 3.12 on Python warns of each fork beside a thread, and one of ours minds the workers.
    shell.env["PYTHONWARNINGS"] = "ignore:This process:DeprecationWarning"
    shell.command = [sys.executable, "program.py"]

    def run(body):
        lines = "\n    ".join(body.strip("\n").split("\n"))
        shell.write("program.py", PROGRAM.replace("{body}", lines).encode())
        done = shell.run()
        assert (done.status, done.err) == (0, b""), done
        assert shell.gone()
        return [ast.literal_eval(line) for line in done.out.decode().splitlines()]

    return run


def test_a_second_job_has_the_same_processes(program):
    first, second, of_words = program("""
print(pids())
print(pids())
mr.read_text("in").words().count().collect(LOCAL)
print(pids())
""")
    assert len(first) == 2
    assert first == second == of_words


@pytest.mark.slow
def test_a_failed_job_leaves_its_workers_reusable(program):
    (error,), result = program("""
def fail(line):
    raise ValueError("mine")
try:
    once(fail)
except mr.UserCodeError as error:
    print([str(error)])
print(sum(count for _, count in mr.run(Words, "in", executor=LOCAL, split="5K").read()))
""")
    assert "ValueError: mine" in error
    assert result == 3000


@pytest.mark.slow
def test_two_threads_can_run_jobs_concurrently(program):
    results = program("""
found = {}
def work(number):
    found[number] = sorted(mr.run(Words, "in", executor=LOCAL, split="5K").read())
threads = [threading.Thread(target=work, args=(number,)) for number in range(2)]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
print([len(pairs) for pairs in found.values()] == [3000] * 2 or found)
print(found[0] == found[1])
""")
    assert results == [True, True]


@pytest.mark.slow
def test_a_module_edited_between_jobs_is_reloaded(program, shell):
    shell.write("mine.py", b"def answer(line):\n    return 1\n")
    assert program("""
import importlib
import mine
print(once(mine.answer))
open("mine.py", "w").write("def answer(line):\\n    return 22\\n")
print(once(mine.answer))
""") == [1, 22]


@pytest.mark.slow
def test_a_later_job_sees_a_changed_directory_and_environment(program, shell):
    (shell.folder / "deeper").mkdir()
    shell.write("deeper/one", b"two\n")
    here = str(shell.folder)
    assert program("""
def where(line):
    return (line, os.getcwd(), os.environ.get("MINE"))
print(once(where))
os.chdir("deeper")
print(once(where))
os.environ["MINE"] = "new"
print(once(where))
del os.environ["MINE"]
print(once(where))
""") == [(b"one", here, None), *((b"two", here + "/deeper", mine) for mine in (None, "new", None))]


@pytest.mark.slow
def test_a_job_after_a_fork_has_processes_of_its_own(program):
    first, forked, again = program("""
print(pids())
sys.stdout.flush()
child = os.fork()
if child == 0:
    print(pids())
    sys.stdout.flush()
    os._exit(0)
os.waitpid(child, 0)
print(pids())
""")
    assert first == again
    assert not first & forked


@pytest.mark.slow
def test_processes_that_died_between_two_jobs_are_replaced(program):
    first, second = program("""
import signal
first = pids()
print(first)
for pid in first:
    os.kill(pid, signal.SIGKILL)
print(pids())
""")
    assert len(second) == 2
    assert not first & second


@pytest.mark.slow
def test_a_module_edit_takes_effect_with_many_warm_workers(program, shell):
    """More of them than a task has attempts."""
    shell.write("mine.py", b"def answer(line):\n    return 1\n")
    assert program("""
import mine
def many():
    answers = mr.from_items(list(range(40))).map(mine.answer).map(lambda one: (one, mine.answer(one)))
    return set(answers.collect(mr.Local(workers=5)))
print(many())
open("mine.py", "w").write("def answer(line):\\n    return 22\\n")
print(many())
""") == [{(1, 1)}, {(22, 22)}]


@pytest.mark.slow
def test_threads_and_variables_of_functions_do_not_leak_into_the_next_job(program):
    assert program("""
def leave(line):
    threading.Thread(target=time.sleep, args=(60,), daemon=True).start()
    os.environ["LEFT"] = "here"
    return 0
def found(line):
    return threading.active_count(), os.environ.get("LEFT")
before = once(found)
once(leave)
print([before == once(found), before[1]])
""") == [[True, None]]


@pytest.mark.slow
def test_umask_signal_handlers_and_priority_do_not_leak_into_the_next_job(program):
    assert program("""
import resource, signal
def state():
    umask = os.umask(0o22)
    os.umask(umask)
    return umask, str(signal.getsignal(signal.SIGUSR1)), os.getpriority(os.PRIO_PROCESS, 0)
def leave(line):
    os.umask(0o111)
    signal.signal(signal.SIGUSR1, signal.SIG_IGN)
    os.nice(3)
    return 0
def found(line):
    return state()
before = once(found)
once(leave)
print([before == once(found), before == state()])
""") == [[True, True]]


@pytest.mark.slow
def test_a_worker_that_has_loaded_pyarrow_without_numpy_does_not_become_the_template(program, shell):
    shell.write("mine.py", b"def answer(line):\n    return 1\n")
    assert program("""
import mine
threading.Thread(target=threading.Event().wait, daemon=True).start()  # so that workers are spawned, not forked
mr.read_text("in").words().count().write_tsv("counts/", executor=mr.Local(workers=1))
mr.read_text("in").write_parquet("table/", executor=mr.Local(workers=1))
print(once(mine.answer))
print(once(mine.answer))
""") == [1, 1]
