"""A coordinator that has lost its log, or the end of it, does not vote as the one it was."""

import os
import re
import shutil
from pathlib import Path

import pytest
from msgspec.structs import replace

from mrcore.cli.cluster.cluster import _lines
from mrcore.distributed.driver.driver_job import Cluster
from mrcore.distributed.driver.driver_link import link_to_leader
from mrcore.distributed.driver.question import ask
from mrcore.distributed.raft import raft_coordinator
from mrcore.errors import CorruptionError, UsageError
from mrcore.wire.view_messages import AskView, View
from tests.distributed.raft.test_group import run_job
from tests.distributed.small_cluster import wait_for


@pytest.mark.slow
@pytest.mark.parametrize("how", ["the folder is gone", "the file is gone", "it is damaged"])
def test_a_coordinator_without_its_log_is_refused_until_it_joins_as_a_new_voter(group, how):
    number = next(number for number in group.seats if number != group.leader)
    wait_for(lambda: group.seats[number].runner.has_begun)
    group.stop_seat(number)
    folder = Path(os.fsdecode(group.path(number, b"raft")))
    if how == "it is damaged":
        (folder / "journal").write_bytes(bytes(200))
        with pytest.raises(CorruptionError, match=r"corrupt journal: .*: remove .*raft, and start .* with --join"):
            group.start_seat(number)
    if how == "the file is gone":
        (folder / "journal").unlink()
    else:
        shutil.rmtree(folder)
    for _ in range(2):  # a refusal changes nothing
        with pytest.raises(UsageError, match=r"log is missing: .*--join"):
            group.start_seat(number)
    name = group.start_seat(number, joins=True).links.me
    assert name.startswith(f"{number}.")
    wait_for(lambda: name in group.seats[group.leader].runner.node.log.group.voters)


@pytest.mark.parametrize("how", ["restored", pytest.param("cut", marks=pytest.mark.slow)])
def test_a_follower_that_has_lost_acknowledged_entries_is_refused_until_it_joins(group, tmp_path, monkeypatch, how):
    leader = group.seats[group.leader]
    # Only this leader can prove the loss, so a busy machine must not depose it.
    monkeypatch.setattr(raft_coordinator, "CONFIG", replace(raft_coordinator.CONFIG, election_ns=10**12))
    for seat in group.seats.values():
        seat.runner.node.config = raft_coordinator.CONFIG
    number = next(number for number, seat in group.seats.items() if seat is not leader)
    folder = Path(os.fsdecode(group.path(number, b"raft")))
    wait_for(lambda: leader.runner.node.behind().get(str(number)) == 0)
    group.stop_seat(number)
    old_journal = (folder / "journal").read_bytes()
    group.start_seat(number)
    run_job(group, tmp_path / "job")
    wait_for(lambda: leader.runner.node.behind().get(str(number)) == 0)
    group.stop_seat(number)
    journal = (folder / "journal").read_bytes()
    (folder / "journal").write_bytes(old_journal if how == "restored" else journal[: len(journal) // 2])
    seat = group.start_seat(number)
    wait_for(lambda: not seat.is_alive)
    remedy = "remove raft/ from its state directory, and start it with --join"
    assert any(f"coordinator {number} (" in note and note.endswith(remedy) for note in group.notes)
    view = ask(Cluster(link_to_leader(group.addresses, group.tokens), None), AskView(), View, 300)
    shown = "\n".join(_lines(view))
    assert re.search(f"{group.addresses[number - 1]} +refused\n", shown)
    assert re.search(f"is refused: its log ends at entry [0-9]+, although .*: {remedy}\n", shown)

    group.stop_seat(number)
    with pytest.raises(CorruptionError, match=r"the leader has refused .*: remove .*raft, and .*--join"):
        group.start_seat(number)
    shutil.rmtree(folder)
    group.start_seat(number, joins=True)
    group.await_all_voting()
    assert not leader.runner.node.refused()
    group.stop_seat(next(other for other, seat in group.seats.items() if seat is not leader and other != number))
    run_job(group, tmp_path / "with the new member")
