"""One program as a batch job, as a stream, and as both behind one view gives the same answer at rest."""

import datetime

import pytest
from view_stories import INLINE, append, cut_all, running, sales, sell, words

import mrcore as mr

ADDED = {
    "n": mr.count(),
    "priced": mr.count("price"),
    "total": mr.sum("price"),
    "items": mr.sum("item"),
    "mean": mr.mean("price"),
    "low": mr.min("price"),
    "last_shop": mr.max("shop"),
    "var": mr.var("price"),
    "std": mr.std("item"),
    "corr": mr.corr("price", "ts"),
    "best": mr.top_k("price", 3),
}


def windows(path, kind, how, **when):
    timed = sales(path, **how).with_time("ts", unit="s", disorder="5s")
    return timed.window(kind, **when).group_by("shop").agg(n=mr.count(), middle=mr.median("price"))


def changes(rows):
    return rows.changes(every="1ms")


PROGRAMS = {
    "counts": lambda path, **how: changes(mr.read_text(path, **how).words(tokenizer="ascii").count()),
    "counts from 3 on": lambda path, **how: changes(
        mr.read_text(path, **how).words(tokenizer="ascii").count(min_count=3)
    ),
    "groups": lambda path, **how: changes(sales(path, **how).group_by("shop", "item").agg(**ADDED)),
    "groups of all": lambda path, **how: changes(sales(path, **how).group_by(all=mr.lit(1)).agg(n=mr.sum("price"))),
    "rows of medians": lambda path, **how: changes(
        sales(path, **how).group_by("shop").agg(mid=mr.median("price"), kinds=mr.distinct("item"), one=mr.first("ts"))
    ),
    "rows with a step": lambda path, **how: changes(sales(path, **how).group_by("item").agg(n=mr.count())).with_columns(
        twice=mr.col("n") * 2
    ),
    "pairs": lambda path, **how: changes(
        mr.read_text(path, **how).map(lambda line: ((len(line), line[-1:]), 2**62)).reduce_by_key(mr.Sum())
    ),
    "rows of windows": lambda path, **how: windows(path, mr.Sliding("20s", every="10s"), how).where(mr.col("n") > 1),
    "rows of late windows": lambda path, **how: windows(path, mr.Tumbling("10s"), how, grace="10s"),
    "rows of early windows": lambda path, **how: windows(path, mr.Tumbling("30s"), how, early="1ms"),
    "rows of sessions": lambda path, **how: windows(path, mr.Sessions("4s"), how),
}


def in_order(elements):
    return sorted(map(repr, elements))


@pytest.mark.sampled(4)
@pytest.mark.parametrize("name", PROGRAMS)
def test_batch_stream_and_combined_views_give_the_same_answers(tmp_path, name):
    path = tmp_path / "sales.csv"
    both = tmp_path / "both"
    alone = tmp_path / "stream"
    sell(path, 0, 103)
    program = PROGRAMS[name](path, follow=True)
    keep = "1d" if "windows" in name or "sessions" in name else None
    ends = [program.submit(view, run=False) for view in (mr.View("a", keep=keep), mr.View("b", at=alone))]
    stream = mr.submit(ends, state=tmp_path / "state", epoch="0s", sync="none")
    try:
        for first in (103, 207):
            cut = cut_all(stream, path)
            sell(path, first, 104)
            cut_all(stream, path)
            assert program.upto(cut).write_view(both, name="a", executor=INLINE).cut == cut.epoch
            assert mr.serve(both, stream).scan() == mr.serve(alone).scan() != []
    finally:
        stream.drain()
    PROGRAMS[name](path).write_view(tmp_path / "batch", executor=INLINE)
    wanted = PROGRAMS[name](path).collect(INLINE)
    views = [mr.serve(tmp_path / folder) for folder in ("batch", "stream", "both")]
    assert views[0].scan() == views[1].scan() == views[2].scan()
    assert in_order(views[2].elements()) == in_order(wanted)
    assert {view.now().version.current.form.kind for view in views} == {name.split()[0]}
    assert views[2].as_of[:2] == (2, cut.epoch) and views[2].as_of.watermark == datetime.datetime.max
    key = views[2].now().version.current.form.key
    for one in wanted:
        assert views[2][one[0]] == one[1] if isinstance(one, tuple) else views[2][tuple(map(one.get, key))] == one


@pytest.mark.slow
@pytest.mark.parametrize("name", ["counts", "groups"])
def test_views_give_the_same_answers_with_several_workers_and_reducers(tmp_path, name):
    paths = [tmp_path / "a.csv", tmp_path / "b.csv"]
    for path in paths:
        sell(path, 0, 50)
    program = PROGRAMS[name](paths, follow=True)
    with running(program, mr.View("a", at=tmp_path / "v"), tmp_path / "state", executor=mr.Local(workers=2)) as stream:
        program.upto(cut_all(stream, *paths)).write_view(tmp_path / "v", executor=mr.Local(workers=2))
        for path in paths:
            sell(path, 50, 50)
        cut_all(stream, *paths)
        assert stream.view.scan() == PROGRAMS[name](paths).collect(INLINE)


def test_the_batch_part_may_have_more_history_than_the_stream_and_leave_out_some(tmp_path):
    log = tmp_path / "log"
    old = tmp_path / "old"
    old.write_text("cat cat cow\n")
    log.write_text("cat dog\nbot bot\n")
    with running(words(log, follow=True), mr.View("w"), tmp_path / "state") as stream:
        lines = mr.read_text(old).union(mr.read_text(log, follow=True)).filter(lambda line: b"bot" not in line)
        lines.words().count().upto(cut_all(stream, log)).write_view(tmp_path / "v", executor=INLINE)
        append(log, "cat emu\n")
        cut_all(stream, log)
        assert mr.serve(tmp_path / "v").scan() == [(b"cat", 4), (b"cow", 1), (b"dog", 1), (b"emu", 1)]


def test_the_states_of_groups_are_added_to_those_of_another_history(tmp_path):
    path = tmp_path / "sales.csv"
    old = tmp_path / "old.csv"
    sell(old, 0, 100)
    sell(path, 100, 50)

    def totals(rows):
        return rows.group_by("shop").agg(**ADDED)

    with running(changes(totals(sales(path, follow=True))), mr.View("t"), tmp_path / "state") as stream:
        history = totals(sales(old).union(sales(path, follow=True)))
        history.upto(cut_all(stream, path)).write_view(tmp_path / "v", executor=INLINE)
        sell(path, 150, 50)
        cut_all(stream, path)
        assert mr.serve(tmp_path / "v").scan() == totals(sales([old, path])).collect(INLINE)


def test_a_session_that_another_one_replaces_leaves_a_streams_view(tmp_path):
    path = tmp_path / "sales.csv"
    path.write_text("ts,shop,item,price\n10,a,1,1\n")
    program = windows(path, mr.Sessions("4s"), {"follow": True}, early="1ms")
    with running(program, mr.View("s", at=tmp_path / "v"), tmp_path / "state") as stream:
        cut_all(stream, path)
        assert [row["n"] for row in stream.view.scan()] == [1]
        append(path, "8,a,1,1\n")
        cut_all(stream, path)
        assert [(row["window_start"].second, row["n"]) for row in stream.view.scan()] == [(8, 2)]
        assert stream.view.as_of.watermark == datetime.datetime(1970, 1, 1, 0, 0, 4, 999_999)
        assert stream.view.get((datetime.datetime(1970, 1, 1, 0, 0, 10), "a")) is None


def by_shop(rows, **aggregates):
    return changes(rows.group_by("shop").agg(**aggregates))


REFUSED = {
    "its transformations differ from the stream's": (
        lambda rows: by_shop(rows, m=mr.median("price")),
        lambda rows: by_shop(rows.where(mr.col("item") > 0), m=mr.median("price")),
    ),
    r"job has groups \(shop string, m float; min of float\), but the stream has groups \(.*max of float\)": (
        lambda rows: by_shop(rows, m=mr.max("price")),
        lambda rows: by_shop(rows, m=mr.min("price")),
    ),
    "may drop a row that it passed before": (lambda rows: by_shop(rows, n=mr.count()).where(mr.col("n") < 9), None),
    "changes the key": (lambda rows: by_shop(rows, n=mr.count()).with_columns(shop=mr.col("n")), None),
    "may get a new start": (
        lambda rows: rows.with_time("ts", unit="s").window(mr.Sessions("4s"), grace="1s").agg(n=mr.count()),
        None,
    ),
}


@pytest.mark.parametrize("why", REFUSED)
def test_results_that_cannot_be_merged_exactly_are_refused(tmp_path, why):
    sell(tmp_path / "sales.csv", 0, 20)
    rows = sales(tmp_path / "sales.csv", follow=True)
    (program, history) = REFUSED[why]
    with running(program(rows), mr.View("s", at=tmp_path / "v"), tmp_path / "state") as stream:
        past = (history or program)(rows).upto(cut_all(stream, tmp_path / "sales.csv"))
        with pytest.raises(mr.UsageError, match=f"cannot be merged exactly with the stream of 's': .*{why}"):
            past.write_view(tmp_path / "v", executor=INLINE)
        assert stream.view.as_of.version == 1


def test_another_function_of_the_same_name_is_another_step(tmp_path):
    (tmp_path / "log").write_text("a\n")
    lines = mr.read_text(tmp_path / "log", follow=True)
    ones = changes(lines.map(lambda line: (line, 1)).reduce_by_key(mr.Sum()))
    twos = changes(lines.map(lambda line: (line, 2)).reduce_by_key(mr.Sum()))
    with running(ones, mr.View("s"), tmp_path / "state") as stream, pytest.raises(mr.UsageError, match="differ from"):
        twos.upto(stream.cut()).write_view(tmp_path / "v", executor=INLINE)
