"""A state behaves alike with and without checkpoints, restarts and moves between workers."""

import enum
import random
import subprocess
import sys

import pipelines_reference as reference
import pytest
import random_states
from killed_streams import lines_of
from stream_pipelines import Inputs, expected, published, rows
from watched_streams import SCHEMA, append, cut_behind

import mrcore as mr


def random_input(folder, draw):
    """Returns the input, and the results of plain Python, which never pickles a state."""
    sources = {"a": [rows(*[(100 * ts, f"k{draw.randrange(20)}", draw.getrandbits(32)) for ts in range(200)])]}
    wanted = expected(lambda a: reference.process(a, random_states.new_process()), sources)
    return Inputs(folder, sources), reference.lines(wanted)


@pytest.mark.parametrize("seed", [0, *[pytest.param(seed, marks=pytest.mark.slow) for seed in (1, 2)]])
def test_random_states_are_alike_with_and_without_restarts(tmp_path, seed):
    draw = random.Random(seed)
    inputs, wanted = random_input(tmp_path, draw)
    [(path, size)] = inputs.sizes.items()
    for workers, end in zip(draw.sample([1, 2, 3, 4], 4), ("stop", "kill", "stop", "drain"), strict=True):
        inputs.append(path, size // 4 + 1)
        if seed:
            arguments = [random_states.__file__, tmp_path, str(workers), str(inputs.written), end]
            subprocess.run([sys.executable, *arguments], check=True, timeout=120)
        elif end != "kill":
            random_states.run(tmp_path, 1, inputs.written, end)
    assert reference.lines(published(tmp_path / "out")) == wanted


@pytest.mark.slow
def test_random_states_survive_the_eviction_from_a_batch_job_s_cache(tmp_path, monkeypatch):
    monkeypatch.setattr("mrcore.stages.keyed.tasks.BUFFER_BYTES", 1 << 40)  # which leaves the least memory
    inputs, wanted = random_input(tmp_path, random.Random(3))
    inputs.finish()
    assert reference.lines(random_states.shapes(tmp_path, follow=False).collect(mr.Inline())) == wanted


@pytest.mark.parametrize("workers", [1, pytest.param(2, marks=pytest.mark.slow)])
def test_an_accumulator_keeps_its_local_class_through_a_restart(tmp_path, workers):
    def run(row_count):
        class Seen(enum.Enum):
            YES = 1

        append(tmp_path / "a.csv", (1, "ann"))
        pairs = mr.read_csv(tmp_path / "a.csv", schema=SCHEMA, follow=True).map(lambda row: (row["user"], {Seen.YES}))
        sizes = pairs.reduce_by_key(mr.Aggregate(set, set.union, set.union, len)).changes()
        sink = sizes.write_tsv(tmp_path / "out", run=False)
        stream = mr.submit([sink], state=tmp_path / "state", sync="none", executor=mr.Local(workers=workers))
        cut_behind(stream, row_count)
        stream.stop()

    run(1)
    run(2)
    assert lines_of(tmp_path / "out", 0) == ["ann\t1"] * 2


SCRIPT = """
import sys, time
import mrcore as mr

class Total:
    count = 0

class Count(mr.KeyedProcess):
    def on_row(self, key, row, ctx):
        ctx.state = ctx.state or %s
        ctx.state.count += 1
        yield {"count": ctx.state.count}

rows = mr.read_csv("a.csv", follow=True).with_time("ts", unit="s").group_by("user").process(Count(), schema="count int")
stream = mr.submit([rows.write_csv("out", run=False)], state="state", executor=mr.Local(workers=2))
while not (stream.cut() and any(partition.rows_read for partition in stream.stream.partitions)):
    time.sleep(0.01)
stream.%s()
"""


@pytest.mark.slow
def test_workers_find_a_script_s_class_that_no_function_names_any_more(tmp_path):
    append(tmp_path / "a.csv", (1, "ann"), (20, "ann"), (30, "ann"))
    for parts in (("Total()", "stop"), ("None", "drain")):
        subprocess.run([sys.executable, "-P", "-c", SCRIPT % parts], cwd=tmp_path, check=True, timeout=120)
    assert lines_of(tmp_path / "out") == ["1", "2", "3"]
