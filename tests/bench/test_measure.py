"""A measurement covers a whole process tree, and leaves none of it running."""

import os
import signal
import subprocess
import sys
import threading
from pathlib import Path

import pytest

from mrcore.bench.footprint import descendant_memory, folder_bytes, peak_of
from mrcore.bench.measure import interleaved, measure, prepare
from mrcore.errors import MrcoreError

ORPHAN = """
import os, signal, time
reader, writer = os.pipe()
if not os.fork():
    os.setsid()
    while time.process_time() < 0.3: pass
    print(os.getpid(), flush=True)
    os.write(writer, b"x")
    signal.pause()
os.read(reader, 1)
os._exit(7)
"""


def test_a_detached_process_is_counted_and_killed():
    with open("pid", "w") as file:
        used = measure([sys.executable, "-S", "-c", ORPHAN], stdout=file)
    assert used.status == 7
    assert used.cpu_s - used.root_cpu_s > 0.29
    assert not os.path.exists(f"/proc/{int(Path('pid').read_text())}")


def test_a_timeout_kills_the_command_and_a_missing_program_is_an_error():
    assert measure(["sleep", "1000"], timeout_s=0.01).status == -signal.SIGKILL
    with pytest.raises(MrcoreError, match=r"cannot measure \./missing: .*No such file"):
        measure(["./missing"])


def test_memory_is_the_sum_of_all_descendants():
    program = "import os; pid = os.fork(); x = b'x' * (30 << 20); os.write(1, b'.'); os.read(0, 1); pid and os.wait()"
    command = ["sh", "-c", '"$@"; true', "sh", sys.executable, "-S", "-c", program]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as shell:
        shell.stdout.read(2)
        size, processes = descendant_memory(shell.pid)
    assert processes == 2 and 60 <= size >> 20 < 90


def test_the_peak_of_a_folder_outlasts_its_files():
    os.makedirs("a/b")
    (file := Path("a/b/c")).write_bytes(b"x" * 100_000)
    allocated = file.stat().st_blocks * 512
    sampled = threading.Event()
    with peak_of(lambda: (folder_bytes("a"), sampled.set() or 0), 1) as peak:
        sampled.wait()
        file.unlink()
    assert peak[0] == allocated > 0


def test_only_a_cold_run_evicts_its_input(monkeypatch):
    advice = []
    monkeypatch.setattr(os, "posix_fadvise", lambda fd, *rest: advice.append(rest))
    Path("a").write_text("a")
    prepare([Path("a")], 1 << 20)
    assert advice == []
    prepare([Path("a")], is_cold=True)
    assert advice == [(0, 0, os.POSIX_FADV_DONTNEED)]


def test_rounds_alternate_their_order():
    assert "".join(interleaved("abc", 3)) == "abccbaabc"
