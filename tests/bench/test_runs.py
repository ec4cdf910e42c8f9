"""Real benchmarks of small jobs: what they record, what they refuse, and what they leave behind."""

import gzip
import json
import os
import random
import shlex
import signal
import subprocess
import sys
import threading
from pathlib import Path

import pytest
import xxhash

import mrcore as mr
from mrcore.bench.function import bench_function
from mrcore.cli.main import main
from mrcore.errors import MrcoreError, SerializationError
from mrcore.storage.intermediate import workdir

LINES = [b"%d\n" % number for number in random.Random(1).sample(range(1000, 10_000), 100)]
BURNER = """
import time, mrcore as mr
def burn(line):
    end = time.process_time() + 0.02
    while time.process_time() < end: pass
    return line, 1
def job(paths, password):
    print("loading")
    return mr.read_text(paths).map(burn)
"""


@pytest.fixture(autouse=True)
def corpus(scratch):
    os.mkdir("in")
    Path("in/a").write_bytes(b"".join(LINES))


def bench(words):
    return main(["bench", "--repeat=1", "-j1", "-o", "r", *shlex.split(words)])


def runs():
    return [result["runs"][0] for result in json.loads(Path("r/bench.json").read_text())["results"]]


def digest(lines):
    return xxhash.xxh3_64_hexdigest(b"".join(lines))


def test_a_job_and_its_peers_get_the_same_input(capsys, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", os.path.abspath("history"))
    peers = "--peer 'file=X=hunter2 sort -o {output} {input}' --peer 'piped=sort {input} | tee $TMPDIR/copy'"
    assert bench(f"--fraction 0.5 {peers} --peer idle=true -- sort --reducers 2 in/a") == 0
    ours, to_file, piped, _ = runs()
    for run in (ours, to_file, piped):
        assert (run["digest"], run["documents"]) == (digest(sorted(LINES[:50])), 50)
        assert run["mb_per_s"] * run["seconds"] == pytest.approx(250e-6)
    assert {"map", "reduce"} <= ours["stages"].keys() and piped["tmp_bytes"] > to_file["tmp_bytes"] == 0
    out, err = capsys.readouterr()
    assert [line.split()[0] for line in out.splitlines()] == ["sort", "setting", "mrcore", "file", "piped", "idle"]
    assert "run 4 of 4" in err and "a peer wrote no output: idle" in err
    assert "hunter2" not in out + err + Path("r/bench.json").read_text() + Path("r/bench.html").read_text()
    assert {*os.listdir()} == {"in", "r", "tmp"} and Path("in/a").read_bytes() == b"".join(LINES)


@pytest.mark.slow
def test_processor_time_includes_the_workers_of_a_python_job():
    Path("job.py").write_text(BURNER)
    assert bench("-j2 -- run job.py:job --split 100 in -- hunter2") == 0
    assert runs()[0]["cpu_s"] >= 0.02 * len(LINES)
    assert "hunter2" not in Path("r/bench.json").read_text()


def test_a_function_runs_in_another_process():
    def job(output, workers, memory):
        print("starting")
        lines = mr.read_text("in").map(lambda line: f"{workers} {memory} {int(line)}")
        return lines.write_text(output, executor=mr.Local(workers=0))

    report = bench_function(job, ["in"], "r", workers=3, memory="1KiB", repeat=1)
    assert report == json.loads(Path("r/bench.json").read_text())
    assert runs()[0]["digest"] == digest(b"3 1024 " + line for line in LINES)


def test_a_failing_or_unpicklable_function_fails_the_benchmark():
    with pytest.raises(MrcoreError, match="status 1: ZeroDivisionError"):
        bench_function(lambda *_: 1 / 0, [], "r")
    with pytest.raises(SerializationError):
        bench_function(threading.Lock().acquire, [], "r")


@pytest.mark.parametrize(
    ("words", "status", "message"),
    [
        ("", 2, "either paths or a command"),
        ("wordcount in", 2, "put -- before it"),
        ("--peer p=cat in", 2, "needs one job"),
        ("-- head in", 2, "does not run a local batch job"),
        ("-- bench in", 2, "does not run a local batch job"),
        ("-- wordcount", 2, "standard input"),
        ("-- wordcount pipe", 2, "cannot read pipe"),
        ("-- wordcount gone", 3, "gone"),
        ("-- sort -o in/a in/a", 2, "cannot have --output"),
        ("-- wordcount -j0 in", 2, "write -j before --"),
        ("-j 1,x -- index in", 2, "invalid --workers: '1,x'"),
        ("--fraction nan -- index in", 2, "invalid fraction: nan"),
        ("--fraction .5 -- index a.gz", 2, "0.5 and 1 select the same"),
        ("--repeat 0 -- index in", 2, "invalid repeat: 0"),
        ("--peer 'sort --key=1' -- index in", 2, "NAME=COMMAND"),
        ("--peer p=a --peer p=b -- index in", 2, "two peers"),
        ("-o in/r -- index in", 2, "would change the input"),
        ("--tmp in -- index in", 2, "would change the input"),
        ("-o a.gz/r -- index in", 4, "not a writable directory"),
        ("-o . -- index in", 4, "a report exists"),
        ("--baseline bench.json -- index in", 3, "not a benchmark report"),
        ("--job sort in", 2, "invalid --job number 1: write NAME=COMMAND"),
        ("--job a=sort --job a=index in", 2, "two jobs"),
        ("--job a=sort --peer a=cat in", 2, "both named a"),
        ("--job mrcore=sort -- index in", 2, "another name"),
        ("--job a=sort", 2, "standard input"),
        ("--job 'a=sort \"' in", 2, "check its quotes"),
        ("--job a=sort --job 'b=sort a.gz' in", 2, "the job b reads a.gz, but the benchmark's input is in"),
        ("--job 'a=sort -j2' in", 2, "write -j before --"),
        ("--tolerance 5% -- index in", 2, "add --baseline"),
        ("--require-same-output --job a=sort in", 2, "add --baseline"),
        ("--tolerance 0.5 -- index in", 2, "'0.5': write percentages"),
        ("--tolerance=-5% -- index in", 2, "write percentages"),
        ("--tolerance memroy=5% -- index in", 2, "did you mean 'memory'"),
        ("--tolerance 5%,6% -- index in", 2, "two values"),
    ],
)
def test_a_failed_bench_command_prints_its_error_and_leaves_no_report(capsys, words, status, message):
    os.mkfifo("pipe")
    Path("a.gz").write_bytes(gzip.compress(b"".join(LINES)))
    Path("bench.json").write_text('{"format": "mrcore-bench", "version": 3}')
    assert bench(words) == status
    assert message in capsys.readouterr().err.splitlines()[-1]
    assert not os.path.exists("r")


def test_an_interrupt_shows_what_was_measured_and_leaves_no_process():
    os.mkfifo("started")
    peer = "p=touch {output}; setsid sleep 1000 & echo $$ $! >started; wait"
    program = "import os, signal, mrcore.cli.entry as e; os.sync = int; signal.signal(2, signal.SIG_DFL); e.entry()"
    command = [sys.executable, "-P", "-c", program, "bench", "-qj1", "-o", "r", "--peer", peer, "--", "sort", "in/a"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
        pids = Path("started").read_text().split()
        saved = json.loads(Path("r/bench.json").read_text())  # as after kill -9
        process.send_signal(signal.SIGINT)
        out, err = process.communicate()
    assert process.returncode == 130 and err.endswith("it has measured 1 of 10 runs\nmrcore: interrupted\n")
    assert [len(result["runs"]) for result in saved["results"]] == [1, 0]
    ours, theirs = out.splitlines()[2:]
    assert ours.split()[-2:] == ["100", "100"] and theirs.split() == ["p", "not", "run"]
    assert [os.path.exists(f"/proc/{pid}") for pid in pids] == [False] * 2


@pytest.mark.slow
@pytest.mark.parametrize("name", ["a.jsonl.gz", "a.txt.gz"])
def test_paths_alone_run_the_standard_jobs(name, capsys):
    lines = [b'{"text": "%d"}\n' % int(line) for line in LINES] if "jsonl" in name else LINES
    Path(name).write_bytes(gzip.compress(b"".join(lines * 2)))
    assert bench(name) == 0
    words, *others = runs()
    assert words["digest"] == digest(b"%d\t2\n" % int(line) for line in sorted(LINES))
    assert [run["documents"] for run in others[:3]] == [200] * 3
    is_text = "txt" in name
    jobs = [result["setting"]["job"] for result in json.loads(Path("r/bench.json").read_text())["results"]]
    assert jobs[4:] == (["ngrams -n 2", "index"] if is_text else [])
    for text in capsys.readouterr().err, Path("r/bench.json").read_text(), Path("r/bench.html").read_text():
        assert ("each line as a document" in text) == is_text


@pytest.mark.slow
def test_the_command_of_the_guides_ci_job_catches_a_lost_record():
    guide = (Path(__file__).parents[2] / "docs/guides/bench.md").read_text()
    command = " ".join(guide.partition("- run: >")[2].partition("```")[0].split()).replace("/data/corpus/", "in/")
    job = "import mrcore as mr\nclass Job(mr.MapReduce):\n    def map(self, line, ctx):\n        {}yield line, 1\n"
    os.mkdir("main")
    Path("main/job.py").write_text(job.format(""))
    Path("job.py").write_text(job.format(f"if line != {LINES[0].strip()!r}: "))
    variables = {"GITHUB_STEP_SUMMARY": "summary.md", "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}
    assert subprocess.run(command, shell=True, env=os.environ | variables).returncode == 1
    assert (
        "| 100 records in 700 bytes | 99 records in 693 bytes | differs | **FAILED** |"
        in Path("summary.md").read_text()
    )


def test_the_next_benchmark_removes_the_files_of_a_killed_one(monkeypatch):
    os.mkfifo("started")
    peer = "p=echo >started; sleep 1000"
    program = "import os, mrcore.cli.entry as e; os.sync = int; e.entry()"
    command = [sys.executable, "-P", "-c", program, "bench", "-qj1", "--peer", peer, "--", "sort", "in/a"]
    with subprocess.Popen(command) as process:
        Path("started").read_text()
        process.kill()
    assert len(os.listdir("tmp")) == 1
    monkeypatch.setattr(workdir, "YOUNG_S", -1)
    assert bench("-- sort in/a") == 0 and os.listdir("tmp") == []
