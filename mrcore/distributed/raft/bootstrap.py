"""Bootstraps the log of a group: empty, or with all that a coordinator knows that was alone.

It begins once. A coordinator that has lost its log must not begin again under its old name: it would vote twice, and
for a leader that lacks what was final.
"""

from __future__ import annotations

import os

from mrcore.cluster.raft.entries import Group as Voters
from mrcore.cluster.raft.log import Snapshot
from mrcore.distributed.coordinator.state_folder import RAFT, own_folder, own_secret
from mrcore.distributed.raft.known_peers import belongs_to_group, forget_group
from mrcore.distributed.raft.raft_disk import RaftDisk
from mrcore.distributed.raft.replica import encode_image
from mrcore.errors import CorruptionError, UsageError, shown
from mrcore.executors.coordinator.file_log import FileLog
from mrcore.scheduler.ledger import encode_ledger
from mrcore.storage.filesystem.files import sync_directory, writing
from mrcore.storage.journals.disk import RealDisk
from mrcore.storage.journals.journal_file import CORRUPT

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.distributed.raft.peer_links import Group

_JOURNAL = b"journal"
_OLD = b"journal-before-raft"


def open_disk(state: bytes, group: Group) -> RaftDisk:
    """Returns the log in a state directory; begins it if there is none.

    Raises:
        UsageError: it must not begin here.
        MrcoreError: it cannot be opened.
    """
    place = os.path.join(state, RAFT)
    if not os.path.isdir(place):  # who is refused leaves none: it would keep out the coordinator that was alone
        _check_beginning(state, group)
    try:
        disk = RaftDisk(
            RealDisk(own_folder(state, RAFT)), int.from_bytes(os.urandom(8)), lambda: _first_snapshot(state, group)
        )
    except CorruptionError as error:
        if not str(error).startswith(CORRUPT):
            raise
        raise CorruptionError(f"{error}: remove {shown(place)}, and {_how_to_go_on(group)}") from error
    _leave_old_log(state)
    return disk


def _how_to_go_on(group: Group) -> str:
    if len(group.names) == 1:
        return "start with an empty --state: no other coordinator has the log"
    return "start it with --join: it then joins as a new voter, and gets the log from the others"


def _check_beginning(state: bytes, group: Group) -> None:
    """Raises UsageError if a log must not begin in a state directory."""
    if belongs_to_group(state) and not (group.joins and len(group.names) > 1):
        raise UsageError(f"the log is missing: {shown(os.path.join(state, RAFT))}: {_how_to_go_on(group)}")
    if os.path.isdir(os.path.join(state, _JOURNAL)) and (group.joins or len(group.names) > 1):
        raise UsageError(
            f"{shown(state)} has the log of a single coordinator: start it with --peers that names only itself, and "
            "add the others with --join; or name another directory with --state"
        )


def _first_snapshot(state: bytes, group: Group) -> Snapshot:
    """Returns the snapshot with which the log of a group begins.

    The others of a group begin with nothing. So one that begins with something has to be the first one, and they get it
    when they join.

    Args:
        state: the state directory.
        group: who founds the group.

    Raises:
        UsageError: there was a log here, and it is lost; or that of a coordinator that was alone is here, and others
            found the group, too.
        MrcoreError: that log cannot be read.
    """
    _check_beginning(state, group)
    if belongs_to_group(state):
        forget_group(state)
    voters = Voters(tuple(sorted(group.names)))
    if not os.path.isdir(os.path.join(state, _JOURNAL)):
        return Snapshot(0, 0, voters, b"")
    log = FileLog(RealDisk(own_folder(state, _JOURNAL)), int.from_bytes(os.urandom(8)))
    image = encode_image(0, own_secret(state), encode_ledger(log.ledger))
    log.close()
    return Snapshot(1, 0, voters, image)  # who has nothing lacks it


def _leave_old_log(state: bytes) -> None:
    """Puts the log of a coordinator that was alone aside, when the group has it."""
    with writing(state):
        if os.path.isdir(os.path.join(state, _JOURNAL)):
            os.rename(os.path.join(state, _JOURNAL), os.path.join(state, _OLD))
            sync_directory(state)
