"""Limits of what functions may take and break: memory as it was said, descriptors, connections, logs."""

import json
import os
import sys
from types import MappingProxyType

import cloudpickle
import pytest

import mrcore as mr

cloudpickle.register_pickle_by_value(sys.modules[__name__])  # workers need not find these tests
MIB = 1 << 20


def hold(size):
    return len(bytearray(size))


@pytest.mark.sampled(2)
@pytest.mark.parametrize("job_memory", [None, "1GiB"])
def test_a_task_gets_the_memory_that_it_says_and_no_more(job_memory):
    executor = mr.Local(workers=1, memory=job_memory, resources={"memory": "64MiB"})
    assert mr.from_items([60 * MIB]).map(hold).collect(executor) == [60 * MIB]
    with pytest.raises(mr.UserCodeError, match=r"out of memory in user code: .*: request more in resources"):
        mr.from_items([200 * MIB]).map(hold).collect(executor)


@pytest.mark.slow
def test_engine_memory_does_not_count_against_the_function_limit():
    """A shuffle's tables and buffers take some hundred MiB of addresses, in the same process."""
    executor = mr.Local(workers=1, resources={"memory": "64MiB"})
    counted = mr.from_items([60 * MIB, 50 * MIB]).map(lambda size: (hold(size) % 2, 1)).reduce_by_key(mr.Sum())
    grouped = counted.map(lambda pair: (pair[0], hold(60 * MIB))).group_by_key().map(lambda group: list(group[1]))
    assert grouped.collect(executor) == [[60 * MIB]]
    with pytest.raises(mr.UserCodeError, match="out of memory"):
        counted.map(lambda pair: hold(200 * MIB)).collect(executor)


@pytest.mark.slow
def test_the_next_job_of_the_process_has_its_own_limit():
    small = mr.Local(workers=1, resources={"memory": "64MiB"})
    assert mr.from_items([MIB]).map(hold).collect(small) == [MIB]
    assert mr.from_items([200 * MIB]).map(hold).collect(mr.Local(workers=1)) == [200 * MIB]


class Holds(mr.MapReduce):
    resources = MappingProxyType({"memory": "64MiB"})

    def map(self, record, ctx):
        yield len(bytearray(int(record) << 20)), 1


@pytest.mark.slow
def test_the_memory_limit_of_a_class_applies_in_python_and_in_the_command(shell, monkeypatch):
    shell.write(
        "job.py",
        b"import mrcore as mr\nclass Job(mr.MapReduce):\n    resources = {'memory': '64MiB'}\n"
        b"    def map(self, record, ctx):\n        yield len(bytearray(int(record) << 20)), 1\n",
    )
    shell.write("small", b"60\n")
    shell.write("large", b"200\n")
    monkeypatch.chdir(shell.folder)
    assert shell.run("run", "job.py", "small", "-j", "1").out == b"62914560\t1\n"
    assert b"out of memory in user code" in shell.run("run", "job.py", "large", "-j", "1").err
    with pytest.raises(mr.UserCodeError, match="out of memory"):
        mr.run(Holds, "large", executor=mr.Local(workers=1, tmp=shell.tmp))


def test_a_memory_limit_is_refused_for_inline_execution(shell):
    shell.write("in", b"1\n")
    with pytest.raises(mr.UsageError, match="can be limited only in a worker process"):
        mr.run(Holds, shell.folder / "in", executor=mr.Inline())
    assert list(mr.run(Holds, shell.folder / "in", executor=mr.Inline(), resources={}).read()) == [(MIB, 1)]


BREAKERS = {
    "writes garbage": """
        for fd in range(3, 40):
            if os.path.realpath(f"/proc/self/fd/{fd}").rpartition("/")[2].startswith("socket:"):
                os.write(fd, b"GARBAGE" * 100)""",
    "shuts the connection": """
        for fd in range(3, 40):
            with contextlib.suppress(OSError):
                socket.socket(fileno=os.dup(fd)).shutdown(2)
        sum(range(10**8))""",
    "closes all": """
        os.closerange(3, 100); time.sleep(0.1)""",
    "raises what stops an attempt": """
        from mrcore.engine.interruption import Interrupted
        raise Interrupted""",
}


@pytest.mark.slow
@pytest.mark.parametrize("breaker", BREAKERS)
def test_a_function_that_breaks_its_worker_connection_uses_up_its_attempts(shell, breaker):
    shell.write(
        "job.py",
        b"import contextlib, os, socket, time\nimport mrcore as mr\nclass Job(mr.MapReduce):\n"
        b"    def map(self, record, ctx):" + BREAKERS[breaker].encode() + b"\n        yield record, 1\n",
    )
    shell.write("in", b"a\n")
    shell.env["XDG_STATE_HOME"] = os.fspath(shell.folder / "state")
    done = shell.run("run", "job.py", "in", "-j", "1", "--max-attempts", "2")
    assert (done.status, done.out) == (1, b"")
    assert done.err.count(b"mrcore: ") == 1
    assert b"report this bug" not in done.err and b"report it" not in done.err
    events = next((shell.folder / "state/mrcore/jobs").glob("2*/events.jsonl")).read_text().splitlines()
    assert sum(json.loads(line).get("event") == "start" for line in events) == 2


@pytest.mark.parametrize("workers", ["0", "1"])
def test_a_function_may_close_the_standard_descriptors(shell, workers):
    shell.write(
        "job.py",
        b"""
import os
import mrcore as mr
class Job(mr.MapReduce):
    def map(self, record, ctx):
        os.closerange(0, 3)
        print("into no file of ours", flush=True)
        yield record, 1
""",
    )
    shell.write("in", b"a\nb\n")
    done = shell.run("run", "job.py", "in", "-j", workers, "-R", "3", "--split", "2")
    assert b"defect" not in done.err
    if workers == "1":
        assert (done.status, done.out) == (0, b"a\t1\nb\t1\n")
        assert done.err == b"into no file of ours\n" * done.err.count(b"\n")


@pytest.mark.parametrize("workers", ["0", "1"])
def test_a_user_subclass_of_mrcore_error_counts_as_a_user_code_error(shell, workers):
    shell.write(
        "job.py",
        b"import mrcore as mr\nclass Mine(mr.MrcoreError): pass\nclass Job(mr.MapReduce):\n"
        b"    def map(self, record, ctx):\n        raise Mine('it is so')\n",
    )
    shell.write("in", b"a\n")
    done = shell.run("run", "job.py", "in", "-j", workers)
    assert (done.status, done.out) == (1, b"")
    assert done.err.endswith(b"mrcore: Mine: it is so: in, byte 0, map task 0: see its traceback\n")


PRINTS = b"""
import os, sys
import mrcore as mr
class Job(mr.MapReduce):
    def map(self, record, ctx):
        print("x" * 5000); sys.stderr.write("y"); assert os.system("echo z") == 0; yield record, 1
"""


@pytest.mark.slow
@pytest.mark.parametrize("state", ["full", "a file", "missing behind a link", "not to be written"])
def test_functions_print_whatever_the_place_of_logs_is(shell, state, small_disk):
    shell.write("job.py", PRINTS)
    shell.write("in", b"".join(b"%d\n" % number for number in range(50)))
    place = shell.folder / "state"
    if state == "full":
        place = small_disk
        with open(small_disk / "fill", "wb", buffering=0) as file:
            try:
                while file.write(bytes(1 << 16)):
                    pass
            except OSError:
                file.truncate(file.tell() - (96 << 10))  # there is space for a history, and not for all that is printed
    elif state == "a file":
        place.write_bytes(b"")
    elif state == "missing behind a link":
        place.symlink_to(shell.folder / "nowhere" / "nothing")
    else:
        place = shell.folder / "proc"
        place.symlink_to("/proc/self")  # where nobody may make a folder
    shell.env["XDG_STATE_HOME"] = os.fspath(place)
    done = shell.run("run", "job.py", "in", "-j", "1")
    assert done.status == 0, done.err
    assert done.out.count(b"\n") == 50


@pytest.mark.sampled(3)
@pytest.mark.parametrize("command", ["wordcount -j 2", "run JOB -j 1", "run JOB -j 0"])
def test_a_folder_that_is_gone_is_no_reason_to_fail(shell, command):
    shell.write(
        "job.py",
        b"import mrcore as mr\nclass Job(mr.MapReduce):\n    combine = mr.Sum()\n"
        b"    def map(self, record, ctx):\n        yield record, 1\n",
    )
    shell.write("in", b"a\n")
    command = command.replace("JOB", str(shell.folder / "job.py"))
    done = shell.sh(f"mkdir gone; cd gone; rmdir ../gone; mrcore {command} {shell.folder}/in")
    assert (done.status, done.out, done.err) == (0, b"a\t1\n", b"")


@pytest.mark.parametrize("args", [("-j", "0"), ("-j", "2"), ("--help",)], ids=str)
def test_an_unknown_cpu_level_is_a_usage_error(shell, args):
    shell.write("in", b"a\n")
    shell.env["MRCORE_CPU"] = "junk"
    done = shell.run("wordcount", *args, "in", real=True)
    if args != ("--help",):
        assert done.failed(2, "unknown processor level: MRCORE_CPU=junk: set it to one of")


def test_a_stack_that_is_too_small_grows_or_is_refused(shell):
    shell.write("in", b"".join(b"%d\n" % number for number in range(200_000)))
    done = shell.sh("ulimit -s 256; mrcore wordcount -j 0 in | wc -l; exit ${PIPESTATUS[0]}")
    assert (done.status, done.out) == (0, b"200000\n") or done.err.endswith(b"raise the limit (ulimit -s 8192)\n"), done


"""A system where the hard limit may not be raised refuses it in one line."""
