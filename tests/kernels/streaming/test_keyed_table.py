"""A keyed table and its runs hold what a dict would."""

import random

import pytest
from keyed_reference import block_of, damaged_copies, hashed, records_of, run_folder, seeds, state, word
from xxhash import xxh3_64_intdigest

from mrcore.errors import BudgetError, CorruptionError
from mrcore.kernels.streaming.hashed_runs import HashedRun
from mrcore.kernels.streaming.keyed_table import KeyedTable, ValueCounts, newest_values
from mrcore.windowing.times import TIME_MAX, TIME_MIN


class Spilling:
    """A table whose runs are never merged."""

    def __init__(self, path, memory, filter_bytes=1024):
        self.table = KeyedTable(memory, self.spill)
        self.folder = run_folder(path, is_lasting=False)
        self.filter_bytes = filter_bytes
        self.files = []
        self.spills = 0

    def add_run(self, blocks):
        if (file := self.folder.write(0, blocks, 500)) is not None:
            run = HashedRun(file.reader.fileno(), file.segment.offset, self.filter_bytes, None)
            for block in file.blocks():
                run.add_block(block)
            self.files.append(file)
            self.table.runs = [run, *self.table.runs]

    def save(self):
        entries, size = self.table.take_changes()
        blocks = list(entries.blocks(1000))
        assert size == sum(map(len, blocks))
        self.add_run(blocks)
        return records_of(b"".join(blocks))

    def spill(self):
        self.save()
        self.table.clear()
        self.spills += 1


@pytest.mark.parametrize("seed", seeds(4, 40))
def test_a_table_holds_what_a_dict_does(seed, tmp_path):
    rng = random.Random(seed)
    memory = [64 << 10, 16 << 20][seed % 2]
    owner = Spilling(tmp_path, memory, [0, 1024][seed // 2 % 2])
    keys = [b"", b"\0", b"k" * 119, b"k" * 120, b"k" * 3000, *[b"%d" % number for number in range(2500)]]
    expected = {}
    for _ in range(8000):
        key = rng.choice(keys[:20] if rng.random() < 0.3 else keys)
        assert owner.table.get(key) == expected.get(key, b"")
        if rng.random() < 0.8:
            expected[key] = b"" if rng.random() < 0.2 else state(0, rng.randbytes(rng.choice([0, 3, 118, 119, 300])))
            owner.table.put(key, expected[key])
        if rng.random() < 0.001:
            owner.save()
    assert owner.table.size <= memory
    assert bool(owner.spills) == (seed % 2 == 0)
    owner.spill()
    assert [owner.table.get(key) for key in keys] == [expected.get(key, b"") for key in keys]


def test_keys_with_the_same_high_half_of_their_hash_stay_apart(tmp_path):
    seen = {}
    keys = (b"%07d" % number for number in range(10**7))
    second = next(key for key in keys if seen.setdefault(xxh3_64_intdigest(key) >> 32, key) != key)
    first = seen[xxh3_64_intdigest(second) >> 32]
    owner = Spilling(tmp_path, 1 << 20)
    owner.table.put(first, state(1))
    assert owner.table.get(second) == b""
    owner.table.put(second, state(2))
    for _ in range(2):
        assert (owner.table.get(first), owner.table.get(second)) == (state(1), state(2))
        owner.spill()


def test_another_key_of_the_same_hash_in_a_run_is_not_found(tmp_path):
    owner = Spilling(tmp_path, 1 << 20)
    owner.add_run([block_of([(hashed(b"key")[:8] + other, state(1)) for other in (b"ke", b"key\0", b"kez")])])
    assert owner.table.get(b"key") == b""


def test_only_changes_are_taken_and_each_key_once(tmp_path):
    owner = Spilling(tmp_path, 1 << 20)
    table = owner.table
    for size in range(300):
        table.put(b"grows", state(0, bytes(size)))
    table.put(b"stays", state(1))
    assert table.changed == 2
    assert owner.save() == sorted([(hashed(b"grows"), state(0, bytes(299))), (hashed(b"stays"), state(1))])
    assert (table.changed, owner.save()) == (0, [])
    table.clear()
    assert (table.size, table.get(b"stays"), table.changed) == (0, state(1), 0)
    table.put(b"grows", b"")
    assert owner.save() == [(hashed(b"grows"), b"")]


def test_the_deletion_of_a_key_that_no_run_has_is_not_written(tmp_path):
    owner = Spilling(tmp_path, 1 << 20)
    owner.table.put(b"never there", b"")
    assert owner.table.size == 0
    owner.table.put(b"key", state(0))
    owner.table.put(b"key", b"")
    assert owner.save() == []


def test_a_value_may_have_a_quarter_of_the_memory_but_not_all(tmp_path):
    table = Spilling(tmp_path, 64 << 10).table
    values = {b"%d" % number: state(number, bytes((16 << 10) - 10)) for number in range(9)}
    for key, value in values.items():
        table.put(key, value)
    with pytest.raises(BudgetError, match="raise the memory"):
        table.put(b"0", state(0, bytes(64 << 10)))
    assert {key: table.get(key) for key in values} == values


def test_a_stored_value_that_does_not_fit_the_table_is_found(tmp_path):
    owner = Spilling(tmp_path, 64 << 10)
    owner.add_run([block_of([(hashed(b"key"), state(0, bytes(100_000)))])])
    assert owner.table.get(b"key") == state(0, bytes(100_000))


def test_a_stored_value_that_is_too_short_is_an_error(tmp_path):
    owner = Spilling(tmp_path, 1 << 20)
    owner.add_run([block_of([(hashed(b"key"), bytes(8))])])
    with pytest.raises(CorruptionError):
        owner.table.get(b"key")


@pytest.mark.parametrize("has_older", [False, True])
@pytest.mark.parametrize("expired", [TIME_MIN, -1, 0, TIME_MAX])
def test_a_merge_keeps_the_newest_values_that_are_needed(expired, has_older):
    rng = random.Random(0)
    records = []
    expected = []
    for key in sorted({word(rng.randrange(3)) + bytes(rng.randrange(200)) for _ in range(300)}):
        touched = rng.choice([TIME_MIN, -1, 0, 1, TIME_MAX])
        timers = rng.choice([0, 0, 1, 128])
        value = rng.choice([b"", state(touched, b"", timers), state(touched, bytes(200), timers)])
        records += [(key, value), *[(key, state(TIME_MAX, b"older", 1))] * rng.randrange(3)]
        if value and (timers or touched > expired):
            expected.append((key, value))
        elif has_older:
            expected.append((key, b""))
    older = [HashedRun(-1, 0, 0, None)] if has_older else []  # without a filter, it may have any key
    assert records_of(newest_values(block_of(records), expired, older)) == expected
    assert newest_values(b"", expired, older) == b""


def test_a_merge_drops_the_deletions_of_keys_that_no_older_run_has():
    older = HashedRun(-1, 0, 1024, None)
    older.add_block(block_of([(hashed(b"stored"), state(0))]))
    deletions = sorted([(hashed(b"stored"), b""), (hashed(b"never stored"), b"")])
    assert records_of(newest_values(block_of(deletions), 0, [older])) == [(hashed(b"stored"), b"")]


def test_the_records_of_a_run_are_counted():
    counts = ValueCounts()
    values = [b"", state(-7), state(9, b"", 1), b"", state(-5)]
    for number, value in enumerate(values):
        counts.add_block(block_of([(word(number), value)]))
    assert (counts.deletions, counts.expiring, counts.last_touched) == (2, 2, -5)


def test_damage_raises_nothing_but_corruption_errors():
    records = block_of([(word(number), state(number) * (number % 2)) for number in range(6)])
    errors = 0
    for block in damaged_copies(records, random.Random(0), 1000):
        try:
            assert len(newest_values(block, 2, [HashedRun(-1, 0, 0, None)])) <= len(block)
            ValueCounts().add_block(block)
        except CorruptionError:
            errors += 1
    assert errors > 100
