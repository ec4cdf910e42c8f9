"""A coordinator that has lost its log, and not the rest of its state directory, does not vote as the one it was."""

import os
import shutil
from pathlib import Path

import pytest

from mrcore.errors import CorruptionError, UsageError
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
