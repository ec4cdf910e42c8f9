"""``process()`` with state, timers and ``ttl``, as a stream and as a batch job."""

import pipelines_reference as reference
import pytest
from stream_pipelines import (
    DISORDER_MS,
    RESULTS,
    Checksum,
    Inputs,
    ManyTimers,
    Periodic,
    Quiet,
    catch_up,
    check,
    compare,
    expected,
    ms,
    processed,
    published,
    random_sources,
    result,
    rows,
    start,
    timed,
)
from watched_streams import crash

import mrcore as mr


def results(*tuples):
    return [dict(zip(("k", "what", "at", "v"), one, strict=True)) for one in tuples]


@pytest.mark.parametrize("function", [Checksum, Quiet, Periodic, ManyTimers])
def test_a_function_gives_the_rows_of_the_reference(tmp_path, function):
    compare(tmp_path, lambda a: processed(a, function()), lambda a: reference.process(a, function()))


@pytest.mark.sampled(3)
@pytest.mark.parametrize("ttl", [10, 60, 200])
def test_state_expires_after_its_last_row_also_across_restarts(tmp_path, ttl):
    compare(
        tmp_path,
        lambda a: processed(a, Checksum(), ttl=f"{ttl}ms"),
        lambda a: reference.process(a, Checksum(), ttl_ms=ttl),
        workers=(1, 1),
    )


def test_a_timer_outlives_the_state_of_its_key(tmp_path):
    class Remind(mr.KeyedProcess):
        def on_row(self, key, row, ctx):
            ctx.state = row["v"]
            ctx.set_timer("soon", ctx.time + ms(99))
            ctx.set_timer("later", ctx.time + ms(5000))

        def on_timer(self, key, name, ctx):
            yield result(key, name, ctx, ctx.state)

    sources = {"a": [rows((0, "x", 1), (1000, "y", 2), (2000, "y", 3), (9000, "z", 4))]}
    wanted = results(
        ("x", "soon", 99, 1),
        ("y", "soon", 1099, 2),
        ("y", "soon", 2099, 3),
        ("z", "soon", 9099, 4),
        ("x", "later", 5000, None),
        ("y", "later", 7000, None),
        ("z", "later", 14000, None),
    )
    check(tmp_path, lambda a: processed(a, Remind(), ttl="100ms"), wanted, sources, workers=(1, 1, 1), pieces=2)


def test_rows_of_equal_time_come_by_partition_and_row_and_before_timers(tmp_path):
    sources = {"a": [rows((60, "x", 1), (60, "x", 10)), rows((0, "x", 1000), (60, "x", 100))]}
    wanted = results(("x", "quiet", 120, 1000 + 2 * 1 + 3 * 10 + 4 * 100))
    check(tmp_path, lambda a: processed(a, Quiet()), wanted, sources)


def test_a_timer_behind_the_watermark_fires_before_the_next_row(tmp_path):
    class Past(mr.KeyedProcess):
        def on_row(self, key, row, ctx):
            ctx.state = row["v"]
            ctx.set_timer("past", ctx.time - ms(60_000))

        def on_timer(self, key, name, ctx):
            yield result(key, name, ctx, ctx.state)

    sources = {"a": [rows((1000, "x", 1), (5000, "x", 2), (5000, "x", 3))]}
    wanted = results(("x", "past", 1000, 1), ("x", "past", 5000, 2), ("x", "past", 5000, 3))
    check(tmp_path, lambda a: processed(a, Past()), wanted, sources)


def test_periodic_timers_end_at_the_last_event_but_those_of_rows_fire(tmp_path):
    sources = {"a": [rows((0, "x", 1), (300, "y", 1))]}
    wanted = results(("x", "tick", 100, 1), ("x", "tick", 200, 1), ("x", "tick", 300, 1), ("y", "tick", 400, 1))
    check(tmp_path, lambda a: processed(a, Periodic()), wanted, sources)


def test_the_last_event_survives_a_restart_that_reads_nothing(tmp_path):
    inputs = Inputs(tmp_path, {"a": [rows((0, "x", 1), (200, "x", 1))]}).finish()
    stream = start(tmp_path, processed(*inputs.timed(follow=True), Periodic()))
    catch_up(stream, 2)
    stream.stop()
    start(tmp_path, processed(*inputs.timed(follow=True), Periodic())).drain()
    assert published(tmp_path / "out") == results(("x", "tick", 100, 1), ("x", "tick", 200, 2))


def test_periodic_timers_do_not_depend_on_a_source_that_only_another_sink_reads(tmp_path):
    inputs = Inputs(tmp_path, {"a": [rows((0, "x", 1), (200, "x", 1))], "b": [rows((900, "y", 1))]}).finish()
    a, b = inputs.timed(follow=True)
    start(tmp_path, {"out": processed(a, Periodic()), "other": processed(b, Checksum())}).drain()
    assert published(tmp_path / "out") == results(("x", "tick", 100, 1), ("x", "tick", 200, 2))


@pytest.mark.parametrize("end", [crash, lambda stream: stream.stop()], ids=["crash", "stop"])
def test_a_timer_fires_when_the_watermark_comes_and_once_across_restarts(tmp_path, end):
    inputs = Inputs(tmp_path, {"a": [rows((1000, "x", 1), (1100, "y", 2), (1120, "y", 3), (2000, "z", 4))]})
    [(path, text)] = inputs.left.items()
    fired = results(("x", "quiet", 1060, 1), ("y", "quiet", 1180, 8), ("z", "quiet", 2060, 4))
    for line, count in zip([*text.splitlines(keepends=True), ""], [0, 0, 1, 2, 2], strict=True):
        inputs.append(path, len(line))
        stream = start(tmp_path, processed(*inputs.timed(follow=True), Quiet()))
        catch_up(stream, inputs.written)
        end(stream)
        assert published(tmp_path / "out") == fired[:count]
    start(tmp_path, processed(*inputs.timed(follow=True), Quiet())).drain()
    assert published(tmp_path / "out") == fired


@pytest.mark.slow
def test_late_rows_are_counted_once_and_go_to_late(tmp_path):
    sources = random_sources(2)
    late = reference.split_late(sources["a"], DISORDER_MS)[1]
    assert late
    wanted = expected(lambda a: reference.process(a, Checksum()), sources)
    ended = check(tmp_path / "rows", lambda a: processed(a, Checksum()), wanted, sources, workers=(1, 2), pieces=4)
    assert ended.counters["rows_late"] == len(late)
    check(tmp_path / "result", lambda a: processed(a, Checksum()).late(), late, sources, pieces=2)
    check(tmp_path / "groups", lambda a: a.group_by("k").late(), late, sources, pieces=2)


def test_each_row_goes_to_the_function_or_to_late(tmp_path):
    sources = random_sources(3)
    inputs = Inputs(tmp_path, {"a": sources["a"]}).finish()
    sums = processed(*inputs.timed(follow=True), Checksum())
    ended = start(tmp_path, {"out": sums, "late": sums.late()}).drain()
    events, late = reference.split_late(sources["a"], DISORDER_MS)
    assert reference.lines(published(tmp_path / "late")) == reference.lines(late)
    assert len(published(tmp_path / "out")) == len(events)
    assert ended.counters["rows_late"] == len(late)


def test_a_key_of_two_columns_is_a_tuple(tmp_path):
    class Count(mr.KeyedProcess):
        def on_row(self, key, row, ctx):
            ctx.state = (ctx.state or 0) + 1
            ctx.set_timer("end", ctx.time + ms(100))

        def on_timer(self, key, name, ctx):
            yield result(repr(key), name, ctx, ctx.state)

    compare(
        tmp_path,
        lambda a: a.with_columns(rest=mr.col("v") % 2).group_by("k", "rest").process(Count(), schema=RESULTS),
        lambda a: reference.process([(at, row | {"rest": row["v"] % 2}) for at, row in a], Count(), by=("k", "rest")),
        workers=(1, 2),
        pieces=4,
    )


def test_a_function_without_a_schema_deduplicates_across_partitions(tmp_path):
    class First(mr.KeyedProcess):
        def on_row(self, key, row, ctx):
            if not ctx.state:
                ctx.state = True
                yield row

    compare(tmp_path, lambda a: a.group_by("k").process(First()), lambda a: reference.process(a, First()))


def test_nested_values_pass_through_rows_state_and_results(tmp_path):
    class Previous(mr.KeyedProcess):
        def on_row(self, key, row, ctx):
            yield {"k": key, "v": {"before": ctx.state, "now": row["v"]}}
            ctx.state = row["v"]

    values = [{"tags": ["é", None], "at": {"x": 1.5}}, [1, [2]], None, "text", {}, 7]
    sources = {"a": [rows(*[(100 * number, "x", value) for number, value in enumerate(values)])]}
    check(
        tmp_path,
        lambda a: a.group_by("k").process(Previous(), schema="k string, v json"),
        expected(lambda a: reference.process(a, Previous()), sources),
        sources,
        {"a": "ts int, k string, v json"},
        workers=(1, 1),
        pieces=3,
    )


@pytest.mark.sampled(3)
@pytest.mark.parametrize("written", ["csv", "parquet"])
@pytest.mark.parametrize("read", ["csv", "parquet"])
def test_process_reads_and_writes_csv_and_parquet(tmp_path, read, written):
    pytest.importorskip("pyarrow")
    sources = random_sources(4)
    (tmp_path / "in").mkdir()
    Inputs(tmp_path, {"a": sources["a"]}).finish()
    for path in (tmp_path / "a").iterdir():
        write = getattr(mr.read_jsonl(path), f"write_{read}")
        write(tmp_path / "in" / f"{path.stem}.{read}", single=True, executor=mr.Inline())
    wanted = reference.lines(expected(lambda a: reference.process(a, Quiet()), sources))
    quiet = processed(timed(getattr(mr, f"read_{read}")(tmp_path / "in")), Quiet())
    assert reference.lines(quiet.collect(mr.Inline())) == wanted
    quiet = processed(timed(getattr(mr, f"read_{read}")(tmp_path / "in", follow=True)), Quiet())
    sink = getattr(quiet, f"write_{written}")(tmp_path / "out", run=False)
    mr.submit([sink], state=tmp_path / "state", sync="none").drain()
    assert reference.lines(getattr(mr, f"read_{written}")(tmp_path / "out").collect(mr.Inline())) == wanted
