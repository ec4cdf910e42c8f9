"""Bootstraps the log of a Raft group, either empty or from the journal of a standalone coordinator.

A log is bootstrapped only once. A coordinator that has lost its log must not start again under its old name: it could
vote twice in a term, or for a leader that lacks committed entries. The same holds if it has lost only the end of its
log, which only the leader of that time can tell. So its refusal is recorded next to the log.

A Raft group can start for the first time only when all its members are up. If a majority were enough, two members with
empty disks could start a fresh log and override the existing log of the third.

A follower that has lost only the end of its log is refused, although the leader could send it the missing entries. It
may have forgotten a vote as well, and catching up would hide that its disk cannot be trusted.
"""

from __future__ import annotations

import contextlib
import os

from mrcore.cluster.raft.entries import Group as Voters
from mrcore.cluster.raft.log import Snapshot
from mrcore.distributed.coordinator.state_folder import RAFT, ensure_state_subdirectory, load_or_create_secret
from mrcore.distributed.raft.known_peers import belongs_to_group, forget_group
from mrcore.distributed.raft.raft_disk import RaftDisk
from mrcore.distributed.raft.replica import encode_image
from mrcore.errors import CorruptionError, MrcoreError, UsageError, shown
from mrcore.executors.coordinator.file_log import FileLog
from mrcore.scheduler.ledger import encode_ledger
from mrcore.storage.filesystem.files import sync_directory, writing
from mrcore.storage.filesystem.sealed import read_sealed, write_sealed
from mrcore.storage.journals.disk import RealDisk
from mrcore.storage.journals.journal_file import CORRUPT

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.distributed.raft.peer_links import Group

_JOURNAL = b"journal"
_OLD = b"journal-before-raft"
_REFUSAL = b"refused"


def open_disk(state: bytes, group: Group) -> RaftDisk:
    """Opens the Raft log in a state directory, bootstrapping it if there is none.

    Raises:
        UsageError: it is not safe to bootstrap a log in this directory.
        MrcoreError: the log cannot be opened.
    """
    log_directory = os.path.join(state, RAFT)
    # Check before creating the directory. If a refused start left it behind, the standalone coordinator could no longer
    # start.
    if not os.path.isdir(log_directory):
        _check_can_bootstrap(state, group)
    elif (problem := read_sealed(os.path.join(log_directory, _REFUSAL))) is not None:
        raise _refusal_error(state, group, problem.decode())
    try:
        disk = RaftDisk(
            RealDisk(ensure_state_subdirectory(state, RAFT)),
            int.from_bytes(os.urandom(8)),
            lambda: _first_snapshot(state, group),
        )
    except CorruptionError as error:
        if not str(error).startswith(CORRUPT):
            raise
        raise CorruptionError(f"{error}: remove {shown(log_directory)}, and {_lost_log_advice(group)}") from error
    _archive_standalone_journal(state)
    return disk


def record_refusal(state: bytes, group: Group, problem: str) -> CorruptionError:
    """Records that the leader has refused this log, so that it is not opened again. Returns the error to report."""
    with contextlib.suppress(MrcoreError):  # the coordinator stops anyway, and this leader would refuse it again
        write_sealed(os.path.join(state, RAFT, _REFUSAL), problem.encode())
    return _refusal_error(state, group, problem)


def _refusal_error(state: bytes, group: Group, problem: str) -> CorruptionError:
    remedy = f"remove {shown(os.path.join(state, RAFT))}, and {_lost_log_advice(group)}"
    return CorruptionError(f"the leader has refused this coordinator: {problem}: {remedy}")


def _lost_log_advice(group: Group) -> str:
    if len(group.names) == 1:
        return "start with an empty --state: no other coordinator has the log"
    return "start this coordinator with --join: it then joins as a new voter, and gets the log from the others"


def _check_can_bootstrap(state: bytes, group: Group) -> None:
    """Raises UsageError if it is not safe to bootstrap a new log in a state directory."""
    if belongs_to_group(state) and not (group.joins and len(group.names) > 1):
        raise UsageError(f"the Raft log is missing: {shown(os.path.join(state, RAFT))}: {_lost_log_advice(group)}")
    if os.path.isdir(os.path.join(state, _JOURNAL)) and (group.joins or len(group.names) > 1):
        raise UsageError(
            f"{shown(state)} has the log of a single coordinator: start this coordinator with only its own address "
            "in --peers, and add the others with --join; or name another directory with --state"
        )


def _first_snapshot(state: bytes, group: Group) -> Snapshot:
    """Returns the initial snapshot of a new Raft log: empty, or converted from a standalone journal.

    Founding members start empty. A coordinator with existing state must therefore found the group alone, and the others
    receive that state when they join.

    Args:
        state: the state directory.
        group: the founding members.

    Raises:
        UsageError: the directory has lost its Raft log, or has a standalone journal while there are other founders.
        MrcoreError: the standalone journal cannot be read.
    """
    _check_can_bootstrap(state, group)
    if belongs_to_group(state):
        forget_group(state)
    voters = Voters(tuple(sorted(group.names)))
    if not os.path.isdir(os.path.join(state, _JOURNAL)):
        return Snapshot(0, 0, voters, b"")
    log = FileLog(RealDisk(ensure_state_subdirectory(state, _JOURNAL)), int.from_bytes(os.urandom(8)))
    image = encode_image(0, load_or_create_secret(state), encode_ledger(log.ledger))
    log.close()
    return Snapshot(1, 0, voters, image)  # index 1, so that a member with an empty log is sent the snapshot


def _archive_standalone_journal(state: bytes) -> None:
    """Renames a standalone coordinator's journal out of the way, once its contents are in the Raft log."""
    with writing(state):
        if os.path.isdir(os.path.join(state, _JOURNAL)):
            os.rename(os.path.join(state, _JOURNAL), os.path.join(state, _OLD))
            sync_directory(state)
