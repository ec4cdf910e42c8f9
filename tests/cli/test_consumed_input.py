"""A file that is standard input is left consumed, so the next command that shares its offset does not get it again."""

import os
import subprocess
import sys

import pytest

TABLE = b"k,v\nb,1\na,2\n"


def unread_after(shell, words, text=TABLE, skipped=b""):
    (shell.folder / "in").write_bytes(skipped + text)
    with open(shell.folder / "in", "rb", buffering=0) as file:
        file.seek(len(skipped))
        done = shell.run(*words.split(), stdin=file)
        assert done.status == 0, done
        return os.read(file.fileno(), 1000)


@pytest.mark.parametrize("skipped", [b"", b"title\n"])
@pytest.mark.parametrize("words", ["sort", "sort -m", "sort -c -r", "sort -j 1", "sort /dev/stdin"])
def test_sort_consumes_all_of_standard_input(shell, words, skipped):
    assert unread_after(shell, words, skipped=skipped) == b""


@pytest.mark.parametrize("words", ["sort --dry-run", "sort in"])
def test_a_command_that_ignores_standard_input_leaves_it_unread(shell, words):
    assert unread_after(shell, words) == TABLE


@pytest.mark.parametrize("skipped", [b"", b"title\n"])
@pytest.mark.parametrize("words", ["wordcount", "head -n 1", "schema", "convert --to jsonl", "shuffle -o out/"])
def test_other_commands_consume_all_of_standard_input(shell, words, skipped):
    assert unread_after(shell, words, skipped=skipped) == b""


def test_a_program_consumes_standard_input_but_each_job_reads_all_of_it(tmp_path):
    (tmp_path / "in").write_bytes(TABLE)
    job = "print(mr.read_csv('-').size(mr.Inline()), os.read(0, 100))"
    with open(tmp_path / "in", "rb") as file:
        command = [sys.executable, "-P", "-c", f"import os, mrcore as mr; {job}; {job}"]
        printed = subprocess.check_output(command, stdin=file)
    assert printed == b"2 b''\n2 b''\n"
