"""Jobs, streams and the service on a real FUSE mount, and on file systems that lack what local ones have."""

import contextlib
import errno
import fcntl
import mmap
import os
import shutil
import signal
import socket
import sqlite3
import subprocess

import pytest

import mrcore as mr
from mrcore import resources
from mrcore.cli.main import main
from mrcore.cli.tools.doctor_folder import check_folder
from mrcore.errors import OutputExistsError, UsageError
from mrcore.net.unix_socket import connect, listen
from mrcore.service import database
from mrcore.service.state_folder import lock_state
from mrcore.storage.filesystem.files import is_file_locked, link_or_copy
from mrcore.storage.filesystem.folder_lock import directory_mutex, lock_folder
from mrcore.storage.filesystem.removal import remove_tree
from tests.service.running_service import RunningService, wait_for

OUTPUT = ["_SUCCESS", "_identity", "_manifest.json", "part-00000"]
WAITING = b"""
import os, time
import mrcore as mr

class Waiting(mr.MapReduce):
    combine = mr.Sum()

    def map(self, record, ctx):
        open("begun", "w").close()
        while not os.path.exists("go"):
            time.sleep(0.01)
        yield record.decode(), 1
"""


@contextlib.contextmanager
def mounted(folder, *options):
    if shutil.which("bindfs") is None:
        pytest.skip("needs bindfs")
    (folder / "disk").mkdir()
    (mount := folder / "mount").mkdir()
    command = ["bindfs", "--no-allow-other", *options, folder / "disk", mount]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode:
        pytest.skip(f"cannot mount FUSE: {done.stderr.strip()}")
    try:
        yield mount
    finally:
        subprocess.run([shutil.which("fusermount3") or "fusermount", "-uz", mount], check=True)


@pytest.fixture(params=[(), ("-o", "direct_io")], ids=["cached", "direct_io"])
def fuse(request, tmp_path):
    with mounted(tmp_path, *request.param) as mount:
        yield mount


@pytest.fixture
def direct(tmp_path):
    """FUSE without shared mappings."""
    with mounted(tmp_path, "-o", "direct_io") as mount:
        yield mount


def count(path):
    return mr.read_text(path).flat_map(bytes.split).map(lambda word: (word.decode(), 1)).reduce_by_key(mr.Sum())


# ---- FUSE -------------------------------------------------------------------------------------


@pytest.mark.slow
def test_a_job_on_fuse_leaves_only_its_output_and_replaces_it(shell, fuse):
    (fuse / "tmp").mkdir()
    words = ["wordcount", str(fuse / "text"), "-o", f"{fuse}/out/", "--tmp", str(fuse / "tmp"), "-j", "2", "-R", "1"]
    for word, more in ((b"a", ()), (b"b", ("--overwrite",))):
        (fuse / "text").write_bytes((word + b"\n") * 1_000_000)
        assert shell.run(*words, *more).status == 0
        assert sorted(os.listdir(fuse / "out")) == OUTPUT
        assert (fuse / "out/part-00000").read_bytes() == word + b"\t1000000\n"
    assert shell.run("top", "1", str(fuse / "text"), "--tmp", str(fuse / "tmp")).out == b"b\t1000000\n"
    assert os.listdir(fuse / "tmp") == []


@pytest.mark.slow
def test_a_killed_job_on_fuse_is_resumed_but_a_running_one_is_not(shell, direct):
    words = ["run", shell.write("job.py", WAITING), shell.write("text", b"a\na\n"), "-o", f"{direct}/out/", "-R", "1"]
    with shell.start(*words) as job:
        wait_for(lambda: job.poll() is not None or (shell.folder / "begun").exists())
        refused = shell.run(*words, "--resume")
        os.killpg(job.pid, signal.SIGKILL)
    assert refused.failed(4, "another job")
    assert shell.gone(30)
    shell.write("go", b"")
    assert shell.run(*words, "--resume").status == 0
    assert sorted(os.listdir(direct / "out")) == OUTPUT
    assert (direct / "out/part-00000").read_bytes() == b"a\t2\n"


@pytest.mark.sampled(2)
def test_a_reader_of_the_replaced_output_blocks_no_job(fuse):
    (fuse / "text").write_text("a\n")
    count(fuse / "text").write_tsv(fuse / "out")
    with open(next((fuse / "out").glob("part-*")), "rb"):
        for _ in range(2):
            count(fuse / "text").write_tsv(fuse / "out", overwrite=True)
            assert not (fuse / "out/_work").exists()
    count(fuse / "text").write_tsv(fuse / "out", overwrite=True)
    assert [name for name in os.listdir(fuse / "out") if name.startswith(".")] == []


def test_a_folder_with_an_open_file_makes_room_at_once_and_goes_later(fuse):
    (fuse / "epoch/inner").mkdir(parents=True)
    with open(fuse / "epoch/inner/part", "w"):
        remove_tree(os.fspath(fuse / "epoch"))
        (fuse / "epoch").mkdir()
    remove_tree(os.fspath(fuse / "epoch"))
    assert os.listdir(fuse) == []


def test_a_stream_on_fuse_stops_and_resumes_beside_deleted_files(direct):
    def start():
        rows = mr.read_csv(direct / "log.csv", follow=True).with_time("ts", disorder="0s")
        counts = rows.window(mr.Tumbling("10s")).group_by("user").agg(n=mr.count())
        return mr.submit([counts.write_csv(direct / "out", run=False)], state=direct / "state")

    (direct / "log.csv").write_text("ts,user\n2026-03-02T10:00:01,ann\n2026-03-02T10:00:12,bob\n")
    stream = start()
    try:
        wait_for(lambda: any((direct / "out").glob("[!_]*/part-*")))
    finally:
        stream.stop()
    with open(direct / "log.csv", "a") as log, open(direct / "state/runs/0-deleted", "w") as deleted:
        os.unlink(deleted.name)
        print("2026-03-02T10:00:13,bob", file=log, flush=True)
        start().drain()
    assert [(row["user"], row["n"]) for row in mr.read_csv(direct / "out").collect()] == [("ann", 1), ("bob", 2)]


@pytest.mark.slow
def test_the_service_on_fuse_takes_a_database_out_of_wal_mode(direct):
    state = direct.parent / "disk/state/mrcore/service"
    state.mkdir(parents=True)
    with contextlib.closing(database.connect(str(state))) as db:
        db.execute("INSERT INTO audit VALUES (1, 'at', 'who', 'address', 'kept', 'subject')")
        assert db.execute("PRAGMA journal_mode").fetchone() == ("wal",)
    with contextlib.closing(RunningService(direct)) as service:
        job = service.hold("marks")
        (service.data / "marks.go").touch()
        wait_for(lambda: service.get(f"jobs/{job}")["state"] == "succeeded")
    with contextlib.closing(sqlite3.connect(state / database.NAME)) as db:
        assert db.execute("PRAGMA journal_mode").fetchone() == ("delete",)
        assert db.execute("SELECT what FROM audit WHERE number = 1").fetchone() == ("kept",)


def test_a_file_system_without_rename_is_refused_without_leftovers(shell, tmp_path):
    with mounted(tmp_path, "--rename-deny") as mount:
        for output in ([f"{mount}/out/"], [f"{mount}/one", "--single"]):
            assert shell.run("wordcount", shell.write("text", b"a"), "-o", *output).failed(4, "cannot write")
        assert os.listdir(mount) == []


def test_doctor_names_what_fuse_lacks_and_leaves_nothing(shell, direct):
    done = shell.run("doctor", f"{direct}/not/yet")
    assert done.status == 0
    assert b"deleted files stay" in done.out and b"shared mmap is not" in done.out and b"hard links" not in done.out
    assert os.listdir(direct) == []


# ---- missing system calls ---------------------------------------------------------------------


def refuse(number):
    def refused(*arguments, **named):
        raise OSError(number, os.strerror(number))

    return refused


@pytest.fixture
def limited(monkeypatch):
    """No flock, mmap of files, hard links, sockets in folders, or fsync of folders."""
    fsync = os.fsync
    bind = socket.socket.bind

    class Map(mmap.mmap):
        def __new__(cls, fd, *arguments, **named):
            return (super().__new__ if fd < 0 else refuse(errno.ENODEV))(cls, fd, *arguments, **named)

    monkeypatch.setattr(mmap, "mmap", Map)
    monkeypatch.setattr(fcntl, "flock", refuse(errno.ENOSYS))
    monkeypatch.setattr(os, "link", refuse(errno.EPERM))
    monkeypatch.setattr(os, "fsync", lambda fd: (refuse(errno.EINVAL) if os.path.isdir(fd) else fsync)(fd))
    monkeypatch.setattr(socket.socket, "bind", lambda self, at: (refuse(errno.EPERM) if at[0] else bind)(self, at))


@pytest.fixture
def no_locks(monkeypatch):
    control = fcntl.fcntl
    locking = (fcntl.F_OFD_SETLK, fcntl.F_OFD_SETLKW)
    monkeypatch.setattr(fcntl, "flock", refuse(errno.ENOLCK))
    monkeypatch.setattr(fcntl, "fcntl", lambda *call: (refuse(errno.ENOLCK) if call[1] in locking else control)(*call))


def test_a_job_needs_no_optional_file_system_features(limited, tmp_path):
    (tmp_path / "text").write_bytes(b"ab c " * 400_000)
    for output in ([f"{tmp_path}/out/", "-R", "1"], [f"{tmp_path}/one", "--single"]):
        for more in ([], ["--overwrite"]):
            assert main(["wordcount", f"{tmp_path}/text", "-j", "0", "--split", "700K", "-o", *output, *more]) == 0
    assert (tmp_path / "out/part-00000").read_text() == (tmp_path / "one").read_text() == "ab\t400000\nc\t400000\n"
    assert sorted(os.listdir(tmp_path)) == ["one", "out", "text"]


def test_the_fallbacks_lock_copy_and_connect(limited, tmp_path):
    folder = os.fsencode(tmp_path)
    lock = lock_folder(folder)
    assert lock_folder(folder) is None and is_file_locked(folder + b"/lock")
    os.write(lock, b"content")
    os.close(lock)
    assert not is_file_locked(folder + b"/lock")
    link_or_copy(folder + b"/lock", folder + b"/copy")
    assert (tmp_path / "copy").read_bytes() == b"content"
    with pytest.raises(FileExistsError):
        link_or_copy(folder + b"/lock", folder + b"/copy")
    with listen(folder) as listener, connect(folder) as peer:
        assert peer.getpeername() == listener.getsockname()
    with directory_mutex(folder):
        assert is_file_locked(folder + b"/.turn")


def test_doctor_names_the_fallbacks(limited, tmp_path):
    _, warnings = check_folder(os.fsencode(tmp_path))
    lacking = [warning.partition(" not supported")[0] for warning in warnings if " not supported" in warning]
    assert lacking == ["mmap is", "hard links are", "fsync of directories is", "Unix socket files are"]
    assert os.listdir(tmp_path) == []


def test_without_any_locks_everything_is_refused_with_the_remedy(no_locks, tmp_path):
    (tmp_path / "text").write_text("a\n1\n")
    followed = mr.read_csv(tmp_path / "text", follow=True)
    for start in (
        lambda: count(tmp_path / "text").write_tsv(tmp_path / "out"),
        lambda: count(tmp_path / "text").write_tsv(tmp_path / "one", single=True),
        lambda: check_folder(os.fsencode(tmp_path)),
    ):
        with pytest.raises(OutputExistsError, match=r"has no file locks .*: mount it with locks"):
            start()
    assert os.listdir(tmp_path) == ["text"]
    with pytest.raises(OutputExistsError, match="has no file locks"):
        followed.write_csv(tmp_path / "out", state=tmp_path / "state")
    with pytest.raises(UsageError, match=r"--state .* has no file locks"):
        lock_state(str(tmp_path))


@pytest.mark.parametrize(("kind", "mode"), [("nfs4", "truncate"), ("fuse.sshfs", "truncate"), ("xfs", "wal")])
def test_the_journal_mode_follows_the_innermost_mount(tmp_path, monkeypatch, kind, mode):
    (folder := tmp_path / "a b").mkdir()
    mounts = f"server:/ {tmp_path} cifs rw 0 0\nx {tmp_path}/a\\040b {kind} rw 0 0\ny {tmp_path}/a lustre rw 0 0\n"
    database.connect(str(folder)).close()
    (tmp_path / "mounts").write_text(mounts)
    monkeypatch.setattr(resources, "MOUNTS", str(tmp_path / "mounts"))
    with contextlib.closing(database.connect(str(folder))) as db:
        assert db.execute("PRAGMA journal_mode").fetchone() == (mode,)
