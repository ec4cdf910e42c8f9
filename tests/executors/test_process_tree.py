"""Processes below a process: found whoever their parents are, and killed until none is left."""

import os
import subprocess
import sys
import time

from mrcore.executors import process_tree
from mrcore.executors.process_tree import kill_descendants, live_descendants

START = "sleep 30 & (sleep 30 & exec sleep 30) & wait"


def started(count=4):
    """A shell with programs below it, three of them sleeping."""
    child = subprocess.Popen(["sh", "-c", START])
    end = time.monotonic() + 20
    while len(live_descendants(child.pid)) < count - 1:
        assert time.monotonic() < end
        time.sleep(0.005)
    return child


def test_all_descendants_are_killed_except_the_spared_ones():
    with started() as child:
        spared = live_descendants(child.pid)[0]
        kill_descendants(child.pid, {spared})
        assert live_descendants(child.pid) == [spared]
        kill_descendants(child.pid)
        assert live_descendants(child.pid) == []
        child.kill()


def test_a_command_kills_only_the_processes_that_it_started():
    code = (
        "import os, subprocess, sys\nfrom mrcore.executors.process_tree import adopt_all\n"
        "before = subprocess.Popen(['sleep', '30'])\nend = adopt_all()\n"
        "subprocess.run(['sh', '-c', 'setsid sleep 30 & setsid env -i sleep 30 &'])\n"
        "end()\nprint(before.poll(), end=' ')\nbefore.kill(); before.wait()\n"
        "try: print(os.waitpid(-1, os.WNOHANG))\nexcept ChildProcessError: print('none is left')\n"
    )
    done = subprocess.run([sys.executable, "-P", "-c", code], capture_output=True, timeout=60, check=True)
    assert (done.stdout, done.stderr) == (b"None none is left\n", b"")


def test_signalling_an_exited_process_is_not_an_error():
    with subprocess.Popen(["true"]) as child:
        child.wait()
    process_tree.kill([child.pid])


def test_no_process_is_killed_if_children_cannot_be_listed(monkeypatch):
    monkeypatch.setattr(process_tree.resources, "children", lambda pid: [])
    with subprocess.Popen(["sleep", "30"]) as child:
        kill_descendants(os.getpid())
        assert child.poll() is None
        child.kill()
