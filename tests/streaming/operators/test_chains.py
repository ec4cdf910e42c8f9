"""Operators behind operators and unions give the rows of the reference, and no row between them is late."""

import pipelines_reference as reference
import pytest
from stream_pipelines import (
    DISORDER_MS,
    Checksum,
    Inputs,
    ManyTimers,
    Periodic,
    Quiet,
    catch_up,
    check,
    expected,
    processed,
    published,
    random_sources,
    rows,
    sources_of,
    start,
    totals,
)

import mrcore as mr


def join(a, b, how, before, after):
    return a.join(b, on="k", how=how, before=f"{before}ms", after=f"{after}ms")


def punctual(seed):
    """Returns sources without late rows, of which windows would accept some."""
    sources = random_sources(seed)
    return {
        name: [[row for row in one if row not in reference.split_late([one], DISORDER_MS)[1]] for one in partitions]
        for name, partitions in sources.items()
    }


def retimed(events, column):
    return reference.in_order([(row[column] * reference.MS, row) for _, row in events])


def first_and_last(events, size_ms):
    groups = {}
    for time, row in events:
        groups.setdefault((row["k"], time // (size_ms * reference.MS)), []).append(row["v"])
    return [(0, {"k": key, "first": all_[0], "last": all_[-1], "all": all_}) for (key, _), all_ in groups.items()]


def ordered(dataset):
    groups = dataset.window(mr.Tumbling("200ms")).group_by("k")
    return groups.agg(first=mr.first("v"), last=mr.last("v"), all=mr.collect("v")).select("k", "first", "last", "all")


FIRST = {
    "tumbling": (lambda a: totals(a, mr.Tumbling("100ms")), lambda a: reference.windows(a, 100)),
    "sliding": (lambda a: totals(a, mr.Sliding("150ms", every="50ms")), lambda a: reference.windows(a, 150, 50)),
    "sessions": (lambda a: totals(a, mr.Sessions("60ms")), lambda a: reference.sessions(a, 60)),
    "process": (lambda a: processed(a, ManyTimers()), lambda a: reference.process(a, ManyTimers())),
    "union": (lambda a, b: a.union(b), lambda a, b: reference.in_order(a + b)),
    "inner": (lambda a, b: join(a, b, "inner", 20, 300), lambda a, b: reference.interval_join(a, b, "inner", 20, 300)),
    "left": (lambda a, b: join(a, b, "left", -40, 90), lambda a, b: reference.interval_join(a, b, "left", -40, 90)),
    "outer": (
        lambda a, b: join(a, b, "outer", 200, -90),
        lambda a, b: reference.interval_join(a, b, "outer", 200, -90),
    ),
    "asof": (lambda a, b: a.join_asof(b, on="ts", by="k"), lambda a, b: reference.asof_join(a, b)),
}
SECOND = {
    "tumbling": (lambda c: totals(c, mr.Tumbling("200ms")), lambda c: reference.windows(c, 200)),
    "no key": (lambda c: totals(c, mr.Tumbling("70ms"), ()), lambda c: reference.windows(c, 70, by=())),
    "sliding": (lambda c: totals(c, mr.Sliding("90ms", every="30ms")), lambda c: reference.windows(c, 90, 30)),
    "sessions": (lambda c: totals(c, mr.Sessions("100ms")), lambda c: reference.sessions(c, 100)),
}


@pytest.mark.sampled(11)
@pytest.mark.parametrize("second", SECOND)
@pytest.mark.parametrize("first", FIRST)
def test_a_window_after_an_operator_gives_the_rows_of_the_reference(tmp_path, first, second):
    program, answer = FIRST[first]
    window, window_answer = SECOND[second]
    sources = sources_of(program, punctual(1))
    events = answer(*[reference.split_late(partitions, DISORDER_MS)[0] for partitions in sources.values()])
    chain = (lambda a, b: window(program(a, b))) if "b" in sources else (lambda a: window(program(a)))
    ended = check(tmp_path, chain, reference.rows_of(window_answer(events)), sources, workers=(1, 1), pieces=5)
    assert ended.counters.get("rows_late", 0) == 0


def windows_of(a):
    return totals(a, mr.Tumbling("100ms"))


CHAINS = {
    "three windows": (
        lambda a: totals(totals(windows_of(a), mr.Sessions("100ms")), mr.Tumbling("500ms"), ()),
        lambda a: reference.windows(reference.sessions(reference.windows(a, 100), 100), 500, by=()),
    ),
    "process after a window": (
        lambda a: processed(windows_of(a), Checksum()),
        lambda a: reference.process(reference.windows(a, 100), Checksum()),
    ),
    "process after sessions": (
        lambda a: processed(totals(a, mr.Sessions("30ms")), Quiet()),
        lambda a: reference.process(reference.sessions(a, 30), Quiet()),
    ),
    "process after process": (
        lambda a: processed(processed(a, ManyTimers()), Checksum()),
        lambda a: reference.process(reference.process(a, ManyTimers()), Checksum()),
    ),
    "periodic timers after process": (
        lambda a: processed(processed(a, Quiet()), Periodic()),
        lambda a: reference.process(reference.process(a, Quiet()), Periodic(), last_event=a[-1][0]),
    ),
    "process after a union": (
        lambda a, b: processed(a.union(b), Checksum()),
        lambda a, b: reference.process(reference.in_order(a + b), Checksum()),
    ),
    "process after a join": (
        lambda a, b: processed(join(a, b, "left", 50, 200), Checksum()),
        lambda a, b: reference.process(reference.interval_join(a, b, "left", 50, 200), Checksum()),
    ),
    "a join of windows": (
        lambda a, b: join(windows_of(a), windows_of(b), "outer", 100, 0),
        lambda a, b: reference.interval_join(reference.windows(a, 100), reference.windows(b, 100), "outer", 100, 0),
    ),
    "a join of rows with their windows": (
        lambda a: join(a, windows_of(a), "left", 0, 100),
        lambda a: reference.interval_join(a, reference.windows(a, 100), "left", 0, 100),
    ),
    "a join after a join": (
        lambda a, b: join(join(a, b, "anti", 0, 90), b, "left", 150, 0),
        lambda a, b: reference.interval_join(reference.interval_join(a, b, "anti", 0, 90), b, "left", 150, 0),
    ),
    "a window of a union of operators": (
        lambda a, b: windows_of(processed(a, Quiet()).select("k", "v").union(windows_of(b).select("k", "v"))),
        lambda a, b: reference.windows(reference.process(a, Quiet()) + reference.windows(b, 100), 100),
    ),
    "a filter between operators": (
        lambda a: windows_of(processed(a, Checksum()).filter(mr.col("v") % 3 == 0)),
        lambda a: reference.windows([one for one in reference.process(a, Checksum()) if one[1]["v"] % 3 == 0], 100),
    ),
    "the order of a union": (
        lambda a, b: ordered(a.union(b)),
        lambda a, b: first_and_last(reference.in_order(a + b), 200),
    ),
    "the order of a function's rows": (
        lambda a: ordered(processed(a, ManyTimers())),
        lambda a: first_and_last(reference.process(a, ManyTimers()), 200),
    ),
    "the start of a window as the time": (
        lambda a: totals(windows_of(a).with_time("start", unit="ms"), mr.Tumbling("250ms")),
        lambda a: reference.windows(retimed(reference.windows(a, 100), "start"), 250),
    ),
    "the right row's time": (
        lambda a, b: windows_of(join(a, b, "inner", 300, 100).with_time("ts_right", unit="ms")),
        lambda a, b: reference.windows(retimed(reference.interval_join(a, b, "inner", 300, 100), "ts_right"), 100),
    ),
    "a function's column as the time": (
        lambda a: processed(processed(a, Quiet()).with_time("at", unit="ms"), Checksum()),
        lambda a: reference.process(retimed(reference.process(a, Quiet()), "at"), Checksum()),
    ),
}


@pytest.mark.sampled(9)
@pytest.mark.parametrize("name", CHAINS)
def test_a_chain_of_operators_gives_the_rows_of_the_reference(tmp_path, name):
    program, answer = CHAINS[name]
    sources = punctual(2)
    wanted = expected(answer, sources)
    assert wanted
    ended = check(tmp_path, program, wanted, sources, workers=(1, 2), pieces=4)
    assert ended.counters.get("rows_late", 0) == 0


def test_the_last_window_of_a_chain_closes_before_the_drain(tmp_path):
    both = [rows((10, "x", 1), (120, "x", 2), (900, "y", 3))]
    inputs = Inputs(tmp_path, {"a": both, "b": both}).finish()
    stream = start(tmp_path, totals(windows_of(join(*inputs.timed(follow=True), "inner", 0, 50)), mr.Tumbling("200ms")))
    catch_up(stream, inputs.written)
    stream.stop()
    assert published(tmp_path / "out") == [{"k": "x", "n": 2, "v": 3, "start": 0}]
