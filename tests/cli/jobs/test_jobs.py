"""``mrcore jobs``: what it prints of jobs that run, ended, failed and crashed, and how it stops one."""

import json
import os
import re
import threading
import time

import pytest

from mrcore.cli.jobs.jobs_logs import sections
from mrcore.cli.printing.tables import format_elapsed, table
from mrcore.storage.job_history.history import JobRecord
from mrcore.storage.job_history.history_reader import Event
from mrcore.storage.job_history.history_replay import Replay


@pytest.fixture(autouse=True)
def state(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    return tmp_path / "state" / "mrcore" / "jobs"


@pytest.fixture
def jobs(state, shell):
    """Runs ``mrcore jobs ...``; standard output and error as text."""

    def run(*args, status=0):
        done = shell.run("jobs", *args)
        assert done.status == status, done
        return done.out.decode(), done.err.decode()

    return run


def printed(record, worker, text):
    with open(record.log_file(worker), "ab") as file:
        start = file.tell()
        file.write(text)
        return [start, file.tell()]


def play(record):
    """Three map tasks: one prints, one dies with its worker and fails again, one is fast; then a reduce."""
    for worker, pid in (("w0", 11), ("w1", 12)):
        record.log_event("worker", worker=worker, pid=pid)
    record.log_event("phase", name="map", step=0, stage=0, tasks=3)
    printed(record, "w0", b"imported\n")
    record.log_event("start", attempt="p0.0.0.0", worker="w0", speculative=False)
    record.log_event("start", attempt="p0.0.1.0", worker="w1", speculative=False)
    log = printed(record, "w0", b"of map 0 \xff\x00 without end")
    record.log_event("note", attempt="p0.0.0.0", kind="log", text="half\nway")
    record.log_event("end", attempt="p0.0.0.0", worker="w0", outcome="committed", bytes_in=100, bytes_out=9, log=log)
    printed(record, "w1", b"last words\n")
    record.log_event("worker_ended", worker="w1", how="killed by signal 9")
    record.log_event("end", attempt="p0.0.1.0", worker="w1", outcome="lost", error="its worker died")
    record.log_event("start", attempt="p0.0.1.1", worker="w0", speculative=False)
    record.log_event("start", attempt="p0.0.2.0", worker="w2", speculative=True)
    log = printed(record, "w0", b"Traceback\n")
    record.log_event("end", attempt="p0.0.1.1", worker="w0", outcome="failed", error="ValueError: \x1b[31m", log=log)
    record.log_event("end", attempt="p0.0.2.0", worker="w2", outcome="committed", log=[0, 0])
    record.log_event("phase", name="reduce", step=0, stage=1, tasks=1)


@pytest.fixture
def failed():
    record = JobRecord.begin(
        {
            "argv": ["mrcore", "run", "a b.py"],
            "verb": "run",
            "name": "a b.py",
            "input_bytes": 123_456,
            "paths": ["in/a"],
            "output": b"out\n\xff",
            "workers": 2,
        }
    )
    play(record)
    record.progress(memory_peak=7_000_000, workers=0)
    record.end("failed", "task map/1 failed 4 times", counters={"words": 12_345})
    return record


class TestList:
    def test_the_list_has_one_line_per_job_with_the_newest_last(self, jobs, failed):
        living = JobRecord.begin({"verb": "wordcount"})
        out, err = jobs("list")
        head, first, second = out.splitlines()
        assert err == ""
        assert head.split() == ["ID", "STATE", "ELAPSED", "WHAT", "INPUTS"]
        assert re.sub(r"\d+\.\d", "SECONDS", first).split() == [
            failed.id,
            "failed",
            "SECONDS",
            "s",
            "run",
            "a",
            "b.py",
            "in/a",
            "-o",
            "out\\n\\xff",
        ]
        assert re.sub(r"\d+\.\d", "SECONDS", second).split() == [living.id, "running", "SECONDS", "s", "wordcount"]
        living.log_event("phase", name="map", step=0, stage=0, tasks=4)
        living.end("succeeded")

    def test_the_json_list_is_an_array(self, jobs, failed):
        (job,) = json.loads(jobs("list", "--json")[0])
        assert 0 <= job.pop("elapsed_s") < 60
        assert job.pop("started")
        assert job == {
            "id": failed.id,
            "state": "failed",
            "what": "run a b.py in/a",
            "tasks": {"map": [2, 3], "reduce": [0, 1]},
            "output": "out\n\\xff",
            "error": "task map/1 failed 4 times",
            "pid": os.getpid(),
        }

    def test_an_empty_history_is_not_an_error(self, jobs):
        out, err = jobs("list")
        assert out == "" and err.startswith("mrcore: no jobs are recorded in /")
        assert jobs("list", "--json") == ("[]\n", "")

    def test_the_list_shows_damaged_records_too(self, jobs, failed, state):
        (state / failed.id / "job.json").write_bytes(b"\x1b[2J{")
        (state / failed.id / "status.json").write_bytes(b"{" * 10_000)
        (state / "20200101-000000-000000").mkdir()
        out, _ = jobs("list")
        assert [line.split()[:2] + line.split()[4:] for line in out.splitlines()[1:]] == [
            ["20200101-000000-000000", "crashed", "?"],
            [failed.id, "crashed", "?"],
        ]
        out, _ = jobs("show", failed.id)
        assert "damaged: job.json: it does not parse" in out.splitlines()
        assert "damaged: status.json: it does not parse" in out.splitlines()


class TestShow:
    def test_show_counts_attempts_of_each_phase(self, jobs, failed):
        about = json.loads(jobs("show", "last", "--json")[0])
        of_map, of_reduce = about["phases"]
        assert {name: of_map[name] for name in ("tasks", "committed", "attempts", "retries", "failed", "lost")} == {
            "tasks": 3,
            "committed": 2,
            "attempts": 4,
            "retries": 1,
            "failed": 1,
            "lost": 1,
        }
        assert (of_map["speculative"], of_map["cancelled"], of_reduce["attempts"]) == (1, 0, 0)
        assert [(w["worker"], w["pid"], w["attempts"], w["how"]) for w in about["workers"]] == [
            ("w0", 11, 2, ""),
            ("w1", 12, 1, "killed by signal 9"),
        ]
        assert about["counters"] == {"words": 12_345}
        assert about["status"]["memory_peak"] == 7_000_000
        assert {slow["task"] for slow in about["slowest"]} == {"map 0", "map 1", "map 2"}
        assert about["errors"] == {"its worker died": 1, "ValueError: \x1b[31m": 1}
        assert (about["state"], about["error"], about["damage"]) == ("failed", "task map/1 failed 4 times", [])

    def test_the_text_output_has_the_same_facts_as_the_json(self, jobs, failed):
        out, err = jobs("show", failed.id)
        lines = [re.sub(r"\d+\.\d+", "SECONDS", " ".join(line.split())) for line in out.splitlines()]
        assert err == ""
        assert lines[0] == f"job {failed.id}: failed, SECONDS s"
        for line in (
            "error task map/1 failed 4 times",
            "argv mrcore run a b.py",
            "input_bytes 123,456",
            "memory_peak 7,000,000",
            "workers 2",
            "words 12,345",
            "1 ValueError: \\x1b[31m",
            "progress map 66 %, reduce 0 %",
            "phase step tasks committed attempts retries failed lost cancelled discarded speculative seconds",
            "w1 12 1 SECONDS killed by signal 9",
        ):
            assert line in lines, line

    def test_show_prints_the_traceback_of_a_failure(self, jobs):
        record = JobRecord.begin({})
        record.end("failed", "ValueError: x", traceback='File "a.py"\n  \x1bx\nValueError: x')
        assert jobs("show", "last")[0].endswith('\n\nFile "a.py"\n  \\x1bx\nValueError: x\n')

    def test_show_reports_the_time_spent_on_one_record(self, jobs):
        record = JobRecord.begin({})
        record.progress(slow=[["w1", "in/a", 40, 75.0]], share=0.5, stage=[1, 2])
        record.tick()
        assert "  w1 is         at one record for 1 min 15 s: in/a, byte 40\n" in jobs("show", "last")[0]
        record.end("succeeded")
        assert "at one record" not in jobs("show", "last")[0]

    def test_a_job_that_just_began_is_shown_as_running(self, jobs):
        record = JobRecord.begin({})
        out, _ = jobs("show", "last")
        assert out.startswith(f"job {record.id}: running, ")
        record.end("succeeded")

    def test_show_finds_counters_in_the_events_of_a_job_that_crashed(self, jobs, state):
        record = JobRecord.begin({})
        record.log_event("counters", counters={"words": 5})
        record.end("succeeded")
        (state / record.id / "status.json").unlink()
        about = json.loads(jobs("show", "last", "--json")[0])
        assert (about["state"], about["counters"]) == ("crashed", {"words": 5})


class TestLogs:
    def test_logs_are_worker_output_split_by_attempt(self, jobs, failed, shell):
        done = shell.run("jobs", "logs", "last")
        assert done.status == 0
        assert done.out == b"imported\nof map 0 \xff\x00 without end\nlog: half\\nway\nlast words\nTraceback\n"
        assert done.err.decode().splitlines() == [
            "==> w0, outside of tasks <==",
            "==> map 0, attempt 0 on w0: committed <==",
            "==> map 1, attempt 0 on w1: lost: its worker died <==",
            "==> map 1, attempt 1 on w0: failed: ValueError: \\x1b[31m <==",
        ]

    @pytest.mark.parametrize(
        ("task", "out", "heads"),
        [
            ("map/0", "of map 0 \udcff\0 without end\nlog: half\\nway\n", 1),
            ("map/1", "last words\nTraceback\n", 2),
            ("p0.0.1", "last words\nTraceback\n", 2),
            ("p0.0.1.0", "last words\n", 1),
            ("map/2", "", 1),
        ],
    )
    def test_logs_can_be_limited_to_one_task(self, failed, shell, task, out, heads):
        done = shell.run("jobs", "logs", "last", "--task", task)
        assert (done.status, done.out.decode(errors="surrogateescape")) == (0, out)
        assert done.err.count(b"==>") == heads

    def test_logs_can_be_limited_to_failed_attempts(self, jobs, failed):
        out, err = jobs("logs", "last", "--failed")
        assert (out, err.count("==>")) == ("last words\nTraceback\n", 2)

    @pytest.mark.parametrize("task", ["map/9", "reduce/0", "nothing", "p0.0", "", "/", "\x1b"])
    def test_an_unknown_task_is_a_usage_error(self, shell, failed, task):
        assert shell.run("jobs", "logs", "last", "--task", task).failed(2, "no task", "it has map/0 to map/2")

    def test_whole_logs_are_shown_if_no_task_started(self, jobs):
        record = JobRecord.begin({})
        printed(record, "w0", b"ImportError\n")
        record.log_event("note", kind="log", text="of nobody")
        record.end("failed", "no")
        assert jobs("logs", "last") == ("ImportError\nlog: of nobody\n", "==> w0, outside of tasks <==\n")
        assert jobs("logs", "last", "--task", "map/0", status=2)[1].endswith("none of its tasks started\n")

    def test_logs_of_two_workers_show_a_map_task_before_its_reduce_task(self, shell):
        record = JobRecord.begin({})
        for attempt, worker in (("p0.0.0.0", "w1"), ("p0.1.0.0", "w0")):
            record.log_event("start", attempt=attempt, worker=worker)
            printed(record, worker, attempt.encode() + b"\n")
            record.log_event("end", attempt=attempt, worker=worker, outcome="committed", log=[0, 9])
        record.end("succeeded")
        assert shell.run("jobs", "logs", "last").out == b"p0.0.0.0\np0.1.0.0\n"

    def test_a_closed_pipe_is_not_an_error_but_a_full_device_is(self, shell):
        record = JobRecord.begin({})
        printed(record, "w0", b"line\n" * 1_000_000)
        record.end("succeeded")
        done = shell.sh("set -o pipefail; mrcore jobs logs last 2>/dev/null | head -n 1")
        assert (done.status, done.out) == (0, b"line\n")
        assert shell.sh("mrcore jobs logs last 2>/dev/null >/dev/full").status == 5

    def test_logs_show_every_byte_once_whatever_ranges_are_forged(self):
        logs = ([5, 9], [0, 3], [7, 20], None, [50, 60], [2, 2])
        events = []
        for task, log in enumerate(logs):
            key = f"p0.0.{task}.0"
            events += [Event(task, "start", {"attempt": key, "worker": "w"})]
            events += [Event(task, "end", {"attempt": key, "outcome": "committed", "log": log})]
        for size in (0, 1, 8, 30, 55, 100):
            at = 0
            for section in sections(Replay(events), "w", size):
                assert section.stop >= section.start
                assert section.start == at or section.start == section.stop
                at = max(at, section.stop)
            assert at >= size


class TestCancel:
    def test_cancel_leaves_the_mark_and_waits_for_the_end(self, jobs):
        record = JobRecord.begin({})

        def work():
            while not record.cancel_wanted():
                time.sleep(0.01)
            record.end("cancelled")

        worker = threading.Thread(target=work)
        worker.start()
        out, err = jobs("cancel", "last", "--wait", "60")
        worker.join()
        assert (out, err) == (f"job {record.id}: cancelled\n", "")

    def test_an_unresponsive_job_is_reported_as_still_running(self, jobs):
        record = JobRecord.begin({})
        out, err = jobs("cancel", record.id, "--wait", "0.1", status=1)
        assert (out, "still running after 0.1 s" in err) == ("", True)
        assert record.cancel_wanted()
        record.end("succeeded")

    def test_cancelling_an_ended_job_is_a_usage_error(self, shell, failed):
        assert shell.run("jobs", "cancel", "last").failed(2, f"{failed.id} is not running: it failed")
        assert not failed.cancel_wanted()

    @pytest.mark.parametrize("wait", ["-1", "nan", "inf", "soon"])
    def test_an_invalid_wait_time_is_a_usage_error(self, shell, failed, wait):
        assert shell.run("jobs", "cancel", "last", f"--wait={wait}").failed(2)


@pytest.mark.parametrize("args", [("show", "x"), ("logs", "x"), ("cancel", "x"), ("show", ""), ("show",), ("x",)])
def test_an_unknown_job_gives_a_one_line_error_and_status_2(shell, failed, args):
    assert shell.run("jobs", *args).failed(2)


def test_closed_standard_output_is_an_error(shell, failed):
    for action in ("list", "show last", "logs last"):
        assert shell.sh(f"mrcore jobs {action} >&-").failed(4, "standard output: it is closed")


def test_durations_are_printed_in_human_readable_form():
    said = {0: "0.0 s", 59.94: "59.9 s", 60: "1 min 00 s", 245: "4 min 05 s", 7380: "2 h 03 min"}
    assert {seconds: format_elapsed(seconds) for seconds in said} == said


def test_numeric_columns_are_right_aligned():
    assert table(["a", "n"], [["xx", "1"], ["y", "1,000"]]) == ["a       n", "xx      1", "y   1,000"]


def test_a_short_job_records_its_command_and_its_completion(state, shell):
    shell.write("job.py", b"import mrcore as mr\ndef main(inputs):\n    return mr.read_text(inputs).map(len).count()\n")
    shell.write("in", b"a b\n")
    command = "run", "job.py:main", "in", "-j", "2", "-o", "out"
    assert shell.run(*command).status == 0
    (path,) = state.glob("*/job.json")  # status.json is written once a second, and at the end
    about = json.loads(path.read_text())
    assert about["argv"] == ["mrcore", *command] and (about["format"], about["version"]) == ("mrcore-job", 6)
    assert json.loads((path.parent / "status.json").read_text())["tasks"] == {"map": [1, 1], "reduce": [1, 1]}
