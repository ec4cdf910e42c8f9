"""A log whose rows a filter drops before ``with_time`` holds up no window of the other logs."""

import itertools

import pytest
from killed_streams import lines_of
from watched_streams import SCHEMA, append, counts, crash, cut_behind, start, totals, until

import mrcore as mr
from mrcore.streaming.worker.worker import StreamWorker

FILTERS = {
    "where": lambda rows: rows.where(mr.col("user") != "dropped"),
    "computed time": lambda rows: rows.where(mr.col("user") != "dropped").with_columns(ts=mr.col("ts") + 0),
    "filter": lambda rows: rows.filter(lambda row: row["user"] != "dropped"),
    "flat_map": lambda rows: rows.flat_map(lambda row: [(*row.values(),)] if row["user"] != "dropped" else []).named(
        **SCHEMA
    ),
}


def program(folder, name, follow=True, **how):
    rows = mr.read_csv(sorted(folder.glob("*.csv")), schema=SCHEMA, follow=follow)
    return counts(FILTERS[name](rows).with_time("ts", unit="s", disorder="5s", **how))


@pytest.fixture(autouse=True)
def quick(monkeypatch):
    monkeypatch.setattr("mrcore.streaming.worker.partition_time.FILTERED_IDLE_S", 0.02)


@pytest.mark.slow
@pytest.mark.parametrize(("name", "workers"), [("where", 1), ("where", 2), ("computed time", 1), ("filter", 1)])
def test_windows_wait_for_the_times_of_dropped_rows_and_no_longer(tmp_path, name, workers):
    """So a log that lags behind loses no row, and the result is that of the batch job, also after a crash."""
    append(tmp_path / "a.csv", *[(at, "ann") for at in range(100)])
    append(tmp_path / "b.csv", *[(at, "dropped") for at in range(30)])
    how = {"executor": mr.Local(workers=workers), "snapshot": "1h"}
    stream = start(program(tmp_path, name), tmp_path, **how)
    until(lambda: totals(tmp_path) == {"ann": 20})
    crash(stream)
    stream = start(program(tmp_path, name), tmp_path, **how)
    append(tmp_path / "b.csv", (25, "bob"))
    cut_behind(stream, 131)
    append(tmp_path / "b.csv", *[(at, "dropped") for at in range(30, 500)])
    until(lambda: totals(tmp_path) == {"ann": 90, "bob": 1})
    assert stream.describe().watermark == "1970-01-01T00:01:33.999999", "dropped rows take time no further than others"
    assert stream.drain().counters == {}
    program(tmp_path, name, follow=False).write_csv(tmp_path / "batch", executor=mr.Inline())
    assert lines_of(tmp_path / "out") == lines_of(tmp_path / "batch")


@pytest.mark.parametrize("ends", [crash, lambda stream: stream.stop()], ids=["crash", "stop"])
def test_a_row_after_dropped_rows_is_late_for_closed_windows(tmp_path, ends):
    append(tmp_path / "a.csv", *[(at, "ann") for at in range(100)])
    append(tmp_path / "b.csv", *[(at, "dropped") for at in range(30)])
    stream = start(program(tmp_path, "where"), tmp_path, snapshot="1h")
    until(lambda: totals(tmp_path) == {"ann": 20})
    ends(stream)
    append(tmp_path / "b.csv", (3, "ann"))
    assert start(program(tmp_path, "where"), tmp_path).drain().counters == {"rows_late": 1}
    assert totals(tmp_path) == {"ann": 100}


@pytest.mark.parametrize("idle", [None, "1h"])
def test_a_log_whose_dropped_rows_have_no_known_times_becomes_idle(tmp_path, idle):
    append(tmp_path / "a.csv", *[(at, "ann") for at in range(30)])
    append(tmp_path / "b.csv", (0, "dropped"))
    stream = start(program(tmp_path, "flat_map", idle=idle), tmp_path)
    until(lambda: totals(tmp_path) == {"ann": 20})
    append(tmp_path / "b.csv", (30, "bob"), (31, "bob"))
    cut_behind(stream, 33)  # the log is idle, so these rows would be late if the next one were read first
    append(tmp_path / "a.csv", (60, "cat"))
    times = itertools.count(32)
    until(lambda: append(tmp_path / "b.csv", (next(times), "dropped")) or totals(tmp_path) == {"ann": 30, "bob": 2})
    assert stream.drain().counters == {}


@pytest.mark.parametrize("name", ["where", "flat_map"])
def test_a_log_that_has_new_dropped_rows_at_each_read_leaves_time_for_the_others(tmp_path, monkeypatch, name):
    append(tmp_path / "a.csv", (0, "ann"), (1, "ann"))
    append(tmp_path / "b.csv", (0, "dropped"))
    read = StreamWorker.read
    times = itertools.count()
    stream = start(program(tmp_path, name), tmp_path)
    cut_behind(stream, 3)

    def write_and_read(worker):
        at = next(times)
        append(tmp_path / "b.csv", (at, "dropped"))
        if at == 5:
            append(tmp_path / "a.csv", (30, "bob"))
        return read(worker)

    monkeypatch.setattr(StreamWorker, "read", write_and_read)
    try:
        until(lambda: totals(tmp_path) == {"ann": 2})
    finally:
        stream.stop()


@pytest.mark.slow
def test_the_idle_option_advances_time_while_only_dropped_rows_arrive(tmp_path):
    append(tmp_path / "a.csv", (9, "ann"), (9, "ann"))
    rows = mr.read_csv(tmp_path / "a.csv", schema=SCHEMA, follow=True).where(mr.col("user") != "dropped")
    stream = start(counts(rows.with_time("ts", unit="s", disorder="0s", idle="500ms")), tmp_path)
    until(lambda: append(tmp_path / "a.csv", (9, "dropped")) or totals(tmp_path) == {"ann": 2})
    stream.stop()
