"""A sorted hash join gives the rows of the shuffled join, in the same order and with the same bytes."""

import datetime
import decimal
import random

import pytest

import mrcore as mr
from mrcore.plan.joins import HOWS
from mrcore.plan.physical import partitions
from mrcore.stages.operators import sorted_hash_joins

pa = pytest.importorskip("pyarrow")
pq = pytest.importorskip("pyarrow.parquet")

VALUES = {
    "i": [-(2**63), 2**63 - 1, *range(-300, 300)],
    "s": ["", "a", "a\0", "a\0b", "ab", "é", "x" * 253, "x" * 254, "x" * 255, *map(str, range(30))],
    "f": [0.0, -0.0, float("nan"), float("inf"), -float("inf"), *[n / 4 for n in range(-20, 20)]],
    "b": [False, True],
    "d": [datetime.date(1960 + n, 1, 1) for n in range(30)],
    "m": [decimal.Decimal(n).scaleb(-2) for n in range(-20, 20)],
    "l": [[], [1], [2, None]],
}
KEYS = [["i"], ["s"], ["f"], ["d"], ["m"], ["s", "b"], ["b", "f", "s"], ["d", "s"]]
HERE = mr.Local(workers=0)


def random_rows(rng, path, count):
    columns = {"n": range(count)}
    for name, values in VALUES.items():
        null_share = rng.choice([0, 0.1])
        chosen = [None if rng.random() < null_share else rng.choice(values) for _ in range(count)]
        columns[name] = pa.array(chosen, pa.array(values).type)
    table = pa.table(columns)
    form = rng.choice(["parquet", "parquet", "frame", "csv"])
    if form == "frame":
        return mr.from_arrow(table)
    if form == "csv":
        mr.from_arrow(table).drop("l").write_csv(f"{path}.csv")
        types = {"i": "int", "s": "string", "f": "float", "b": "bool", "d": "date", "m": "decimal(2)"}
        return mr.read_csv(f"{path}.csv", types=types)
    pq.write_table(table, f"{path}.parquet", row_group_size=500)
    return mr.read_parquet(f"{path}.parquet")


def random_join(rng, folder, how):
    large = random_rows(rng, folder / "large", 2500)
    small = random_rows(rng, folder / "small", rng.choice([1, 20, 60]))
    if rng.random() < 0.3:
        large = large.filter(mr.col("n") % 7 > rng.choice([1, 1, 9]))
    if rng.random() < 0.3:
        small = small.filter(mr.col("n") > 5)
    left, right = rng.sample([large, small], 2)
    rows = left.join(right, on=rng.choice(KEYS), how=how)
    endings = [
        lambda: rows,
        lambda: rows.filter(mr.col("n").fill_null(0) % 3 == 0).select("s", twice=mr.col("n") * 2),
        lambda: rows.join(small.select("d", other=mr.col("n")), on="d", how=rng.choice(HOWS)),
        lambda: rows.head(1100),
        lambda: rows.with_row_index(),
        lambda: rows.sort("b"),
    ]
    return rng.choice(endings)()


def result_of(rows, path, executor):
    if path.suffix == ".collect":
        return repr(rows.collect(executor))
    if path.suffix == ".frame":
        return repr(rows.to_arrow(executor).to_pydict())
    write = {".parquet": rows.write_parquet, ".jsonl": rows.write_jsonl}.get(path.suffix, rows.write_csv)
    write(path, executor=executor, split=16_000)
    return path.read_bytes()


@pytest.fixture
def steps_done(monkeypatch):
    """Makes small inputs eligible; lists for each step of a sorted hash join whether its tasks have succeeded."""
    outcomes = []
    run = sorted_hash_joins.SortedJoinStrategy._run

    def recorded(*arguments):
        results = run(*arguments)
        outcomes.append(results is not None)
        return results

    monkeypatch.setattr(sorted_hash_joins.SortedJoinStrategy, "_run", recorded)
    monkeypatch.setattr(sorted_hash_joins, "PROBE_ROWS_MIN", 0)
    monkeypatch.setattr(sorted_hash_joins, "SIZE_RATIO_MIN", 0)
    monkeypatch.setattr(sorted_hash_joins, "TASK_ROWS_MIN", 1)
    return outcomes


def compare(rows, folder, suffix, executor, monkeypatch):
    hashed = result_of(rows, folder / f"hashed.{suffix}", executor)
    monkeypatch.setattr(sorted_hash_joins.SortedJoinStrategy, "_eligible_join", lambda self: None)
    is_equal = hashed == result_of(rows, folder / f"shuffled.{suffix}", HERE)  # a diff would take minutes
    assert is_equal


@pytest.mark.sampled(3)
@pytest.mark.parametrize("seed", [*range(12), *[pytest.param(seed, marks=pytest.mark.soak) for seed in range(12, 240)]])
def test_random_joins_equal_the_shuffled_ones(seed, tmp_path, monkeypatch, steps_done):
    rng = random.Random(seed)
    rows = random_join(rng, tmp_path, HOWS[seed // 2 % len(HOWS)])
    suffix = rng.choice(["collect", "frame", "parquet", "csv", "jsonl"])
    monkeypatch.setattr(partitions, "FEW_BYTES", 0)  # so that joins before a sort or a join have several partitions
    monkeypatch.setattr(partitions, "FEW_PARTS", rng.choice([3, 4]))
    if seed % 2:
        monkeypatch.setattr(sorted_hash_joins, "IDLE_ROWS_MAX", -1)
    compare(rows, tmp_path, suffix, mr.Local(workers=2) if seed % 2 else HERE, monkeypatch)
    assert all(steps_done)
    assert steps_done or seed % 2 or seed >= 12  # some plans keep their shuffle


@pytest.mark.parametrize("outcomes", [[False], [True, False]])
def test_the_shuffle_takes_over_if_long_texts_exceed_the_memory(outcomes, tmp_path, monkeypatch, steps_done):
    keys = [n % 5 if n % 50 == 0 else 2 for n in range(6000)]
    table = pa.table({"k": keys, "n": range(6000), "text": ["x" * 4000] * 6000})
    pq.write_table(table, tmp_path / "large.parquet", row_group_size=500)
    (tmp_path / "small.csv").write_text("k,v\n3,a\n2,b\n")
    rows = mr.read_parquet(tmp_path / "large.parquet").join(mr.read_csv(tmp_path / "small.csv"), on="k", how="left")
    rows = rows.select("n", size=(mr.col("text") + mr.col("v")).str.len_bytes())
    if len(outcomes) > 1:
        monkeypatch.setattr(sorted_hash_joins, "IDLE_ROWS_MAX", -1)
    compare(rows, tmp_path, "csv", mr.Local(workers=0, memory="56MiB"), monkeypatch)
    assert steps_done == outcomes


def test_an_overflow_has_the_error_of_the_shuffle(monkeypatch, steps_done):
    rows = mr.from_dict({"k": [1, 2, 1], "a": [2**62] * 3}).join(mr.from_dict({"k": [1], "b": [4]}), on="k")
    with pytest.raises(mr.errors.UserCodeError, match="reduce task"):
        rows.select(mr.col("a") * mr.col("b")).to_arrow(HERE)
    assert steps_done == [False]


def test_a_plain_join_needs_no_shuffle_by_default(tmp_path):
    rows = mr.from_dict({"k": [n % 9 for n in range(30_000)]}).join(mr.from_dict({"k": [7, 2], "v": [0, 1]}), on="k")
    counters = rows.write_csv(tmp_path / "out.csv").counters
    assert (counters["adaptive_broadcasts"], counters["records_in"], counters["records_out"]) == (1, 30_002, 6667)
    assert (tmp_path / "out.csv").read_text() == "k,v\n" + "2,1\n" * 3334 + "7,0\n" * 3333


@pytest.mark.parametrize("steps", [1, 2])
def test_joined_values_are_written_as_text(steps, tmp_path, monkeypatch, steps_done):
    words = [f"w{n * 7 % 50}" for n in range(6000)]
    pq.write_table(pa.table({"k": words}), tmp_path / "large.parquet", row_group_size=500)
    keys = mr.from_dict({"k": ["w3", "w20"]})
    rows = mr.read_parquet(tmp_path / "large.parquet").field("k").join(keys, on="k", how="anti")
    if steps > 1:
        monkeypatch.setattr(sorted_hash_joins, "IDLE_ROWS_MAX", -1)
    result = rows.write_text(tmp_path / "out.txt", executor=mr.Local(workers=steps), split=16_000)
    assert list(result.read()) == sorted(word for word in words if word not in ("w3", "w20"))
    assert steps_done == [True] * steps
