"""Python functions on several workers give the results of plain Python, or the stream says why it keeps one worker."""

import collections
import gzip
import importlib
import json
import random
import sys
import threading
import time
from pathlib import Path

import pytest

import mrcore as mr
from mrcore.errors import UserCodeError

PARTITIONS = 5
SLOW = pytest.mark.slow


def make_partitions(count):
    draw = random.Random(6)
    return [
        [{"ts": at, "user": f"u{draw.randrange(4)}", "v": draw.randrange(1000)} for at in range(count)]
        for _ in range(PARTITIONS)
    ]


def append(partitions, start, stop):
    Path("in").mkdir(exist_ok=True)
    for number, rows in enumerate(partitions):
        with open(f"in/{number}.jsonl", "a") as file:
            file.writelines(json.dumps(row) + "\n" for row in rows[start:stop])


def make_steps():
    """Returns steps, each with what it makes of one row. Inner functions spare the workers the import of this file."""

    def expand(row):
        return [{**row, "v": row["v"] + 1000 * copy // bool(row["v"] % 53)} for copy in range(1 + row["v"] % 7)]

    def is_odd(row):
        return row["v"] // bool(row["v"] % 53) % 2

    def negate(row):
        return {**row, "v": -row["v"] // bool(row["v"] % 53)}

    def negate_batch(batch):
        return type(batch).from_pylist([negate(row) for row in batch.to_pylist()], batch.schema)

    return {
        "flat_map": (lambda rows: rows.flat_map(expand), expand),
        "declared": (lambda rows: rows.flat_map(expand).named(ts=int, user=str, v=int), expand),
        "filter": (lambda rows: rows.filter(is_odd), lambda row: [row] if is_odd(row) else []),
        "map": (lambda rows: rows.map(negate), lambda row: [negate(row)]),
        "map_batches": (lambda rows: rows.map_batches(negate_batch), lambda row: [negate(row)]),
    }


def ending(rows, kind):
    aggregates = {"first": mr.first("v"), "last": mr.last("v"), "all": mr.collect("v"), "sum": mr.sum("v")}
    if kind == "sink":
        return rows
    if kind == "changes":
        return rows.group_by("user").agg(**aggregates).changes()
    windows = mr.Tumbling("1h") if kind == "window" else mr.Sessions("1h")
    return rows.with_time("ts", unit="s").window(windows).group_by("user").agg(**aggregates)


def submit(rows, workers, **options):
    return mr.submit(rows.write_jsonl("out", run=False), state="state", executor=mr.Local(workers=workers), **options)


def written(order=str):
    paths = sorted(Path("out").glob("epoch-*/*.jsonl"), key=order)
    return [json.loads(line) for path in paths for line in path.read_text().splitlines()]


def check(step, kind, worker_counts):
    """Each start reads a further piece of all files, with its own number of workers."""
    apply, of_row = make_steps()[step]
    partitions = make_partitions(60 * len(worker_counts))
    for start, workers in enumerate(worker_counts):
        append(partitions, 60 * start, 60 * (start + 1))
        logs = [f"in/{number}.jsonl" for number in range(PARTITIONS)]  # the files of a folder would finish in time
        source = mr.read_jsonl(logs, follow=True, schema={"ts": int, "user": str, "v": int})
        stream = submit(ending(apply(source), kind), workers, skip_bad=1000)
        assert stream.workers == workers
        while stream.cut() and sum(cut.rows for cut in stream.stream.partitions) < PARTITIONS * 60 * (start + 1):
            time.sleep(0.01)
        result = stream.drain() if start == len(worker_counts) - 1 else stream.stop()
    rows = [row for partition in partitions for row in partition]
    expected = [new for row in rows if row["v"] % 53 for new in of_row(row)]
    assert result.counters["records_skipped"] == sum(not row["v"] % 53 for row in rows)
    if kind == "sink":
        assert written(lambda path: (path.name, path.parent)) == expected
        return
    groups = collections.defaultdict(list)
    for row in expected:
        groups[row["user"]].append(row["v"])
    assert {row["user"]: (row["first"], row["last"], row["all"], row["sum"]) for row in written()} == {
        user: (values[0], values[-1], values, sum(values)) for user, values in groups.items()
    }


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize("kind", ["sink", "window", "changes"])
def test_a_stream_resumes_with_more_workers(kind):
    check("flat_map", kind, (1, 3))


@SLOW
@pytest.mark.parametrize("kind", ["sink", "window", "session", "changes"])
@pytest.mark.parametrize("step", make_steps())
def test_one_to_four_workers_give_the_rows_of_plain_python(step, kind):
    check(step, kind, (2, 4, 1, 3))


@SLOW
@pytest.mark.parametrize("form", ["csv", "gzip", "text", "parquet"])
def test_short_reads_take_each_row_once(form):
    Path("in").mkdir()
    for name in "ab":
        text = "n,note\n" + "".join(f'{at},"two\nlines"\n' for at in range(3000))
        if form == "parquet":
            import pyarrow.parquet

            pyarrow.parquet.write_table(pyarrow.table({"n": range(3000)}), f"in/{name}.parquet")
        elif form == "gzip":
            Path(f"in/{name}.csv.gz").write_bytes(gzip.compress(text.encode()))
        else:
            Path(f"in/{name}.{form}").write_text(text if form == "csv" else "\n".join(map(str, range(3000))))
    source = {"text": mr.read_text, "parquet": mr.read_parquet}.get(form, mr.read_csv)("in/", follow=True)
    submit(source.map(lambda row: {"n": int(row) if form == "text" else row["n"]}), 2).drain()
    assert [row["n"] for row in written(lambda path: (path.name, path.parent))] == 2 * [*range(3000)]


@SLOW
@pytest.mark.parametrize("other", [None, 7])
def test_the_types_of_keys_are_merged_at_the_cut(other):
    append([[{"n": 0}], [{"n": 1}]], 0, 1)
    pairs = mr.read_jsonl("in/", follow=True).map(lambda row: ("a" if row["n"] else other, 1))
    totals = pairs.reduce_by_key(mr.Sum()).changes()
    if other is None:
        submit(totals, 2).drain()
        assert dict(written()) == {"a": 1, None: 1}
        return
    with pytest.raises(UserCodeError, match="of type"):
        submit(totals, 2).drain()
    assert submit(totals, 1, skip_bad=1).drain().counters["records_skipped"] == 1


def run_with_two_workers(function, capsys):
    append([[{"n": 1}]], 0, 1)
    submit(mr.read_jsonl("in/", follow=True).map(function), 2).drain()
    return capsys.readouterr().err


def test_a_function_that_fills_a_list_of_the_program_stays_in_its_process(capsys):
    seen = []
    notes = run_with_two_workers(lambda row: seen.append(row) or row, capsys)
    assert seen == [{"n": 1}]
    assert "using one worker instead of 2: map(" in notes and "changes seen" in notes


def test_a_function_that_cannot_be_pickled_stays_in_its_process(capsys):
    lock = threading.Lock()
    assert "cannot be pickled" in run_with_two_workers(lambda row: {"locked": lock.locked()}, capsys)
    assert written() == [{"locked": False}]


@pytest.mark.parametrize(
    ("change", "said"),
    [
        ("", "only 1 of 2 workers can read"),
        pytest.param("assign", "uses stream_rates.RATE", marks=SLOW),
        pytest.param("delete", "workers cannot import", marks=SLOW),
    ],
)
def test_workers_run_a_module_only_if_they_import_the_same_code(change, said, capsys, monkeypatch, tmp_path):
    Path("stream_rates.py").write_text("RATE = 2\ndef convert(row):\n    return {'n': row['n'] * RATE}\n")
    monkeypatch.syspath_prepend(tmp_path)
    module = importlib.import_module("stream_rates")
    try:
        if change == "assign":
            module.RATE = 3
        elif change == "delete":
            Path("stream_rates.py").unlink()
        assert said in run_with_two_workers(module.convert, capsys)
    finally:
        del sys.modules["stream_rates"]
    assert written() == [{"n": module.RATE}]
