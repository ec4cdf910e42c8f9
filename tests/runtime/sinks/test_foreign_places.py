"""In the place where a job writes, what is not proved ours is neither read nor removed nor written to."""

import os
import shutil
import socket
import stat
import threading
from pathlib import Path

import pytest
from native_verbs import counts, run_verb

from mrcore.errors import DiskFullError, OutputExistsError
from mrcore.executors.job_events import AttemptEnded
from mrcore.plan.options import Options
from mrcore.runtime.job_control import JobControl
from mrcore.runtime.sinks.directory import DirectorySink
from mrcore.runtime.sinks.names import single_sink
from mrcore.runtime.sinks.single import DescriptorSink, FileSink

NOBODY = 65534
LINES = b"a\t2\nb\t1\n"
needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="files of another user are root's to make")


def when_done(call):
    """A job's control: a function is called after each of its tasks."""
    return JobControl(lambda event: call() if isinstance(event, AttemptEnded) else None)


@pytest.fixture(autouse=True)
def here(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "in").write_bytes(b"a b a")
    (tmp_path / "tmp").mkdir()
    return tmp_path


def run(sink, control=None, workers=0):
    return run_verb(counts(("in",)), Options(workers, tmp=b"tmp"), sink, control)


@pytest.fixture(scope="module")
def remains(tmp_path_factory):
    """What a job leaves that was interrupted: its output, and the file that it read."""
    folder = tmp_path_factory.mktemp("interrupted")
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(folder)
        (folder / "in").write_bytes(b"a b a")
        (folder / "tmp").mkdir()
        control = when_done(lambda: control.stop(KeyboardInterrupt()))
        with pytest.raises(KeyboardInterrupt):
            run(DirectorySink(b"out"), control, workers=1)
    return folder


@pytest.fixture
def interrupted(here, remains):
    """A copy of it; the input is the same file."""
    (here / "in").unlink()
    os.link(remains / "in", here / "in")
    shutil.copytree(remains / "out", here / "out")
    assert os.listdir("out") == ["_work"]


def tree(folder):
    return sorted((where, *sorted(folders), *sorted(files)) for where, folders, files in os.walk(folder))


def refused(said, **how):
    before = tree(".")
    with pytest.raises(OutputExistsError, match=said):
        run(DirectorySink(b"out", **how))
    assert tree(".") == before


BOTH = pytest.mark.parametrize("how", [{"resume": True}, {"overwrite": True}], ids=str)


@BOTH
@pytest.mark.parametrize("name", ["thesis", "p0.0.0.txt", "journal/thesis", "folder/p0.0.0"])
def test_a_work_folder_with_foreign_files_is_refused(interrupted, how, name):
    os.makedirs(os.path.dirname(f"out/_work/{name}"), exist_ok=True)
    Path(f"out/_work/{name}").touch()
    refused(
        f"not managed by mrcore: out/_work/{name.partition('/')[0]}.*: no mrcore job created it: move it away", **how
    )
    if name != "thesis":
        return
    os.unlink(f"out/_work/{name}")
    run(DirectorySink(b"out", **how))
    assert Path("out/part-00000").read_bytes() == LINES


@BOTH
def test_a_work_folder_that_is_a_link_is_refused(interrupted, how):
    os.rename("out/_work", "precious")
    os.symlink("../precious", "out/_work")
    refused("not managed by mrcore: out/_work: untrusted file: it is a link: move it away", **how)


@BOTH
@pytest.mark.parametrize("what", ["link", "folder", "fifo", pytest.param("another's", marks=needs_root)])
@pytest.mark.parametrize("name", ["p0.0.0", "identity", "lock", "journal"])
def test_a_foreign_file_under_a_reserved_name_in_the_work_folder_is_refused(interrupted, how, what, name):
    place = f"out/_work/{name}"
    if os.path.lexists(place):
        os.rename(place, "aside")
    if what == "link":
        os.symlink(os.path.abspath("in"), place)
    elif what == "fifo":
        os.mkfifo(place)
    elif what == "folder":
        os.mkdir(place)
        Path(f"{place}/precious").touch()
    else:
        open(place, "x").close()
        os.chown(place, NOBODY, NOBODY)
    refused(f"not managed by mrcore: {place}", **how)


@needs_root
@BOTH
def test_a_work_folder_of_another_user_is_refused(interrupted, how):
    os.chown("out/_work", NOBODY, NOBODY)
    refused(
        "not managed by mrcore: out/_work: untrusted file: it belongs to user 65534: move it away, or choose another",
        **how,
    )


@pytest.mark.parametrize("place", ["out", "out/_work", "out/_work/identity"])
def test_a_folder_writable_by_others_is_not_resumed_until_it_is_private(interrupted, place):
    os.chmod(place, 0o777)
    said = "writable by other users: .*: if you trust its contents, chmod -R go-w out and retry; otherwise start over"
    refused(said, resume=True)
    os.system("chmod -R go-w out")
    if place != "out/_work":
        return
    run(DirectorySink(b"out", resume=True))
    assert Path("out/part-00000").read_bytes() == LINES


def test_a_job_can_start_over_in_a_folder_writable_by_others(interrupted):
    os.system("chmod -R a+rwX out")
    run(DirectorySink(b"out", overwrite=True))
    assert Path("out/part-00000").read_bytes() == LINES


def test_a_new_output_directory_is_private_until_the_job_is_done():
    before = os.umask(0)
    try:
        sink = DirectorySink(b"out")
        modes = []

        run(sink, when_done(lambda: modes.append(stat.S_IMODE(os.stat("out").st_mode))))
    finally:
        os.umask(before)
    assert set(modes) == {0o755} and stat.S_IMODE(os.stat("out").st_mode) == 0o777


@pytest.mark.parametrize("name", ["part-00000", "part-00007", "_manifest.json"])
def test_overwrite_refuses_files_that_no_manifest_lists(name):
    os.mkdir("out")
    for each in {name, "_SUCCESS"}:
        Path(f"out/{each}").touch()
    refused(f"not managed by mrcore: out/{name}: no mrcore manifest lists it: move it away, or", overwrite=True)


@pytest.mark.parametrize("name", ["_SUCCESS", "_manifest.json", "_identity", "part-00000"])
def test_overwrite_refuses_a_link_in_place_of_a_file(name):
    run(DirectorySink(b"out"))
    os.rename(f"out/{name}", "aside")
    os.symlink("../aside", f"out/{name}")
    blamed = "(_identity|part-00000)" if name == "_manifest.json" else name  # which it does not list then
    refused(f"not managed by mrcore: out/{blamed}: no mrcore manifest", overwrite=True)


def test_a_crash_while_the_old_output_is_replaced_leaves_what_can_be_replaced():
    from mrcore.runtime.sinks import publication

    run(DirectorySink(b"out"))
    real = publication.publish

    def die(source, target):
        if target.endswith(b"_identity"):
            os._exit(9)
        real(source, target)

    if not (child := os.fork()):
        publication.publish = die
        run(DirectorySink(b"out", overwrite=True))
        os._exit(1)
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 9
    assert sorted(os.listdir("out")) == ["_work", "part-00000"]
    run(DirectorySink(b"out", overwrite=True))
    assert sorted(os.listdir("out")) == ["_SUCCESS", "_identity", "_manifest.json", "part-00000"]


# ---- one file -------------------------------------------------------------------------


@pytest.mark.parametrize(
    "what", ["link", "dangling", "second name", "folder", "fifo", pytest.param("another's", marks=needs_root)]
)
def test_a_foreign_file_under_the_hidden_name_is_refused(here, what):
    (here / "victim").write_bytes(b"important")
    if what == "link":
        os.symlink("victim", ".f.mrcore")
    elif what == "dangling":
        os.symlink("nowhere", ".f.mrcore")
    elif what == "second name":
        os.link("victim", ".f.mrcore")
    elif what == "folder":
        os.mkdir(".f.mrcore")
    elif what == "fifo":
        os.mkfifo(".f.mrcore")
    else:
        Path(".f.mrcore").touch()
        os.chown(".f.mrcore", NOBODY, NOBODY)
    before = tree(".")
    with pytest.raises(
        OutputExistsError, match=r"not managed by mrcore: .f.mrcore: .*: move it away, or choose another file"
    ):
        run(FileSink(b"f"))
    assert tree(".") == before and (here / "victim").read_bytes() == b"important"


def test_a_hidden_file_that_is_replaced_during_the_job_is_not_published(here):
    def swap():
        if os.path.lexists(".f.mrcore"):
            os.unlink(".f.mrcore")
            os.symlink("victim", ".f.mrcore")

    (here / "victim").write_bytes(b"important")
    with pytest.raises(OutputExistsError, match=r"not managed by mrcore: .f.mrcore: it was replaced"):
        run(FileSink(b"f"), when_done(swap))
    assert os.path.islink(".f.mrcore") and not os.path.lexists("f")
    assert (here / "victim").read_bytes() == b"important"


def test_a_pipe_takes_the_result(here):
    os.mkfifo("fifo")
    got = []
    reader = threading.Thread(target=lambda: got.append((here / "fifo").read_bytes()))
    reader.start()
    assert run(single_sink(b"fifo", overwrite=False)).outputs == ()
    reader.join(10)
    assert got == [LINES] and stat.S_ISFIFO(os.stat("fifo").st_mode)


def test_devices_and_descriptors_can_be_outputs(here):
    assert run(single_sink(b"/dev/null", overwrite=False)).outputs == ()
    assert stat.S_ISCHR(os.stat("/dev/null").st_mode)
    with pytest.raises(DiskFullError, match=r"no space left: /dev/full"):
        run(single_sink(b"/dev/full", overwrite=False))
    fd = os.open("taken", os.O_WRONLY | os.O_CREAT)
    for name in (b"/dev/fd/%d", b"/proc/self/fd/%d", b"/proc/%d/fd/%%d" % os.getpid()):
        sink = single_sink(name % fd, overwrite=False)
        assert type(sink) is DescriptorSink
        run(sink)
    os.close(fd)
    assert (here / "taken").read_bytes() == 3 * LINES
    assert single_sink(b"/dev/stdout", overwrite=False, stdout=77).fd == 77
    fd = os.open("taken", os.O_WRONLY)  # as one of the command's own
    for name, inherited in ((b"/dev/fd/999", False), (b"/dev/fd/%d" % fd, True)):
        with pytest.raises(OutputExistsError, match=r"cannot write: /dev/fd/.*: bad file descriptor"):
            single_sink(name, overwrite=False, inherited=inherited)
    os.close(fd)


def test_an_unusable_output_location_is_reported():
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind("socket")
        with pytest.raises(OutputExistsError, match=r"output is a socket: socket: choose a file"):
            single_sink(b"socket", overwrite=True)
