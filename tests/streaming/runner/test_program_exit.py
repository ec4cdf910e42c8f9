"""A submitted stream outlives the main thread of its program."""

import subprocess
import sys

import pytest

PROGRAM = """
import threading
import mrcore as mr
from mrcore.streaming.runner import state_folder

state_folder.SYNC_S = 0  # a sync on the background thread follows each epoch

def append(row):
    with open("rows.csv", "a") as file:
        file.write(f"{row}\\n")

append("a\\n0")
sink = mr.read_csv("rows.csv", follow=True).write_csv("out", state="state", run=False)
stream = mr.submit([sink], executor=mr.Inline())

def later():
    threading.main_thread().join()
    for row in (1, 2):
        append(row)
        stream.cut()
    print(stream.drain().rows)

stream.cut()
threading.Thread(target=later).start()
"""


def test_a_stream_keeps_writing_after_the_main_thread_has_returned(tmp_path):
    done = subprocess.run([sys.executable, "-P", "-c", PROGRAM], cwd=tmp_path, capture_output=True, text=True)
    assert done.stdout == "3\n", done.stderr


INTERRUPTED = """
import os, signal, sys, threading, time
import mrcore as mr

def interrupt_in(function):
    while True:
        frame = sys._current_frames()[threading.main_thread().ident]
        while frame and frame.f_code.co_name != function:
            frame = frame.f_back
        time.sleep(0.05)
        if frame:
            return os.kill(os.getpid(), signal.SIGINT)

class Sink(mr.StreamSink):
    name = "sink"

    def open(self, stream_id):
        pass

    def commit(self, epoch, previous, rows):
        interrupt_in("attend")
        if sys.argv[2] == "twice":
            interrupt_in("_interrupt")
            threading.main_thread().join()
            raise ValueError("too late")

def attend(stream):
    eval(sys.argv[1])

signal.signal(signal.SIGINT, signal.default_int_handler)
attend(mr.read_csv("rows.csv", follow=True).submit(Sink(), state="state"))
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("call", "times"),
    [("stream.wait()", "once"), ("stream.wait()", "twice"), ("stream.drain()", "once"), ("time.sleep(99)", "once")],
)
def test_an_interrupt_ends_the_program_without_frames_of_ours(tmp_path, monkeypatch, call, times):
    monkeypatch.delenv("MRCORE_TRACEBACK", raising=False)
    (tmp_path / "rows.csv").write_text("a\n0\n")
    command = [sys.executable, "-P", "-c", INTERRUPTED, call, times]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=60)
    assert done.stderr.count("KeyboardInterrupt") == 1
    assert '.py", line' not in done.stderr
    assert ("too late" in done.stderr) == (times == "twice")
