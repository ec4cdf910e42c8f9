"""Rows that a stream prints come once, whoever dies between two epochs."""

import os
import signal
import sys
import time

import pytest
from dying_worker import DEATH
from killed_streams import GrowingInputs, clicks, ended, lines_of, make_inputs, start

import mrcore as mr
from mrcore.dataflow.sink import Sink, in_memory
from mrcore.streaming.runner import worker_processes
from mrcore.streaming.runner.control import ask_to_end
from mrcore.streaming.sinks.printed import PrintedEnd


def printed(folder):
    """The end of the program that prints. It runs in a process of its own, whose output goes to a file."""
    os.dup2(os.open(folder / "printed", os.O_WRONLY | os.O_CREAT | os.O_APPEND), 1)
    return [Sink(clicks(folder, follow=True).write_csv(folder / "none", run=False).end, in_memory, PrintedEnd())]


def check(folder):
    clicks(folder).write_csv(folder / "batch", executor=mr.Inline())
    found = [line for line in (folder / "printed").read_text().splitlines() if not line.startswith("window_start")]
    assert sorted(found) == lines_of(folder / "batch") != []


@pytest.mark.slow
@pytest.mark.parametrize("kill", [("WriteJournal", "behind", 3), ("Publish", "before", 3), ("Publish", "behind", 3)])
def test_printed_output_is_correct_after_the_process_dies(tmp_path, kill):
    make_inputs(tmp_path, 1500)
    assert ended(start(tmp_path, kill, drains=True, ends=printed, snapshot="1h")) == -signal.SIGKILL
    assert ended(start(tmp_path, drains=True, ends=printed, snapshot="1h")) == 0
    check(tmp_path)


def test_printed_output_is_correct_after_a_worker_dies(tmp_path, monkeypatch):
    make_inputs(tmp_path, 300)
    monkeypatch.setenv("PYTHONPATH", os.path.dirname(sys.modules["dying_worker"].__file__))
    monkeypatch.setattr(worker_processes, "MODULE", "dying_worker")
    monkeypatch.setenv(DEATH, f"1 Cut before 5 {tmp_path / 'died'}")
    writer = GrowingInputs(tmp_path)
    writer.start()
    pid = start(tmp_path, ends=printed, snapshot="1h", workers=2)
    while not (tmp_path / "died").exists():
        assert os.waitpid(pid, os.WNOHANG) == (0, 0)
        time.sleep(0.005)
    writer.finish()
    ask_to_end(os.fsencode(tmp_path / "state"), drains=True)
    assert ended(pid) == 0
    check(tmp_path)
