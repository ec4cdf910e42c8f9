"""Windows of weeks and months, and negative offsets: against the calendar and Polars, in batch jobs and streams."""

import collections
import json
import random
import zoneinfo
from datetime import UTC, datetime, timedelta

import pytest
from killed_streams import lines_of, stop_on_the_way

import mrcore as mr

HERE = mr.Inline()
DAY = timedelta(1)
HOUR = timedelta(hours=1)


def month(number):
    return datetime(1970 + number // 12, number % 12 + 1, 1)


def months(size, every, first=0, offset=timedelta(0)):
    return [(month(n) + offset, month(n + size) + offset) for n in range(first - 120 * every, 150, every)]


def weeks(size, every, offset=timedelta(0)):
    starts = [datetime(1970, 1, 5) + n * 7 * DAY + offset for n in range(-300 * every, 300, every)]
    return [(start, start + size * 7 * DAY) for start in starts]


def in_zone(name, bounds):
    zone = zoneinfo.ZoneInfo(name)
    return [tuple([at.replace(tzinfo=zone).astimezone(UTC).replace(tzinfo=None) for at in pair]) for pair in bounds]


WINDOWS = {
    mr.Tumbling("1w"): weeks(1, 1),
    mr.Tumbling("2w", offset="-1d"): weeks(2, 2, -DAY),
    mr.Tumbling("7d", offset="-3d6h"): weeks(1, 1, -6 * HOUR),
    mr.Tumbling("1w", zone="America/New_York", offset="-6h"): in_zone("America/New_York", weeks(1, 1, -6 * HOUR)),
    mr.Sliding("4w", every="1w", offset="-20d"): weeks(4, 1, DAY),
    mr.Tumbling("1mo"): months(1, 1),
    mr.Tumbling("5mo", offset="-1d"): months(5, 5, 0, -DAY),
    mr.Tumbling("1y", offset="-9mo"): months(12, 12, 3),
    mr.Tumbling("1q", zone="Europe/London", offset="14d"): in_zone("Europe/London", months(3, 3, 0, 14 * DAY)),
    mr.Sliding("1q", every="1mo"): months(3, 1),
    mr.Sliding("10mo", every="4mo", offset="1mo6h"): months(10, 4, 1, 6 * HOUR),
}


def same(row):
    return row


def write(folder, count=1500):
    """Writes rows of the years around 1970, of which some are far behind, and some at the start of a day."""
    rng = random.Random(3)
    times = []
    for n in range(count):
        at = datetime(1968, 6, 1) + DAY * (n * 1500 / count) - DAY * rng.choice([0, 0, 0, 1, rng.uniform(0, 400)])
        times.append(rng.choice([at, at, datetime(at.year, at.month, 1), at - timedelta(microseconds=1)]))
    (folder / "a.csv").write_text("ts,k\n" + "".join([f"{at.isoformat()},{n % 2}\n" for n, at in enumerate(times)]))
    return times


def read(folder, disorder="2d", **how):
    rows = mr.read_csv(folder / "a.csv", types={"ts": "timestamp"}, **how)
    return rows, lambda rows: rows.with_time("ts", disorder=disorder, future=None)


@pytest.mark.sampled(3)
@pytest.mark.parametrize("windows", WINDOWS, ids=repr)
def test_rows_are_in_the_windows_of_the_calendar_or_late(tmp_path, windows):
    wanted = collections.Counter()
    late = []
    greatest = datetime.min + 99 * DAY
    for at in write(tmp_path, 600):
        found = [(start, end) for start, end in WINDOWS[windows] if start <= at < end and end > greatest - 12 * DAY]
        wanted.update(found)
        if not found:
            late.append(at)
        greatest = max(greatest, at)
    rows, timed = read(tmp_path)
    for one in (rows, rows.map(same)):
        made = timed(one).window(windows, grace="10d")
        found = made.agg(n=mr.count()).collect(HERE)
        assert [((row["window_start"], row["window_end"]), row["n"]) for row in found] == sorted(wanted.items())
        assert [row["ts"] for row in made.late().collect(HERE)] == late != []
    assert "python" not in timed(rows).window(windows).agg(n=mr.count()).write_csv(tmp_path / "o", run=False).explain()


@pytest.mark.parametrize("zone", [None, "Australia/Sydney"])
def test_windows_are_those_of_polars(tmp_path, zone):
    pl = pytest.importorskip("polars")
    times = pl.Series("ts", sorted(write(tmp_path))).dt.replace_time_zone("UTC").dt.convert_time_zone(zone or "UTC")
    rows, timed = read(tmp_path, None)
    cases = [(every, "0s") for every in ("1w", "2w", "1mo", "3mo", "1q", "1y")] + [("1w", "-1d"), ("1y", "3mo")]
    for every, offset in cases + ([("1d", "-6h"), ("1mo", "14d")] if not zone else []):
        found = timed(rows).window(mr.Tumbling(every, offset, zone)).agg(n=mr.count()).collect(HERE)
        groups = times.to_frame().group_by_dynamic("ts", every=every, offset=offset, include_boundaries=True)
        bounds = pl.nth(0, 1).dt.convert_time_zone("UTC").dt.replace_time_zone(None)
        assert [tuple(row.values()) for row in found] == groups.agg(pl.len()).select(bounds, "len").rows(), every


@pytest.mark.parametrize("windows", [mr.Tumbling("1y"), mr.Sliding("1y", every="5mo"), mr.Tumbling("20000y")], ids=repr)
def test_the_first_and_the_last_time_have_windows(tmp_path, windows):
    (tmp_path / "a.csv").write_text("ts\n2026-01-31\n9999-12-31T23:59:59.999999\n0001-01-01\n")
    rows, timed = read(tmp_path, None)
    native, python = [timed(one).window(windows).agg(n=mr.count()).collect(HERE) for one in (rows, rows.map(same))]
    assert native == python
    assert (native[0]["window_start"], native[-1]["window_end"]) == (datetime.min, datetime.max)


def test_many_days_in_a_zone_do_not_overflow(tmp_path):
    write(tmp_path, 9)
    rows, timed = read(tmp_path, None)
    assert timed(rows).window(mr.Tumbling("1000000d", zone="Asia/Tokyo")).agg(n=mr.count()).size(HERE) == 2


STREAMED = [one for one in WINDOWS if any(text in repr(one) for text in ("2w", "5mo", "London", "10mo"))]


@pytest.mark.sampled(3)
@pytest.mark.parametrize("has_function", [False, True], ids=["native", "function"])
@pytest.mark.parametrize("windows", STREAMED, ids=repr)
def test_a_stream_that_stops_on_its_way_has_the_rows_of_a_batch_job(tmp_path, monkeypatch, windows, has_function):
    monkeypatch.setattr("mrcore.streaming.worker.followed_rows.WINDOW", 2048)
    write(tmp_path)

    def ends(name, **how):
        rows, timed = read(tmp_path, **how)
        made = timed(rows.map(same) if has_function else rows).window(windows)
        groups = made.group_by("k").agg(n=mr.count(), last=mr.max("ts"))
        results = [groups] if has_function else [groups, made.late()]
        return [one.write_jsonl(tmp_path / f"{name}{n}", run=False) for n, one in enumerate(results)]

    mr.run(ends("batch"), executor=HERE)
    stop_on_the_way(mr.submit(ends("out", follow=True), state=tmp_path / "state", epoch="1ms", sync="none"))
    mr.submit(ends("out", follow=True), state=tmp_path / "state", epoch="1ms", sync="none").drain()
    for n in range(2 - has_function):
        assert lines_of(tmp_path / f"out{n}", 0) == lines_of(tmp_path / f"batch{n}", 0) != []


@pytest.mark.parametrize("windows", [mr.Tumbling("1mo"), mr.Sliding("3mo", every="1mo")], ids=repr)
def test_rows_that_change_end_as_those_of_a_batch_job(tmp_path, monkeypatch, windows):
    monkeypatch.setattr("mrcore.streaming.worker.followed_rows.WINDOW", 2048)
    write(tmp_path)
    (rows, timed) = read(tmp_path)
    (followed, _) = read(tmp_path, follow=True)
    wanted = timed(rows).window(windows, grace="8w").agg(n=mr.count()).collect(HERE)
    sink = timed(followed).window(windows, grace="8w", early="1ms").agg(n=mr.count())
    ends = [sink.write_jsonl(tmp_path / "out", run=False)]
    stop_on_the_way(mr.submit(ends, state=tmp_path / "state", epoch="1ms", sync="none"))
    mr.submit(ends, state=tmp_path / "state", epoch="1ms", sync="none").drain()
    paths = sorted((tmp_path / "out").glob("epoch-*/part-*"))
    found = [json.loads(line) for path in paths for line in path.read_text().splitlines()]
    assert "late" in {row["pane"] for row in found}
    last = {datetime.fromisoformat(row["window_start"]): row["n"] for row in found}
    assert last == {row["window_start"]: row["n"] for row in wanted}


def test_windows_of_a_stream_take_aggregates_as_expressions(tmp_path):
    (tmp_path / "a.csv").write_text("ts,k\n2026-01-05,1\n2026-01-31,3\n2026-02-01,4\n")
    rows, timed = read(tmp_path, follow=True)
    windows = timed(rows).window(mr.Tumbling("1mo"))
    k = mr.col("k")
    results = windows.len(), windows.group_by([(k % 2).alias("odd")]).agg(mr.len(), range=(2 * k).max() - k.min())
    for n, one in enumerate(results):
        mr.submit([one.write_csv(tmp_path / f"out{n}", run=False)], state=tmp_path / f"state{n}", sync="none").drain()
    found = [[line.split(",", 2)[2] for line in lines_of(tmp_path / f"out{n}")] for n in range(2)]
    assert found == [["2", "1"], ["1,2,5", "0,1,4"]]
    with pytest.raises(mr.UsageError, match="duplicate column name: window_end"):
        windows.agg(window_end=k.sum() + 1)


def test_a_month_closes_at_its_end_and_not_before():
    rows = mr.testing.stream_source(columns={"ts": "timestamp"}).with_time("ts", disorder=None)
    driver = mr.testing.StreamDriver(rows.window(mr.Tumbling("1mo")).agg(n=mr.count()))
    driver.push({}, time=datetime(2024, 2, 1, tzinfo=UTC))
    driver.advance(to=datetime(2024, 2, 29, 23, 59, 59, tzinfo=UTC))
    assert driver.rows() == []
    driver.advance(to=datetime(2024, 3, 1, tzinfo=UTC))
    assert [row["window_end"] for row in driver.rows()] == [datetime(2024, 3, 1)]


def test_a_stream_does_not_resume_with_other_months(tmp_path):
    write(tmp_path, 9)

    def submit(windows):
        rows, timed = read(tmp_path, follow=True)
        sink = timed(rows).window(windows).agg(n=mr.count()).write_csv(tmp_path / "out", run=False)
        return mr.submit([sink], state=tmp_path / "state", sync="none")

    stop_on_the_way(submit(mr.Tumbling("1y")))
    with pytest.raises(mr.UsageError, match="offset='3mo'"):
        submit(mr.Tumbling("1y", offset="3mo")).drain()


def test_windows_are_shown_as_they_can_be_written():
    for windows in WINDOWS:
        assert eval(repr(windows), {"Tumbling": mr.Tumbling, "Sliding": mr.Sliding}) == windows
    assert mr.Tumbling("1w") != mr.Tumbling("7d") == mr.Tumbling(timedelta(weeks=1))


@pytest.mark.parametrize(
    ("make", "message"),
    [
        (lambda: mr.Tumbling("1mo1d"), "cannot mix months or years"),
        (lambda: mr.Tumbling("-1mo"), "more than 0"),
        (lambda: mr.Tumbling("-1w"), "more than 0"),
        (lambda: mr.Tumbling("1M"), r"size='1M' is not a duration: write it with its unit \(y, q, mo, w"),
        (lambda: mr.Tumbling("1w", offset="1mo"), "an offset in months needs"),
        (lambda: mr.Sliding("1mo", every="1d"), "in months, or both in days"),
        (lambda: mr.Sliding("1q", every="1y"), "events between windows would be dropped"),
        (lambda: mr.Sessions("1mo"), "months have no fixed length"),
    ],
)
def test_mistakes_say_what_to_write(make, message):
    with pytest.raises(mr.UsageError, match=message):
        make()
