"""A directory whose job was killed during its commit has only some of its parts, and is no input."""

import subprocess
import sys

import pytest

import mrcore as mr

KILLED = """
import os, sys
from mrcore.cli.main import main

rename = os.rename

def rename_or_die(source, target, **options):
    if b"/k=5/" in os.fsencode(source) + os.fsencode(target):
        os._exit(9)
    rename(source, target, **options)

os.rename = os.replace = rename_or_die
main(sys.argv[1:])
"""
CONVERT = ["convert", "rows.csv", "--partition-by", "k", "-o", "out/", "-j", "0"]


@pytest.mark.parametrize("is_replaced", [False, True])
def test_half_a_commit_is_refused_until_the_job_is_resumed(shell, is_replaced):
    (shell.folder / "rows.csv").write_text("k,v\n" + "".join(f"{key},1\n" for key in range(9)))
    if is_replaced:
        assert shell.run(*CONVERT).status == 0
    command = [sys.executable, "-P", "-c", KILLED, *CONVERT, "--overwrite"]
    assert subprocess.run(command, cwd=shell.folder, env=shell.env, check=False).returncode == 9
    partition, *others = sorted(path.parent.name for path in shell.folder.glob("out/k=*/part*"))
    assert 0 < len(others) < 8
    for path in ("out", f"out/{partition}", "out/*/*.csv"):
        assert shell.run("aggregate", "--agg", "sum:v", path).failed(3, "output of an unfinished job", "--resume")
    assert shell.run(*CONVERT, "--resume").status == 0
    assert shell.run("aggregate", "--agg", "sum:v", "out").out.split() == [b"sum_v", b"9"]


def test_an_output_without_parts_yet_is_named_as_that(tmp_path):
    (tmp_path / "out/_work").mkdir(parents=True)
    (tmp_path / "out/_work/lock").touch()
    with pytest.raises(mr.InputError, match="output of an unfinished job"):
        mr.read_csv(tmp_path / "out")
    (tmp_path / "other.csv").write_text("a\n1\n")
    assert mr.read_csv(tmp_path).collect() == [{"a": 1}]
