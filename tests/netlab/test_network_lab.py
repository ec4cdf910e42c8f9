"""The lab itself: machines have nothing in common, faults are what they are called, and nothing is left."""

import contextlib
import os
import signal
import socket
import subprocess
import sys
from pathlib import Path

import network_lab
import pytest
from lab_cluster import until
from lab_room import HOME, Room
from network_lab import why_no_lab

MAKER = """
import sys, time
from network_lab import Lab
from packet_relay import lengthen
lab = Lab()
one, other = lab.add("one"), lab.add("other")
lengthen(one, other)
one.start("sleep", "1000")
print("made", flush=True)
sys.stdin.read()
lab.close()
print("closed", flush=True)
time.sleep(1000)
"""


def test_machines_share_nothing_that_they_can_write(lab):
    one = lab.add("one")
    other = lab.add("other", clock_ahead_s=1_000_000)
    sleeping = one.start("sleep", "1000")
    for machine in (one, other):
        assert machine.run("hostname") == f"{machine.name}\n".encode()
        for folder in ("/srv", "/tmp", "/dev/shm", "/run"):
            assert machine.run("sh", "-c", f"test ! -e {folder}/mine && echo it >{folder}/mine") == b""
        for folder in ("/etc", "/var/tmp", os.path.dirname(__file__)):
            assert b"Read-only file system" in machine.run("touch", f"{folder}/mine", status=1)
    until(lambda: [*one.room.processes().values()] == ["sleep 1000"])  # it begins as nsenter
    assert other.room.processes() == {}
    ahead = float(other.run("cat", "/proc/uptime").split()[0]) - float(one.run("cat", "/proc/uptime").split()[0])
    assert 999_999 < ahead < 1_000_100

    (one.disk / "mine").write_bytes(b"it stays")
    one.die()
    assert sleeping.returncode == -signal.SIGKILL
    one.boot()
    assert one.run("cat", "mine") == b"it stays"
    assert one.run("test", "!", "-e", "/tmp/mine") == b""


def connect(source, target, port=7462, patience_s=30):
    """Connects one machine to another."""
    with target.network():
        listening = socket.create_server((target.address, port))
    with listening, source.network(), socket.socket() as link:
        link.settimeout(patience_s)
        link.connect((target.address, port))


@pytest.mark.slow
def test_faults_affect_only_the_named_machines_direction_and_packets(lab):
    one = lab.add("one")
    other = lab.add("other")
    third = lab.add("third")
    connect(one, other)
    lab.drop(one, other, "tcp dport 7462")
    with pytest.raises(TimeoutError):
        connect(one, other, patience_s=0.2)
    connect(one, other, 7461)
    connect(other, one)
    connect(third, other)
    lab.heal()
    other.refuse("tcp dport 7462")
    with pytest.raises(ConnectionRefusedError):
        connect(one, other)
    connect(one, other, 7461)
    other.accept()
    one.unplug()
    for source, target in ((one, other), (other, one)):
        with pytest.raises(TimeoutError):
            connect(source, target, patience_s=0.2)
    connect(third, other)
    one.plug_in()
    connect(one, other)


def marked(mark):
    """Living processes with something in their environment."""
    found = set()
    for path in Path("/proc").glob("[0-9]*/environ"):
        with contextlib.suppress(OSError):  # it is gone
            if mark in path.read_bytes():
                found.add(int(path.parent.name))
    return found


@pytest.mark.parametrize("is_killed", [False, True])
def test_nothing_is_left_of_a_lab_also_when_its_maker_is_killed(is_killed, tmp_path):
    if why := why_no_lab():
        pytest.skip(f"no network lab: {why}")
    devices = socket.if_nameindex()
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path), "MARK": os.fspath(tmp_path)}
    command = [sys.executable, "-P", "-c", MAKER]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment) as maker:
        assert maker.stdout.readline() == b"made\n"
        # Itself, a switch, two machines, and a program on each. A process shows no environment during an exec.
        until(lambda: len(marked(os.fsencode(tmp_path))) == 6)
        if not is_killed:
            maker.stdin.close()
            assert maker.stdout.readline() == b"closed\n"
            assert marked(os.fsencode(tmp_path)) == {maker.pid}
        maker.kill()
    until(lambda: not marked(os.fsencode(tmp_path)))
    assert socket.if_nameindex() == devices
    assert f" {HOME} " not in Path("/proc/self/mountinfo").read_text()


def test_an_unavailable_lab_reports_the_reason(monkeypatch):
    def refuse():
        raise OSError("Operation not permitted")

    monkeypatch.setattr(network_lab, "Lab", refuse)
    monkeypatch.setattr(network_lab.os, "geteuid", lambda: 1000)
    assert why_no_lab.__wrapped__() == "it needs root"
    monkeypatch.setattr(network_lab.os, "geteuid", lambda: 0)
    monkeypatch.setattr(network_lab.shutil, "which", lambda name: name != "nft")
    assert why_no_lab.__wrapped__() == "it needs nftables"
    monkeypatch.setattr(network_lab.shutil, "which", lambda name: name)
    monkeypatch.setattr(network_lab.os, "access", lambda path, mode: False)
    assert why_no_lab.__wrapped__() == "it needs /dev/net/tun"
    monkeypatch.setattr(network_lab.os, "access", lambda path, mode: True)
    assert why_no_lab.__wrapped__() == "the system refuses it: Operation not permitted"


def test_a_room_that_cannot_be_prepared_says_what_was_wrong_and_is_gone(lab):
    with pytest.raises(OSError, match=r"^first; sh: .*no-such-program: not found$"):
        Room("echo first; no-such-program")
