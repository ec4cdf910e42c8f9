"""A single worker keeps the reads of a slow function short, so that its sink can commit meanwhile."""

import itertools

import mrcore as mr
from mrcore.streaming.runner import loop
from mrcore.streaming.worker import read_limit


class EpochList(mr.StreamSink):
    name = "epochs"
    cursor_kind = "none"

    def open(self, stream_id):
        self.epochs = []

    def commit(self, epoch, previous, rows):
        self.epochs.append(list(rows))


def test_a_slow_function_gives_a_sink_several_epochs_of_one_small_file(tmp_path, monkeypatch):
    """Reads do not grow, as if the function were slow, and by this clock each lasts longer than an epoch."""
    monkeypatch.setattr(read_limit, "GROWTH_MAX", 1)
    monkeypatch.setattr(loop, "_now_us", itertools.count(step=300_000).__next__)
    (tmp_path / "in.jsonl").write_text("".join(f'{{"n": {number}}}\n' for number in range(10_000)))
    sink = EpochList()
    numbers = mr.read_jsonl(tmp_path / "in.jsonl", follow=True).map(lambda row: row["n"])
    numbers.submit(sink, state=tmp_path / "state", executor=mr.Local(1)).drain()
    assert list(itertools.chain.from_iterable(sink.epochs)) == list(range(10_000))
    assert len(sink.epochs) > 1
