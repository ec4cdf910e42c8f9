"""Nothing writes over the output or state of a stream, the folder of a view, or the output of a running job."""

import os
import shutil

import pytest

import mrcore as mr
from mrcore.errors import OutputExistsError
from tests.service.running_service import wait_for


def rows(folder):
    return mr.read_csv(folder / "in.csv", types={"id": int}, follow=True)


def start(folder, out="top/deep/out", state="states/st"):
    return rows(folder).submit(folder / out, state=folder / state)


def job(folder, out, **how):
    return mr.read_csv(folder / "in.csv").write_tsv(folder / out, overwrite=True, executor=mr.Inline(), **how)


def published(folder):
    return [line for path in sorted(folder.glob("top/deep/out/epoch-*/*")) for line in path.read_text().split()[1:]]


@pytest.fixture
def stream(tmp_path):
    (tmp_path / "in.csv").write_text("id\n1\n")
    (tmp_path / "link").symlink_to(tmp_path / "top/deep/out")
    handle = start(tmp_path)
    wait_for(lambda: published(tmp_path))
    yield handle
    handle.stop()


def test_nothing_is_written_at_in_or_above_a_running_stream(stream, tmp_path):
    batch = mr.read_csv(tmp_path / "in.csv")
    part = str(next(tmp_path.glob("top/deep/out/epoch-*/*")))
    writers = [
        *[lambda out=out: job(tmp_path, out) for out in ("link", "top", "link/sub/folder", "states", "states/st")],
        *[lambda out=out: job(tmp_path, out, single=True) for out in (part, "link/_stream", "states/st/journal")],
        *[lambda out=out: batch.write_view(tmp_path / out, key="id", overwrite=True) for out in ("link", "states/st")],
        lambda: start(tmp_path, "link/sub", "other").wait(),
        lambda: start(tmp_path, "other", "link/state").wait(),
        lambda: rows(tmp_path).submit(mr.View("v", key="id", at=tmp_path / "link"), state=tmp_path / "other").wait(),
    ]
    before = sorted(os.listdir(tmp_path / "link"))
    for write in writers:
        with pytest.raises(OutputExistsError, match="of a running stream"):
            write()
    assert sorted(os.listdir(tmp_path / "link")) == before and published(tmp_path) == ["1"]


def test_a_copy_of_the_state_does_not_write_into_the_output_of_the_running_stream(stream, tmp_path):
    shutil.copytree(tmp_path / "states/st", tmp_path / "copy", ignore=shutil.ignore_patterns("socket"))
    with pytest.raises(OutputExistsError, match="another stream is writing there"):
        start(tmp_path, state="copy").wait()


def test_a_stopped_stream_keeps_its_files_but_others_may_be_beside_them(stream, tmp_path):
    stream.stop()
    for out in ("link", "link/epoch-000000000099", "states/st/runs"):
        with pytest.raises(OutputExistsError, match="of a stream"):
            job(tmp_path, out)
    job(tmp_path, "top")
    inner = start(tmp_path, "link/inner", "inner.state")
    wait_for(lambda: list(tmp_path.glob("link/inner/epoch-*")))
    inner.stop()
    with open(tmp_path / "in.csv", "a") as file:
        file.write("2\n")
    outer = start(tmp_path)
    wait_for(lambda: published(tmp_path) == ["1", "2"])
    start(tmp_path, "link/inner", "inner.state").drain()  # what was nested before goes on
    outer.stop()


def test_a_killed_stream_does_not_count_as_running(stream, tmp_path):
    stream.stop()
    (tmp_path / "link/_staged").mkdir()  # as a kill leaves it
    job(tmp_path, "link/sub")
    job(tmp_path, "top")
    with pytest.raises(OutputExistsError, match=r"path is the output of a stream.*remove that folder"):
        job(tmp_path, "link")
    assert published(tmp_path) == ["1"]


def test_a_first_start_that_is_refused_leaves_nothing_in_the_way_of_the_next(tmp_path):
    def drain(second):
        ends = [rows(tmp_path).write_csv(tmp_path / out, run=False) for out in ("first", second)]
        mr.submit(ends, state=tmp_path / "state").drain()

    (tmp_path / "in.csv").write_text("id\n1\n")
    job(tmp_path, "taken")
    with pytest.raises(OutputExistsError, match="output exists"):
        drain("taken")
    assert not (tmp_path / "first").exists() and not (tmp_path / "state").exists()
    drain("free")
    with pytest.raises(mr.UsageError, match="was drained"):
        drain("free")
    assert (tmp_path / "state/program.json").exists() and (tmp_path / "free/_stream").exists()


def test_a_job_does_not_write_into_a_view(tmp_path):
    (tmp_path / "in.csv").write_text("id\n1\n")
    for _ in range(2):
        mr.read_csv(tmp_path / "in.csv").write_view(tmp_path / "view", key="id", executor=mr.Inline())
    for out, single in (("view", False), ("view/CURRENT", True)):
        with pytest.raises(OutputExistsError, match="of a view"):
            job(tmp_path, out, single=single)


@pytest.mark.parametrize("out", ["out", "out.txt"])
def test_the_error_for_the_output_of_a_running_job_says_so(tmp_path, out):
    (tmp_path / "in").write_text("a\n")
    lines = mr.read_text(tmp_path / "in")

    def write_again(line):
        for overwrite in (False, True):
            with pytest.raises(OutputExistsError, match=r"another job is writing there: .* with overwrite=True"):
                mr.read_text(tmp_path / "in").write_text(tmp_path / out, overwrite=overwrite, executor=mr.Inline())
        return "refused"

    lines.write_text(tmp_path / out, executor=mr.Inline())
    result = lines.map(write_again).write_text(tmp_path / out, overwrite=True, executor=mr.Inline())
    assert list(result.read()) in (["refused"], [b"refused"])


def test_a_job_does_not_commit_into_a_folder_that_a_stream_has_taken_meanwhile(tmp_path):
    (tmp_path / "in").write_text("a\n")
    marker = tmp_path / "out" / "_stream"
    with pytest.raises(OutputExistsError, match="of a stream"):
        mr.read_text(tmp_path / "in").map(lambda line: marker.touch() or line).write_text(
            marker.parent, executor=mr.Inline()
        )
    assert os.listdir(marker.parent) == ["_stream"]
