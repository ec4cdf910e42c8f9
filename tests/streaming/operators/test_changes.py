"""Word counts that go on: each epoch has what has changed, and the last numbers are those of a batch job."""

import json
import os
import random

import pytest
from each import thinned
from killed_streams import Observer, make_inputs, start, stop_on_the_way

import mrcore as mr
from mrcore.errors import UsageError
from mrcore.streaming.planner.stream_code import plan_stream
from mrcore.streaming.state.running_totals import RunningTotals


def last_counts(out):
    found = {}
    for path in sorted(out.glob("epoch-*/part-*")):
        lines = [line.rsplit("\t", 1) for line in path.read_text().splitlines()]
        assert lines == sorted(lines)
        assert all(found.get(word) != int(count) for word, count in lines), "only what has changed"
        found.update((word, int(count)) for word, count in lines)
    return found


@pytest.mark.parametrize(
    "keys",
    [
        lambda text: text.words(lower=True),
        lambda text: text.words(tokenizer="unicode"),
        lambda text: text.ngrams(2),
        lambda text: text,
    ],
    ids=["words", "unicode", "ngrams", "lines"],
)
def test_the_final_numbers_match_a_batch_job(tmp_path, keys):
    draw = random.Random(7)
    log = tmp_path / "a.log"
    lines = [" ".join(draw.choices(["The", "the", "cat", "sät", "on"], k=draw.randrange(6))) for _ in range(900)]
    log.write_text("\n".join(lines[:500]))
    sink = keys(mr.read_text(log, follow=True)).count().changes(every="1ms").write_tsv(tmp_path / "out", run=False)
    stop_on_the_way(mr.submit([sink], state=tmp_path / "state"))
    with log.open("a") as file:
        file.write("\n".join(["", *lines[500:]]))
    assert mr.submit([sink], state=tmp_path / "state").drain().is_drained
    wanted = {key.decode(): count for key, count in keys(mr.read_text(log)).count().collect(mr.Inline())}
    assert last_counts(tmp_path / "out") == wanted


def sales(folder, **how):
    return mr.read_csv(sorted(folder.glob("*.csv")), **how)


def double(row):
    return {**row, "v": 2 * row["v"]}


GROUPS = {
    "states": lambda rows: rows.group_by("shop").agg(
        n=mr.count(), s=mr.sum("v"), m=mr.mean("v"), d=mr.std("v"), longest=mr.max("note"), top=mr.top_k("v", 3)
    ),
    "order": lambda rows: rows.where(mr.col("v") > 5).group_by("day", "shop").agg(a=mr.first("note"), b=mr.last("v")),
    "series": lambda rows: rows.group_by("shop").agg(
        m=mr.median("v"), d=mr.distinct("note"), all=mr.collect("v"), q=mr.quantile("v", 0.8, approx=True)
    ),
    "functions": lambda rows: rows.map(double).with_time("day", unit="s").group_by("shop").agg(s=mr.sum("v")),
}


@pytest.mark.sampled(4)
@pytest.mark.parametrize("name", GROUPS)
def test_the_final_rows_of_groups_match_a_batch_job(tmp_path, monkeypatch, name):
    monkeypatch.setattr("mrcore.streaming.worker.followed_rows.WINDOW", 1024)
    for part in range(2):
        draw = random.Random(part)
        rows = [
            f"{draw.randrange(3)},s{draw.randrange(40)},{draw.randrange(99)},{'x' * draw.randrange(30)}\n"
            for _ in range(1500)
        ]
        (tmp_path / f"{part}.csv").write_text("day,shop,v,note\n" + "".join(rows))
    GROUPS[name](sales(tmp_path)).changes().write_jsonl(tmp_path / "batch", executor=mr.Inline())
    stream = GROUPS[name](sales(tmp_path, follow=True)).changes(every="1ms")
    sink = stream.write_jsonl(tmp_path / "out", run=False)
    stop_on_the_way(mr.submit([sink], state=tmp_path / "state", epoch="1ms"))
    assert mr.submit([sink], state=tmp_path / "state", epoch="1ms").drain().is_drained
    assert (not plan_stream([sink.end]).functions) == (name in ("states", "order")), "native where it can be"
    last = {}
    keys = ("day", "shop")
    for path in sorted((tmp_path / "out").glob("epoch-*/part-*")):
        rows = list(map(json.loads, path.read_text().splitlines()))
        found = {tuple(row.get(key) for key in keys): row for row in rows}
        assert len(found) == len(rows), "a group comes once an epoch"
        last |= found
    texts = [path.read_text() for path in (tmp_path / "batch").glob("part-*")]
    wanted = [json.loads(line) for text in texts for line in text.splitlines()]
    assert sorted(last.values(), key=str) == sorted(wanted, key=str) != []


@pytest.mark.parametrize("memory", [None, 1 << 16], ids=["memory", "disk"])
def test_distinct_rows_are_emitted_once(tmp_path, monkeypatch, memory):
    monkeypatch.setattr("mrcore.streaming.worker.followed_rows.WINDOW", 1024)
    if memory is not None:
        made = RunningTotals.__init__
        monkeypatch.setattr(RunningTotals, "__init__", lambda self, _, *how, **more: made(self, memory, *how, **more))
    draw = random.Random(3)
    rows = [f"{draw.randrange(50)},{draw.randrange(50)}" for _ in range(5000)]
    (tmp_path / "0.csv").write_text("\n".join(["a,b", *rows, ""]))
    sink = sales(tmp_path, follow=True).distinct().changes(every="1ms").write_csv(tmp_path / "out", run=False)
    mr.submit([sink], state=tmp_path / "state", epoch="0s").drain()
    texts = [path.read_text().splitlines()[1:] for path in (tmp_path / "out").glob("epoch-*/part-*")]
    assert len(texts) > 1
    assert sorted(line for text in texts for line in text) == sorted(set(rows))


def test_changes_must_directly_follow_the_aggregates(tmp_path):
    (tmp_path / "0.csv").write_text("shop,v\na,1\n")
    groups = sales(tmp_path, follow=True).group_by("shop").agg(n=mr.count())
    for rows in (groups.where(mr.col("n") > 3).changes(), sales(tmp_path, follow=True).changes()):
        with pytest.raises(UsageError, match="agg"):
            rows.write_csv(tmp_path / "out", state=tmp_path / "state")
    groups.changes().where(mr.col("n") > 3)  # a change that does not interest


def users(folder, **how):
    rows = mr.read_csv(sorted(folder.glob("in*.csv")), types={"ts": int, "user": str}, **how)
    return rows.group_by("user").agg(n=mr.count(), s=mr.sum("ts")).changes(every="1ms")


def users_in_files(folder):
    return [users(folder, follow=True).write_csv(folder / "out", run=False)]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("action", "where"), thinned(["Close", "WriteJournal", "Publish", "Seal", "Compact"], ["before", "behind"])
)
def test_groups_are_correct_after_a_crash_at_any_action(tmp_path, action, where):
    """Twice, so that a run begins with several files of state."""
    observer = Observer(tmp_path / "out")
    observer.start()
    make_inputs(tmp_path, 1500)
    for kill in ((action, where, 5), (action, where, 3), None):
        os.waitpid(start(tmp_path, kill=kill, drains=True, ends=users_in_files), 0)
    observer.finish()
    last = {}
    for path in sorted((tmp_path / "out").glob("epoch-*/part-*")):
        last.update(line.split(",", 1) for line in path.read_text().splitlines()[1:])
    assert observer.wrong == []
    assert last == {row["user"]: f"{row['n']},{row['s']}" for row in users(tmp_path).collect(mr.Inline())}
