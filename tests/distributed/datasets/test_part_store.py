"""What a worker finds on its disk and cannot read stays there, and what it has not finished goes."""

import os
import threading

import pytest
from xxhash import xxh3_64

from mrcore.distributed.datasets.part_store import PartStore
from mrcore.errors import DiskFullError
from mrcore.storage.intermediate.budget import DiskBudget
from mrcore.storage.outputs import checked_parts
from mrcore.wire.dataset_messages import HeldPart, owner_mark

ID = "0a" * 16
KEY = bytes(range(32))
DATA = os.urandom(1_000_000)


def facts(data=DATA):
    return HeldPart(ID, 0, len(data), xxh3_64(data).digest())


class StoreHarness:
    """A store, and what it tells."""

    def __init__(self, folder):
        self.folder = folder
        self.start()

    def start(self):
        self.told = []
        self.gone = []
        self.notes = []
        self.disk = DiskBudget.create(bytes(self.folder / "disk"), None, replace=True)
        self.store = PartStore(
            bytes(self.folder / "datasets"),
            self.disk,
            self.told.append,
            lambda *what: self.gone.append(what),
            self.notes.append,
        )

    def put(self, data=DATA):
        self.store.keep_key(ID, KEY)
        writer = self.store.begin(ID, 0, "x")
        writer.write(data)
        self.store.end(writer, facts(data))

    def parts(self):
        found = []
        self.store.with_all_parts(found.extend)
        return found

    def flip(self, name):
        with (self.folder / "datasets" / ID / name).open("r+b") as file:
            file.seek(30)
            byte = file.read(1)
            file.seek(30)
            file.write(bytes([byte[0] ^ 1]))


@pytest.fixture
def harness(tmp_path):
    harness = StoreHarness(tmp_path)
    harness.put()
    return harness


def test_a_part_whose_checksums_are_lost_gets_new_ones_when_its_own_is_known(harness):
    harness.flip("0.sums")
    harness.start()
    (part,) = harness.parts()
    assert part.is_damaged and "corrupt" in harness.notes[0] and harness.disk.held == len(DATA)
    assert harness.store.repair_in_place(facts())
    assert not harness.told[-1].is_damaged
    with_sums = harness.store.open(ID, 0)
    assert with_sums.count(0, 0, len(DATA)) == DATA.count(0)
    with_sums.close()


def test_a_part_with_a_flipped_bit_cannot_be_mended_alone_and_stays(harness):
    harness.flip("0")
    assert harness.store.repair_in_place(facts())  # nobody knows yet
    harness.store.mark_corrupt(ID, 0, DiskFullError("a block fails"))
    assert not harness.store.repair_in_place(facts()) and harness.store.has(ID, 0) and harness.gone == []
    harness.put()  # a copy of somebody else
    assert (
        harness.store.repair_in_place(facts()) and not harness.parts()[0].is_damaged and harness.disk.held == len(DATA)
    )


def test_parts_without_a_key_stay_until_it_is_sent_again(harness):
    harness.flip("key")
    harness.start()
    assert [part.owner for part in harness.parts()] == [b""]
    harness.store.keep_key(ID, KEY)
    harness.start()
    assert [part.owner for part in harness.parts()] == [owner_mark(KEY)]


def test_unknown_files_in_the_store_are_noted_and_left_alone(harness):
    folder = harness.folder / "datasets"
    (folder / "notes.txt").write_text("mine")
    (folder / f"{ID}.bak").mkdir()
    (folder / ID / "0.x.new").write_text("unfinished")
    (folder / ID / "99999").write_text("no dataset has so many")
    harness.start()
    assert [part.part for part in harness.parts()] == [0]
    assert sorted(path.name for path in (folder / ID).iterdir()) == ["0", "0.sums", "99999", "key"]
    assert len(harness.notes) == 2 and all("not a dataset" in note for note in harness.notes)


def test_a_part_that_is_sent_again_takes_the_place_of_other_bytes(harness):
    harness.put(DATA + b"grown")
    assert harness.parts()[0].size_bytes == len(DATA) + 5 == harness.disk.held == harness.store.held_bytes
    harness.put(DATA + b"grown")
    assert len(harness.told) == 3  # also if it is here already: the coordinator may not know


def test_a_full_disk_keeps_no_part_without_checksums(harness, monkeypatch):
    harness.store.drop(ID)

    def _write(path, data):
        raise DiskFullError("no space left")

    monkeypatch.setattr(checked_parts, "write_sealed", _write)
    with pytest.raises(DiskFullError):
        harness.put()
    (harness.folder / "output").write_bytes(DATA)
    with pytest.raises(DiskFullError):
        harness.store.link(bytes(harness.folder / "output"), facts())
    assert harness.disk.held == 0 and os.listdir(harness.folder / "datasets") == []


def test_a_part_added_during_a_listing_is_reported_after_it(harness):
    def take(parts):
        adding = threading.Thread(target=harness.put, args=(DATA + b"new",))
        adding.start()
        adding.join(0.2)
        harness.told.append("all")
        threads.append(adding)

    threads = []
    harness.store.with_all_parts(take)
    threads[0].join()
    assert [one == "all" for one in harness.told] == [False, True, False]
