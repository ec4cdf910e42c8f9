"""Compressed input in whole jobs: the same answer as from plain text, whoever unpacks it, and nothing left behind."""

import gzip
import lzma
import os
import random
import signal
import subprocess

import pytest
from each import some, thinned
from marked_jobs import wait_for
from packed_text import bgzip, frames

import mrcore as mr

WAYS = [("-j", "0"), ("-j", "0", "--split", "30KB"), ("-j", "2", "--split", "40KB"), ("-j", "2")]
JOBS = {
    "x.txt": ("wordcount", "--tokenizer", "unicode"), "x.csv": ("aggregate", "--by", "k", "--agg", "count,sum:v"),
    "x.jsonl": ("aggregate", "--by", "k", "--agg", "count,sum:v"),
}  # fmt: skip


@pytest.fixture
def files(shell):
    """Three texts of about 400 KB, plain and compressed. Some rows of CSV have line ends in quotes."""
    rng = random.Random(3)
    rows = [(rng.randrange(99), number, rng.choice(["é", 'a\n"b', ""])) for number in range(25_000)]
    texts = {
        "x.txt": "".join(f"{key} {text} {value}\n" for key, value, text in rows),
        "x.csv": "k,t,v\n" + "".join('{},"{}",{}\n'.format(key, text.replace('"', '""'), v) for key, v, text in rows),
        "x.jsonl": "".join(f'{{"k": {key}, "v": {value}}}\n' for key, value, _ in rows),
    }
    for name, text in texts.items():
        shell.write(name, text.encode())
        shell.write(f"{name}.gz", gzip.compress(text.encode()))
        shell.write(f"{name}.bgz", bgzip(text.encode()))
        shell.write(f"{name}.zst", frames(text.encode()))
    return texts


@pytest.mark.slow
@pytest.mark.parametrize(("way", "name"), thinned(WAYS, JOBS))
def test_compressed_input_gives_the_result_of_plain_text(shell, files, name, way):
    wanted = shell.run(*JOBS[name], "-j", "0", name)
    for packed in ("gz", "bgz", "zst"):
        found = shell.run(*JOBS[name], *way, f"{name}.{packed}")
        assert (found.status, found.out) == (0, wanted.out), packed


@pytest.mark.slow
@pytest.mark.parametrize("way", some(map(list, WAYS), 0, 2))
def test_a_fault_has_its_row_and_byte_in_the_text(shell, files, way):
    bad_rows = (("x.csv", "1,2\n", "row 25001", 3), ("x.jsonl", '{"k": "a"}\n', "line 25001", 6))
    for name, bad, at, behind in bad_rows:
        text = (files[name] + bad).encode()
        shell.write(f"bad-{name}.gz", gzip.compress(text))
        done = shell.run(*JOBS[name], *way, "--type", "k=int", f"bad-{name}.gz")
        assert done.failed(3, f"bad-{name}.gz, {at}, byte {len(files[name].encode()) + behind}")


@pytest.mark.slow
def test_a_killed_job_is_resumed(shell, files):
    job = (*JOBS["x.csv"], "--split", "4KB", "-j", "1", "-R", "1", "x.csv.gz", "-o", "out")
    with shell.start(*job) as process:
        wait_for(lambda: len(list((shell.folder / "out" / "_work").glob("p0.0.*"))) > 5)
        os.killpg(process.pid, signal.SIGKILL)
    (shell.folder / "out" / "_work" / f"text-{'0' * 32}.asked").touch()  # as if a task had been waiting for its piece
    assert shell.run(*job, "--resume").status == 0
    assert (shell.folder / "out" / "part-00000").read_bytes() == shell.run(*JOBS["x.csv"], "-R", "1", "x.csv").out


def test_decompressed_text_may_exceed_the_disk_budget(shell):
    text = random.Random(1).randbytes(5_000_000).hex(" ").encode()
    shell.write("x.gz", gzip.compress(text, 1))
    done = shell.run("wordcount", "-j", "1", "--split", "1MiB", "--tmp-limit", "12MiB", "x.gz")
    assert (done.status, done.out.count(b"\n")) == (0, 256)
    assert sum(int(line.split()[1]) for line in done.out.splitlines()) == 5_000_000
    limited = ("wordcount", "-j", "1", "--tmp-limit", "2MiB", "x.gz")
    assert shell.run(*limited).status == 0  # one task reads it all, without a temporary file
    assert shell.run(*limited, "--split", "3MiB").failed(5, "raise --tmp-limit")


@pytest.mark.slow
@pytest.mark.parametrize("way", some(map(list, WAYS), 0, 3))
def test_plain_and_compressed_rows_are_read_from_a_pipe(shell, files, way):
    """The planner looks at its first MiB. A text of 400 KB is all there, and one of 2 MB is not."""
    for name in ("x.csv", "x.jsonl"):
        head, _, body = files[name].partition("\n")
        text = f"{head}\n{body if name == 'x.csv' else files[name] * 5}".encode()
        shell.write("plain", text)
        wanted = shell.run(*JOBS[name], "-j", "0", "plain")
        for data in (text, gzip.compress(text)):
            found = shell.run(*JOBS[name], *way, stdin_bytes=data)
            assert (found.status, found.out) == (0, wanted.out)
        found = shell.sh(f"mrcore {' '.join([*JOBS[name], *way])} <(cat plain)")
        assert (found.status, found.out) == (0, wanted.out)
        found = shell.run(*JOBS[name], *way, stdin_bytes=gzip.compress(text)[:-5000])
        assert found.failed(3, "truncated gzip data: standard input")


@pytest.mark.slow
@pytest.mark.parametrize("way", [WAYS[0], WAYS[2]])
def test_a_last_row_without_a_newline_is_read(shell, way):
    """Nothing may stand behind the text in a file of ours that a reader takes for more of it."""
    json_lines = '{"k": "b", "v": 1}\n{"k": "b", "v": "x"}'
    for form, text, out in (("csv", "k,v\na,x\nb,y", b"b,1"), ("jsonl", json_lines, b"b,2")):
        what = ("aggregate", "--by", "k", "--agg", "count:v", "--type", "v=string", *way)
        for data in (text.encode(), gzip.compress(text.encode())):
            assert shell.run(*what, stdin_bytes=data).out.split()[-1] == out
        shell.write(f"x.{form}.gz", gzip.compress(text.encode()))
        assert shell.run(*what, f"x.{form}.gz").out.split()[-1] == out
        assert shell.run("wordcount", "--field", "v", *way, f"x.{form}.gz").out.split()[-2:-1] in ([b"y"], [b"x"])


@pytest.mark.slow
def test_a_failing_function_ends_a_job_that_has_no_room(shell):
    """The driver waits for tasks that give room back, but not forever: they may wait for it."""
    shell.write("x.xz", lzma.compress("".join(f"{n}\n" for n in range(60_000)).encode()))
    job = b"import mrcore as mr\nclass J(mr.MapReduce):\n    def map(self, r, ctx):\n        raise ValueError('no')\n"
    shell.write("j.py", job)
    done = shell.run("run", "j.py", "--tmp-limit", "100KB", "--split", "10KB", "-j", "2", "x.xz", timeout=50)
    assert done.status in (1, 5)


def test_a_pipe_of_rows_can_be_read_once(shell, files, monkeypatch):
    monkeypatch.chdir(shell.folder)
    os.mkfifo("pipe")
    with subprocess.Popen(["sh", "-c", "cat x.csv > pipe"]):
        rows = mr.read_csv("pipe")
        assert len(rows.map(dict).collect(mr.Local(workers=1))) == 25_000
    with pytest.raises(mr.InputError, match="a pipe can be read only once: pipe: save it to a file"):
        rows.map(dict).collect(mr.Inline())
