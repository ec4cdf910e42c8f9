"""Blobs appear whole or not at all, and leave when their room is needed."""

import os

import pytest

from mrcore.errors import BudgetError, CorruptionError, DiskFullError
from mrcore.storage.inputs import blobs
from mrcore.storage.inputs.blobs import UNSYNCED_BYTES_MAX, BlobStore, is_blob_name, name_of_bytes, name_of_file
from mrcore.storage.intermediate.budget import DiskBudget

ONE, TWO, THREE = (letter * 40 for letter in (b"a", b"b", b"c"))


@pytest.fixture
def folder(tmp_path):
    return os.fsencode(tmp_path)


def names(*contents):
    return [name_of_bytes(data) for data in contents]


def test_a_stored_blob_is_readable_by_this_and_the_next_process(folder):
    store = BlobStore(folder, 100)
    (name,) = names(ONE)
    assert name not in store and is_blob_name(name)
    store.put(name, ONE)
    for one in (store, BlobStore(folder, 100)):
        with open(one.path(name), "rb") as file:
            assert file.read() == ONE
    assert name_of_file(store.path(name)) == name


@pytest.mark.parametrize("data", [ONE[:-1], ONE[:-1] + b"!", ONE + b"a"], ids=["short", "others", "long"])
def test_bytes_that_do_not_match_the_blob_name_are_refused(folder, data):
    store = BlobStore(folder, 100)
    (name,) = names(ONE)
    with pytest.raises(CorruptionError, match="does not match blob"), store.begin(name, len(ONE)) as writer:
        writer.write(data)
    assert name not in store and os.listdir(folder) == []


def test_a_cache_keeps_for_the_next_process_only_what_it_has_synced(folder, monkeypatch):
    syncs = []
    monkeypatch.setattr(os, "fsync", syncs.append)
    large = bytes(UNSYNCED_BYTES_MAX + 1)
    store = BlobStore(folder, 1 << 30, is_cache=True)
    store.put(name_of_bytes(ONE), ONE)
    assert store.read(name_of_bytes(ONE)) == ONE and not syncs
    store.put(name_of_bytes(large), large)
    assert syncs
    assert BlobStore(folder, 1 << 30, is_cache=True).held == len(large)
    assert os.listdir(folder) == [name_of_bytes(large).encode()]


def test_the_least_recently_used_blob_is_evicted(folder):
    store = BlobStore(folder, 80)
    (one, two, three) = names(ONE, TWO, THREE)
    store.put(one, ONE)
    store.put(two, TWO)
    store.path(one)
    store.put(three, THREE)
    assert [name in store for name in (one, two, three)] == [True, False, True]
    assert sorted(os.listdir(folder)) == sorted(name.encode() for name in (one, three))


def test_a_pinned_blob_stays_until_its_job_is_done(folder):
    store = BlobStore(folder, 80)
    (one, two, three) = names(ONE, TWO, THREE)
    store.pin("job", [one, two])
    store.put(one, ONE)
    store.put(two, TWO)
    with pytest.raises(BudgetError, match="no space for 40 bytes"):
        store.put(three, THREE)
    assert one in store and two in store
    store.unpin("job")
    store.put(three, THREE)
    assert three in store


def test_a_part_that_a_dead_process_left_is_removed(folder):
    (name,) = names(ONE)
    with open(os.path.join(folder, name.encode() + b".part-1"), "wb") as file:
        file.write(ONE)
    assert name not in BlobStore(folder, 100) and os.listdir(folder) == []


def test_blobs_share_the_budget_with_other_files_and_are_evicted_if_unused(tmp_path):
    folder = os.fsencode(tmp_path / "blobs")
    (one, two, three) = names(ONE, TWO, THREE)
    os.mkdir(folder)
    budget = DiskBudget.create(os.fsencode(tmp_path / "disk"), 100, is_machines=True)
    BlobStore(folder, 1000).put(one, ONE)
    store = BlobStore(folder, 1000, budget)
    store.put(two, TWO)
    assert budget.held == store.held == 80
    store.put(three, THREE)
    assert budget.held == store.held == 80 and one not in store
    store.pin("job", [two, three])
    with pytest.raises(DiskFullError, match="more than 100 bytes"):
        store.put(one, ONE)
    with pytest.raises(CorruptionError), store.begin(two, 10) as writer:
        writer.write(b"short")
    assert budget.held == store.held == 40


def test_a_full_disk_is_reported_once_and_leaves_no_files(folder):
    store = BlobStore(folder, 100)
    with pytest.raises(DiskFullError), store.begin(name_of_bytes(b"to be"), 5) as writer:
        writer._file.close()
        writer._file = open("/dev/full", "wb")  # noqa: SIM115 - the writer closes it
        writer.write(b"to be")
    assert os.listdir(folder) == []


def test_blobs_that_come_at_the_same_time_have_room_together(tmp_path):
    store = BlobStore(os.fsencode(tmp_path), 100)
    data = [bytes(60), b"x" * 60]
    first, second = [store.begin(name_of_bytes(one), 60) for one in data]
    second.write(data[1][:40])
    first.write(data[0][:60])
    with pytest.raises(BudgetError):
        second.write(data[1][40:])
    second.clean_up()
    first.finish()
    first.clean_up()
    store.put(name_of_bytes(b"y" * 40), b"y" * 40)
    assert store.held == 100


def test_a_blob_stays_readable_while_another_step_writes_it_again(tmp_path, monkeypatch):
    _, path = blobs.write_blob(bytes(tmp_path), b"context")
    seen = []

    def open_and_read(path, flags):
        fd = os.open(path, flags)
        seen.append(blobs.read_piece(path, 0, 100))
        return fd

    monkeypatch.setattr(blobs, "own_opener", open_and_read)
    blobs.write_blob(bytes(tmp_path), b"context")
    assert seen == [b"context"] == [blobs.read_piece(path, 0, 100)]
