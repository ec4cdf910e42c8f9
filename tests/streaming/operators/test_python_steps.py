"""Functions of users on streams: the last results are those of a batch job, and errors name the record."""

import json
import operator
import os
import random
import signal
import threading
from pathlib import Path

import pytest
from killed_streams import Observer, ended, lines_of, make_inputs, start, stop_on_the_way

import mrcore as mr
from mrcore.streaming.program import Aggregate
from mrcore.streaming.runner.stored import StoredStream

WORDS = ["The", "the", "cat", "s\u00e4t", "on", "a", "mat", "\\n"]


def upper(data, offsets):
    for begin, end in offsets:
        yield bytes(data[begin:end]).upper(), 1


def doubled(batch):
    import pyarrow.compute as pc

    return batch.set_column(2, "v", pc.multiply(batch["v"], 2))


PAIRS = {
    "map": lambda text, rows: text.map(bytes.lower).words().count(),
    "filter": lambda text, rows: text.words().filter(lambda word: word != b"the").count(min_count=3),
    "reduce": lambda text, rows: text.words().map(lambda word: (word, 1)).reduce_by_key(operator.add),
    "sum": lambda text, rows: text.words().map(lambda word: (len(word), 0.1)).reduce_by_key(mr.Sum()),
    "in order": lambda text, rows: text.key_by(lambda line: line[:1].decode()).reduce_by_key(mr.Last()),
    "lists": lambda text, rows: text.map(lambda line: (line[:1], len(line))).reduce_by_key(mr.Collect()),
    "own": lambda text, rows: text.key_by(len).reduce_by_key(
        mr.Aggregate(list, lambda held, line: [*held, line][-2:], lambda held, more: [*held, *more][-2:], len)
    ),
    "batches": lambda text, rows: text.words().map_batches(upper).reduce_by_key(mr.Sum()),
    "rows": lambda text, rows: rows.map(lambda row: (row["user"], row["v"])).reduce_by_key(mr.Max()),
    "files": lambda text, rows: text.words().index(counts=True),
}
ROWS = {
    "groups": lambda text, rows: (
        rows.filter(lambda row: row["v"] != 7)
        .group_by("user")
        .agg(n=mr.count(), s=mr.sum("v"), m=mr.mean("v"), last=mr.last("v"), most=mr.top_k("v", 2), d=mr.std("v"))
    ),
    "batches": lambda text, rows: rows.where(mr.col("v") > 3).map_batches(doubled).group_by("user").agg(s=mr.sum("v")),
    "lines": lambda text, rows: text.extract(r"(?P<first>\w+).* (?P<last>\w+)$").group_by("last").agg(n=mr.count()),
}
WINDOWS = {
    "map": lambda text, rows: rows.map(lambda row: {**row, "v": 2 * row["v"]}),
    "flat_map": lambda text, rows: rows.flat_map(lambda row: [row, row]),
    "batches": lambda text, rows: rows.map_batches(doubled),
    "lines": lambda text, rows: text.map(lambda line: {"ts": len(line), "user": line[:1].decode(), "v": 1}),
}


@pytest.fixture(autouse=True)
def inputs(tmp_path, monkeypatch):
    """Files that are read in many pieces."""
    monkeypatch.setattr("mrcore.streaming.worker.followed_rows.WINDOW", 1024)
    monkeypatch.setattr("mrcore.streaming.worker.followed_text.WINDOW", 1024)
    draw = random.Random(5)
    for name in ("a", "b"):
        lines = [" ".join(draw.choices(WORDS, k=draw.randrange(1, 9))) for _ in range(300)]
        (tmp_path / f"{name}.log").write_text("\n".join([*lines, ""]))
        rows = [f"{number // 9 + draw.randrange(5)},u{draw.randrange(9)},{draw.randrange(50)}" for number in range(400)]
        (tmp_path / f"{name}.csv").write_text("\n".join(["ts,user,v", *rows, ""]))


def program(make, folder, **how):
    return make(mr.read_text(folder / "*.log", **how), mr.read_csv(folder / "*.csv", **how))


def run(folder, sink):
    """Runs a stream that stops once in between."""
    stop_on_the_way(mr.submit([sink], state=folder / "state", epoch="0s"))
    result = mr.submit([sink], state=folder / "state", epoch="0s").drain()
    assert result.is_drained


@pytest.mark.sampled(4)
@pytest.mark.parametrize("name", PAIRS)
def test_the_last_pairs_are_those_of_a_batch_job(tmp_path, name):
    last = {}
    epochs = []

    def take(epoch, pairs):
        epochs.append(list(pairs))
        last.update(epochs[-1])

    changes = program(PAIRS[name], tmp_path, follow=True).changes(every="1us")
    run(tmp_path, changes.submit(mr.ForEachEpoch(take), run=False))
    wanted = program(PAIRS[name], tmp_path).collect(mr.Inline())
    assert len(epochs) > 3
    assert all(len(dict(pairs)) == len(pairs) for pairs in epochs), "a key comes once an epoch"
    assert set(map(type, last)) == {type(key) for key, _ in wanted}
    assert last == dict(wanted)


@pytest.mark.parametrize("name", ROWS)
def test_the_last_groups_are_those_of_a_batch_job(tmp_path, name):
    changes = program(ROWS[name], tmp_path, follow=True).changes(every="1us")
    run(tmp_path, changes.write_jsonl(tmp_path / "out", run=False))
    program(ROWS[name], tmp_path).write_jsonl(tmp_path / "batch", executor=mr.Inline())
    last = {}
    for path in sorted((tmp_path / "out").glob("epoch-*/part-*")):
        last.update({next(iter(row.values())): row for row in map(json.loads, path.read_text().splitlines())})
    texts = [path.read_text() for path in (tmp_path / "batch").glob("part-*")]
    wanted = [json.loads(line) for text in texts for line in text.splitlines()]
    assert sorted(last.values(), key=str) == sorted(wanted, key=str) != []


@pytest.mark.sampled(4)
@pytest.mark.parametrize("name", WINDOWS)
def test_functions_may_precede_windows(tmp_path, name):
    def counts(**how):
        rows = program(WINDOWS[name], tmp_path, **how).with_time("ts", unit="s", disorder=None)
        return rows.window(mr.Tumbling("10s")).group_by("user").agg(n=mr.count(), s=mr.sum("v"))

    run(tmp_path, counts(follow=True).write_jsonl(tmp_path / "out", run=False))
    counts().write_jsonl(tmp_path / "batch", executor=mr.Inline())
    made = [
        sorted("".join([path.read_text() for path in (tmp_path / out).rglob("part-*")]).splitlines())
        for out in ("out", "batch")
    ]
    assert made[0] == made[1] != []


@pytest.mark.slow
@pytest.mark.parametrize("workers", [1, 2])
@pytest.mark.parametrize("windows", [mr.Tumbling("10s"), mr.Sessions("2s")], ids=["fixed", "sessions"])
def test_functions_get_the_rows_of_native_groups(tmp_path, windows, workers):
    def longest(**how):
        rows = program(lambda text, rows: rows, tmp_path, **how).with_time("ts", unit="s", disorder=None)
        groups = rows.window(windows).group_by("user").agg(most=mr.top_k("v", 3), m=mr.mean("v"))
        return groups.flat_map(lambda row: [{**row, "v": v} for v in row["most"]]).filter(lambda row: row["v"] % 3)

    sink = longest(follow=True).write_jsonl(tmp_path / "out", run=False)
    how = {"state": tmp_path / "state"}
    stop_on_the_way(mr.submit([sink], epoch="0s", executor=mr.Local(workers=3 - workers), **how))
    (window,) = StoredStream(bytes(tmp_path / "state")).identity.program.stateful
    assert isinstance(window, Aggregate) and window.inputs[0].origin == "source"
    assert mr.submit([sink], epoch="0s", executor=mr.Local(workers=workers), **how).drain().is_drained
    longest().write_jsonl(tmp_path / "batch", executor=mr.Inline())
    assert lines_of(tmp_path / "out", 0) == lines_of(tmp_path / "batch", 0) != []


def visits_in_files(folder, **how):
    rows = mr.read_csv(sorted(folder.glob("in*.csv")), types={"ts": int, "user": str}, **how)
    counts = rows.with_time("ts", unit="ms", disorder="500ms").window(mr.Tumbling("1s")).group_by("user")
    return counts.agg(n=mr.count()).map(lambda row: {"shown": f"{row['user']} {row['window_end']} {row['n']}"})


@pytest.mark.slow
@pytest.mark.parametrize("workers", [1, 2])
def test_functions_after_windows_give_correct_rows_after_a_crash(tmp_path, workers):
    make_inputs(tmp_path, 2000)

    def ends(folder):
        return [visits_in_files(folder, follow=True).write_jsonl(folder / "out", run=False)]

    kill = ("Publish", "before", 2)
    assert ended(start(tmp_path, kill, drains=True, ends=ends, workers=workers)) == -signal.SIGKILL
    assert ended(start(tmp_path, drains=True, ends=ends, workers=3 - workers)) == 0
    visits_in_files(tmp_path).write_jsonl(tmp_path / "batch", executor=mr.Inline())
    assert lines_of(tmp_path / "out", 0) == lines_of(tmp_path / "batch", 0) != []


def test_distinct_elements_come_once(tmp_path):
    words = program(lambda text, rows: text.words().distinct(), tmp_path, follow=True).changes(every="1us")
    run(tmp_path, words.write_text(tmp_path / "out", run=False))
    found = [line for path in (tmp_path / "out").glob("epoch-*/part-*.txt") for line in path.read_text().splitlines()]
    assert sorted(found) == sorted(WORDS)


def test_elements_come_out_as_functions_make_them(tmp_path):
    lines = program(lambda text, rows: text.filter(lambda line: b"cat" in line).map(len), tmp_path, follow=True)
    found = []
    run(tmp_path, lines.submit(mr.ForEachEpoch(lambda epoch, rows: found.extend(rows)), run=False))
    text = (tmp_path / "a.log").read_text() + (tmp_path / "b.log").read_text()
    assert sorted(found) == sorted(len(line.encode()) for line in text.splitlines() if "cat" in line)


def last_in_files(folder):
    rows = mr.read_csv(sorted(folder.glob("in*.csv")), types={"ts": int, "user": str}, follow=True)
    pairs = rows.map(lambda row: (row["user"], row["ts"])).reduce_by_key(mr.Last())
    return [pairs.changes(every="1ms").write_tsv(folder / "out", run=False)]


@pytest.mark.slow
@pytest.mark.parametrize(("action", "where"), [("WriteJournal", "behind"), ("Publish", "before"), ("Seal", "behind")])
def test_pairs_are_correct_after_a_crash_at_any_action(tmp_path, action, where):
    observer = Observer(tmp_path / "out")
    observer.start()
    make_inputs(tmp_path, 1500)
    for kill in ((action, where, 4), (action, where, 2), None):
        os.waitpid(start(tmp_path, kill=kill, drains=True, ends=last_in_files), 0)
    observer.finish()
    last = {}
    for path in sorted((tmp_path / "out").glob("epoch-*/part-*")):
        last.update(line.split("\t") for line in path.read_text().splitlines())
    rows = mr.read_csv(sorted(tmp_path.glob("in*.csv")), types={"ts": int, "user": str})
    wanted = rows.map(lambda row: (row["user"], row["ts"])).reduce_by_key(mr.Last()).collect(mr.Inline())
    assert observer.wrong == []
    assert last == {user: str(ts) for user, ts in wanted}


def fail(element):
    raise ValueError("no such thing")


def fail_late(first, second):
    raise ValueError("no such thing")


@pytest.mark.sampled(4)
@pytest.mark.parametrize(
    ("make", "place"),
    [
        (lambda text, rows: text.map(fail).words().count().changes(), r"a\.log, byte 0"),
        (lambda text, rows: text.filter(fail), r"a\.log, byte 0"),
        (lambda text, rows: text.words().key_by(len).reduce_by_key(fail_late).changes(), r"\(fail_late\) of key"),
        (lambda text, rows: text.words().count().changes().map(fail), "key b'"),
        (lambda text, rows: rows.map(fail).group_by("user").agg(n=mr.count()).changes(), r"a\.csv, row 1"),
        (
            lambda text, rows: rows.map(fail).with_time("ts", unit="s").window(mr.Tumbling("9s")).agg(n=mr.count()),
            r"a\.csv, row 1",
        ),
        (
            lambda text, rows: rows.with_time("ts", unit="s").window(mr.Tumbling("9s")).agg(n=mr.count()).map(fail),
            "window from 1970-01-01T00:00:",
        ),
    ],
    ids=["text", "elements", "aggregate", "behind changes", "groups", "before windows", "behind windows"],
)
def test_an_error_of_a_function_names_it_and_its_record(tmp_path, monkeypatch, make, place):
    monkeypatch.syspath_prepend(Path(__file__).parents[3])  # where workers find this module
    sink = program(make, tmp_path, follow=True).write_jsonl(tmp_path / "out", run=False)
    for workers in (1, 2):
        if workers > 1:  # either may fail first
            place = place.replace(r"a\.", r"[ab]\.")
        stream = mr.submit([sink], state=tmp_path / "state", executor=mr.Local(workers=workers))
        with pytest.raises(mr.UserCodeError, match=f"ValueError: no such thing: .*{place}.*see its traceback") as error:
            stream.drain()
        assert "in fail" in error.value.user_traceback


def test_a_view_answers_for_pairs_of_any_type(tmp_path):
    pairs = program(lambda text, rows: text.key_by(len).reduce_by_key(mr.First()), tmp_path, follow=True).changes()
    stream = pairs.submit(mr.View("lines"), state=tmp_path / "state")
    stream.drain()
    wanted = program(lambda text, rows: text.key_by(len).reduce_by_key(mr.First()), tmp_path).collect(mr.Inline())
    assert [stream.view[key] for key, _ in wanted] == [value for _, value in wanted]
    assert sorted(stream.view.scan()) == wanted


@pytest.mark.sampled(4)
@pytest.mark.parametrize(
    ("make", "remedy"),
    [
        (lambda text, rows: text.words().count(), lambda dataset, stream: dataset.changes()),
        (lambda text, rows: text.words().distinct(), lambda dataset, stream: dataset.changes()),
        (lambda text, rows: rows.group_by("user").agg(n=mr.count()), lambda dataset, stream: dataset.changes()),
        (lambda text, rows: text.words().top(3), lambda dataset, stream: dataset.upto(stream.cut())),
    ],
    ids=["count", "distinct", "groups", "top"],
)
def test_steps_that_need_bounded_input_are_refused_with_a_working_remedy(tmp_path, make, remedy):
    dataset = program(make, tmp_path, follow=True)
    with pytest.raises(mr.UsageError, match=r"never has a final result.*upto\(stream\.cut\(\)\)") as refusal:
        dataset.write_jsonl(tmp_path / "out", state=tmp_path / "state")
    has_read = threading.Event()
    lines = program(lambda text, rows: text, tmp_path, follow=True)
    stream = lines.submit(mr.ForEachEpoch(lambda epoch, rows: has_read.set()), state=tmp_path / "lines-state")
    assert has_read.wait(100)
    better = remedy(dataset, stream)
    stream.drain()
    if better.plan.is_bounded:
        assert len(better.collect(mr.Inline())) == 3
    else:
        assert "changes() after " in str(refusal.value)
        assert mr.submit([better.write_jsonl(tmp_path / "out", run=False)], state=tmp_path / "state").drain().rows
