"""The queue gives its events as a sorted list would, with any memory, and after a restart."""

import itertools
import os
import random

import pytest
from keyed_reference import block_of, records_of, reopened, run_folder, seeds, time_word, word

from mrcore.engine.keyed.event_queue import RUNS_MAX, EventQueue, key_after_watermark, time_key, time_of
from mrcore.engine.keyed.runs import TIMERS, Run
from mrcore.windowing.times import TIME_MAX, TIME_MIN


def taken(queue, watermark, others=()):
    return records_of(b"".join([events for events, _ in queue.take(key_after_watermark(watermark), others)]))


@pytest.mark.parametrize("time", [TIME_MIN, -1, 0, TIME_MAX - 1, TIME_MAX])
def test_a_watermark_releases_the_events_of_its_own_time(time, tmp_path):
    assert time_of(time_key(time) + b"\xff") == time
    times = [TIME_MIN, -1, 0, 1, TIME_MAX - 1, TIME_MAX]
    queue = EventQueue(TIMERS, 1 << 20, run_folder(tmp_path))
    for one in times:
        queue.buffers[0].add(time_word(one) + b"\xff" * 9, b"")
    assert [time_of(key) for key, _ in taken(queue, time)] == [one for one in times if one <= time]


@pytest.mark.parametrize("seed", seeds(2, 8))
@pytest.mark.parametrize("memory", [1 << 10, 64 << 10, 8 << 20])
def test_a_queue_is_a_sorted_list_across_restarts(memory, seed, tmp_path):
    rng = random.Random(f"{memory} {seed}")
    folder = run_folder(tmp_path)
    numbers = itertools.count()
    queue = EventQueue(TIMERS, memory, folder, 2)
    watermark = -100
    waiting = []
    checkpoint = [], [], watermark

    def some_events(count, span):
        keys = [time_word(watermark + rng.randint(1, span)) + word(next(numbers)) for _ in range(count)]
        return [(key, bytes(rng.choice([0, 20, 20, 300]))) for key in keys]

    for _ in range(120):
        for record in some_events(rng.choice([0, 3, 60]), rng.choice([3, 2000])):
            rng.choice(queue.buffers).add(*record)
            queue.fit()
            waiting.append(record)
        assert queue.size == len(block_of(waiting))
        assert queue.first_time == (time_of(min(waiting)[0]) if waiting else TIME_MAX)
        other = sorted(some_events(rng.randrange(3), 1))
        watermark += rng.randint(1, 9)
        due = [record for record in waiting if time_of(record[0]) <= watermark]
        waiting = [record for record in waiting if time_of(record[0]) > watermark]
        assert taken(queue, watermark, [Run([block_of([record]) for record in other])]) == sorted(due + other)
        if rng.random() < 0.05:
            checkpoint = queue.checkpoint(), list(waiting), watermark
        if rng.random() < 0.02:
            runs, waiting, watermark = checkpoint
            waiting = list(waiting)
            queue = EventQueue(TIMERS, memory, folder, 2)
            for file in reopened(tmp_path, runs):
                queue.restore(file, watermark)
    assert taken(queue, TIME_MAX) == sorted(waiting)
    assert (queue.size, queue.first_time, queue.checkpoint()) == (0, TIME_MAX, [])


@pytest.mark.parametrize("memory", [1 << 10, 1 << 20])
def test_events_from_the_limit_on_may_be_added_between_blocks(memory, tmp_path):
    rng = random.Random(memory)
    queue = EventQueue(TIMERS, memory, run_folder(tmp_path))
    added = []
    found = []

    def add(time):
        added.append((time_word(time) + word(len(added)), bytes(100)))
        queue.buffers[0].add(*added[-1])

    for _ in range(1500):
        add(rng.randrange(1000))
        queue.fit()
    for events, limit in queue.take(key_after_watermark(900)):
        found += records_of(events)
        assert found == sorted([record for record in added if record[0] < limit])
        add(time_of(limit) + rng.randint(1, 30))
    assert found == sorted([record for record in added if time_of(record[0]) <= 900])


def test_there_are_few_files_and_none_when_all_is_taken(tmp_path):
    queue = EventQueue(TIMERS, 1 << 10, run_folder(tmp_path))
    records = [(time_word(-time), bytes(600)) for time in range(4 * RUNS_MAX)]
    for record in records:
        queue.buffers[0].add(*record)
        queue.fit()
        assert 0 < len(os.listdir(tmp_path)) <= RUNS_MAX
    assert taken(queue, TIME_MAX) == records[::-1]
    assert os.listdir(tmp_path) == []


def test_a_checkpoint_does_not_write_events_again(tmp_path):
    queue = EventQueue(TIMERS, 1 << 20, run_folder(tmp_path))
    for time in range(10):
        queue.buffers[0].add(time_word(time), b"")
    runs = queue.checkpoint()
    assert len(taken(queue, 4)) == 5
    assert queue.checkpoint() == runs
    assert len(taken(queue, 9)) == 5
    assert (queue.checkpoint(), os.listdir(tmp_path)) == ([], ["0.run"])


def test_many_runs_from_elsewhere_are_merged(tmp_path):
    queue = EventQueue(TIMERS, 1 << 20, run_folder(tmp_path, is_lasting=False))
    records = [(time_word(time), b"") for time in range(1000)]
    for first in range(100):
        block = block_of(records[first::100])
        queue.add_run(Run([block], len(block)))
    assert taken(queue, TIME_MAX) == records
