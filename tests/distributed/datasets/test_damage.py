"""Disks of workers change what they keep. No dataset is lost as long as all of its blocks are somewhere."""

import os
from pathlib import Path

import pytest

from mrcore.distributed.datasets import dataset_finder, part_sender
from mrcore.errors import MrcoreError
from mrcore.storage.outputs.checked_parts import SUMS
from mrcore.wire.dataset_messages import Holder
from tests.distributed.datasets.conftest import DATA, flip
from tests.distributed.small_cluster import wait_for


@pytest.mark.slow
def test_damaged_copies_are_repaired_from_each_other(put, say, tmp_path):
    paths = put(3)
    for number, path in enumerate(paths):
        flip(path, 400_000 * number)
    assert say("get", "logs", tmp_path / "back")[0] == 0
    assert (tmp_path / "back" / "a").read_bytes() == DATA
    wait_for(lambda: "3 of 3" in say("ls")[1])
    assert say("get", "logs", tmp_path / "again")[0] == 0


@pytest.mark.slow
def test_a_worker_restores_the_checksums_and_key_of_its_only_copy(put, cluster, say, tmp_path):
    (path,) = put(1)
    number = int(path.parts[-4].removeprefix("machine-"))
    cluster.stop_worker(number)
    sealed = [Path(f"{path}{os.fsdecode(SUMS)}"), path.parent / "key"]
    before = [one.read_bytes() for one in sealed]
    for one in sealed:
        flip(one, 30)
    cluster.workers[number] = cluster.start_worker(number)
    wait_for(lambda: [one.read_bytes() for one in sealed] == before)
    wait_for(lambda: "1 of 1" in say("ls")[1])
    assert say("get", "logs", tmp_path / "back")[0] == 0
    assert (tmp_path / "back" / "a").read_bytes() == DATA


def test_a_single_copy_with_a_flipped_bit_stays(put, cluster, say, tmp_path, monkeypatch):
    monkeypatch.setattr("mrcore.transfer.part_reader.RETRY_TIMEOUT_S", 0.0)
    (path,) = put(1)
    flip(path, 1_000_000)
    assert say("get", "logs", tmp_path / "back")[0] == 3
    wait_for(lambda: "0 of 1" in say("ls")[1])
    assert path.read_bytes()[:1_000_000] == DATA[:1_000_000]
    assert any("is damaged" in note for note in cluster.notes)
    flip(path, 1_000_000)  # somebody has the right bytes after all
    wait_for(lambda: say("get", "logs", tmp_path / "back")[0] == 0)


def test_a_single_copy_that_cannot_be_opened_for_a_while_stays(put, say, tmp_path, monkeypatch):
    monkeypatch.setattr("mrcore.transfer.part_reader.RETRY_TIMEOUT_S", 0.0)
    (path,) = put(1)
    path.rename(tmp_path / "away")
    assert say("get", "logs", tmp_path / "back")[0] == 3
    wait_for(lambda: "0 of 1" in say("ls")[1])
    (tmp_path / "away").rename(path)
    wait_for(lambda: say("get", "logs", tmp_path / "back")[0] == 0)


def test_the_key_of_a_dataset_that_is_written_gives_no_worker_a_part(put, cluster, tmp_path, monkeypatch):
    """Each reader has it, and each of several coordinators. Tasks would read what is on their own disk."""
    monkeypatch.setattr(part_sender, "UPLOAD_RETRY_S", 0.0)
    (path,) = put(1)
    dataset = path.parent.name
    wait_for(lambda: not any(worker._parts._port._open for worker in cluster.workers))
    for name, end in list(cluster.server.worker_connections.items()):
        holder = Holder(name, name, end.addresses)
        key = cluster.server.datasets._key(dataset)
        with pytest.raises(MrcoreError, match="cannot send"):
            part_sender.send_part([holder], dataset, key, 0, bytes(tmp_path / "a"))
    assert sum(len(cluster.stored(number)) for number in range(3)) == 1


@pytest.mark.slow
def test_a_reader_gets_an_error_if_no_copy_is_intact(put, cluster, say, tmp_path, monkeypatch):
    monkeypatch.setattr(dataset_finder, "MISSING_PARTS_WAIT_S", 0.0)
    (path,) = put(1)
    number = int(path.parts[-4].removeprefix("machine-"))
    cluster.stop_worker(number)
    path.write_bytes(b"other bytes")
    Path(f"{path}{os.fsdecode(SUMS)}").unlink()
    cluster.workers[number] = cluster.start_worker(number)
    wait_for(lambda: any("the copy of part 0" in note for note in cluster.notes))
    assert "no worker has an intact copy of 1 of its parts" in say("get", "logs", tmp_path / "back")[2]
