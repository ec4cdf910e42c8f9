"""A checkpoint has the state of its epoch, however many rows come before its slices are written."""

import contextlib
import operator

import pytest
from ordered_streams import FINAL, SCHEMA, append_events, events, timed, windows
from played_operators import give

import mrcore as mr
from mrcore.dataflow.external_sinks import staged_write
from mrcore.storage.epochs.epoch_records import Layout
from mrcore.streaming.epochs.events import Close, Restore
from mrcore.streaming.planner.stream_code import plan_stream
from mrcore.streaming.worker.exchange import Exchange
from mrcore.streaming.worker.worker import Settings, StreamWorker
from mrcore.windowing.times import TIME_MAX, TIME_MIN

EPOCHS = 6
EPOCH_ROWS = 40
UPDATES = {"grace": "20ms", "early": "1s"}

TIMED = FINAL | {
    "int key": lambda rows: windows(rows.with_columns(k=mr.col("v") % 5), mr.Sliding("9ms", every="3ms"), key="k"),
    "panes": lambda rows: windows(rows, **UPDATES),
    "session panes": lambda rows: windows(rows, mr.Sessions("2ms"), **UPDATES),
    "lists": lambda rows: rows.window(mr.Tumbling("5ms")).group_by("user").agg(v=mr.collect("v")),
    "distinct": lambda rows: windows(rows.distinct("user", within="4ms")),
}
TOTALS = {
    "sums": lambda rows: rows.group_by("user").agg(v=mr.sum("v")),
    "pairs": lambda rows: rows.map(lambda row: (row["v"] % 7, row["v"])).reduce_by_key(operator.xor),
    "groups behind a function": lambda rows: rows.map(dict).group_by("user").agg(v=mr.sum("v")),
}


class PlayedWorker:
    """The only worker of a stream, which begins with some runs and the times of its partition."""

    def __init__(self, code, folder, name, runs=(), times=(TIME_MIN,) * 3, watermark=TIME_MIN):
        self.program = code.program
        settings = Settings(0, bytes(folder), (bytes(folder / name),), 1 << 27)
        self.worker = StreamWorker(code.program, code.functions, settings, Exchange([-1], 0, b""), {}.pop)
        self.worker.handle(Restore(0, runs, watermark, Layout(), Layout()))
        self.entry = self.worker._graphs.entries[0]
        self.entry.times = times

    def run_epoch(self, epoch, rows):
        """Returns the names, sizes and checksums of its files."""
        first = (epoch - 1) * EPOCH_ROWS
        give(self.entry, self.program, rows[first : first + EPOCH_ROWS], 0, first)
        watermark = TIME_MAX if epoch == EPOCHS else self.entry.watermark
        return self.worker.handle(Close(0, epoch, watermark, (), True, 1)).outputs

    def close(self):
        self.worker.close()


@pytest.mark.sampled(3)
@pytest.mark.parametrize("name", [*TIMED, *TOTALS])
@pytest.mark.parametrize("slices_taken", [0, 1, 3])
def test_a_restart_from_a_sliced_checkpoint_gives_the_same_epochs(tmp_path, name, slices_taken):
    """No slice is taken at once if another operator of the stream writes its slices first."""
    append_events(tmp_path / "in", [])
    if name in TIMED:
        dataset = TIMED[name](timed(tmp_path / "in"))
    else:
        dataset = TOTALS[name](mr.read_jsonl(tmp_path / "in", schema=SCHEMA, follow=True)).changes(every="1s")
    code = plan_stream([staged_write(dataset._plan, "jsonl")])
    rows = events(EPOCHS * EPOCH_ROWS, seed=slices_taken, disorder_ms=6)
    later_epochs = range(4, EPOCHS + 1)
    with contextlib.closing(PlayedWorker(code, tmp_path, "first")) as first:
        for epoch in (1, 2):  # so that the next checkpoint merges runs
            first.run_epoch(epoch, rows)
            list(first.worker._graphs.write(epoch))
        first.run_epoch(3, rows)
        position = (first.entry.times, first.entry.watermark)
        slices = first.worker._graphs.write(3)
        runs = [next(slices, None) for _ in range(slices_taken)]
        expected = [first.run_epoch(epoch, rows) for epoch in later_epochs]
        runs = tuple(filter(None, [*runs, *slices]))
    assert runs
    assert all(expected)
    with contextlib.closing(PlayedWorker(code, tmp_path, "second", runs, *position)) as second:
        assert [second.run_epoch(epoch, rows) for epoch in later_epochs] == expected
