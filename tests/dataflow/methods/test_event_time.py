"""Rows in windows of event time, from files to results, against the plainest way."""

import datetime
import random

import pytest
from windows_reference import answer, story_of

import mrcore as mr
from mrcore.dataflow.executors import options_of
from mrcore.plan import nodes
from mrcore.plan.physical.lower import lower
from mrcore.plan.rewrite import prepare
from mrcore.runtime.driver import run_ends

EPOCH = datetime.datetime(1970, 1, 1)
MS = datetime.timedelta(milliseconds=1)
WINDOWS = (mr.Tumbling("10ms"), mr.Tumbling("7ms", offset="3ms"), mr.Sliding("12ms", every="5ms"), mr.Sessions("6ms"))


def write(folder, files):
    """Files of CSV, whose rows are ``time,key,value``."""
    for name, events in files.items():
        lines = [f"{time},{key},{at}\n" for at, (time, key) in enumerate(events)]
        (folder / f"{name}.csv").write_text("ts,user,v\n" + "".join(lines))


@pytest.fixture(scope="module")
def events(tmp_path_factory):
    """A folder of files whose times mostly rise, in milliseconds."""
    draw = random.Random(11)
    folder = tmp_path_factory.mktemp("events")
    files = {
        name: [(max(0, 2 * at - draw.choice((0, 0, 1, 5, 30))), draw.choice("abc")) for at in range(length)]
        for name, length in (("p", 300), ("q", 200), ("r", 1))
    }
    write(folder, files)
    return folder, files


def wanted(files, windows, disorder, grace):
    """The rows of the last value of each window, and the number of late events."""
    micro = {name: [(1000 * time, key) for time, key in rows] for name, rows in files.items()}
    found = answer(story_of(micro, 1000 * disorder), windows, 1000 * grace)
    rows = [
        {
            "window_start": EPOCH + one.start * MS / 1000,
            "window_end": EPOCH + one.end * MS / 1000,
            "user": key,
            "n": len(names),
            "total": sum(at for _, at in names),
        }
        for (one, key), names in found.last.items()
    ]
    return sorted(rows, key=lambda row: (row["window_end"], row["window_start"], row["user"])), len(found.late)


@pytest.mark.sampled(4)
@pytest.mark.parametrize("windows", WINDOWS, ids=repr)
@pytest.mark.parametrize(("disorder", "grace"), [(5, 0), (5, 9), (100, 0)])
def test_windows_over_files_match_the_reference(events, tmp_path, windows, disorder, grace):
    folder, files = events
    rows = mr.read_csv(folder).with_time("ts", unit="ms", disorder=f"{disorder}ms")
    groups = rows.window(windows, grace=f"{grace}ms").group_by("user")
    found = groups.agg(n=mr.count(), total=mr.sum("v"))
    expected, late = wanted(files, windows, disorder, grace)
    assert late > 0 or disorder == 100
    assert found.collect(mr.Inline()) == expected
    assert [*found.write_csv(tmp_path / "out", split=500, executor=mr.Inline()).read()] == expected
    handle = found.submit(executor=mr.Inline())
    handle.wait()
    assert handle.counters.get("rows_late", 0) == late


@pytest.mark.slow
def test_many_windows_of_few_groups_fit_in_little_memory(tmp_path):
    lines = [f"{time},{time % 700},{time % 9}\n" for time in range(20_000)]
    (tmp_path / "x.csv").write_text("ts,user,v\n" + "".join(lines))
    rows = mr.read_csv(tmp_path / "x.csv").with_time("ts", unit="ms", disorder=None)
    groups = rows.window(mr.Sliding("60ms", every="1ms")).group_by("user").agg(n=mr.count(), total=mr.sum("v"))
    found = groups.write_csv(tmp_path / "out", executor=mr.Inline(memory="9MiB"))
    assert found.counters["spills"] > 2 and found.counters["records_out"] == 60 * 20_000
    totals = groups.group_by("window_start").agg(n=mr.sum("n"), total=mr.sum("total")).collect(mr.Inline())
    assert [row["n"] for row in totals] == [*range(1, 60), *[60] * (20_000 - 59), *range(59, 0, -1)]
    assert sum(row["total"] for row in totals) == 60 * sum(time % 9 for time in range(20_000))


def test_native_code_puts_rows_into_windows(events):
    clocked = mr.read_csv(events[0]).with_time("ts", unit="ms")
    for windows, stages in ((mr.Tumbling("1d", zone="Europe/Berlin"), 1), (mr.Sessions("6ms"), 2)):
        shown = clocked.window(windows).group_by("user").agg(median=mr.median("v")).explain()
        assert shown.count("    native\n") == stages and "python" not in shown
    assert "session fragments by user: median=median(v) in each task\n" in shown
    rows = clocked.window(mr.Sliding("12ms", every="5ms"))
    made = rows.group_by("user").agg(n=mr.count())
    assert "stage 0    native" in made.explain() and "stage 1" not in made.explain()
    assert ".with_time('ts', unit='ms', disorder=None).window(Sliding('12ms', every='5ms')).group_by(" in repr(made)
    assert rows.agg(n=mr.count()).take(1) == [{"window_start": EPOCH - 10 * MS, "window_end": EPOCH + 2 * MS, "n": 8}]


def test_first_and_last_are_those_of_the_input_and_not_of_time(events):
    rows = mr.read_csv(events[0]).with_time("ts", unit="ms", disorder=None).window(mr.Sliding("60ms", every="20ms"))
    ends = {"first": mr.first("v"), "last": mr.last("v")}
    found = rows.group_by("user").agg(**ends).collect(mr.Inline())
    wanted = rows.group_by("user").agg(**ends, all=mr.collect("v")).collect(mr.Inline())
    assert [(row["first"], row["last"]) for row in found] == [(row["all"][0], row["all"][-1]) for row in wanted]


def test_event_time_survives_steps_between_with_time_and_window(events):
    rows = mr.read_csv(events[0]).with_time("ts", unit="ms", disorder="5ms")
    some = rows.where(mr.col("user") == "a").select("v", twice=mr.col("v") * 2).with_columns(more=mr.col("twice") + 1)
    found = some.window(mr.Tumbling("10ms")).agg(total=mr.sum("more"), n=mr.count()).collect(mr.Inline())
    every, _ = wanted(events[1], mr.Tumbling("10ms"), 5, 0)  # those that are left out move time, too
    of_a = [row for row in every if row["user"] == "a"]
    assert [(row["window_start"], row["n"], row["total"]) for row in found] == [
        (row["window_start"], row["n"], 2 * row["total"] + row["n"]) for row in of_a
    ]
    assert rows.collect(mr.Inline()) == mr.read_csv(events[0]).collect(mr.Inline())


@pytest.mark.parametrize("windows", WINDOWS, ids=repr)
def test_windows_work_after_functions_and_without_a_disorder_bound(events, windows):
    folder, files = events
    rows = mr.read_csv(folder).map(lambda row: (row["ts"], row["user"], row["v"])).named(ts=int, user=str, v=int)
    for disorder in (5, None):
        timed = rows.with_time("ts", unit="ms", disorder=disorder and f"{disorder}ms")
        found = timed.window(windows).group_by("user").agg(n=mr.count(), total=mr.sum("v")).collect(mr.Inline())
        assert found == wanted(files, windows, 10**6 if disorder is None else disorder, 0)[0]


def test_event_times_may_be_text_or_dates(tmp_path):
    lines = ("ts,day", "2026-03-01T10:00:01Z,2026-03-01", "soon,", "2026-03-01 10:00:12.5,2026-03-02", "")
    (tmp_path / "x.csv").write_text("\n".join(lines))
    rows = mr.read_csv(tmp_path / "x.csv", types={"day": "date"})
    as_text = rows.with_time("ts"), rows.with_time("ts", unit="iso")
    for timed, size in ((as_text[0], "10s"), (as_text[1], "10s"), (rows.with_time("day"), "1d")):
        handle = timed.window(mr.Tumbling(size)).agg(n=mr.count()).submit(executor=mr.Inline())
        assert [row["n"] for row in handle.wait().elements] == [1, 1]
        assert handle.counters["rows_untimed"] == 1


def test_a_second_has_a_million_microseconds(tmp_path):
    write(tmp_path, {"a": [(time, "x") for time in (0, 999_999, 1_000_000, 1_999_999, 2_000_000)]})
    rows = mr.read_csv(tmp_path).with_time("ts", unit="us")
    assert [row["n"] for row in rows.window(mr.Tumbling("1s")).agg(n=mr.count()).collect(mr.Inline())] == [2, 2, 1]


def test_daily_windows_follow_the_calendar_of_their_zone(tmp_path):
    times = [datetime.datetime(2026, 3, 29, hour, tzinfo=datetime.UTC) for hour in (1, 21, 23)]
    write(tmp_path, {"a": [(time.timestamp(), "x") for time in times]})
    rows = mr.read_csv(tmp_path).with_time("ts", unit="s")
    found = rows.window(mr.Tumbling("1d", zone="Europe/Berlin")).agg(n=mr.count()).collect(mr.Inline())
    assert [(str(row["window_start"]), str(row["window_end"]), row["n"]) for row in found] == [
        ("2026-03-28 23:00:00", "2026-03-29 22:00:00", 2),
        ("2026-03-29 22:00:00", "2026-03-30 22:00:00", 1),
    ]


def test_untimed_rows_are_counted_and_far_future_rows_make_no_others_late(tmp_path, capfd):
    (tmp_path / "x.csv").write_text("ts,v\n1000,1\n,2\n4102444800000,3\n2000,4\n")
    rows = mr.read_csv(tmp_path / "x.csv").with_time("ts", unit="ms").window(mr.Tumbling("1s")).agg(v=mr.sum("v"))
    assert [row["v"] for row in rows.collect(mr.Inline())] == [1, 4, 3]
    handle = rows.submit(executor=mr.Inline())
    handle.wait()
    assert handle.counters["rows_untimed"] == 1 and "rows_late" not in handle.counters
    rows.collect()
    assert "their with_time() column is null or not a time: 1\n" in capfd.readouterr().err


@pytest.mark.parametrize(
    ("make", "message"),
    [
        (lambda rows: rows.window(mr.Tumbling("1s")), r"call with_time\('column'\) before it"),
        (lambda rows: rows.with_time("ts"), "use one of s, ms, us, ns"),
        (lambda rows: rows.with_time("user", unit="days"), "string column 'user': remove the unit"),
        (lambda rows: rows.with_time("tz", unit="s"), "no column 'tz'"),
        (lambda rows: rows.with_time("ts", unit="s", disorder=5), "disorder=5 is not a duration"),
        (lambda rows: rows.with_time("ts", unit="s").window("10s"), "needs mr.Tumbling"),
        (lambda rows: rows.with_time("ts", unit="s").window(mr.Tumbling("1d", zone="Mars")), "unknown time zone"),
        (lambda rows: rows.with_time("ts", unit="s").sort_by("v").window(mr.Tumbling("1s")), "no event time after"),
        (lambda rows: rows.sort_by("v").with_time("ts", unit="s", disorder="5s").window(mr.Tumbling("1s")), "=None"),
        (lambda rows: rows.with_time("ts", unit="s").window(mr.Tumbling("1s")).group_by("no"), "no column 'no'"),
        (lambda rows: rows.with_time("ts", unit="s").window(mr.Tumbling("1s")).agg(window_end=mr.count()), "duplicate"),
        (
            lambda rows: (
                rows.select("ts", window_end=mr.col("v"))
                .with_time("ts", unit="s")
                .window(mr.Tumbling("1s"))
                .agg(x=mr.sum("window_end"))
            ),
            "rename the input column",
        ),
    ],
)
def test_invalid_event_time_arguments_are_refused(events, make, message):
    with pytest.raises(mr.UsageError, match=message):
        make(mr.read_csv(events[0]))


def test_functions_do_what_native_code_does(events):
    rows = mr.read_csv(events[0]).with_time("ts", unit="ms", disorder="5ms", future="20ms")
    several = {"n": mr.count(), "first": mr.first("v"), "last": mr.last("v"), "all": mr.collect("v"), "x": mr.std("ts")}
    for windows in WINDOWS:
        made = rows.where(mr.col("v") > 3).window(windows, grace="3ms").group_by("user").agg(**several)
        graph = lower(prepare(nodes.Collect(made.plan)), native=False)
        (result,) = run_ends(graph, options_of(mr.Inline()), [None])
        assert result.elements == made.collect(mr.Inline()) and len(result.elements) > 50


def test_rows_with_several_readers_know_their_files(events):
    rows = mr.read_csv(events[0]).map(lambda row: (row["ts"], row["user"])).named(ts=int, user=str)
    windows = rows.with_time("ts", unit="ms", disorder="5ms").window(mr.Tumbling("10ms")).group_by("user")
    made = windows.agg(n=mr.count())
    joined = made.join(rows.group_by("user").agg(all=mr.count()), on="user").select("window_start", "user", "n")
    alone = [{name: row[name] for name in ("window_start", "user", "n")} for row in made.collect(mr.Inline())]
    assert sorted(joined.collect(mr.Inline()), key=str) == sorted(alone, key=str)
    some = mr.read_csv(events[0]).where(mr.col("v") >= 0)
    two = [
        some.with_time("ts", unit="ms", disorder=f"{disorder}ms").window(mr.Sessions("6ms")).agg(n=mr.count())
        for disorder in (5, 7)
    ]
    found = mr.run([one.collect(run=False) for one in two], executor=mr.Inline())
    assert [one.elements for one in found] == [one.collect(mr.Inline()) for one in two]


def test_window_columns_can_be_the_input_of_another_window(tmp_path, events):
    made = mr.read_csv(events[0]).with_time("ts", unit="ms").window(mr.Tumbling("10ms")).agg(n=mr.count())
    made.write_csv(tmp_path / "minutes", executor=mr.Inline())
    again = mr.read_csv(tmp_path / "minutes").with_time("window_start", disorder=None).window(mr.Tumbling("100ms"))
    found = again.agg(n=mr.sum("n")).collect(mr.Inline())
    wanted = mr.read_csv(events[0]).with_time("ts", unit="ms").window(mr.Tumbling("100ms")).agg(n=mr.count())
    assert found == wanted.collect(mr.Inline())
    (tmp_path / "x.csv").write_text("event time,number of rows\n1,5\n2,5\n3,6\n")
    rows = mr.read_csv(tmp_path / "x.csv")
    assert rows.field("number of rows").count().collect(mr.Inline()) == [(5, 2), (6, 1)]
    timed = rows.with_time("event time", unit="s").window(mr.Tumbling("2s")).agg(last=mr.max("event time"))
    assert [row["last"] for row in timed.collect(mr.Inline())] == [1, 3]


DAYS = mr.Tumbling("7d"), mr.Tumbling("1d", zone="Asia/Tokyo"), mr.Sessions("3d")


@pytest.mark.parametrize("windows", DAYS, ids=repr)
def test_windows_cover_the_minimum_and_maximum_dates(tmp_path, windows):
    (tmp_path / "x.csv").write_text("day\n0001-01-01\n2026-01-01\n9999-12-31\n")
    rows = mr.read_csv(tmp_path / "x.csv", types={"day": "date"}).with_time("day", disorder=None)
    found = rows.window(windows).agg(n=mr.count()).collect(mr.Inline())
    assert [row["n"] for row in found] == [1, 1, 1]
    assert (found[0]["window_start"].year, found[-1]["window_end"].year) == (1, 9999)


def test_rows_of_a_session_stay_in_the_order_of_their_file(tmp_path):
    (tmp_path / "x.csv").write_text("ts,v\n100,x\n10,y\n55,z\n")
    rows = mr.read_csv(tmp_path / "x.csv").with_time("ts", unit="s", disorder=None).window(mr.Sessions("50s"))
    (row,) = rows.agg(first=mr.first("v"), all=mr.collect("v")).collect(mr.Inline())
    assert (row["first"], row["all"]) == ("x", ["x", "y", "z"])


def test_event_time_works_on_untyped_rows():
    days = [datetime.date(2026, 1, 1), datetime.datetime(2026, 1, 1, 12), "2026-01-01T13:00:00", None]
    rows = mr.from_items(days).map(lambda day: {"ts": day}).with_time("ts", disorder=None)
    (row,) = rows.window(mr.Tumbling("1d")).agg(n=mr.count()).collect(mr.Inline())
    assert (row["n"], row["window_start"]) == (3, datetime.datetime(2026, 1, 1))


def test_windows_accept_computed_keys_and_report_late_rows(events, capfd):
    rows = mr.read_csv(events[0]).with_time("ts", unit="ms", disorder="5ms").window(mr.Tumbling("10ms"))
    found = rows.group_by("user", even=mr.col("v") % 2 == 0).agg(n=mr.count()).collect()
    assert sum(row["n"] for row in found) == sum(row["n"] for row in rows.agg(n=mr.count()).collect())
    assert "rows that arrived too late for their windows: " in capfd.readouterr().err
