"""Damage is found and repaired although no job reads the dataset: in the background, and by a command."""

import json
import os
from pathlib import Path

import pytest

from mrcore.distributed.datasets import part_agent, part_scrubber, part_upkeep
from tests.distributed.datasets.conftest import DATA, flip
from tests.distributed.small_cluster import wait_for

DAMAGES = {
    "a flipped bit": lambda path: flip(path, 1_400_000),
    "a cut": lambda path: os.truncate(path, 1000),
    "a deletion": os.unlink,
}


@pytest.fixture
def often(monkeypatch):
    monkeypatch.setattr(part_scrubber, "INTERVAL_S_MAX", 0.2)
    monkeypatch.setattr(part_agent, "HOUSEKEEPING_INTERVAL_S", 0.1)


def intact_replicas(cluster):
    count = 0
    for path in [path for number in range(3) for path in cluster.stored(number)]:
        try:
            count += Path(os.fsdecode(path)).read_bytes() == DATA
        except FileNotFoundError:
            continue
    return count


@pytest.mark.sampled(3)
@pytest.mark.parametrize("damage", DAMAGES)
def test_a_replica_is_repaired_in_the_background(often, put, cluster, damage):
    DAMAGES[damage](put(2)[0])
    wait_for(lambda: intact_replicas(cluster) == 2)
    assert any("a part of a dataset is damaged" in note for note in cluster.notes)


@pytest.mark.sampled(3)
@pytest.mark.parametrize("damage", DAMAGES)
def test_the_command_repairs_a_replica(put, cluster, say, damage):
    path = put(2)[0]
    assert say("check") == (0, "cluster:logs: 1 part, 2 replicas verified: all intact\n", "")
    DAMAGES[damage](path)
    status, out, _ = say("check", "cluster:logs")
    host = path.parts[-4].replace("machine-", "host")
    assert status == 0
    assert out.splitlines() == [
        f"cluster:logs/a: damaged on {host}: repaired",
        "cluster:logs: 1 part, 2 replicas verified: 1 repaired",
    ]
    assert intact_replicas(cluster) == 2


def test_the_command_fails_for_a_damaged_last_replica(put, say):
    (path,) = put(1)
    flip(path, 0)
    status, out, _ = say("check")
    assert status == 1
    assert "0 of 1 replicas are intact: write the dataset again" in out
    (finding,) = json.loads(say("check", "--json")[1])["datasets"][0]["findings"]
    assert (finding["part"], finding["intact"], finding["is_repaired"]) == ("a", 0, False)


def test_the_command_fails_while_a_holder_is_away(put, cluster, say, monkeypatch):
    path = put(3)[0]
    monkeypatch.setattr(part_upkeep, "AWAY_S", 600)
    number = int(path.parts[-4].removeprefix("machine-"))
    cluster.stop_worker(number)
    status, out, _ = say("check", "logs")
    cluster.workers[number] = cluster.start_worker(number)
    assert status == 1
    assert f"no answer from host{number}, 2 of 3 replicas are intact" in out


def test_the_command_refuses_an_unknown_name(cluster, say):
    assert say("check") == (0, "no dataset\n", "")
    status, _, error = say("check", "logs")
    assert status and "no dataset logs" in error


def test_a_worker_with_more_data_checks_it_less_often():
    intervals = [part_scrubber.default_interval_s(size) for size in (0, 1 << 30, 1 << 50)]
    assert intervals == [30, 4096, 7 * 86_400]
