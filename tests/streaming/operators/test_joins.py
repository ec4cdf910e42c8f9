"""Interval joins, as-of joins and joins with tables against nested loops, as streams and as batch jobs."""

import json

import pipelines_reference as reference
import pytest
from stream_pipelines import (
    DISORDER_MS,
    Inputs,
    catch_up,
    check,
    compare,
    expected,
    published,
    random_sources,
    rows,
    start,
    timed,
)
from watched_streams import crash, until

import mrcore as mr

HOWS = ["inner", "left", "right", "outer", "full", "semi", "anti"]
BOUNDS = [(20, 90), (90, 0), (0, 0), (-30, 120), (120, -30), (-40, 40)]
TABLE = [{"k": "k0", "name": "a"}, {"k": "k1", "name": "b"}, {"k": "k1", "name": "c"}, {"k": None, "name": "d"}]


def joined(a, b, how, before, after):
    return a.join(b, on="k", how=how, before=f"{before}ms", after=f"{after}ms")


def pairs(*tuples):
    return [dict(zip(("ts", "k", "v", "ts_right", "v_right"), one, strict=True)) for one in tuples]


@pytest.mark.sampled(7)
@pytest.mark.parametrize(("before", "after"), BOUNDS)
@pytest.mark.parametrize("how", HOWS)
def test_an_interval_join_gives_the_rows_of_nested_loops(tmp_path, how, before, after):
    compare(
        tmp_path,
        lambda a, b: joined(a, b, how, before, after),
        lambda a, b: reference.interval_join(a, b, how, before, after),
        seed=before + after,
        workers=(1, 1),
        pieces=5,
    )


def test_both_bounds_are_included(tmp_path):
    sources = {"a": [rows((100, "x", 0))], "b": [rows((79, "x", 1), (80, "x", 2), (190, "x", 3), (191, "x", 4))]}
    wanted = pairs((100, "x", 0, 80, 2), (100, "x", 0, 190, 3))
    check(tmp_path, lambda a, b: joined(a, b, "inner", 20, 90), wanted, sources)


def test_duplicates_multiply_and_null_keys_match_nothing(tmp_path):
    both = [rows((0, "x", 1), (0, "x", 1), (0, None, 2))]
    wanted = pairs(*4 * [(0, "x", 1, 0, 1)], (0, None, 2, None, None), (None, None, None, 0, 2))
    check(tmp_path, lambda a, b: joined(a, b, "outer", 0, 0), wanted, {"a": both, "b": both})


@pytest.mark.parametrize(("before", "after"), [(10, 1000), (1000, 10)])
def test_a_row_whose_partner_has_expired_is_not_padded(tmp_path, before, after):
    others = [(ts, "other", 0) for ts in range(1100, 4000, 100)]
    sources = {"a": [rows((1000, "x", 1), *others)], "b": [rows((1000, "x", 2), *others)]}
    check(
        tmp_path,
        lambda a, b: joined(a, b, "outer", before, after).filter(mr.col("k") == "x"),
        pairs((1000, "x", 1, 1000, 2)),
        sources,
        workers=(1, 1, 1),
    )


def test_a_late_row_finds_no_partner_although_that_is_still_kept(tmp_path):
    sources = {"a": [rows((100, "x", 1))], "b": [rows((190, "y", 2), (200, "y", 2), (100, "x", 3))]}
    ended = check(tmp_path, lambda a, b: joined(a, b, "left", 500, 500), pairs((100, "x", 1, None, None)), sources)
    assert ended.counters["rows_late"] == 1


def test_a_row_is_padded_when_its_last_partner_could_have_come(tmp_path):
    sources = {"a": [rows((1000, "x", 1), (5000, "y", 2))], "b": [rows((1150, "z", 3), (1151, "z", 4))]}
    inputs = Inputs(tmp_path, sources)
    left, right = inputs.left
    inputs.append(left)
    inputs.append(right, inputs.left[right].index("\n") + 1)
    stream = start(tmp_path, joined(*inputs.timed(follow=True), "left", 0, 100))
    catch_up(stream, 3)
    early = published(tmp_path / "out")
    catch_up(stream, inputs.finish().written)
    stream.stop()
    assert early == []
    assert published(tmp_path / "out") == pairs((1000, "x", 1, None, None))


@pytest.mark.parametrize("method", ["join", "join_asof"])
def test_the_late_rows_of_both_sides_go_to_late(tmp_path, method):
    def program(a, b):
        b = b.rename({"v": "w"})
        return joined(a, b, "inner", 10, 10) if method == "join" else a.join_asof(b, on="ts", by="k")

    sources = random_sources(5)
    left, right = [reference.split_late(sources[name], DISORDER_MS)[1] for name in "ab"]
    wanted = [row | {"w": None} for row in left] + [row | {"v": None, "w": row["v"]} for row in right]
    check(tmp_path / "late", lambda a, b: program(a, b).late(), wanted, sources, pieces=2)
    ended = start(tmp_path, program(*Inputs(tmp_path, sources).finish().timed(follow=True))).drain()
    assert ended.counters["rows_late"] == len(wanted)


@pytest.mark.parametrize("how", ["inner", "outer"])
def test_a_stream_is_joined_with_itself(tmp_path, how):
    compare(tmp_path, lambda a: joined(a, a, how, -10, 80), lambda a: reference.interval_join(a, a, how, -10, 80))


@pytest.mark.parametrize("method", ["join", "join_asof"])
def test_int_keys_match_equal_float_keys(tmp_path, method):
    sources = {
        "a": [rows((10, 0, 1), (10, 2, 2), (10, 3, 3), (10, None, 4))],
        "b": [rows((10, -0.0, 5), (10, 2.0, 6), (10, 3.5, 7), (10, None, 8))],
    }

    def program(a, b):
        both = joined(a, b, "left", 0, 0) if method == "join" else a.join_asof(b, on="ts", by="k")
        return both.select("v", "v_right")

    wanted = [{"v": v, "v_right": other} for v, other in [(1, 5), (2, 6), (3, None), (4, None)]]
    schemas = {"a": "ts int, k int, v int", "b": "ts int, k float, v int"}
    check(tmp_path, program, wanted, sources, schemas, workers=(2,), pieces=2)


def test_a_join_takes_two_key_columns_with_other_names_on_the_right(tmp_path):
    def program(a, b):
        a = a.with_columns(rest=mr.col("v") % 2)
        b = b.with_columns(odd=mr.col("v") % 2).rename({"k": "key"})
        both = a.join(b, left_on=["k", "rest"], right_on=["key", "odd"], before="100ms", suffix="_b")
        return both.select("ts", "k", "v", ts_right=mr.col("ts_b"), v_right=mr.col("v_b"))

    def answer(a, b):
        found = reference.interval_join(a, b, "inner", 100, 0)
        return [(at, row) for at, row in found if row["v"] % 2 == row["v_right"] % 2]

    compare(tmp_path, program, answer)


@pytest.mark.parametrize("method", ["join", "join_asof"])
def test_nested_values_are_kept(tmp_path, method):
    values = [{"tags": ["é", None], "at": {"x": 1.5}}, [1, [2]], None, "text", {}, 7]
    partition = rows(*[(100 * number, "x", value) for number, value in enumerate(values)])
    sources = {"a": [partition], "b": [[row | {"ts": row["ts"] + 70} for row in partition]]}
    schemas = dict.fromkeys("ab", "ts int, k string, v json")
    if method == "join":
        wanted = expected(lambda a, b: reference.interval_join(a, b, "outer", 30, 0), sources)
        check(tmp_path, lambda a, b: joined(a, b, "outer", 30, 0), wanted, sources, schemas, workers=(1, 1), pieces=3)
    else:
        wanted = expected(lambda a, b: reference.asof_join(a, b), sources)
        check(tmp_path, lambda a, b: a.join_asof(b, on="ts", by="k"), wanted, sources, schemas, workers=(1, 1))


def test_csv_is_joined_with_parquet(tmp_path):
    pytest.importorskip("pyarrow")
    sources = random_sources(6, partitions=1)
    Inputs(tmp_path, sources).finish()
    mr.read_jsonl(tmp_path / "a").write_csv(tmp_path / "a.csv", single=True, executor=mr.Inline())
    (tmp_path / "files").mkdir()
    mr.read_jsonl(tmp_path / "b").write_parquet(tmp_path / "files/b.parquet", single=True, executor=mr.Inline())
    a = timed(mr.read_csv(tmp_path / "a.csv", follow=True))
    b = timed(mr.read_parquet(tmp_path / "files", follow=True))
    sink = joined(a, b, "outer", 20, 90).write_parquet(tmp_path / "out", run=False)
    mr.submit([sink], state=tmp_path / "state", sync="none").drain()
    wanted = expected(lambda a, b: reference.interval_join(a, b, "outer", 20, 90), sources)
    assert reference.lines(mr.read_parquet(tmp_path / "out").collect(mr.Inline())) == reference.lines(wanted)


# ---- as-of joins


@pytest.mark.sampled(5)
@pytest.mark.parametrize("allows_equal", [True, False])
@pytest.mark.parametrize("tolerance", [None, 0, 40])
def test_an_asof_join_gives_the_rows_of_nested_loops(tmp_path, tolerance, allows_equal):
    within = None if tolerance is None else f"{tolerance}ms"
    compare(
        tmp_path,
        lambda a, b: a.join_asof(b, on="ts", by="k", tolerance=within, allow_exact_matches=allows_equal),
        lambda a, b: reference.asof_join(a, b, tolerance_ms=tolerance, allows_equal=allows_equal),
        workers=(1, 1),
        pieces=4,
    )


@pytest.mark.slow
def test_an_asof_join_without_a_key_matches_the_reference(tmp_path):
    compare(tmp_path, lambda a, b: a.join_asof(b, on="ts"), lambda a, b: reference.asof_join(a, b, by=()), workers=(2,))


def test_an_asof_join_of_a_stream_with_itself_gives_the_previous_row(tmp_path):
    compare(
        tmp_path,
        lambda a: a.join_asof(a, on="ts", by="k", allow_exact_matches=False),
        lambda a: reference.asof_join(a, a, allows_equal=False),
    )


# ---- tables


def write_table(path, table):
    temporary = path.with_suffix(".new")
    temporary.write_text("".join(json.dumps(row) + "\n" for row in table))
    temporary.replace(path)
    return mr.read_jsonl(path)


@pytest.mark.sampled(4)
@pytest.mark.parametrize("how", ["inner", "left", "semi", "anti"])
def test_a_join_with_a_table_takes_late_rows_too(tmp_path, how):
    table = write_table(tmp_path / "table.jsonl", TABLE)
    sources = random_sources(7)
    events = [(0, row) for partition in sources["a"] for row in partition]
    wanted = reference.rows_of(reference.table_join(events, TABLE, how))
    check(tmp_path, lambda a: a.join(table, on="k", how=how), wanted, sources, workers=(1, 2), pieces=2)


@pytest.mark.parametrize("end", [crash, lambda stream: stream.stop()], ids=["crash", "stop"])
def test_a_table_without_refresh_is_kept_until_an_upgrade(tmp_path, end):
    inputs = Inputs(tmp_path, {"a": [rows((1, "x", 1), (2, "x", 2), (3, "x", 3))]})
    [(path, text)] = inputs.left.items()
    for version, line in enumerate(text.splitlines(keepends=True)):
        table = write_table(tmp_path / "table.jsonl", [{"k": "x", "version": version}])
        stream = start(tmp_path, inputs.timed(follow=True)[0].join(table, on="k"), upgrade=version == 2)
        stream.cut()
        inputs.append(path, len(line))
        catch_up(stream, inputs.written)
        end(stream) if version == 0 else stream.stop()
    assert [row["version"] for row in published(tmp_path / "out")] == [0, 0, 2]


@pytest.mark.sampled(2)
@pytest.mark.parametrize("workers", [1, 2])
def test_a_refreshed_table_is_replayed_with_the_version_that_each_row_had(tmp_path, workers):
    """The window's state comes from replaying the journal, and must agree with the rows that were published."""
    inputs = Inputs(tmp_path, {"a": [rows(*[(ts, "x", 1) for ts in range(20_000)])]})
    [path] = inputs.left

    def run():
        named = inputs.timed(follow=True)[0].join(mr.read_jsonl(tmp_path / "table.jsonl"), on="k", refresh="10ms")
        counts = named.window(mr.Tumbling("1h")).group_by("version").agg(n=mr.count()).select("version", "n")
        return start(tmp_path, {"out": named, "counts": counts}, workers, snapshot="1h")

    def has_version(stream, version):
        inputs.append(path, inputs.left[path].index("\n") + 1)
        catch_up(stream, inputs.written)
        return version in [row["version"] for row in published(tmp_path / "out")]

    write_table(tmp_path / "table.jsonl", [{"k": "x", "version": 0}])
    for versions in [(0, 1), (2, 3)]:
        stream = run()
        try:
            for version in versions:
                write_table(tmp_path / "table.jsonl", [{"k": "x", "version": version}])
                until(lambda stream=stream, version=version: has_version(stream, version))
        finally:
            crash(stream)
    run().drain()
    found = sorted(published(tmp_path / "out"), key=lambda row: row["ts"])
    versions = [row["version"] for row in found]
    assert [row["ts"] for row in found] == list(range(inputs.written))
    assert versions == sorted(versions)
    wanted = [{"version": version, "n": versions.count(version)} for version in range(4)]
    assert reference.lines(published(tmp_path / "counts")) == reference.lines(wanted)
