"""State that is larger than the memory, state that is freed, and checkpoints that cost what is new."""

import json
import random
import sys

import pytest
from stream_pipelines import Checksum, Inputs, Quiet, catch_up, processed, published, rows, start

from mrcore.bench.measure import measure

BUDGET = 32 << 20
VALUE_BYTES = 2000
KEYS = 10 * BUDGET // VALUE_BYTES
STREAM = """
import sys, time
import mrcore as mr

folder, operator, memory, rows, end = sys.argv[1:]


class Keep(mr.KeyedProcess):
    def on_row(self, key, row, ctx):
        if ctx.state is not None:
            yield {"k": key, "v_right": ctx.state}
        ctx.state = row["v"]


a, b = [
    mr.read_csv(f"{folder}/{name}.csv", types={"ts": int, "k": int, "v": str}, follow=end != "batch")
    .with_time("ts", unit="ms", disorder="1ms")
    for name in "ab"
]
if operator == "process":
    found = a.union(b).group_by("k").process(Keep(), schema="k int, v_right string")
else:
    found = a.join(b, on="k", before="1d") if operator == "join" else a.join_asof(b, on="ts", by="k")
found = found.filter(mr.col("k") >= 0).select("k", head=mr.col("v_right").str.head(16))
if end == "batch":
    found.write_jsonl(f"{folder}/batch", executor=mr.Inline(memory=int(memory)))
    sys.exit()
sink = found.write_jsonl(f"{folder}/out", run=False)
stream = mr.submit([sink], state=f"{folder}/state", sync="none", executor=mr.Local(workers=1, memory=int(memory)))
while stream.cut() and sum(one.rows_read for one in stream.stream.partitions) < int(rows):
    time.sleep(0.2)
getattr(stream, end)()
"""


def state_files(folder):
    """Returns the sizes of the files that the last checkpoint has left."""
    return {path.name: path.stat().st_size for path in (folder / "state" / "runs").iterdir()}


@pytest.mark.slow
@pytest.mark.parametrize("operator", ["process", "join", "join_asof"])
def test_the_budget_holds_with_state_of_ten_times_its_size(tmp_path, operator):
    """The first run builds the state from ``b``. The second one restores it, and looks up keys from ``a``."""

    def run(rows, end):
        used = measure(
            [sys.executable, "-P", "-c", STREAM, tmp_path, operator, str(BUDGET), str(rows), end], sampling=0.1
        )
        assert used.status == 0
        return used.memory_bytes

    draw = random.Random(0)
    wanted = []
    with open(tmp_path / "b.csv", "w") as file:
        file.write("ts,k,v\n")
        for key in range(KEYS):
            value = draw.randbytes(VALUE_BYTES // 2).hex()
            file.write(f"{key},{key},{value}\n")
            if key % 20 == 0:
                wanted.append({"k": key, "head": value[:16]})
    (tmp_path / "a.csv").write_text(f"ts,k,v\n{KEYS},-1,x\n")
    peaks = {"first": run(KEYS + 1, "stop")}
    assert sum(state_files(tmp_path).values()) >= 10 * BUDGET
    with open(tmp_path / "a.csv", "a") as file:
        file.writelines(f"{KEYS + 10},{row['k']},x\n" for row in draw.sample(wanted, len(wanted)))
    peaks["second"] = run(KEYS + 1 + len(wanted), "drain")
    peaks["batch"] = run(0, "batch")
    for name in ("out", "batch"):
        assert sorted(published(tmp_path / name), key=lambda row: row["k"]) == wanted
    assert all(8 << 20 < peak <= 1.1 * BUDGET + (32 << 20) for peak in peaks.values()), peaks


def append(folder, new_rows):
    for name in "ab":
        with open(folder / name / "0.jsonl", "a") as file:
            file.writelines(json.dumps(row) + "\n" for row in new_rows)


def run_once(inputs, program, count):
    """Lets a stream read so many rows of each source, and stops it. Returns the files of its checkpoint."""
    stream = start(inputs.folder, program(*inputs.timed(follow=True)), snapshot="1h")
    try:
        catch_up(stream, 2 * count)
    finally:
        stream.stop()
    return state_files(inputs.folder)


KEEPING = {
    "process": lambda a, b: processed(a.union(b), Checksum()),
    "join": lambda a, b: a.join(b, on="k", how="outer", before="1d", after="1d"),
    "join_asof": lambda a, b: a.join_asof(b, on="ts", by="k"),
}


@pytest.mark.parametrize("operator", KEEPING)
def test_a_checkpoint_writes_what_is_new(tmp_path, operator):
    inputs = Inputs(tmp_path, {"a": [[]], "b": [[]]})
    count = 10_000
    append(tmp_path, rows(*[(10 * number, f"k{number}", number) for number in range(count)]))
    known = run_once(inputs, KEEPING[operator], count)
    whole = sum(known.values())
    assert whole > 10 * count
    for _ in range(3):
        append(tmp_path, rows(*[(10 * number, f"k{number * 97 % 10_000}", 1) for number in range(count, count + 10)]))
        count += 10
        files = run_once(inputs, KEEPING[operator], count)
        assert 0 < sum(size for name, size in files.items() if name not in known) < whole / 20
        known = files


FORGETTING = {
    "ttl": lambda a, b: processed(a.union(b), Checksum(), ttl="60s"),
    "timer": lambda a, b: processed(a.union(b), Quiet()),
    "join": lambda a, b: a.join(b, on="k", how="outer", before="60s", after="60s"),
    "join_asof": lambda a, b: a.join_asof(b, on="ts", by="k", tolerance="60s"),
}


@pytest.mark.parametrize("operator", FORGETTING)
def test_keys_that_never_recur_are_removed(tmp_path, operator):
    inputs = Inputs(tmp_path, {"a": [[]], "b": [[]]})
    count = 5000
    append(tmp_path, rows(*[(0, f"k{number}", number) for number in range(count)], (55, "other", 0)))
    whole = sum(run_once(inputs, FORGETTING[operator], count + 1).values())
    assert whole > 10 * count
    for number in range(1, 4):
        append(tmp_path, rows((number * 3_600_000, "other", 0)))
        files = run_once(inputs, FORGETTING[operator], count + 1 + number)
    assert sum(files.values()) < whole / 20
