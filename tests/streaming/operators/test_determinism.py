"""Each operator gives one digest, that of the reference: for any interleaving, any workers, and through kills."""

import contextlib
import json
import os
import random
import signal
import time

import killed_streams
import pipelines_reference as reference
import pytest
from stream_pipelines import (
    DISORDER_MS,
    Checksum,
    Inputs,
    ManyTimers,
    Periodic,
    expected,
    parts,
    processed,
    published,
    random_sources,
    sources_of,
    streamed,
    totals,
)

import mrcore as mr
from mrcore.executors import process_tree

TABLE = [{"k": "k0", "name": "a"}, {"k": "k1", "name": "b"}, {"k": "k1", "name": "c"}]


def join(a, b, how):
    return a.join(b, on="k", how=how, before="40ms", after="150ms")


def with_table(a, folder):
    path = folder / "table.jsonl"
    if not path.exists():
        path.write_text("".join(json.dumps(row) + "\n" for row in TABLE))
    checksums = processed(a, Checksum())
    return checksums.join(mr.read_jsonl(path), on="k", how="left", refresh="200ms")


def operators(folder):
    """Returns each program with its reference."""
    return {
        "timers": (lambda a: processed(a, ManyTimers()), lambda a: reference.process(a, ManyTimers())),
        "periodic": (
            lambda a, b: processed(a.union(b), Periodic()),
            lambda a, b: reference.process(reference.in_order(a + b), Periodic()),
        ),
        "ttl": (lambda a: processed(a, Checksum(), ttl="90ms"), lambda a: reference.process(a, Checksum(), ttl_ms=90)),
        "inner": (lambda a, b: join(a, b, "inner"), lambda a, b: reference.interval_join(a, b, "inner", 40, 150)),
        "outer": (lambda a, b: join(a, b, "outer"), lambda a, b: reference.interval_join(a, b, "outer", 40, 150)),
        "asof": (
            lambda a, b: a.join_asof(b, on="ts", by="k", tolerance="300ms"),
            lambda a, b: reference.asof_join(a, b, tolerance_ms=300),
        ),
        "table": (
            lambda a: with_table(a, folder),
            lambda a: reference.table_join(reference.process(a, Checksum()), TABLE, "left"),
        ),
        "chain": (
            lambda a, b: totals(totals(join(a, b, "left"), mr.Sessions("50ms")), mr.Sliding("400ms", every="200ms")),
            lambda a, b: reference.windows(
                reference.sessions(reference.interval_join(a, b, "left", 40, 150), 50), 400, 200
            ),
        ),
    }


NAMES = list(operators(None))


@pytest.mark.sampled(21)
@pytest.mark.parametrize("workers", [(1,), (2,), (3,), (4,), (3, 1, 4, 2)], ids=str)
@pytest.mark.parametrize("name", NAMES)
def test_results_do_not_depend_on_the_interleaving_or_the_workers(tmp_path, name, workers):
    program, answer = operators(tmp_path)[name]
    sources = sources_of(program, random_sources(8, count=150, partitions=3, keys=12))
    streamed(Inputs(tmp_path, sources), program, seed=sum(workers), workers=workers, pieces=16 // len(workers))
    assert reference.digest(published(tmp_path / "out")) == reference.digest(expected(answer, sources))


@pytest.mark.sampled(8)
@pytest.mark.parametrize("name", NAMES)
def test_a_batch_job_writes_the_same_bytes_for_any_workers_and_splits(tmp_path, name):
    program, answer = operators(tmp_path)[name]
    sources = sources_of(program, random_sources(9, count=400, partitions=3, keys=12))
    dataset = program(*Inputs(tmp_path, sources).finish().timed(follow=False))
    executors = [(mr.Inline(), None), (mr.Local(workers=2), "4KiB"), (mr.Local(workers=4), "7KiB")]
    written = []
    for number, (executor, split) in enumerate(executors):
        dataset.write_jsonl(tmp_path / f"out{number}", executor=executor, split=split)
        written.append(b"".join(path.read_bytes() for path in parts(tmp_path / f"out{number}")))
        assert reference.digest(published(tmp_path / f"out{number}")) == reference.digest(expected(answer, sources))
    assert written[0] == written[1] == written[2]


def kill(pid):
    with contextlib.suppress(ProcessLookupError):
        os.kill(pid, signal.SIGKILL)


def grow_until_published(inputs, draw, share, pid):
    before = len(parts(inputs.folder / "out"))
    for path in inputs.left:
        inputs.append(path, 100 + int(draw.random() * share * inputs.sizes[path]))
    deadline = time.monotonic() + 60
    while len(parts(inputs.folder / "out")) == before:
        assert time.monotonic() < deadline, "nothing comes out"
        assert not os.waitid(os.P_PID, pid, os.WEXITED | os.WNOHANG | os.WNOWAIT), "the stream has ended"
        time.sleep(0.002)


@pytest.mark.parametrize(
    "kills",
    [
        1,
        pytest.param(10, marks=pytest.mark.slow),
        pytest.param(100, marks=[pytest.mark.soak, pytest.mark.timeout(1800)]),
    ],
)
def test_a_stream_of_all_operators_survives_kills(tmp_path, monkeypatch, kills):
    """Each run has 1 to 4 workers. In some, one of them is killed before the stream is."""
    monkeypatch.setenv("TMPDIR", str(tmp_path))  # a kill during the refresh of a table leaves that job's files
    draw = random.Random(kills)
    sources = random_sources(10, count=100 + 15 * kills, keys=12)
    inputs = Inputs(tmp_path, sources)
    cases = operators(tmp_path)

    def ends(folder):
        a, b = inputs.timed(follow=True)
        datasets = {name: program(**sources_of(program, {"a": a, "b": b})) for name, (program, _) in cases.items()}
        return [
            one.write_jsonl(folder / name, run=False) for name, one in {"out": a, "late": b.late(), **datasets}.items()
        ]

    for _ in range(kills):
        workers = draw.randint(1, 4)
        pid = killed_streams.start(tmp_path, workers=workers, ends=ends, snapshot=draw.choice(["1ms", "50ms", "1h"]))
        try:
            grow_until_published(inputs, draw, 0.3 / kills, pid)
            if draw.random() < 0.3 and (below := process_tree.live_descendants(pid)):
                kill(draw.choice(below))
                grow_until_published(inputs, draw, 0.3 / kills, pid)
            inputs.grow(draw, 0.5 / kills)
            time.sleep(draw.uniform(0, 0.05))
        finally:
            kill(pid)
            status = killed_streams.ended(pid)
        assert status == -signal.SIGKILL
    inputs.finish()
    assert killed_streams.ended(killed_streams.start(tmp_path, drains=True, workers=2, ends=ends)) == 0
    wanted = {name: expected(answer, sources) for name, (_, answer) in cases.items()}
    wanted["out"] = [row for partition in sources["a"] for row in partition]
    wanted["late"] = reference.split_late(sources["b"], DISORDER_MS)[1]
    found = {name: reference.digest(published(tmp_path / name)) for name in wanted}
    assert found == {name: reference.digest(rows) for name, rows in wanted.items()}
