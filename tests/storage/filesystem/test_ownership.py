"""What is ours is judged by what was opened: another's file, a link, a pipe in its place is refused at once."""

import os
import socket
import stat

import pytest

from mrcore.errors import InputError, MrcoreError
from mrcore.storage.filesystem import ownership
from mrcore.storage.filesystem.ownership import open_own_file, open_own_folder, open_plain_file, others_may_write
from mrcore.storage.filesystem.sealed import read_sealed, write_sealed
from mrcore.storage.intermediate.budget import DiskBudget
from mrcore.storage.intermediate.runfile import RunReader, RunWriter
from mrcore.storage.job_history.history_files import prune
from mrcore.storage.journals.disk import RealDisk
from mrcore.storage.outputs.documents import read_documents, write_documents
from mrcore.storage.outputs.partfile import PartWriter, read_part

NOBODY = 65534
needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="files of another user are root's to make")


@pytest.fixture
def path(tmp_path):
    (tmp_path / "file").write_bytes(b"kept")
    return os.fsencode(tmp_path / "file")


def test_a_file_of_the_current_user_is_opened(path):
    for flags in (os.O_RDONLY, os.O_RDWR):
        fd = open_own_file(path, flags)
        assert os.read(fd, 9) == b"kept"
        os.close(fd)
    os.close(open_own_folder(os.path.dirname(path)))


def in_place_of(path, what):
    os.rename(path, path + b".aside")
    if what == "link":
        os.symlink(path + b".aside", path)
    elif what == "fifo":
        os.mkfifo(path)
    elif what == "socket":
        with socket.socket(socket.AF_UNIX) as listener:
            listener.bind(path)
    elif what == "folder":
        os.mkdir(path)
    elif what == "second name":
        os.link(path + b".aside", path)
    elif what == "another's":
        open(path, "wb").close()
        os.chown(path, NOBODY, NOBODY)


@pytest.mark.parametrize(
    "what", ["link", "fifo", "socket", "folder", "second name", pytest.param("another's", marks=needs_root)]
)
def test_a_link_special_file_or_foreign_file_is_refused(path, what):
    in_place_of(path, what)
    with pytest.raises(
        OSError,
        match=r"untrusted file: it (is a link|is not a regular|has 2 hard links|"
        r"belongs to user 65534)|Is a directory|No such device",
    ):
        open_own_file(path, os.O_RDWR)
    if what not in ("second name", "another's"):
        with pytest.raises(OSError, match=r"it is a link|it is not a regular|No such device"):
            open_plain_file(path)


@pytest.mark.parametrize("what", ["link", pytest.param("another's", marks=needs_root)])
def test_a_folder_in_place_of_a_file_is_refused(tmp_path, what):
    place = os.fsencode(tmp_path / "folder")
    if what == "link":
        os.symlink(tmp_path, place)
    else:
        os.mkdir(place)
        os.chown(place, NOBODY, NOBODY)
    with pytest.raises(PermissionError, match=r"untrusted file: it (is a link|belongs to user 65534)"):
        open_own_folder(place)


def make_run(path):
    with RunWriter(path, 1, sync=False) as run:
        run.segment(0, [b"\1a\2"], lambda: 1)
    return lambda: RunReader(path).close()


def make_part(path):
    with PartWriter(path, sync=False) as part:
        part.write(b"pickle")
    return lambda: read_part(path, part.size, part.check)


def make_documents(path):
    write_documents(path, [b"name"])
    return lambda: read_documents(path)


def make_sealed(path):
    write_sealed(path, b"what it was")
    return lambda: read_sealed(path)


def make_budget(path):
    DiskBudget.create(path, None).close()
    return lambda: DiskBudget(path, None).close()


def make_journal(path):
    os.mkdir(path)
    RealDisk(path).close()

    def go():
        disk = RealDisk(path)
        try:
            disk.open("journal").close()
        finally:
            disk.close()

    go()
    return go


MAKERS = [make_run, make_part, make_documents, make_sealed, make_budget, make_journal]


@pytest.mark.parametrize("make", MAKERS)
@pytest.mark.parametrize("what", ["link", pytest.param("another's", marks=needs_root)])
def test_each_work_file_is_refused_if_it_is_a_link_or_has_another_owner(tmp_path, make, what):
    place = os.fsencode(tmp_path / "kept")
    use = make(place)
    use()
    if make is make_journal and what == "another's":
        os.chown(os.path.join(place, b"journal"), NOBODY, NOBODY)
    elif what == "another's":
        os.chown(place, NOBODY, NOBODY)
    else:
        in_place_of(place, "link")
    with pytest.raises((MrcoreError, PermissionError), match=r"untrusted file: it (is a link|belongs to user 65534)"):
        use()


@needs_root
def test_a_file_system_that_shows_one_owner_for_all_files_is_trusted(path, monkeypatch):
    os.chown(path, NOBODY, NOBODY)
    with pytest.raises(PermissionError):
        open_own_file(path)
    monkeypatch.setattr(ownership, "_owner_of_new_file", lambda folder, dir_fd: NOBODY)
    os.close(open_own_file(path))
    assert sorted(os.listdir(os.path.dirname(path))) == [b"file"], "what was tried is gone"


@pytest.mark.parametrize(("mode", "others"), [(0o700, False), (0o755, False), (0o757, True), (0o1777, True)])
def test_write_access_of_others_follows_from_the_mode(tmp_path, mode, others):
    os.chmod(tmp_path, mode)
    fd = os.open(tmp_path, os.O_RDONLY)
    assert others_may_write(os.fstat(fd), fd) == others
    os.close(fd)


@needs_root
def test_write_access_for_the_own_group_does_not_count_as_access_of_others(tmp_path):
    fd = os.open(tmp_path, os.O_RDONLY)
    for group, others in ((0, False), (NOBODY, True)):
        os.chown(tmp_path, 0, group)
        os.chmod(tmp_path, 0o775)
        assert others_may_write(os.fstat(fd), fd) == others
    os.close(fd)


@needs_root
def test_records_of_another_user_are_not_removed_for_being_old(tmp_path):
    theirs = tmp_path / "20200101-000000-000000"
    theirs.mkdir()
    (theirs / "job.json").write_bytes(b"kept")
    os.chown(theirs, NOBODY, NOBODY)
    (tmp_path / "20200101-000000-000001").mkdir()
    prune(os.fsencode(tmp_path), jobs_max=0)
    assert sorted(os.listdir(tmp_path)) == [".pruned", "20200101-000000-000000"]
    assert stat.S_ISDIR(os.stat(theirs).st_mode) and (theirs / "job.json").read_bytes() == b"kept"


@needs_root
@pytest.mark.parametrize("how", ["another's", "writable"])
def test_pickles_in_output_that_others_made_or_may_change_are_not_loaded(tmp_path, how):
    import mrcore as mr

    (tmp_path / "in").write_bytes(b"a\n")
    sets = mr.read_text(tmp_path / "in").map(lambda line: (line, {1}))
    result = sets.write_tsv(tmp_path / "out", executor=mr.Inline())
    assert list(result.read()) == [(b"a", {1})]
    os.chown(result.outputs[0], NOBODY if how == "another's" else 0, NOBODY)
    os.chmod(result.outputs[0], 0o644 if how == "another's" else 0o666)
    with pytest.raises(InputError, match=r"a pickle, which runs code when it is read: .*part-00000, byte 0: "):
        list(result.read())
    os.chmod(result.outputs[0], 0o644)
    os.chown(result.outputs[0], 0, 0)
    assert list(result.read()) == [(b"a", {1})]
