"""Files are kept on workers under a name, and come back as they were."""

import json
import os
import shutil
from pathlib import Path

import pytest
from each import some

from mrcore.distributed.datasets import dataset_catalog, dataset_writer, part_store, part_upkeep
from mrcore.distributed.datasets.dataset_finder import find_parts
from mrcore.distributed.datasets.dataset_writer import DatasetWriter, PartSource
from mrcore.distributed.driver.cluster_place import cluster_at
from mrcore.errors import DiskFullError
from mrcore.plan.options import ClusterPlace
from mrcore.storage.outputs.checked_parts import SUMS
from tests.distributed.small_cluster import wait_for

CONTENTS = {"a.txt": b"one two\n" * 100_000, "sub/b.txt": b"", "sub/c.bin": os.urandom(300_000)}


def write(folder):
    for name, data in CONTENTS.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(data)
    return folder


def cluster_of(cluster, folder):
    """Returns how a driver reaches it."""
    return cluster_at(ClusterPlace(cluster.server.addresses[0], str(folder / "token")))


def test_a_dataset_comes_back_as_it_was_put(cluster, tmp_path, say):
    status, out, err = say("put", "logs", write(tmp_path / "logs"), "--replicas", "2")
    size = sum(map(len, CONTENTS.values()))
    assert (status, out, err) == (0, f"cluster:logs: 3 parts, {size:,} bytes\n", "")
    assert len([path for number in range(3) for path in cluster.stored(number)]) == 6
    _, out, _ = say("ls")
    assert out.splitlines()[1].split()[:6] == ["logs", "3", f"{size:,}", "2", "of", "2"]
    (seen,) = json.loads(say("ls", "--json")[1])["datasets"]
    assert (seen["name"], seen["parts"], seen["size_bytes"], seen["least"]) == ("logs", 3, size, 2)
    found = json.loads(say("ls", "cluster:logs", "--json")[1])
    assert found["name"] == "logs"
    assert {part["name"]: part["size_bytes"] for part in found["parts"]} == {n: len(c) for n, c in CONTENTS.items()}
    assert say("get", "logs", tmp_path / "back")[0] == 0
    assert {name: (tmp_path / "back" / name).read_bytes() for name in CONTENTS} == CONTENTS
    assert say("put", "logs", tmp_path / "logs")[0] == 4
    assert say("rm", "logs")[1] == "dataset logs: removed\n"
    assert say("ls")[1] == "no dataset\n"
    wait_for(lambda: not any(os.listdir(cluster.folder + b"/machine-%d/datasets" % number) for number in range(3)))


def test_a_dataset_name_belongs_to_its_first_claimant(cluster, tmp_path, say):
    (tmp_path / "a").write_text("a")
    with DatasetWriter(cluster_of(cluster, tmp_path), "logs", 1, print) as first:
        status, _, err = say("put", "logs", tmp_path / "a")
        assert status == 4
        (line,) = err.splitlines()
        assert "dataset logs" in line and "or wait" in line
        first.write([PartSource("a", bytes(tmp_path / "a"))])
    status, _, err = say("put", "logs", tmp_path / "a")
    assert (status, "dataset exists: logs" in err) == (4, True)


def test_a_flipped_bit_is_never_read_and_the_copy_is_made_anew(cluster, tmp_path, say, monkeypatch):
    monkeypatch.setattr(part_upkeep, "AWAY_S", 0.5)  # after a start, nothing is copied for so long
    write(tmp_path / "logs")
    say("put", "logs", tmp_path / "logs", "--replicas", 3)
    (found,) = find_parts(cluster_of(cluster, tmp_path), b"logs/a.txt")
    first = int(found.file.hosts[0].removeprefix("host"))  # whom readers ask first
    path = next(path for path in cluster.stored(first) if os.path.getsize(path) > 500_000)
    with open(path, "r+b") as file:
        file.seek(300_000)
        file.write(b"\xff")
    assert say("get", "logs", tmp_path / "back")[0] == 0
    assert (tmp_path / "back" / "a.txt").read_bytes() == CONTENTS["a.txt"]
    wait_for(lambda: os.path.exists(path + SUMS) and Path(os.fsdecode(path)).read_bytes() == CONTENTS["a.txt"])


@pytest.mark.slow
@pytest.mark.parametrize("is_restarted", some([False, True], 1))
def test_parts_of_a_lost_host_are_copied_and_go_when_it_is_back(cluster, tmp_path, say, monkeypatch, is_restarted):
    monkeypatch.setattr(part_upkeep, "AWAY_S", 1.0)
    (tmp_path / "a").write_bytes(bytes(1_000_000))
    say("put", "logs", tmp_path / "a", "--replicas", 2)

    def holders():
        return [number for number in range(3) if cluster.stored(number)]

    lost, other = holders()
    cluster.stop_worker(lost)
    if is_restarted:
        cluster.restart_server()
    wait_for(lambda: len(holders()) == 3)
    (third,) = set(range(3)) - {lost, other}
    assert Path(os.fsdecode(cluster.stored(third)[0])).read_bytes() == bytes(1_000_000)
    wait_for(lambda: "2 of 2" in say("ls")[1])
    cluster.workers[lost] = cluster.start_worker(lost)
    wait_for(lambda: len(holders()) == 2)
    assert "2 of 2" in say("ls")[1]


@pytest.mark.slow
def test_a_part_that_a_worker_has_lost_while_it_was_away_is_copied(cluster, tmp_path, say, monkeypatch):
    monkeypatch.setattr(part_upkeep, "AWAY_S", 3.0)
    monkeypatch.setattr(dataset_catalog, "LISTED_S", 1.0)
    (tmp_path / "a").write_bytes(b"a")
    say("put", "logs", tmp_path / "a", "--replicas", 3)
    cluster.stop_worker(1)
    shutil.rmtree(tmp_path / "machine-1" / "datasets")
    cluster.workers[1] = cluster.start_worker(1)
    wait_for(lambda: cluster.stored(1))


@pytest.mark.slow
def test_a_driver_receives_the_reason_for_missing_copies(cluster, tmp_path, say, monkeypatch):
    monkeypatch.setattr(dataset_catalog, "ANSWER_S", 0.3)
    monkeypatch.setattr(dataset_writer, "STUCK_S", 0.5)
    begin = part_store.PartStore.begin

    def _begin(store, dataset, part, name):
        if name == "copy":
            raise DiskFullError("no space left: free some")
        return begin(store, dataset, part, name)

    monkeypatch.setattr(part_store.PartStore, "begin", _begin)
    (tmp_path / "a").write_bytes(b"a")
    status, _, err = say("put", "logs", tmp_path / "a", "--replicas", 2)
    assert status == 1 and "cannot replicate 1 parts" in err and "no space left" in err
    assert say("ls")[1] == "no dataset\n"
    assert say("put", "logs", tmp_path / "a")[0] == 0


def test_a_dataset_cannot_be_stored_without_workers(cluster, tmp_path, say, monkeypatch):
    monkeypatch.setattr(dataset_writer, "WORKERS_S", 0.1)
    for number in range(3):
        cluster.stop_worker(number)
    cluster.workers.clear()
    (tmp_path / "a").write_bytes(b"a")
    assert "no worker is available" in say("put", "logs", tmp_path / "a")[2]


@pytest.mark.slow
def test_there_are_no_more_copies_than_hosts_and_one_line_says_so(cluster, tmp_path, say, monkeypatch):
    monkeypatch.setattr(part_upkeep, "SETTLED_S", 0.0)  # all workers have registered
    (tmp_path / "a").write_bytes(b"a")
    status, out, err = say("put", "logs", tmp_path / "a", "--replicas", 4)
    assert (status, out) == (0, "cluster:logs: 1 part, 1 bytes\n")
    (line,) = err.splitlines()
    assert "dataset logs" in line and "3 hosts" in line and "under-replicated" in line
    assert "3 of 4" in say("ls")[1]


@pytest.mark.slow
def test_a_written_dataset_outlives_workers_and_the_coordinator(cluster, tmp_path, say):
    write(tmp_path / "logs")
    say("put", "logs", tmp_path / "logs", "--replicas", 2)
    say("put", "old", tmp_path / "logs", "--replicas", 3)
    before = [cluster.stored(number) for number in range(3)]
    (tmp_path / "machine-0" / "datasets" / ("0a" * 16)).mkdir()
    (tmp_path / "machine-0" / "datasets" / ("0a" * 16) / "3.x.new").write_text("unfinished")
    cluster.stop_worker(0)
    cluster.restart_server()
    cluster.await_workers(2)
    say("rm", "old")
    cluster.workers[0] = cluster.start_worker(0)
    cluster.await_workers(3)
    assert say("get", "logs", tmp_path / "back")[0] == 0
    assert {name: (tmp_path / "back" / name).read_bytes() for name in CONTENTS} == CONTENTS
    # What was removed while a worker was away goes when that is back.
    wait_for(lambda: sum(len(cluster.stored(number)) for number in range(3)) == 6)
    assert all(set(cluster.stored(number)) <= set(before[number]) for number in range(3))
