"""Files are moved into a folder only if it is the marked one, and then look as if its owner had written them."""

import os

import pytest

from mrcore.storage.outputs.marked_folder import find_mark, has_output, mark_folder, move_into
from mrcore.storage.outputs.part_list import FolderPart, encode_list, part_name

ELSEWHERE = "/dev/shm"


@pytest.fixture(params=[True, False], ids=["one file system", "two file systems"])
def output(request, tmp_path):
    """An output that lists a part, in a folder of this file system or of another."""
    folder = tmp_path / "worker" if request.param else tmp_path.__class__(ELSEWHERE, f"mrcore-test-{os.getpid()}")
    folder.mkdir()
    path = os.fsencode(folder / "p0.0.1.2")
    with open(part_name(path, 0), "wb") as part, open(path, "wb") as file:
        part.write(b"rows")
        file.write(encode_list([FolderPart(os.path.basename(part_name(path, 0)), "land=1/", 1, 4, "")]))
    yield path
    for entry in folder.iterdir():
        entry.unlink()
    folder.rmdir()


def test_an_output_moves_with_its_parts(tmp_path, output):
    before = os.umask(0o027)
    size = os.path.getsize(output)
    folder = mark_folder(os.fsencode(tmp_path))
    os.umask(before)
    assert move_into(output, folder, find_mark(folder))
    assert os.listdir(os.path.dirname(output)) == []
    names = {os.fsencode(name) for name in os.listdir(tmp_path)} - {folder.mark, b"worker"}
    assert names == {b"p0.0.1.2", b"p0.0.1.2.part-0"}
    assert {os.stat(os.path.join(folder.path, name)).st_mode & 0o777 for name in names} == {0o640}
    assert has_output(folder.path, b"p0.0.1.2", size) and not has_output(folder.path, b"p0.0.1.2", size + 1)
    os.truncate(part_name(os.path.join(folder.path, b"p0.0.1.2"), 0), 3)
    assert not has_output(folder.path, b"p0.0.1.2", size)


def test_an_output_stays_if_another_folder_has_the_name_or_something_is_in_the_way(tmp_path, output):
    folder = mark_folder(os.fsencode(tmp_path))
    before = sorted(os.listdir(os.path.dirname(output)))
    assert find_mark(folder._replace(content=bytes(32))) is None
    assert find_mark(folder._replace(path=b"/no/such/folder")) is None
    (tmp_path / "p0.0.1.2").mkdir()
    assert not move_into(output, folder, find_mark(folder))
    assert sorted(os.listdir(os.path.dirname(output))) == before
    assert not (tmp_path / "p0.0.1.2.part-0").exists()
