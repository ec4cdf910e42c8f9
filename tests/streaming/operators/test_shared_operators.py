"""Any number of workers gives the rows of one at each moment, also when their number changes on the way."""

import itertools
import json
import os
import random

import msgspec
import pytest
from each import thinned

from mrcore.storage.epochs.epoch_records import Layout
from mrcore.streaming.epochs.events import Close, Restore, Seal
from mrcore.streaming.worker.exchange import Exchange, merges_of, open_files
from mrcore.streaming.worker.worker import Settings, StreamWorker
from mrcore.windowing.times import TIME_MIN
from tests.streaming.operators.test_native_operators import AGGREGATES, WINDOWS, Played, by_text, play, program, story

SEEDS = 6  # of stories for each program
ALONE = Layout()
LAYOUTS = [Layout(*one) for one in ((2, 2), (4, 4), (1, 1), (3, 2), (2, 4), (4, 1))]
"""There are more parts than workers while fewer workers than before read epochs again."""


class Shared(Played):
    """Workers, each of which reads some of the partitions."""

    def __init__(self, sink, folder, layouts):
        self.layouts = itertools.cycle(layouts)
        self.files = []
        super().__init__(sink, folder)

    def begin(self, runs=(), watermark=TIME_MIN, before=ALONE):
        self.layout = next(self.layouts)
        folder = bytes(self.folder)
        count = self.layout.workers
        self.files = open_files(folder, self.layout.workers)
        self.workers = []
        for number in range(count):
            settings = Settings(number, folder, (bytes(self.folder / "staged"),), 1 << 25, workers=count)
            exchange = Exchange(self.files, number, folder)
            self.workers.append(StreamWorker(self.code.program, self.code.functions, settings, exchange, {}.pop))
            self.workers[-1].handle(Restore(number, runs, watermark, before, self.layout))

    def entry_of(self, partition):
        return self.workers[partition % len(self.workers)]._graphs.entries[0]

    def close(self, watermark, *, early=False):
        self.epoch += 1
        answers = [
            worker.handle(Close(number, self.epoch, watermark, (), early, self.layout.parts))
            for number, worker in enumerate(self.workers)
        ]
        if self.layout != ALONE:
            merges = merges_of(answers, len(self.workers))
            answers = [worker.handle(merge) for worker, merge in zip(self.workers, merges, strict=True)]
        found = []
        for output in [output for answer in answers for output in answer.outputs]:
            found += map(json.loads, (self.folder / "staged" / output.name).read_text().splitlines())
        self.late += sum(count for answer in answers for name, count in answer.counters if name == "rows_late")
        return found

    def restart(self, watermark):
        sealed = [worker.handle(Seal(number, self.epoch, True)) for number, worker in enumerate(self.workers)]
        self.end()
        runs = [msgspec.structs.replace(run, worker=one.worker) for one in sealed for run in one.runs]
        self.begin(tuple(runs), watermark, self.layout)

    def end(self):
        while self.files:
            os.close(self.files.pop())


@pytest.mark.slow
@pytest.mark.parametrize(
    ("windows", "aggregates", "times"), thinned(WINDOWS, AGGREGATES, [("0s", "0s"), ("9ms", "1s")])
)
def test_several_workers_give_the_rows_of_one_at_each_moment(tmp_path, windows, aggregates, times):
    grace, early = times
    sink = program(windows, aggregates, grace, early).write_jsonl(tmp_path / "out", run=False)
    count = 0
    for seed in range(SEEDS):
        draw = random.Random(seed)
        steps = story(draw)
        closings = [draw.choice((0, 1, 2)) for _ in steps]
        one = Played(sink, tmp_path / f"{seed}-one")
        several = Shared(sink, tmp_path / f"{seed}-several", draw.choices(LAYOUTS, k=20))
        played = [play(each, steps, closings, early=early != "0s") for each in (one, several)]
        for number, found in enumerate(zip(*played, strict=True)):
            assert by_text(found[0]) == by_text(found[1]), (seed, number)
            count += len(found[0])
        assert one.late == several.late, seed
        several.end()
    assert count > 20


def test_no_row_is_lost_in_a_restart_at_which_only_some_workers_have_several_parts(tmp_path):
    sink = program("tumbling", "ends", grace="9ms").write_jsonl(tmp_path / "out", run=False)
    rows_in = [(ms, user, 1) for ms in range(0, 100, 10) for user in "abc"]
    steps = [(0, rows_in, 0), (1, [(0, "a", 1)], 0), "restart"]  # the second partition keeps all windows open
    several = Shared(sink, tmp_path / "several", [Layout(parts=3, workers=2)])
    rows = [row for closed in play(several, steps, [1, 1, 0]) for row in closed]
    several.end()
    assert len(rows) == len(rows_in)
