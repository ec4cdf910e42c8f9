"""Rows that are dated far ahead of the wall clock count in their own windows, and move no watermark."""

import time

import pytest
from killed_streams import lines_of
from watched_streams import SCHEMA, append, counts, crash, cut_behind, start, totals, until

import mrcore as mr
from mrcore.connectors.files.cut import Cut

YEAR_2099 = 4_070_908_800
HOUR = 3600
DAY = 86_400
WRONG = [(YEAR_2099 + second, "wrong") for second in range(3)]
ROWS = [*WRONG, *[(at, "ann") for at in range(20)], *WRONG, *[(at, "ann") for at in range(20, 40)], *WRONG]


def timed(rows, **how):
    return rows.with_time("ts", unit="s", **how)


def logs(folder):
    return mr.read_csv(sorted(folder.glob("*.csv")), schema=SCHEMA, follow=True)


def batch_lines(rows, path):
    rows.write_csv(path, executor=mr.Inline())
    return lines_of(path)


PROGRAMS = {
    "windows": lambda rows: counts(timed(rows)),
    "each row moves time": lambda rows: counts(timed(rows, future=None)),
    "sessions": lambda rows: counts(timed(rows), mr.Sessions("1s")),
    "functions": lambda rows: counts(timed(rows.filter(lambda row: True))),
    "distinct": lambda rows: counts(timed(rows).distinct("ts", within="1m")),
}


@pytest.mark.sampled(4)
@pytest.mark.parametrize(("name", "workers"), [*[(name, 1) for name in PROGRAMS], ("windows", 2)])
def test_rows_of_2099_make_no_others_late(tmp_path, name, workers):
    append(tmp_path / "a.csv", *ROWS)
    append(tmp_path / "b.csv", *ROWS)
    rows = PROGRAMS[name](logs(tmp_path))
    stream = start(rows, tmp_path, executor=mr.Local(workers=workers))
    cut = cut_behind(stream, 2 * len(ROWS))
    assert stream.describe().watermark == "1970-01-01T00:00:33.999999"
    counters = stream.drain().counters
    assert (counters["rows_future"], counters.get("rows_late")) == (18, None)
    assert totals(tmp_path) == {"ann": 80, "wrong": 6 if name == "distinct" else 18}
    assert batch_lines(rows.upto(cut), tmp_path / "batch") == lines_of(tmp_path / "out")


def test_late_has_only_rows_that_are_late_by_the_right_clocks(tmp_path):
    append(tmp_path / "a.csv", *ROWS, (1, "late"))
    late = timed(logs(tmp_path)).window(mr.Tumbling("10s")).late()
    stream = start(late, tmp_path)
    cut = cut_behind(stream, len(ROWS) + 1)
    stream.drain()
    assert lines_of(tmp_path / "out") == batch_lines(late.upto(cut), tmp_path / "batch") == ["1,late"]


def test_without_a_limit_a_stream_agrees_with_a_batch_job_which_reads_no_clock(tmp_path):
    append(tmp_path / "a.csv", *ROWS)
    assert start(counts(timed(logs(tmp_path), max_ahead=None)), tmp_path).drain().counters == {"rows_late": 40}
    plain = counts(timed(mr.read_csv(tmp_path / "a.csv", schema=SCHEMA), disorder="5s"))
    assert batch_lines(plain, tmp_path / "batch") == lines_of(tmp_path / "out")


def test_local_times_of_any_zone_move_the_watermark(tmp_path):
    now = int(time.time()) + 14 * HOUR
    append(tmp_path / "a.csv", (now, "ann"), (now + 30, "bob"))
    stream = start(counts(timed(logs(tmp_path))), tmp_path)
    until(lambda: totals(tmp_path) == {"ann": 1})
    assert stream.drain().counters == {}


def test_a_log_with_only_future_rows_holds_no_window(tmp_path, monkeypatch):
    monkeypatch.setattr("mrcore.streaming.worker.partition_time.FILTERED_IDLE_S", 0.01)
    append(tmp_path / "a.csv", (1, "ann"), (30, "bob"))
    append(tmp_path / "b.csv", *WRONG)
    stream = start(counts(timed(logs(tmp_path))), tmp_path)
    until(lambda: totals(tmp_path) == {"ann": 1})
    stream.stop()


@pytest.mark.sampled(4)
@pytest.mark.parametrize("name", ["windows", "functions"])
@pytest.mark.parametrize("ends", [crash, lambda stream: stream.stop()], ids=["crash", "stop"])
def test_rows_stay_classified_as_future_after_the_clock_reaches_them(tmp_path, monkeypatch, name, ends):
    """One writer is two days ahead. Three days later, the same times are right, and rows behind them are late."""
    clock = time.time
    now = int(time.time()) // 10 * 10
    log = tmp_path / "a.csv"
    ahead = [(now + 2 * DAY + second, "wrong") for second in range(2)]
    append(log, (now, "ann"), (now + 1, "ann"), *ahead, (now + 2, "ann"), (now + 30, "ann"))
    rows = PROGRAMS[name](logs(tmp_path))
    stream = start(rows, tmp_path, snapshot="1h")
    cut_behind(stream, 6)
    ends(stream)

    monkeypatch.setattr(time, "time", lambda: clock() + 3 * DAY)
    append(log, (now + 40, "ann"), *[(at, "bob") for at, _ in ahead], (now + 50, "late"), *WRONG, (ahead[1][0], "bob"))
    stream = start(rows, tmp_path)
    cut = Cut.decode(cut_behind(stream, 14).encode())
    assert stream.drain().counters == {"rows_future": 5, "rows_late": 1}
    assert totals(tmp_path) == {"ann": 5, "wrong": 5, "bob": 3}

    monkeypatch.setattr(time, "time", lambda: clock() + 40_000 * DAY)
    assert batch_lines(rows.upto(cut), tmp_path / "batch") == lines_of(tmp_path / "out")
    assert batch_lines(PROGRAMS[name](logs(tmp_path).upto(cut)), tmp_path / "other") == lines_of(tmp_path / "out")
