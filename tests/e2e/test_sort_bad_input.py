"""Huge lines, full disks and kills: ``mrcore sort`` gives the right answer or a clear error, and its input survives."""

import os
import random
import signal
import sys

import pytest

LINES = [random.Random(number).randbytes(20).hex().encode() + b"\n" for number in range(10_000)]
TEXT = b"".join(LINES)
SORTED = b"".join(sorted(LINES))
WAYS = {"in memory": (), "as a job": ("-j", "2", "--split", "100KB")}
each_way = pytest.mark.parametrize("way", WAYS.values(), ids=WAYS)

KILLED = """
import os, sys
calls = 0
def count(event, args):
    global calls
    changes = event in ("os.rename", "os.remove", "os.link", "os.chmod") or (event == "open" and args[2] & 3)
    if changes and os.getpid() == driver and (isinstance(args[0], int) or "data" in os.fsdecode(args[0])):
        calls += 1
        if calls == int(os.environ["DIE_AT"]):
            os.kill(0, 9)
driver = os.getpid()
sys.addaudithook(count)
from mrcore.cli.main import main
sys.exit(main())
"""


@pytest.mark.slow
def test_a_100_mb_line_is_sorted_only_with_enough_memory(shell):
    lines = [b"x" * 100_000_000 + b"b", b"y", b"x" * 1000 + b"\0a", b"w"]
    shell.write("data", b"\n".join(lines))
    assert shell.run("sort", "-S", "64M", "-o", "data", "data").failed(2, "data", "--memory")
    assert shell.run("sort", "-S", "3G", "-o", "data", "data")[:3] == (0, b"", b"")
    is_sorted = (shell.folder / "data").read_bytes() == b"\n".join([*sorted(lines), b""])
    assert is_sorted
    assert shell.run("sort", "-c", "data").status == 0
    os.unlink(shell.folder / "data")


@pytest.mark.parametrize("way", [*WAYS.values(), ("-m",)], ids=[*WAYS, "merge"])
def test_an_input_survives_when_its_disk_has_no_room_for_the_output(shell, small_disk, way):
    text = TEXT * 3
    (small_disk / "data").write_bytes(text)
    path = os.fspath(small_disk / "data")
    assert shell.run("sort", *way, "-o", path, path).failed(2, "no space left")
    assert os.listdir(small_disk) == ["data"] and (small_disk / "data").read_bytes() == text


def test_a_full_output_disk_is_an_error_and_leaves_no_parts(shell, small_disk):
    shell.write("data", TEXT * 8)
    assert shell.run("sort", "-o", f"{small_disk}/out/", "--reducers", "2", "data").failed(2, "no space left")
    assert os.listdir(small_disk) == []


@pytest.mark.parametrize("source", ["file", "pipe"])
def test_a_full_temporary_directory_is_an_error_and_keeps_the_input(shell, small_disk, source):
    text = random.Random(1).randbytes(2_000_000).hex("\n", 20).encode()
    shell.write("data", text)
    words = "sort", "-S", "16M", "-j", "1", "-T", os.fspath(small_disk), "-o", "data"
    done = shell.run(*words, "data") if source == "file" else shell.run(*words, stdin_bytes=text)
    assert done.failed(2, "no space left", os.fspath(small_disk))
    assert os.listdir(small_disk) == [] and os.listdir(shell.folder) == ["data"]
    assert (shell.folder / "data").read_bytes() == text


@each_way
def test_a_full_standard_output_fails_and_a_broken_pipe_does_not(shell, way):
    shell.write("data", TEXT)
    with open("/dev/full", "wb") as full:
        assert shell.run("sort", *way, "data", stdout=full).failed(2, "no space left", "standard output")
    reader, writer = os.pipe()
    os.close(reader)
    with open(writer, "wb") as pipe:
        assert shell.run("sort", *way, "data", stdout=pipe)[:3] == (0, b"", b"")


@pytest.mark.slow
@each_way
def test_an_in_place_sort_is_atomic_under_kills(shell, tmp_path, way):
    shell.command = [sys.executable, "-P", "-c", KILLED]
    seen = set()
    for at in range(1, 30):
        shell.write("data", TEXT)
        shell.env["DIE_AT"] = str(at)
        done = shell.run("sort", *way, "-T", os.fspath(tmp_path), "-o", "data", "data")
        assert shell.gone()
        if done.status != -signal.SIGKILL:
            break
        seen.add((shell.folder / "data").read_bytes())
    assert done[:3] == (0, b"", b"") and seen == {TEXT, SORTED}
    assert os.listdir(shell.folder) == ["data"] and (shell.folder / "data").read_bytes() == SORTED


def test_the_copy_of_a_pipe_is_gone_after_a_kill(shell):
    reader, writer = os.pipe()
    with shell.start("sort", "-S", "16M", stdin=reader) as process, open(writer, "wb") as pipe:
        os.close(reader)
        pipe.write(TEXT * 20)  # returns only when all but the last MiB has been read
        folder = f"/proc/{process.pid}/fd"
        assert any(os.readlink(f"{folder}/{fd}").startswith(os.fspath(shell.tmp)) for fd in os.listdir(folder))
        process.kill()
    assert os.listdir(shell.tmp) == []
