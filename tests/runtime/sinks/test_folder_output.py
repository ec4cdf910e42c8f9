"""Output in folders: it appears and is replaced as a whole, whoever is in the way and whenever the job is killed."""

from __future__ import annotations

import os
from pathlib import Path

import pytest
from each import some

import mrcore as mr
from mrcore.runtime.sinks import publication

TEXT = "k,v\n" + "".join(f"{number % 5},{number}\n" for number in range(40))


@pytest.fixture(autouse=True)
def here(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "x.csv").write_text(TEXT)
    (tmp_path / "less.csv").write_text(TEXT.replace("3,", "1,").replace("4,", "1,"))


def write(path: str = "x.csv", **how) -> mr.JobResult:
    executor = how.pop("executor", mr.Inline())
    return mr.read_csv(path).write_csv("out", partition_by="k", reducers=2, executor=executor, **how)


def tree() -> dict[str, str]:
    return {str(path.relative_to("out")): path.read_text() for path in sorted(Path("out").rglob("*.csv"))}


def test_old_folders_are_removed_and_foreign_files_stay():
    write()
    assert list(tree()) == [f"k={number}/part-00000.csv" for number in range(5)]
    Path("out/k=4/mine").write_text("important")
    write("less.csv", overwrite=True)
    assert list(tree()) == [f"k={number}/part-00000.csv" for number in range(3)]
    assert sorted(os.listdir("out")) == ["_SUCCESS", "_identity", "_manifest.json", "k=0", "k=1", "k=2", "k=4"]
    assert Path("out/k=4/mine").read_text() == "important"


@pytest.mark.parametrize("what", ["file", "link"])
def test_a_conflicting_path_is_named_and_the_old_output_stays(what):
    write("less.csv")
    before = tree()
    if what == "file":
        os.mkdir("out/k=3")
        Path("out/k=3/part-00000.csv").write_text("theirs")
        message = "not managed by mrcore: out/k=3/part-00000.csv: no mrcore manifest lists it"
    else:
        os.mkdir("elsewhere")
        os.symlink("../elsewhere", "out/k=3")
        message = "not managed by mrcore: out/k=3: it is not a directory"
    with pytest.raises(mr.OutputExistsError, match=message):
        write(overwrite=True)
    assert {name: text for name, text in tree().items() if "k=3" not in name} == before
    assert os.path.exists("out/_SUCCESS") and not os.path.exists("out/_work")


def die_at(count: int, **how) -> None:
    """Runs the job in another process, which is killed when it has published some files."""
    if not (child := os.fork()):
        real = publication.publish
        left = [count]

        def publish(source, target):
            left[0] -= 1
            if not left[0]:
                os._exit(9)
            real(source, target)

        publication.publish = publish
        write(executor=mr.Local(workers=1), **how)
        os._exit(1)
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 9


@pytest.mark.parametrize("count", some([1, 3, 7], 1, rest="slow"))
def test_a_job_that_is_killed_while_it_publishes_is_resumed(count):
    write()
    whole = tree()
    os.rename("out", "whole")
    die_at(count)
    result = write(resume=True, executor=mr.Local(workers=1))
    assert tree() == whole
    assert sorted(os.listdir("out")) == sorted(os.listdir("whole"))
    assert sorted(result.read(), key=lambda row: row["v"])[7] == {"v": 7, "k": 2}


@pytest.mark.sampled(2)
@pytest.mark.parametrize("count", [2, 6])
def test_a_job_that_is_killed_while_it_replaces_can_be_replaced(count):
    write("less.csv")
    die_at(count, overwrite=True)
    write(overwrite=True)
    assert list(tree()) == [f"k={number}/part-00000.csv" for number in range(5)]
    assert not os.path.exists("out/_work")
