"""What a job's events say of its progress, and the line that shows it: rewritten, gone at the end; nobody need look."""

import io
import time

import pytest

from mrcore.base.ids import AttemptId
from mrcore.executors.job_events import (
    AttemptBegan,
    AttemptEnded,
    Consumed,
    Ended,
    Noted,
    Planned,
    RecordAtWork,
    StageBegan,
    WorkerBegan,
    WorkerEnded,
)
from mrcore.runtime import display as progress_line
from mrcore.runtime.display import Display, clock, progress_text
from mrcore.runtime.job_control import JobControl
from mrcore.runtime.progress import meter as progress


@pytest.fixture
def now(monkeypatch):
    now = [100.0]
    monkeypatch.setattr(progress.time, "monotonic", lambda: now[0])
    return now


def attempts(stage, tasks):
    return [AttemptId("p0", stage, task, 0) for task in range(tasks)]


@pytest.fixture
def control(now):
    """Of a job with four map tasks and two reduce tasks, whose first map task runs."""
    control = JobControl()
    for event in (
        Planned(2_000_000, 2),
        StageBegan("map", "p0", 0, 4),
        StageBegan("reduce", "p0", 1, 2),
        WorkerBegan("w1", 7),
        WorkerBegan("w2", 8),
        AttemptBegan(attempts(0, 1)[0], "w1"),
    ):
        control.say(event)
    return control


def test_progress_of_an_input_stage_follows_its_bytes_and_never_decreases(control, now):
    now[0] += 2
    control.say(Consumed(1_000_000))
    assert progress_text(control.meter.now()) == "map 50 % (1 of 2), 2 s, 1 MB, 0 MB/s, 2 s left, 2 workers"
    control.say(AttemptEnded(attempts(0, 1)[0], "w1", "failed", "it broke"))
    control.say(Consumed(-600_000))
    now[0] += 2
    said = progress_text(control.meter.now())
    assert said == "map 50 % (1 of 2), 4 s, 0 MB, 0 MB/s, 16 s left, 2 workers, 1 failed attempt"


def test_progress_of_a_later_stage_follows_its_tasks(control, now):
    for attempt in attempts(0, 4):
        control.say(AttemptEnded(attempt, "w1", "committed"))
    control.say(Consumed(2_000_000))
    assert control.meter.now().share == 1
    first, _ = attempts(1, 2)
    control.say(AttemptBegan(first, "w1"))
    control.say(AttemptEnded(first, "w1", "committed"))
    control.say(WorkerEnded("w2", "exit status 0"))
    control.say(Noted("status", "at it"))
    now[0] += 60
    assert progress_text(control.meter.now()) == "reduce 50 % (2 of 2), 1:00, 2 MB, 0 MB/s, 1 worker; at it"
    assert control.meter.tasks == {"map": (4, 4), "reduce": (1, 2)}
    control.say(Ended("succeeded"))
    now[0] += 60
    assert control.meter.now().seconds == 60


def test_tasks_finished_by_an_earlier_run_count_as_done(now):
    control = JobControl()
    control.say(StageBegan("map", "p0", 0, 4, 3))
    assert (control.meter.now().share, control.meter.tasks) == (0.75, {"map": (3, 4)})


def test_a_stage_that_begins_again_is_counted_once(now):
    control = JobControl()
    control.say(StageBegan("reduce", "p0", 1, 4, 1))
    control.say(StageBegan("reduce", "p0", 1, 4))
    assert (control.meter.now().share, control.meter.tasks) == (0, {"reduce": (0, 4)})


def test_a_scan_adds_to_the_planned_stages(now):
    control = JobControl()
    control.say(Planned(1000, 2))
    control.say(StageBegan("scan", "p0", 0, 4))
    assert (control.meter.now().number, control.meter.now().stages) == (1, 3)


def test_a_record_at_which_a_function_hangs_stands_in_place_of_the_time_left(control, now):
    now[0] += 2
    control.say(Consumed(500_000))
    control.say(RecordAtWork("w1", b"corpus/a.txt", 123, 14.2))
    said = progress_text(control.meter.now())
    assert said == "map 25 % (1 of 2), 2 s, 0 MB, 0 MB/s, 2 workers, 14 s at corpus/a.txt, byte 123"
    control.say(RecordAtWork("w1", b"", 0, 0.0))
    assert "6 s left" in progress_text(control.meter.now())


@pytest.mark.parametrize(("seconds", "text"), [(0.2, "0 s"), (59, "59 s"), (61, "1:01"), (93_661, "26 h 1 min")])
def test_a_duration_is_formatted_as_clock_time(seconds, text):
    assert clock(seconds) == text


def test_the_line_is_drawn_while_the_body_runs_and_erased_afterwards(monkeypatch, capsys):
    monkeypatch.setattr(progress_line, "INTERVAL_S", 0.001)
    out = io.StringIO()
    control = JobControl()
    with Display(control, out):
        control.say(StageBegan("map", "p0", 0, 4))
        while "map 0 % (1 of 1)" not in out.getvalue():
            time.sleep(0.001)
        control.say(Noted("log", "a line\nof two"))
    assert out.getvalue().rpartition("\r")[0].rpartition("\r")[2].isspace()
    assert "\n" not in out.getvalue()
    assert capsys.readouterr().err == "mrcore: log: a line\\nof two\n"


def test_the_line_is_not_drawn_before_its_delay(monkeypatch):
    monkeypatch.setattr(progress_line, "INTERVAL_S", 0.001)
    out = io.StringIO()
    with Display(JobControl(), out, after_s=60):
        time.sleep(0.01)
    assert out.getvalue() == ""


@pytest.mark.parametrize("error", [BrokenPipeError, OSError(28, "No space left on device")])
def test_the_display_stops_after_a_failed_write(monkeypatch, error):
    class Closed(io.StringIO):
        writes = 0

        def write(self, text):
            self.writes += 1
            raise error

    monkeypatch.setattr(progress_line, "INTERVAL_S", 0.001)
    out = Closed()
    with Display(JobControl(), out):
        time.sleep(0.01)
    assert out.writes == 1


def test_the_progress_option_controls_whether_the_line_is_shown(shell):
    shell.write("x", b"a")
    assert shell.run("wordcount", "x").err == b""
    assert shell.run("wordcount", "--progress", "off", "x").err == b""
    assert shell.run("wordcount", "--progress", "on", "-q", "x").err == b""
    assert b"\rmrcore: " in shell.run("wordcount", "--progress", "on", "x").err


def test_an_error_after_progress_begins_on_a_clean_line(shell):
    shell.write("x", b"a")
    done = shell.run("wordcount", "--progress", "on", "--split", "file", "x", "/proc/self/mem")
    assert done.status == 3
    assert done.err.rpartition(b"\r")[2].startswith(b"mrcore: cannot read: /proc/self/mem")
