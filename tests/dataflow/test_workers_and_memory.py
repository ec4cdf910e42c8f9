"""``workers=`` and ``memory=`` reach the job from ``mr.run()``, ``mr.submit()`` and every sink."""

import inspect
import os

import pytest

import mrcore as mr
from mrcore.dataflow.executors import with_limits
from mrcore.runtime import driver


class Lengths(mr.MapReduce):
    def map(self, line, ctx):
        yield len(line), 1


class Started(Exception):
    """Has the options of a job that was about to run."""


@pytest.fixture
def rows(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "a.jsonl").write_text('{"text": "a b"}\n{"text": "c"}\n')
    return mr.read_jsonl("a.jsonl")


@pytest.mark.parametrize(
    "call",
    [
        "mr.run(Lengths, 'a.jsonl', **limits)",
        "mr.submit(Lengths, 'a.jsonl', **limits).wait()",
        "mr.run([rows.size(run=False)], **limits)",
        "mr.submit([rows.size(run=False)], **limits).wait()",
        "rows.collect(mr.Local(workers=1, memory='1GiB'), **limits)",
        "rows.take(1, **limits)",
        "rows.size(**limits)",
        "rows.reduce(max, **limits)",
        "rows.run(**limits)",
        "rows.submit(**limits).wait()",
        "rows.write_files('out.csv', **limits)",
        "rows.group_by('text').len().write_view('out', **limits)",
        *[f"rows.write_{form}('out', **limits)" for form in ("text", "tsv", "csv", "jsonl", "parquet", "ipc", "like")],
    ],
)
def test_the_job_gets_the_workers_and_memory_arguments(rows, monkeypatch, call):
    def start(graph, options, *more):
        raise Started(options.workers, options.memory)

    monkeypatch.setattr(driver, "run_ends", start)
    with pytest.raises(Started) as started:
        eval(call, globals(), {"rows": rows, "limits": {"workers": 0, "memory": "200MiB"}})
    assert started.value.args == (0, 200 << 20)


def test_every_sink_takes_workers_and_memory():
    for name in dir(mr.Dataset):
        if name.startswith(("write_", "sink_")):
            assert {"workers", "memory"} <= set(inspect.signature(getattr(mr.Dataset, name)).parameters), name


@pytest.mark.parametrize("workers", [0, pytest.param(2, marks=pytest.mark.slow)])
def test_a_job_runs_in_process_only_with_zero_workers(rows, workers):
    assert (os.getpid() in rows.map(lambda row: os.getpid()).collect(workers=workers)) == (workers == 0)


def test_a_stream_gets_the_memory(rows):
    stream = mr.read_jsonl("a.jsonl", follow=True).select("text")
    with pytest.raises(mr.UsageError, match="got 1,048,576 bytes"):
        stream.write_jsonl("out/", state="state/", memory="1MiB")
    with pytest.raises(mr.UsageError, match="got 1,048,576 bytes"):
        mr.submit([stream.write_jsonl("out/", run=False)], state="state/", memory="1MiB")


def test_the_executor_keeps_its_other_options():
    assert with_limits(mr.Local(4, "1GiB", skip_bad=3), 2, None) == mr.Local(2, "1GiB", skip_bad=3)
    assert with_limits(mr.Inline(tmp="."), None, "1GiB") == mr.Inline("1GiB", tmp=".")


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"workers": 2, "run": False}, "pass them to mr.run"),
        ({"workers": 2, "executor": mr.Inline()}, "remove one of the two"),
        ({"workers": 2, "executor": "local"}, "not an executor"),
        ({"workers": -1}, "workers"),
        ({"workers": "2"}, "workers"),
        ({"memory": 1.5}, "not a size"),
    ],
)
def test_wrong_arguments_are_refused(rows, arguments, message):
    with pytest.raises(mr.UsageError, match=message):
        rows.map(str).write_text("out", **arguments)
