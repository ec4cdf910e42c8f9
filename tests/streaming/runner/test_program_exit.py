"""A submitted stream outlives the main thread of its program."""

import subprocess
import sys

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
