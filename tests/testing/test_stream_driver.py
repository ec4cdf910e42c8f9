"""A stream that a test plays gives the rows that files give, each when it is due."""

import datetime
import random

import pytest

import mrcore as mr

EPOCH = datetime.datetime(1970, 1, 1)
COLUMNS = {"ts": int, "user": str, "v": int}
WINDOWS = (mr.Tumbling("10ms"), mr.Sliding("12ms", every="5ms"), mr.Sessions("6ms"))


def program(rows, windows, grace="0s"):
    """The same steps for files and for a driver."""
    timed = rows.where(mr.col("v") > 2).with_time("ts", unit="ms", disorder="5ms").with_columns(w=mr.col("v") * 2)
    groups = timed.window(windows, grace=grace).group_by("user")
    made = groups.agg(n=mr.count(), total=mr.sum("w"), all=mr.collect("v"))
    return made.where(mr.col("n") > 1).with_columns(m=mr.col("total") / mr.col("n"))


def test_rows_come_when_their_window_closes():
    source = mr.testing.stream_source(columns={"ts": "timestamp", "user": str}).with_time("ts", disorder=None)
    driver = mr.testing.StreamDriver(source.window(mr.Tumbling("10s"), grace="5s").group_by("user").agg(n=mr.count()))
    driver.push({"user": "ann"}, time=3_000_000)
    driver.push({"user": "bob"}, time=datetime.datetime(1970, 1, 1, 0, 0, 4, tzinfo=datetime.UTC), partition=1)
    driver.advance(to=10_000_000)
    assert driver.rows() == []  # partition 1 may still have something
    driver.idle(1, silence="30s")
    first = {"window_start": EPOCH, "window_end": EPOCH + datetime.timedelta(seconds=10)}
    assert driver.rows() == [first | {"user": user, "n": 1, "pane": "on_time"} for user in ("ann", "bob")]
    driver.push({"user": "bob"}, time=5_000_000, partition=1)
    assert driver.rows() == [first | {"user": "bob", "n": 2, "pane": "late"}]
    driver.advance(to=20_000_000)
    driver.push({"user": "cid"}, time=6_000_000)
    driver.push({"user": "dan", "ts": None})
    assert [row["user"] for row in driver.late()] == ["cid", "dan"] and driver.late() == driver.rows() == []
    driver.finish()
    assert driver.rows() == []


def test_a_session_that_grows_names_the_rows_that_it_replaces():
    source = mr.testing.stream_source(columns=COLUMNS).with_time("ts", unit="s", disorder=None)
    driver = mr.testing.StreamDriver(source.window(mr.Sessions("5s"), grace="1m").agg(n=mr.count()))
    for time in (1, 20):
        driver.push({"ts": time})
        driver.advance(to=(time + 6) * 1_000_000)
    for time in (6, 11, 16):
        driver.push({"ts": time})
    *found, last = driver.rows()
    assert [row["n"] for row in found] == [1, 2, 3, 1] and (last["n"], last["pane"]) == (5, "late")
    assert [bounds[0].second for bounds in last["replaces"]] == [1, 20]


@pytest.mark.parametrize("windows", WINDOWS, ids=repr)
def test_the_final_rows_match_a_batch_job(tmp_path, windows):
    draw = random.Random(3)
    source = mr.testing.stream_source(columns=COLUMNS)
    driver = mr.testing.StreamDriver(program(source, windows))

    def row(at):
        return {"ts": max(0, 2 * at - draw.choice((0, 1, 5, 20))), "user": draw.choice("abc"), "v": at}

    files = [[row(at) for at in range(length)] for length in (80, 50, 1)]
    for number, rows in enumerate(files):
        lines = ["ts,user,v", *[",".join(map(str, row.values())) for row in rows], ""]
        (tmp_path / f"{number}.csv").write_text("\n".join(lines))
    driver.advance(2, to=-1)  # so that nobody waits for a partition that is not known yet
    driver.advance(1, to=-1)
    left = {number: iter(rows) for number, rows in enumerate(files)}
    while left:
        number = draw.choice(sorted(left))
        row = next(left[number], None)
        if row is None:
            del left[number]
        else:
            driver.push(row, partition=number)
    driver.finish()
    found = [{name: value for name, value in row.items() if name != "pane"} for row in driver.rows()]
    wanted = program(mr.read_csv(tmp_path), windows).collect(mr.Inline())
    assert sorted(found, key=str) == sorted(wanted, key=str) and len(found) > 10


@pytest.mark.parametrize(
    "make",
    [
        lambda rows: rows.window(mr.Tumbling("1s")).agg(n=mr.count()).sort_by("n"),
        lambda rows: rows.group_by("v").agg(),
        lambda rows: mr.from_items([{"ts": 1}]).with_time("ts", disorder=None).window(mr.Tumbling("1s")).agg(),
    ],
)
def test_the_driver_refuses_unsupported_programs(make):
    rows = mr.testing.stream_source(columns=COLUMNS).with_time("ts", unit="s")
    with pytest.raises(mr.UsageError, match=r"a stream has|StreamDriver: "):
        mr.testing.StreamDriver(make(rows))


def counting(windows, columns=None, *, by=("user",), disorder=None, **how):
    """A driver of rows that are counted."""
    source = mr.testing.stream_source(columns=columns or {"ts": "timestamp", "user": str, "v": float})
    rows = source.with_time("ts", disorder=disorder).window(windows, **how)
    return mr.testing.StreamDriver(rows.group_by(*by).agg(n=mr.count()))


@pytest.mark.parametrize(
    "mistake",
    [
        (lambda driver: driver.advance(to=EPOCH.date()), "is not a time"),
        (lambda driver: driver.push({}, time=1.5), "1.5 is not a time"),
        (lambda driver: driver.push({}, time=True), "True is not a time"),
        (lambda driver: driver.push({}, partition=-1), "at least 0, got -1"),
        (lambda driver: driver.idle("a"), "at least 0, got 'a'"),
        (lambda driver: driver.idle(silence=5), "not a duration"),
        (lambda driver: driver.push({"usr": "ann"}), r"columns of stream_source\(\): ts, user, v"),
        (lambda driver: driver.push(["ann"]), "must be a dict"),
        (lambda driver: driver.push({"user": 5}), "user=5: the column is of type string"),
        (lambda driver: driver.push({"v": True}), "v=True: the column is of type float"),
        (lambda driver: driver.push({"ts": "soon"}), "ts='soon': the column is of type timestamp"),
        (lambda driver: (driver.finish(), driver.push({})), "has finished"),
    ],
)
def test_an_invalid_call_is_reported_and_changes_nothing(mistake):
    driver = counting(mr.Tumbling("10s"))
    driver.push({"user": "ann"}, time=0)
    with pytest.raises(mr.UsageError, match=mistake[1]):
        mistake[0](driver)
    driver.finish()
    assert [row["n"] for row in driver.rows()] == [1] and driver.late() == []


@pytest.mark.parametrize("columns", [{}, {"a": "nope"}, ["a"]])
def test_invalid_columns_are_refused(columns):
    with pytest.raises(mr.UsageError, match="write "):
        mr.testing.stream_source(columns=columns)


def test_times_of_a_column_may_have_a_zone_or_be_numbers():
    driver = counting(mr.Tumbling("10s"))
    berlin = datetime.timezone(datetime.timedelta(hours=1))
    for time in (EPOCH, "1970-01-01T00:00:01Z", 2_000_000, datetime.datetime(1970, 1, 1, 1, 0, 3, tzinfo=berlin)):
        driver.push({"user": "ann", "ts": time})
    driver.finish()
    assert [(row["window_start"], row["n"]) for row in driver.rows()] == [(EPOCH, 4)]


def test_open_windows_that_have_changed_give_early_rows_at_each_look():
    for windows in (mr.Tumbling("10s"), mr.Sessions("10s")):
        driver = counting(windows, early="1s")
        found = []
        for time in (1, 2, None, 3):
            if time is not None:
                driver.push({"user": "ann"}, time=time * 1_000_000)
            found.append([(row["n"], row["pane"]) for row in driver.rows()])
        driver.finish()
        assert found == [[(1, "early")], [(2, "early")], [], [(3, "early")]]
        assert [(row["n"], row["pane"]) for row in driver.rows()] == [(3, "on_time")]


def test_rows_come_by_the_end_of_their_windows_and_by_key():
    driver = counting(mr.Tumbling("10s"), by=("v",), grace="1m")
    for time, number in [(15, 2), (5, 10), (5, None), (5, 9)]:
        driver.push({"v": number}, time=time * 1_000_000)
    driver.advance(to=20_000_000)
    driver.push({"v": 9}, time=5_000_000)
    assert [(row["window_end"].second, row["v"], row["n"]) for row in driver.rows()] == [
        (10, None, 1),
        (10, 9, 1),
        (10, 9, 2),
        (10, 10, 1),
        (20, 2, 1),
    ]


def test_a_silent_stream_closes_its_windows():
    driver = counting(mr.Tumbling("10s"), disorder="2s")
    driver.push({"user": "ann"}, time=1_000_000)
    driver.idle(silence="10s")
    assert driver.rows() == []
    driver.idle(silence="11s")
    assert [row["n"] for row in driver.rows()] == [1]
    driver.push({"user": "bob"}, time=9_000_000)
    assert driver.late() == [{"user": "bob"}]


def test_days_are_those_of_a_zone():
    driver = counting(mr.Tumbling("1d", zone="Europe/Berlin"))
    for hour in (22, 23, 45, 46):  # of 28 March 2026, on whose next day clocks go forward
        driver.push({"user": "ann"}, time=1_774_656_000_000_000 + hour * 3_600_000_000)
    driver.finish()
    assert [((row["window_end"] - row["window_start"]).seconds // 3600, row["n"]) for row in driver.rows()] == [
        (0, 1),
        (23, 2),
        (0, 1),
    ]


# ---- graphs of operators

SECOND = 1_000_000


def at(seconds):
    return EPOCH + datetime.timedelta(seconds=seconds)


def events(**columns):
    return mr.testing.stream_source(columns={"ts": int, "user": str, **columns})


def timed(source):
    return source.with_time("ts", unit="s", disorder=None)


class Cart(mr.KeyedProcess):
    def on_row(self, key, row, ctx):
        ctx.state = [*(ctx.state or ()), 10 // row["v"]]
        ctx.set_timer("quiet", ctx.time + datetime.timedelta(seconds=10))

    def on_timer(self, key, name, ctx):
        yield {"user": key, "all": ctx.state, "at": ctx.time}
        ctx.state = None


def test_a_process_gets_rows_in_order_and_its_timers_fire_with_the_watermark():
    driver = mr.testing.StreamDriver(timed(events(v=int)).group_by("user").process(Cart()))
    for time, user, v in [(5, "ann", 1), (2, "ann", 2), (7, "bob", 5)]:
        driver.push({"ts": time, "user": user, "v": v})
    driver.advance(to=15 * SECOND - 1)
    assert driver.rows() == []
    driver.advance(to=at(15))
    assert driver.rows() == [{"user": "ann", "all": [5, 10], "at": at(15)}]
    driver.push({"ts": 15, "user": "bob", "v": 1})
    driver.push({"user": "ann", "v": 10}, time=16 * SECOND)
    assert driver.late() == [{"ts": 15, "user": "bob", "v": 1}]
    driver.finish()
    assert sorted(driver.rows(), key=str) == [
        {"user": "ann", "all": [1], "at": at(26)},
        {"user": "bob", "all": [2], "at": at(17)},
    ]


def test_the_error_of_a_process_comes_as_it_was_raised():
    driver = mr.testing.StreamDriver(timed(events(v=int)).group_by("user").process(Cart()))
    driver.push({"ts": 1, "user": "ann", "v": 0})
    with pytest.raises(ZeroDivisionError) as raised:
        driver.finish()
    assert "'ann'" in raised.value.__notes__[0]


def test_only_the_late_ones_of_the_rows_that_a_function_makes_are_late():
    both = events(v=int).flat_map(lambda row: [row, {**row, "ts": row["ts"] - 9}]).named(ts=int, user=str, v=int)
    driver = mr.testing.StreamDriver(
        both.with_time("ts", unit="s", disorder="2s", future=None).group_by("user").process(Cart())
    )
    driver.push({"ts": 20, "user": "ann", "v": 1})
    assert driver.late() == [{"ts": 11, "user": "ann", "v": 1}]
    driver.finish()
    assert driver.rows() == [{"user": "ann", "all": [10], "at": at(30)}]


def test_an_interval_join_waits_for_both_sources():
    shown = events(ad=str)
    clicks = events(page=str)
    joined = timed(shown).join(timed(clicks), on="user", how="left", before="0s", after="5s")
    driver = mr.testing.StreamDriver(joined.select("ad", "page"))
    driver.push({"ts": 10, "user": "ann", "ad": "a"}, source=shown)
    driver.push({"ts": 10, "user": "bob", "ad": "b"}, source=shown)
    for time in (9, 10, 15, 16):
        driver.push({"ts": time, "user": "ann", "page": f"/{time}"}, source=timed(clicks))
    driver.advance(to=60 * SECOND, source=shown)
    assert driver.rows() == []
    driver.advance(to=60 * SECOND, source=clicks)
    assert sorted(tuple(row.values()) for row in driver.rows()) == [("a", "/10"), ("a", "/15"), ("b", None)]
    driver.push({"ts": 12, "user": "bob", "page": "/12"}, source=clicks)
    assert driver.late() == [{"ts": 12, "user": "bob", "page": "/12"}]
    for source in (None, events(), "clicks"):
        with pytest.raises(mr.UsageError, match="not an input of the stream"):
            driver.push({"ts": 70}, source=source)
    driver.finish()
    assert driver.rows() == []


def test_an_asof_join_continues_when_a_source_is_idle():
    trades = events()
    prices = events(price=int)
    driver = mr.testing.StreamDriver(timed(trades).join_asof(timed(prices), on="ts", by="user").select("ts", "price"))
    for time, price in [(4, 40), (2, 20)]:
        driver.push({"ts": time, "user": "ann", "price": price}, source=prices)
    for time in (1, 3, 4):
        driver.push({"ts": time, "user": "ann"}, source=trades)
    driver.advance(to=9 * SECOND, source=trades)
    assert driver.rows() == []
    driver.idle(source=prices)
    assert [tuple(row.values()) for row in driver.rows()] == [(1, None), (3, 20), (4, 40)]


def test_a_join_with_a_table_gives_its_rows_at_once(tmp_path):
    (tmp_path / "teams.csv").write_text("user,team\nann,red\nann,blue\n")
    driver = mr.testing.StreamDriver(events().join(mr.read_csv(tmp_path / "teams.csv"), on="user", how="left"))
    driver.push({"ts": 1, "user": "ann"})
    assert sorted(row["team"] for row in driver.rows()) == ["blue", "red"]
    driver.push({"ts": 2, "user": "bob"})
    assert driver.rows() == [{"ts": 2, "user": "bob", "team": None}]


def test_a_window_after_a_window_closes_with_it():
    counts = timed(events()).window(mr.Tumbling("10s")).group_by("user").agg(n=mr.count())
    driver = mr.testing.StreamDriver(counts.window(mr.Tumbling("20s")).agg(most=mr.max("n"), windows=mr.count()))
    for time, user in [(1, "ann"), (2, "bob"), (11, "ann"), (19, "ann"), (20, "bob")]:
        driver.push({"ts": time, "user": user})
    driver.advance(to=20 * SECOND - 2)
    assert driver.rows() == []
    driver.advance(to=20 * SECOND - 1)
    assert driver.rows() == [{"window_start": at(0), "window_end": at(20), "most": 2, "windows": 3, "pane": "on_time"}]
    driver.push({"ts": 5, "user": "cy"})
    assert driver.late() == [{"ts": 5, "user": "cy"}]
    driver.finish()
    assert [(row["window_start"], row["most"], row["windows"]) for row in driver.rows()] == [(at(20), 1, 1)]


@pytest.mark.parametrize("before", [lambda rows: rows, lambda rows: rows.map(dict)], ids=["native", "function"])
def test_changes_are_those_since_the_last_call(before):
    driver = mr.testing.StreamDriver(before(events(v=int)).group_by("user").agg(total=mr.sum("v")).changes())
    for user, v in [("ann", 1), ("bob", 2), ("ann", 3)]:
        driver.push({"user": user, "v": v})
    assert sorted(driver.rows(), key=str) == [{"user": "ann", "total": 4}, {"user": "bob", "total": 2}]
    assert driver.rows() == []
    driver.push({"user": "bob", "v": 5})
    driver.finish()
    assert driver.rows() == [{"user": "bob", "total": 7}]


def test_an_int_column_takes_the_whole_range_of_int64():
    source = mr.testing.stream_source(columns=COLUMNS).with_time("ts", unit="ms", disorder="5ms")
    driver = mr.testing.StreamDriver(source.window(WINDOWS[0]).group_by("user").agg(low=mr.min("v"), high=mr.max("v")))
    for value in (-(2**63), 2**63 - 1):
        driver.push({"ts": 1, "v": value})
    for value in (-(2**63) - 1, 2**63):
        with pytest.raises(mr.UsageError, match="the column is of type int"):
            driver.push({"ts": 1, "v": value})
    driver.finish()
    assert [(row["low"], row["high"]) for row in driver.rows()] == [(-(2**63), 2**63 - 1)]
