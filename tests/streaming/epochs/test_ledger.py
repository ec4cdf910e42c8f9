"""What the ledger refuses; what it does otherwise, its stories tell."""

import msgspec
import pytest

from mrcore.errors import CorruptionError, WorkerLostError
from mrcore.storage.epochs.epoch_records import Epoch, FutureRows, Output, PartitionCut, Snapshot
from mrcore.streaming.epochs.events import (
    Cut,
    CutDone,
    CutWanted,
    Found,
    Lost,
    Progress,
    Publish,
    Reported,
    Restart,
    Sealed,
    Staged,
    StopWanted,
    Ticked,
)
from mrcore.streaming.epochs.ledger import Ledger
from mrcore.streaming.epochs.options import Options
from mrcore.streaming.epochs.partitions import Partitions
from mrcore.windowing.times import TIME_MAX, TIME_MIN

MINUTE_US = 60_000_000


def test_a_differing_replay_is_published_with_both_new_and_journalled_outputs_listed():
    rows = Output("part-00000.csv", 1, 9, "a")
    ledger = Ledger(Options(), [Epoch(1, (), 5, (rows,))])
    ledger.begin(0)
    ledger.handle(CutDone(0, 1, (), 0), 0)
    assert ledger.handle(Staged(0, 1, ()), 0)[0] == Publish(1, (), (rows,))


def test_an_epoch_missing_from_the_journal_is_a_corruption_error():
    with pytest.raises(CorruptionError, match="the journal has epoch 2, expected 1"):
        Ledger(Options(), [Epoch(2, (), 5, ())]).begin(0)


def test_a_partition_that_has_grown_again_is_read_at_once():
    """It cannot begin before an epoch has its end. So that epoch ends, though nothing else is due."""
    ledger = Ledger(Options())
    ledger.begin(0)
    ledger.handle(Found(("a",)), 0)
    ledger.handle(Reported(0, (Progress("a", 5, "finished"),), TIME_MAX, 1, has_rows=False), 0)
    assert [type(one) for one in ledger.handle(Found(("a",)), 0)] == [Cut]


def test_repeated_worker_deaths_in_one_epoch_fail_the_stream():
    ledger = Ledger(Options(), workers=2)
    ledger.begin(0)
    for minute in (0, 3, 6, 9, 12, 13):
        assert ledger.handle(Lost(1), minute * MINUTE_US)[0] == Restart()
    with pytest.raises(WorkerLostError, match="5 workers died in a row, all in epoch 1"):
        ledger.handle(Lost(0), 14 * MINUTE_US)


def test_occasional_worker_deaths_only_cause_restarts():
    ledger = Ledger(Options(snapshot_us=0))
    ledger.begin(0)
    for epoch in range(1, 20):
        assert ledger.handle(Lost(0), 0)[0] == Restart()
        ledger.handle(Reported(0, (), 0, 1, has_rows=True), 0)
        ledger.handle(CutDone(0, epoch, (), 0), 0)
        ledger.handle(Staged(0, epoch, ()), 0)
        ledger.handle(Sealed(0, epoch, ()), 0)


def test_windows_close_at_once_unless_input_waits():
    """If a worker has read all that was there, rows need not wait until an epoch is long enough."""
    for is_at_end, after_us, closes in ((True, 1, True), (False, 1, False), (False, 100_000, True)):
        ledger = Ledger(Options(epoch_us=100_000, snapshot_us=MINUTE_US))
        ledger.begin(0)
        ledger.handle(Found(("a",)), 0)
        read = Reported(0, (Progress("a", 5, "active"),), 5, 0, has_rows=True, is_at_end=is_at_end)
        assert ledger.handle(read, after_us) == ([Cut(0, 1, None)] if closes else []), (is_at_end, after_us)


def with_rows(due, **options):
    """A ledger whose worker has read all that is there. Its rows come out at a watermark, which it has reached."""
    ledger = Ledger(Options(**{"snapshot_us": MINUTE_US, **options}))
    ledger.begin(0)
    for event in (CutWanted(), CutDone(0, 1, (), 0), Staged(0, 1, ()), Found(("a",))):
        ledger.handle(event, 0)
    assert ledger.handle(Reported(0, (Progress("a", 5, "finished"),), due, 1, has_rows=True), 1) == []
    return ledger


@pytest.mark.parametrize(
    ("due", "options"),
    [(TIME_MIN, {}), (5, {"is_paced": True}), (TIME_MAX, {"is_paced": True, "early_us": 2, "snapshot_us": 2})],
    ids=["single rows", "a window", "early rows and a snapshot"],
)
def test_an_epoch_lasts_at_least_its_minimum_duration(due, options):
    ledger = with_rows(due, **options)
    assert ledger.handle(Found(("a",)), 10) == [], "although the file has grown again"
    assert ledger.wait_us(10) == 99_990
    assert ledger.handle(Ticked(), 99_999) == []
    assert ledger.handle(Ticked(), 100_000) == [Cut(0, 2, None)]


@pytest.mark.parametrize("event", [StopWanted(), StopWanted(drains=True), CutWanted()])
def test_a_stop_a_drain_and_a_cut_do_not_wait_for_the_least_time_of_an_epoch(event):
    ledger = with_rows(5, is_paced=True)
    ledger.handle(Found(()), 1)
    assert ledger.handle(event, 2) == [Cut(0, 2, None)]


def test_the_first_epoch_waits_for_no_other():
    ledger = Ledger(Options(epoch_us=MINUTE_US, is_paced=True))
    ledger.begin(0)
    assert ledger.handle(Reported(0, (), TIME_MIN, 1, has_rows=True), 1) == [Cut(0, 1, None)]


def test_a_file_that_has_grown_again_holds_windows_while_it_waits_for_the_end_of_a_long_epoch():
    partitions = Partitions(Snapshot(0, (), 0, TIME_MIN, ()), 1)
    partitions.find(("a", "b"))
    a, b = [one.cut for one in partitions.assign_found()]
    cuts = [msgspec.structs.replace(a, state="finished", watermark=4), msgspec.structs.replace(b, watermark=500)]
    partitions.note([Progress("a", 4, "finished")])
    partitions.find(("a",))
    partitions.advance(cuts, 0, holds_found=True)
    assert partitions.watermark == 4
    partitions.advance(cuts, 0, holds_found=True)
    assert partitions.watermark == 500, "its rows have not moved its time"


def test_future_rows_of_a_file_are_one_run_until_the_horizon_reaches_them():
    partitions = Partitions(Snapshot(0, (), 0, TIME_MIN, ()), 1)
    for horizon in range(150):
        future = (FutureRows((1, 1), 2, horizon + 100, horizon),)
        partitions.advance([PartitionCut("a", 0, b"", (0, 0, 0), 0, "active", 0, future=future)], 0)
    assert partitions.future == [FutureRows((1, 1), 200, 100, 99), FutureRows((1, 1), 100, 200, 149)]


def test_a_file_that_grows_again_still_knows_its_time():
    """Else a row would count or be late depending on how long the file had rested."""
    partitions = Partitions(Snapshot(0, (), 0, TIME_MIN, ()), 1)
    partitions.find(("a", "b"))
    a, b = [msgspec.structs.replace(one.cut, state="active") for one in partitions.assign_found()]
    ended = msgspec.structs.replace(a, state="finished", times=(501, TIME_MIN, TIME_MIN), watermark=500)
    partitions.advance([ended, msgspec.structs.replace(b, times=(5, TIME_MIN, TIME_MIN), watermark=4)], 0)
    partitions.find(("a",))
    (again,) = partitions.assign_found()
    assert (again.cut.times, again.cut.watermark) == ((501, TIME_MIN, 4), 500)
    partitions.advance([ended, msgspec.structs.replace(b, times=(700, TIME_MIN, 4), watermark=699)], 0)
    partitions.find(("a",))
    (again,) = partitions.assign_found()
    assert again.cut.times == (TIME_MIN, TIME_MIN, 699), "the others are ahead of it, so it may have been forgotten"


@pytest.mark.parametrize(
    ("cuts_when_full", "is_full", "due", "is_cut"),
    [(True, True, 5, True), (True, True, 6, False), (True, False, 5, False), (False, True, 5, False)],
)
def test_a_full_sort_buffer_ends_an_epoch_that_would_release_rows(cuts_when_full, is_full, due, is_cut):
    ledger = Ledger(Options(rests=True, cuts_when_full=cuts_when_full))
    ledger.begin(0)
    ledger.handle(Found(("a",)), 0)
    report = Reported(0, (Progress("a", 5, "active"),), due, 0, has_rows=True, is_full=is_full)
    assert [type(one) for one in ledger.handle(report, 1)] == ([Cut] if is_cut else [])
