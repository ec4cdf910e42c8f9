"""mrcore demo writes the sample files, and never replaces a file."""

from pathlib import Path

import pytest

from mrcore.cli.tools.sample_files import sample_files


def files_in(folder):
    return {str(path.relative_to(folder)): path.read_bytes() for path in Path(folder).rglob("*") if path.is_file()}


def test_demo_writes_and_lists_its_files(shell, tmp_path):
    folder = tmp_path / "new" / "demo"
    done = shell.run("demo", str(folder))
    assert (done.status, done.err) == (0, b"")
    assert files_in(folder) == sample_files()
    assert done.out.decode().splitlines() == [f"{folder}/{name}" for name in sample_files()]


def test_a_second_run_adds_what_is_missing_and_leaves_other_files(shell, tmp_path):
    folder = tmp_path / "demo"
    shell.run("demo", str(folder))
    (folder / "sales.csv").rename(folder / "sales.csv.new")
    assert shell.run("demo", str(folder)).status == 0
    assert files_in(folder) == sample_files() | {"sales.csv.new": sample_files()["sales.csv"]}


@pytest.mark.parametrize("content", [b"mine\n", b"", sample_files()["sales.csv"] + b"IT,2026,1.0\n"])
def test_demo_writes_nothing_if_a_user_file_is_in_the_way(shell, tmp_path, content):
    folder = tmp_path / "demo"
    folder.mkdir()
    (folder / "sales.csv").write_bytes(content)
    done = shell.run("demo", str(folder))
    assert done.status != 0
    assert b"sales.csv exists and differs from the sample: name a new directory" in done.err
    assert files_in(folder) == {"sales.csv": content}


def test_a_place_that_is_no_local_directory_is_refused(shell, tmp_path):
    (tmp_path / "file").write_text("mine")
    assert shell.run("demo", str(tmp_path / "file")).failed(2, "is not a directory")
    assert shell.run("demo", "").failed(2, "DIR is an empty")
    assert shell.run("demo", "s3://bucket/demo").failed(2, "cannot be a URL")
