"""Rows that no window takes: the same in batch jobs and in streams, alone and beside the windows."""

import signal

import pytest
from each import thinned
from killed_streams import ended, lines_of, make_inputs, start, stop_on_the_way

import mrcore as mr
from mrcore.streaming.runner.stored import StoredStream


def rows_of(folder, **how):
    found = mr.read_csv(sorted(folder.glob("in*.csv")), types={"ts": int, "user": str}, **how)
    return found.with_time("ts", unit="ms", disorder="500ms")


WINDOWS = {
    "tumbling": lambda rows: rows.window(mr.Tumbling("1s", offset="300ms")),
    "sliding": lambda rows: rows.window(mr.Sliding("2s", every="1s")),
    "grace": lambda rows: rows.window(mr.Tumbling("1s"), grace="1s"),
    "days": lambda rows: rows.window(mr.Tumbling("1d", zone="Europe/Berlin", offset="3601300ms")),
    "steps": lambda rows: rows.where(mr.col("ts") > 99).with_columns(twice=mr.col("ts") * 2).window(mr.Tumbling("1s")),
}


@pytest.mark.sampled(4)
@pytest.mark.parametrize("name", WINDOWS)
def test_each_row_is_in_a_window_or_late(tmp_path, monkeypatch, name):
    monkeypatch.setattr("mrcore.streaming.worker.followed_rows.WINDOW", 1024)
    make_inputs(tmp_path, 1500)
    batch = WINDOWS[name](rows_of(tmp_path))
    stream = WINDOWS[name](rows_of(tmp_path, follow=True))
    batch.late().write_csv(tmp_path / "batch-late", executor=mr.Inline())
    batch.group_by("user").agg(n=mr.count()).write_csv(tmp_path / "batch", executor=mr.Inline())
    late = lines_of(tmp_path / "batch-late")

    alone = [stream.late().write_csv(tmp_path / "alone", run=False)]
    stop_on_the_way(mr.submit(alone, state=tmp_path / "s1", epoch="1ms"))
    mr.submit(alone, state=tmp_path / "s1", epoch="1ms").drain()
    assert lines_of(tmp_path / "alone") == late != []

    counts = stream.group_by("user").agg(n=mr.count())
    ends = [stream.late().write_csv(tmp_path / "late", run=False), counts.write_csv(tmp_path / "out", run=False)]
    stop_on_the_way(mr.submit(ends, state=tmp_path / "s2", epoch="1ms"))
    result = mr.submit(ends, state=tmp_path / "s2", epoch="1ms").drain()
    assert lines_of(tmp_path / "late") == late
    assert result.counters["rows_late"] == len(late)
    if name != "grace":  # else some rows are corrected
        assert lines_of(tmp_path / "out") == lines_of(tmp_path / "batch")


SESSIONS = {
    "users": lambda rows: rows.window(mr.Sessions("80ms")).group_by("user"),
    "grace": lambda rows: rows.where(mr.col("ts") > 99).window(mr.Sessions("50ms"), grace="1s").group_by("user"),
    "all": lambda rows: rows.window(mr.Sessions("1ms")).group_by(),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", SESSIONS)
def test_each_row_is_in_a_session_or_late(tmp_path, monkeypatch, name):
    monkeypatch.setattr("mrcore.streaming.worker.followed_rows.WINDOW", 1024)
    make_inputs(tmp_path, 1500)
    batch = SESSIONS[name](rows_of(tmp_path))
    stream = SESSIONS[name](rows_of(tmp_path, follow=True))
    late = batch.late().collect(mr.Inline())
    taken = [time for row in batch.agg(all=mr.collect("ts")).collect(mr.Inline()) for time in row["all"]]
    read = [row["ts"] for row in rows_of(tmp_path).collect(mr.Inline()) if name != "grace" or row["ts"] > 99]
    assert sorted([*taken, *[row["ts"] for row in late]]) == sorted(read)
    assert 0 < len(late) < len(read) // 2

    ends = [stream.late().write_csv(tmp_path / "late", run=False)]
    stop_on_the_way(mr.submit(ends, state=tmp_path / "state", epoch="1ms"))
    mr.submit(ends, state=tmp_path / "state", epoch="1ms").drain()
    assert lines_of(tmp_path / "late") == sorted(f"{row['ts']},{row['user']}" for row in late)


def test_late_rows_need_a_key_for_sessions_but_not_for_fixed_windows(tmp_path):
    make_inputs(tmp_path, 500)
    windows = rows_of(tmp_path).window(mr.Tumbling("1s"))
    assert windows.group_by("user").late().collect(mr.Inline()) == windows.late().collect(mr.Inline()) != []
    with pytest.raises(mr.UsageError, match=r"sessions needs a key: write group_by\('user'\).late\(\)"):
        rows_of(tmp_path).window(mr.Sessions("1s")).late()


def both(folder):
    rows = WINDOWS["tumbling"](rows_of(folder, follow=True))
    counts = rows.group_by("user").agg(n=mr.count())
    return [counts.write_csv(folder / "out", run=False), rows.late().write_csv(folder / "late", run=False)]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kill", "workers"),
    thinned([("WriteJournal", "behind", 2), ("Publish", "behind", 1), ("Compact", "behind", 1)], [1, 2]),
)
def test_late_rows_are_emitted_once_whichever_process_dies(tmp_path, kill, workers):
    make_inputs(tmp_path, 2000)
    assert ended(start(tmp_path, kill, drains=True, ends=both, workers=workers)) == -signal.SIGKILL
    assert ended(start(tmp_path, drains=True, ends=both, workers=3 - workers)) == 0
    batch = WINDOWS["tumbling"](rows_of(tmp_path))
    batch.late().write_csv(tmp_path / "batch-late", executor=mr.Inline())
    batch.group_by("user").agg(n=mr.count()).write_csv(tmp_path / "batch", executor=mr.Inline())
    late = lines_of(tmp_path / "late")
    assert late == lines_of(tmp_path / "batch-late") != []
    assert dict(StoredStream(bytes(tmp_path / "state")).epochs[-1].counters)["rows_late"] == len(late)
    assert lines_of(tmp_path / "out") == lines_of(tmp_path / "batch")


def test_filtered_rows_of_a_stream_match_a_batch_job(tmp_path):
    make_inputs(tmp_path, 500)
    first = mr.read_csv(tmp_path / "in0.csv", types={"ts": int, "user": str}, follow=True)
    some = first.where(mr.col("user") == "3").select("ts", twice=mr.col("ts") * 2)
    found = []
    some.submit(mr.ForEachEpoch(lambda epoch, rows: found.extend(rows)), state=tmp_path / "state").drain()
    wanted = mr.read_csv(tmp_path / "in0.csv", types={"ts": int, "user": str}).where(mr.col("user") == "3")
    assert found == wanted.select("ts", twice=mr.col("ts") * 2).collect(mr.Inline()) != []


def test_functions_get_late_rows(tmp_path):
    make_inputs(tmp_path, 500)

    def late(**how):
        return WINDOWS["tumbling"](rows_of(tmp_path, **how)).late().filter(lambda row: row["ts"] % 2)

    mr.submit([late(follow=True).write_csv(tmp_path / "out", run=False)], state=tmp_path / "state").drain()
    late().write_csv(tmp_path / "batch", executor=mr.Inline())
    assert lines_of(tmp_path / "out") == lines_of(tmp_path / "batch") != []
