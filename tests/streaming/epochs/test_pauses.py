"""``with_time(exclude_idle=)`` passes silent partitions, but a pause of all of them makes no row late."""

import time

import pytest
from killed_streams import lines_of

import mrcore as mr
from mrcore.storage.epochs.epoch_records import Snapshot
from mrcore.streaming.epochs.events import Progress
from mrcore.streaming.epochs.partitions import Partitions
from mrcore.windowing.times import TIME_MIN

TIMEOUT_US = 100


def watermark_after(partitions, now_us, *progress):
    partitions.tick(now_us)
    partitions.note([Progress(*fields) for fields in progress])
    expected = partitions.ahead(0)
    partitions.advance((), 0)
    assert partitions.watermark == expected
    return expected


@pytest.fixture
def paused():
    """Two partitions that have become idle at the watermark 10."""
    partitions = Partitions(Snapshot(0, (), 0, TIME_MIN, ()), 1, exclude_idle_us=TIMEOUT_US)
    partitions.find(["a", "b"])
    partitions.assign_found()
    assert watermark_after(partitions, 0, ("a", 10, "active"), ("b", 10, "active")) == 10
    assert watermark_after(partitions, TIMEOUT_US, ("a", 10, "idle"), ("b", 10, "idle")) == 10
    return partitions


def test_the_first_partition_after_a_pause_does_not_advance_time_alone(paused):
    assert watermark_after(paused, 1000, ("a", 50, "active")) == 10
    assert watermark_after(paused, 1001, ("b", 20, "active")) == 20


def test_a_partition_that_stays_silent_after_a_pause_is_passed_after_one_timeout(paused):
    assert watermark_after(paused, 1000, ("a", 50, "active")) == 10
    assert watermark_after(paused, 1099, ("a", 60, "active")) == 10
    assert watermark_after(paused, 1100) == 60
    assert watermark_after(paused, 1150, ("a", 70, "active")) == 70


@pytest.mark.sampled(2)
@pytest.mark.parametrize("workers", [1, 2])
@pytest.mark.parametrize("has_function", [False, True])
def test_windows_close_beside_an_empty_file_and_a_pause_makes_no_row_late(tmp_path, workers, has_function):
    paths = [tmp_path / "busy.csv", tmp_path / "empty.csv"]
    paths[0].write_text("ms\n0\n1\n2\n")
    paths[1].write_text("ms\n")
    rows = mr.read_csv(paths, schema="ms int", follow=True)
    timed = rows.with_time("ms", unit="ms", disorder="0s", exclude_idle="10ms")
    timed = timed.filter(lambda row: True) if has_function else timed
    sink = timed.window(mr.Tumbling("1ms")).len().write_csv(tmp_path / "out", run=False)
    stream = mr.submit([sink], state=tmp_path / "state", executor=mr.Local(workers))
    while len(lines_of(tmp_path / "out")) < 2:
        time.sleep(0.01)
    time.sleep(0.2)  # with idle=, the windows of the next 200 ms would close
    with paths[0].open("a") as file:
        file.write("2\n3\n")
    assert stream.drain().counters == {}
    assert [line.rpartition(",")[2] for line in sorted(lines_of(tmp_path / "out"))] == ["1", "1", "2", "1"]


@pytest.mark.parametrize(("option", "closed_count"), [("idle", 1), ("exclude_idle", 0)])
def test_the_driver_lets_time_follow_the_silence_only_with_idle(option, closed_count):
    events = mr.testing.stream_source({"ts": "timestamp"}).with_time("ts", **{option: "1s"})
    driver = mr.testing.StreamDriver(events.window(mr.Tumbling("10s")).len())
    driver.push({}, time=0)
    driver.idle(silence="1m")
    assert len(driver.rows()) == closed_count


def test_a_batch_job_ignores_the_option_and_both_options_are_refused():
    rows = mr.from_dict({"ms": [1, 2]})
    assert rows.with_time("ms", unit="ms", exclude_idle="1s").window(mr.Tumbling("1s")).len().collect()[0]["len"] == 2
    with pytest.raises(mr.UsageError, match="both idle= and exclude_idle="):
        rows.with_time("ms", unit="ms", exclude_idle="1s", idle="1s")
