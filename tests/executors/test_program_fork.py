"""Workers that are forked from the program: when that happens, what they leave alone, and that clones load nothing."""

import subprocess
import sys
import textwrap

import pytest

HEAD = """\
import os, signal, sys, time

LOG = os.open("events", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
os.set_inheritable(LOG, True)


def record(event, arguments):
    if event in ("import", "socket.connect", "os.fork", "os.posix_spawn"):
        os.write(LOG, f"{os.getpid()} {arguments[0] if event == 'import' else event}\\n".encode())


def wait_longer_for_clones(event, _):
    # On a busy machine, a job would stop waiting and spawn workers. Importing the pool earlier would delay the fork.
    if event in ("os.fork", "os.posix_spawn") and (pool := sys.modules.get("mrcore.executors.local.pool")):
        pool.CLONES_S = 60


def count():
    mr.read_text("text").words().count().top(1).write_tsv("top.tsv", executor=mr.Local(2), split="1KiB", overwrite=True)
    assert open("top.tsv").read().split() == ["be", "2000"]


def children():
    return sorted(resources.children(os.getpid()))


def wait_for(condition):
    end = time.monotonic() + 30
    while not condition():
        assert time.monotonic() < end
        time.sleep(0.01)


def kill(pids):
    for pid in pids:
        os.kill(pid, signal.SIGKILL)
    wait_for(lambda: not set(pids) & set(children()))


sys.addaudithook(record)
sys.addaudithook(wait_longer_for_clones)
import mrcore as mr
from mrcore import resources

if __name__ == "__main__":
"""


class Program:
    """A program that has ended, and the audit events of its process and of each fork."""

    def __init__(self, folder, body):
        (folder / "text").write_bytes(b"be not to be\n" * 1000)
        (folder / "program.py").write_text(HEAD + textwrap.indent(textwrap.dedent(body), "    "))
        done = subprocess.run([sys.executable, "-P", "program.py"], cwd=folder, capture_output=True, text=True)
        assert done.returncode == 0, done.stderr
        self.out = done.stdout
        self.err = done.stderr
        by_process = {}
        for line in (folder / "events").read_text().splitlines():
            pid, event = line.split()
            by_process.setdefault(pid, []).append(event)
        own, *others = by_process.values()
        self.starts = [event for event in own if event in ("os.fork", "os.posix_spawn")]
        self.workers = [events for events in others if "socket.connect" in events]


GROUPS = ".where(mr.col('v') > 1).group_by('k').agg(n=mr.count(), m=mr.mean('v')).write_csv('out', **how)"
JOBS = {
    "text": "mr.read_text('rows.csv').words().count().write_tsv('out', **how)",
    "rows": f"mr.read_csv('rows.csv'){GROUPS}",
    "parquet": f"mr.read_parquet('rows.parquet'){GROUPS}",
}


@pytest.mark.parametrize("job", ["text", *[pytest.param(job, marks=pytest.mark.slow) for job in ("rows", "parquet")]])
def test_a_clone_imports_nothing(tmp_path, job):
    (tmp_path / "rows.csv").write_text("k,v\n" + "".join(f"k{row % 50},{row}\n" for row in range(3000)))
    if job == "parquet":
        table = pytest.importorskip("pyarrow.csv").read_csv(tmp_path / "rows.csv")
        pytest.importorskip("pyarrow.parquet").write_table(table, tmp_path / "rows.parquet", row_group_size=500)
    program = Program(tmp_path, f"how = dict(executor=mr.Local(2), split='4KiB')\n{JOBS[job]}\n")
    assert program.starts == ["os.fork"]
    assert program.workers == [["socket.connect"]] * 2


STAGES = """
from mrcore.executors.local import early
early.SMALL_INPUT, resources.cores = 0, lambda: 2
rows = mr.read_parquet("rows.parquet")
sums = rows.where(mr.col("v") > 1).group_by("k").agg(total=mr.sum("v"))
best = rows.join(sums, on="k").sort_by("total", "v").limit(3)
sys.addaudithook(lambda event, _: event == "os.fork" and print("mrcore.runtime.driver" in sys.modules))
best.write_csv("out/", executor=mr.Local(2))
assert open("out/part-00000").read().split() == ["k,v,total", "2,2,7", "2,5,7", "0,0,9"]
print(*sys.modules)
"""


def test_a_job_with_several_stages_on_rows_loads_few_modules_and_forks_before_it_is_planned(tmp_path):
    parquet = pytest.importorskip("pyarrow.parquet")
    arrow = pytest.importorskip("pyarrow")
    parquet.write_table(arrow.table({"k": [v % 3 for v in range(8)], "v": range(8)}), tmp_path / "rows.parquet")
    program = Program(tmp_path, STAGES)
    was_planning, *modules = program.out.split()
    assert (program.starts, was_planning) == (["os.fork"], "False")
    assert [event for events in program.workers for event in events if event != "socket.connect"] == []
    assert not {"pyarrow", "numpy", "cloudpickle"} & set((tmp_path / "events").read_text().split())
    of_tasks = {"mrcore.engine.task", "mrcore.engine.scan.row_reader", "mrcore.engine.python.collector"}
    assert not {*of_tasks, "mrcore.formats.csv.csv_schema", "mrcore.kernels.expr.compute"} & set(modules)
    unused = ("mrcore.engine.udf", "mrcore.streaming", "mrcore.corpus", "mrcore.distributed", "mrcore.service")
    assert [name for name in modules if name.startswith(unused)] == []


@pytest.mark.slow
def test_the_threads_that_read_an_arrow_schema_do_not_prevent_clones(tmp_path):
    arrow = pytest.importorskip("pyarrow")
    table = arrow.table({"k": [row % 50 for row in range(3000)], "v": range(3000)})
    with arrow.ipc.new_file(tmp_path / "rows.arrow", table.schema) as file:
        file.write_table(table, 500)
    as_if_large = "from mrcore.executors.local import file_inspection; file_inspection.SMALL_INPUT = 0"
    how = "how = dict(executor=mr.Local(2), split='4KiB')"
    program = Program(tmp_path, f"{as_if_large}\n{how}\nmr.read_ipc('rows.arrow'){GROUPS}\n")
    assert (program.starts, len(program.workers)) == (["os.fork"], 2)


def test_a_fork_leaves_the_files_handlers_and_objects_of_the_program_alone(tmp_path):
    program = Program(
        tmp_path,
        """
        import atexit, gc, select

        class Garbage:
            def __del__(self):
                os.write(2, b"finalized\\n")

        gc.disable()
        garbage = Garbage()
        garbage.cycle, garbage = garbage, None
        print("buffered")
        atexit.register(print, "at exit")
        signal.signal(signal.SIGUSR1, lambda *_: os.write(2, b"handled\\n"))
        read_end, write_end = os.pipe()
        count()
        assert not gc.isenabled()
        os.close(write_end)
        assert select.select([read_end], [], [], 30)[0], "a worker holds the pipe open"
        template, *workers = children()
        assert "/disk" not in open(f"/proc/{template}/maps").read(), "the job's disk budget is still mapped"
        for pid in workers:
            os.kill(pid, signal.SIGUSR1)
        wait_for(lambda: children() == [template])
    """,
    )
    assert program.starts == ["os.fork"]
    assert (program.out, program.err) == ("buffered\nat exit\n", "finalized\n")


@pytest.mark.slow
def test_replacements_are_clones_until_the_template_is_killed(tmp_path):
    program = Program(
        tmp_path,
        """
        count()
        kill(children()[1:])
        count()
        assert open("events").read().count("os.posix_spawn") == 0
        kill(children())
        count()
    """,
    )
    assert program.starts == ["os.fork", "os.posix_spawn"]
    assert len(program.workers) == 4


@pytest.mark.slow
def test_the_template_ends_after_its_idle_clones(tmp_path):
    program = Program(
        tmp_path,
        """
        from mrcore.executors.local import pool

        pool.IDLE_S = 0.5
        count()
        wait_for(lambda: not children())
    """,
    )
    assert program.starts == ["os.fork"]


@pytest.mark.slow
def test_user_functions_never_run_in_a_fork(tmp_path):
    """The job's first stage is native, and takes the idle clones of the job before it."""
    program = Program(
        tmp_path,
        """
        count()
        words = mr.read_text("text").words().count()
        seeds = words.map(lambda pair: sys.flags.hash_randomization).collect(mr.Local(2))
        assert seeds == [0, 0, 0], seeds
    """,
    )
    assert program.starts[0] == "os.fork"


REASONS = {
    "thread": "import threading; threading.Thread(target=time.sleep, args=(60,), daemon=True).start()",
    "large": "held = b'x' * (80 << 20)",
    "patched": "import unittest.mock",
    "traced": "sys.setprofile(lambda *_: None)",
}


def test_only_a_small_program_with_one_thread_can_fork(tmp_path):
    program = Program(
        tmp_path,
        f"""
        from mrcore.executors.program_fork import can_fork

        for reason in ["", *{list(REASONS.values())!r}]:
            if not (pid := os.fork()):
                exec(reason)
                os._exit(can_fork())
            print(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
    """,
    )
    assert program.out.split() == ["1", "0", "0", "0", "0"]


@pytest.mark.slow
def test_a_program_with_threads_spawns_its_workers(tmp_path):
    assert Program(tmp_path, f"{REASONS['thread']}\ncount()\n").starts == ["os.posix_spawn"]


@pytest.mark.slow
def test_the_progress_line_does_not_prevent_the_fork(tmp_path):
    program = Program(
        tmp_path,
        """
        from mrcore.cli.main import main

        assert main(["top", "1", "-j2", "--progress", "on", "text"]) == 0
    """,
    )
    assert (program.starts, program.out) == (["os.fork"], "be\t2000\n")
