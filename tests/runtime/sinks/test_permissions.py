"""Whatever replaces a file or a directory gets its permissions."""

import os
import stat
import struct
from pathlib import Path

import pytest

import mrcore as mr
from mrcore.runtime.sinks.publication import Publication
from mrcore.runtime.sinks.single import FileSink
from mrcore.storage.outputs.copied_folder import copy_files

ACL = "system.posix_acl_access"


@pytest.fixture(autouse=True)
def staff(shell, monkeypatch):
    monkeypatch.chdir(shell.folder)
    shell.write("staff.csv", b"team,name\na,ann\nb,bob\n")
    shell.write("posts.jsonl", b'{"text": "a"}\n{"text": "a"}\n')
    umask = os.umask(0o022)
    yield mr.read_csv("staff.csv")
    os.umask(umask)


def mode_of(path):
    return stat.S_IMODE(os.stat(path).st_mode)


@pytest.mark.parametrize(
    "command",
    [
        "convert staff.csv --overwrite -o x.csv",
        "convert staff.csv --overwrite -o x.parquet",
        "wordcount --of lines staff.csv --overwrite -o x.txt.gz",
        "dedup posts.jsonl --overwrite -o x.jsonl",
        "grep ann staff.csv --overwrite --output x.txt",
        "sort staff.csv -o x.txt",
        "convert staff.csv -o y.csv --overwrite --skip-bad 1 --skipped x.jsonl",
        "trace last --overwrite -o x.json",
    ],
)
def test_a_replaced_file_keeps_its_mode(shell, command):
    words = command.split()
    if words[0] == "trace":
        assert shell.run("wordcount", "--of", "lines", "staff.csv", "-j", "1").status == 0
    Path(words[-1]).write_text("old")
    os.chmod(words[-1], 0o640)
    done = shell.run(*words)
    assert done.status == 0 and Path(words[-1]).read_bytes() != b"old", done
    assert mode_of(words[-1]) == 0o640


def test_the_new_content_is_private_while_it_is_written():
    Path("x.txt").write_text("old")
    sink = FileSink(b"x.txt", overwrite=True)
    sink.create()
    assert mode_of(".x.txt.mrcore") == 0o600
    sink.abandon()


def test_a_replaced_file_keeps_its_acl_and_owner(staff):
    entries = [(0x01, 6, -1), (0x02, 4, 1234), (0x04, 0, -1), (0x10, 4, -1), (0x20, 0, -1)]  # user 1234 may read
    acl = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)
    owner = (4321, 4321) if os.geteuid() == 0 else (os.geteuid(), os.getegid())
    for path, file in (("x.csv", "x.csv"), ("out/", "out/part-00000")):
        staff.write_csv(path, executor=mr.Inline())
        os.chown(file, *owner)
        try:
            os.setxattr(file, ACL, acl)
        except OSError:
            pytest.skip("the file system has no ACLs")
        staff.write_csv(path, overwrite=True, executor=mr.Inline())
        status = os.stat(file)
        assert (os.getxattr(file, ACL), (status.st_uid, status.st_gid), mode_of(file)) == (acl, owner, 0o640)


def restricted_output(staff):
    """Writes an output with partitions, gives them modes, and returns the modes after a job that adds a partition."""
    staff.write_csv("out/", partition_by="team", executor=mr.Inline())
    modes = {"out": 0o750, "out/team=a": 0o2770, "out/team=b": 0o700, "out/team=a/part-00000.csv": 0o664}
    modes |= {"out/team=b/part-00000.csv": 0o600, "out/_manifest.json": 0o640, "out/_SUCCESS": 0o644}
    for path, mode in modes.items():
        os.chmod(path, mode)
    Path("staff.csv").write_text("team,name\na,ann\nb,bob\nc,cy\n")
    return modes | {"out/team=c": 0o700, "out/team=c/part-00000.csv": 0o600}


def test_files_in_a_directory_keep_their_modes_and_new_ones_get_the_most_private(staff):
    modes = restricted_output(staff)
    mr.read_csv("staff.csv").write_csv("out/", partition_by="team", overwrite=True, executor=mr.Inline())
    assert {path: mode_of(path) for path in modes} == modes


@pytest.mark.parametrize("failure", [KeyboardInterrupt, mr.CorruptionError])
def test_modes_survive_a_commit_that_stops_after_the_old_files_are_gone(staff, monkeypatch, failure):
    modes = restricted_output(staff)
    options = {"partition_by": "team", "executor": mr.Local(1)}

    def stop(publication):
        raise failure("stopped")

    with monkeypatch.context() as patch, pytest.raises(failure):
        patch.setattr(Publication, "publish", lambda publication, source, name: stop(publication))
        mr.read_csv("staff.csv").write_csv("out/", overwrite=True, **options)
    if failure is KeyboardInterrupt:
        mr.read_csv("staff.csv").write_csv("out/", resume=True, **options)
    else:  # the old output is back
        modes = {path: mode for path, mode in modes.items() if "team=c" not in path}
    assert {path: mode_of(path) for path in modes} == modes


def test_a_new_version_of_a_view_keeps_the_mode_of_its_data():
    counts = mr.read_text("staff.csv").words().count()
    counts.write_view("view", executor=mr.Inline())
    (old,) = Path("view").glob("batch-*")
    old.chmod(0o600)
    counts.write_view("view", executor=mr.Inline())
    (new,) = Path("view").glob("batch-*")
    assert new != old and mode_of(new) == 0o600


def test_a_download_keeps_the_mode_of_the_empty_directory_that_it_replaces():
    os.mkdir("copy", 0o700)
    copy_files(b"copy", [("part-00000", [b"a\n"])])
    assert mode_of("copy") == 0o700 and os.listdir("copy") == ["part-00000"]
