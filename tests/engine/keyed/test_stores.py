"""Stores hold what a dict would, and a checkpoint has the state of the moment at which it began."""

import os
import random

import pytest
from keyed_reference import block_of, event, reopened, rows_of, run_folder, seeds, state, word

from mrcore.engine.keyed.runs import RIGHT_ROWS
from mrcore.engine.keyed.stores import JOIN_RUNS_MIN, JoinRows, KeyedValues
from mrcore.errors import CorruptionError
from mrcore.kernels.streaming.event_records import OutputRows
from mrcore.kernels.streaming.time_joins import IntervalJoin, KeptRows

MEMORY = 64 << 10


def restored(store, path, runs):
    for file in reopened(path, runs):
        store.restore(file)
    return store


@pytest.mark.parametrize("seed", seeds(4, 16))
def test_values_equal_a_dict_while_checkpoints_are_written(seed, tmp_path):
    rng = random.Random(seed)
    folder = run_folder(tmp_path)
    ttl = [10**9, 700][seed % 2]
    keys = [b"", b"k" * 500, *[b"%d" % number for number in range(400)]]
    values = KeyedValues(MEMORY, folder)
    expected = {}  # by key: the value, and the last time at which it must be there
    writing = None
    checkpoints = 0

    def check(store, model, key, time):
        value, last = model.get(key, (b"", time))
        assert store.table.get(key) in ((value,) if time <= last else (value, b""))

    for now in range(6000):
        key = rng.choice(keys)
        check(values, expected, key, now)
        timers = int(rng.random() < 0.1)
        value = b"" if rng.random() < 0.2 else state(now, rng.randbytes(rng.choice([0, 10, 400])), timers)
        values.table.put(key, value)
        expected[key] = value, (10**9 if timers else now + ttl)
        values.expire(now - ttl)
        if writing is None and rng.random() < 0.01:
            writing = values.checkpoint()
            runs = [next(writing, None)]
            then = now
            expected_then = dict(expected)
        elif writing is not None and rng.random() < 0.03:
            runs.append(next(writing, "end"))
            if runs[-1] == "end":
                writing = None
                checkpoints += 1
                copy = restored(KeyedValues(MEMORY, folder), tmp_path, runs[:-1])
                for key in keys:
                    check(copy, expected_then, key, then + 1)
                if rng.random() < 0.2:
                    values = copy
                    expected = expected_then
    assert checkpoints > 2


def test_runs_are_few_and_merged_files_are_removed(tmp_path):
    values = KeyedValues(MEMORY, run_folder(tmp_path))
    for number in range(8000):
        values.table.put(b"%d" % number, state(0, bytes(300)))
    assert values.size > 2_000_000
    assert 0 < len(os.listdir(tmp_path)) <= 7


def test_a_checkpoint_writes_only_changes(tmp_path):
    values = KeyedValues(1 << 20, run_folder(tmp_path))
    assert list(values.checkpoint()) == []
    for number in range(1000):
        values.table.put(b"%d" % number, state(0))
    first = list(values.checkpoint())
    assert list(values.checkpoint()) == first
    values.table.put(b"7", b"")
    second = list(values.checkpoint())
    assert [file.segment.records for file in reopened(tmp_path, second)] == [1000, 1]


def test_expired_values_leave_the_disk(tmp_path):
    values = KeyedValues(MEMORY, run_folder(tmp_path))
    for now in range(8000):
        values.table.put(b"%d" % now, state(now, bytes(300)))
        values.expire(now - 300)
    assert values.size < 500_000
    assert all(values.table.get(b"%d" % time) for time in range(7700, 8000))


def test_a_checkpoint_that_is_given_up_loses_nothing(tmp_path):
    folder = run_folder(tmp_path)
    values = KeyedValues(1 << 20, folder)
    expected = {}
    for turn in range(6):
        for number in range(500 * turn, 500 * turn + 1000):
            expected[b"%d" % number] = state(turn)
            values.table.put(b"%d" % number, state(turn))
        next(values.checkpoint())
    copy = restored(KeyedValues(MEMORY, folder), tmp_path, list(values.checkpoint()))
    assert {key: copy.table.get(key) for key in expected} == expected


def joined(store, events, other_memory=MEMORY):
    """Returns the times of the pairs that come of events with a time and a side, and no columns."""
    join = IntervalJoin(KeptRows(-1, other_memory, None), store.rows, OutputRows(()), 100, 0)
    records = [event(time, word(at), side, b"key", b"\0") for at, (time, side) in enumerate(events)]
    return [row[0] for row in rows_of(join.run(block_of(records)))]


def test_the_run_of_a_join_is_dropped_with_its_last_row(tmp_path):
    folder = run_folder(tmp_path)
    rows = JoinRows(RIGHT_ROWS, 100, MEMORY, folder)
    joined(rows, [(0, 1), (10, 1)])
    runs = list(rows.checkpoint())
    assert joined(rows, [(20, 0)]) == [20, 20]  # although the rows are both in memory and in the run
    for store in (rows, restored(JoinRows(RIGHT_ROWS, 100, MEMORY, folder), tmp_path, runs)):
        store.advance(109)
        assert (joined(store, [(110, 0)]), list(store.checkpoint())) == ([110], runs)
        store.advance(111)
        assert (store.size, list(store.checkpoint())) == (0, [])


def test_a_merge_keeps_the_rows_that_expire_while_it_is_written(tmp_path):
    folder = run_folder(tmp_path)
    rows = JoinRows(RIGHT_ROWS, 100, 1 << 20, folder)
    for _ in range(JOIN_RUNS_MIN - 1):
        joined(rows, [(0, 1)] * 100)
        assert None not in list(rows.checkpoint())
    joined(rows, [(1, 1)] * 100)
    writing = rows.checkpoint()
    assert next(writing) is None
    rows.advance(1000)
    copy = restored(JoinRows(RIGHT_ROWS, 100, MEMORY, folder), tmp_path, list(writing))
    assert joined(copy, [(2, 0)]) == [2] * 100 * JOIN_RUNS_MIN
    assert joined(rows, [(1001, 1), (1002, 0)]) == [1002]


def test_damage_after_a_restart_is_reported_with_the_file(tmp_path):
    folder = run_folder(tmp_path)
    values = KeyedValues(MEMORY, folder)
    values.table.put(b"key", state(0))
    rows = JoinRows(RIGHT_ROWS, 100, MEMORY, folder)
    joined(rows, [(0, 1)])
    runs = list(values.checkpoint())
    values = restored(KeyedValues(MEMORY, folder), tmp_path, runs)
    rows = restored(JoinRows(RIGHT_ROWS, 100, MEMORY, folder), tmp_path, list(rows.checkpoint()))
    for path in tmp_path.iterdir():
        path.write_bytes(path.read_bytes().replace(b"key", b"kez"))
    with pytest.raises(CorruptionError, match=r"0\.run"):
        values.table.get(b"key")
    with pytest.raises(CorruptionError, match=r"1\.run"):
        joined(rows, [(1, 0)])
    with pytest.raises(CorruptionError, match=r"0\.run"):
        restored(KeyedValues(MEMORY, folder), tmp_path, runs)


def test_one_side_of_a_join_uses_the_memory_that_the_other_leaves_free(tmp_path):
    def spilled_runs(other_memory):
        folder = tmp_path / str(other_memory)
        folder.mkdir()
        rows = JoinRows(RIGHT_ROWS, 100, 1 << 20, run_folder(folder))
        joined(rows, [(0, 1)] * 20_000, other_memory)
        return len(list(folder.iterdir()))

    assert spilled_runs(8 << 20) == 0 < spilled_runs(0)
