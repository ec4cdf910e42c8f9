"""The system's errors become ours, by whose fault they are; descriptors are where programs expect them."""

import errno
import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest
from each import each

from mrcore.errors import DiskFullError, InputError, OutputExistsError
from mrcore.storage.filesystem.files import PRIVATE, publish, reading, sync_directory, write_atomically, writing


@each("number", [errno.ENOENT, errno.EACCES, errno.EISDIR, errno.EIO, errno.ELOOP])
def test_an_error_of_reading_is_an_input_error_that_names_the_path(number):
    with pytest.raises(InputError) as error, reading(b"in\nput"):
        raise OSError(number, os.strerror(number))
    assert "read: in\\nput" in str(error.value) and os.strerror(number).lower() in str(error.value)


@each("number", [errno.ENOSPC, errno.EDQUOT])
def test_a_full_disk_is_a_disk_full_error_that_says_what_to_do(number):
    with pytest.raises(DiskFullError, match=r"no space left: out: .*--tmp or -o"), writing(b"out"):
        raise OSError(number, os.strerror(number))


@each("number", [errno.EACCES, errno.ENOTDIR, errno.EROFS, errno.EIO])
def test_any_other_error_of_writing_says_that_the_place_cannot_be_written(number):
    with pytest.raises(OutputExistsError, match="cannot write: out: "), writing(b"out"):
        raise OSError(number, os.strerror(number))


def test_publish_replaces_and_sync_takes_the_directory(tmp_path):
    folder = os.fsencode(tmp_path)
    (tmp_path / "new").write_bytes(b"new")
    (tmp_path / "old").write_bytes(b"old")
    publish(os.path.join(folder, b"new"), os.path.join(folder, b"old"))
    sync_directory(folder)
    assert {path.name: path.read_bytes() for path in tmp_path.iterdir()} == {"old": b"new"}


def test_publishing_into_a_missing_directory_is_an_error(tmp_path):
    (tmp_path / "new").write_bytes(b"new")
    with pytest.raises(OutputExistsError, match="missing/new"):
        publish(os.fsencode(tmp_path / "new"), os.fsencode(tmp_path / "missing" / "new"))


def test_a_standard_descriptor_that_was_closed_is_there_for_other_programs():
    script = (
        "import os, sys; from mrcore.storage.filesystem.files import open_standard; "
        "os.close(1); open_standard(); sys.exit(os.waitstatus_to_exitcode(os.system('echo text')))"
    )
    assert subprocess.run([sys.executable, "-P", "-c", script], stderr=subprocess.PIPE).stderr == b""


@pytest.mark.parametrize(("sync", "expected"), [(True, ["file", "rename", "directory"]), (False, ["rename"])])
def test_an_atomic_write_syncs_the_file_then_renames_it_then_syncs_its_folder(tmp_path, monkeypatch, sync, expected):
    calls = []
    rename = os.rename
    monkeypatch.setattr(os, "fsync", lambda fd: calls.append("directory" if os.path.isdir(fd) else "file"))
    monkeypatch.setattr(os, "rename", lambda *paths: calls.append("rename") or rename(*paths))
    write_atomically(bytes(tmp_path / "state"), b"new", sync=sync)
    assert calls == expected
    assert (tmp_path / "state").read_bytes() == b"new"


def test_an_atomic_write_that_fails_leaves_the_old_file_and_no_other(tmp_path, monkeypatch):
    def fail(fd):
        raise OSError(errno.ENOSPC, "full")

    (tmp_path / "state").write_bytes(b"old")
    monkeypatch.setattr(os, "fsync", fail)
    with pytest.raises(OSError, match="full"):
        write_atomically(bytes(tmp_path / "state"), b"new")
    assert {path.name: path.read_bytes() for path in tmp_path.iterdir()} == {"state": b"old"}


def test_an_atomic_write_replaces_a_leftover_without_writing_through_it(tmp_path):
    (tmp_path / "other").write_bytes(b"other")
    (tmp_path / "token.new").symlink_to("other")
    write_atomically(bytes(tmp_path / "token"), b"secret", mode=PRIVATE)
    assert {path.name: path.read_bytes() for path in tmp_path.iterdir()} == {"other": b"other", "token": b"secret"}
    assert (tmp_path / "token").stat().st_mode & 0o777 == PRIVATE


def test_concurrent_atomic_writes_do_not_share_a_temporary_file(tmp_path, monkeypatch):
    path = bytes(tmp_path / "status")

    def write_meanwhile(fd):
        with ThreadPoolExecutor(1) as other:
            other.submit(write_atomically, path, b"other", sync=False, concurrent=True).result()

    monkeypatch.setattr(os, "fsync", lambda fd: os.path.isdir(fd) or write_meanwhile(fd))
    write_atomically(path, b"last", concurrent=True)
    assert {path.name: path.read_bytes() for path in tmp_path.iterdir()} == {"status": b"last"}
