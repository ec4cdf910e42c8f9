"""Records a coordinator's Raft group, and the state directory id of each peer that it has seen.

A group is founded once all its coordinators have connected with empty logs. Its id is derived from the ids of their
state directories, so all compute the same one. No coordinator votes before that, because some could otherwise elect a
leader while the others already have a log. A coordinator that is added later must use ``--join``.
"""

from __future__ import annotations

import hashlib
import os

import msgspec

from mrcore.distributed.raft.group_changes import name_in_log
from mrcore.storage.filesystem.files import sync_directory, writing
from mrcore.storage.filesystem.sealed import read_sealed, write_sealed

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

_FILE = b"coordinators"


class _Known(msgspec.Struct, array_like=True):
    state: str  # the id of this coordinator's state directory
    name: str = ""  # this coordinator's name in the log
    group: str = ""  # the group's id; empty until it has founded or joined one
    states: dict[str, str] = {}  # the peers' state directory ids, by coordinator number


class KnownPeers:
    """The known peers, which are kept in a file with a checksum.

    Args:
        folder: the state directory.
        number: this coordinator's number.
        joins: whether it was started with ``--join``. This is ignored once it belongs to a group.
    """

    def __init__(self, folder: bytes, number: str, *, joins: bool) -> None:
        self._path = os.path.join(folder, _FILE)
        data = read_sealed(self._path)
        self._known = _Known(os.urandom(8).hex()) if data is None else msgspec.msgpack.decode(data, type=_Known)
        if not self._known.group:
            self._known.name = name_in_log(number, self._known.state, joins=joins)
        self.number = number
        self._peer_groups: dict[str, str] = {}  # the group id that each peer reported, by number
        self._save()

    def _save(self) -> None:
        write_sealed(self._path, msgspec.msgpack.encode(self._known))

    @property
    def state(self) -> str:
        """The random id of this coordinator's state directory."""
        return self._known.state

    @property
    def name(self) -> str:
        """This coordinator's name in the log."""
        return self._known.name

    @property
    def group(self) -> str:
        """The group's id, or empty if this coordinator has not founded or joined one yet."""
        return self._known.group

    @property
    def joins(self) -> bool:
        """Whether this coordinator joined an existing group, instead of being a founding member."""
        return self.name != self.number

    def check_peer(self, number: str, state: str, name: str, group: str) -> str:
        """Checks and records a peer's identity. Returns the reason to reject it, or "" if it is accepted.

        Args:
            number: the peer's number.
            state: the id of its state directory.
            name: its name in the log.
            group: the id of its group, or empty.
        """
        saved = self._known
        is_joining = name == name_in_log(number, state, joins=True)
        if saved.group and group not in ("", saved.group):
            return "the peer belongs to another Raft group: check --state of both coordinators"
        is_same = saved.states.get(number) == state
        is_new_member = number not in saved.states and group == saved.group  # it already knows the group's id
        if not (is_same or is_joining or is_new_member) and (saved.group or number in saved.states):
            remedy = "start it with its original directory, or with --join if it is new or that directory is lost"
            return f"the peer may have forgotten a vote, because its state directory has changed: {remedy}"
        self._peer_groups[number] = group
        if not is_same or (self.joins and group and not saved.group):
            saved.states[number] = state
            saved.group = saved.group or (group if self.joins else "")
            self._save()
        return ""

    def try_bootstrap(self, numbers: Sequence[str]) -> str:
        """Founds the group once all coordinators have been seen. Returns why voting must wait, or else ""."""
        saved = self._known
        if saved.group or self.joins:
            return ""
        if missing := [number for number in numbers if number not in {self.number: "", **saved.states}]:
            return f"bootstrap needs all coordinators: waiting for {', '.join(missing)}"
        name = self._name_of(saved.states)
        if any(group not in ("", name) for group in self._peer_groups.values()):
            return "the other coordinators have a log already: start this one with --join"
        saved.group = name
        self._save()
        return ""

    def _name_of(self, states: dict[str, str]) -> str:
        """Returns the group id: a hash of the numbers and state directory ids of all founders."""
        founders = sorted({**states, self.number: self._known.state}.items())
        return hashlib.sha256(msgspec.msgpack.encode(founders)).hexdigest()[:16]


def belongs_to_group(folder: bytes) -> bool:
    """Whether the coordinator of a state directory has founded or joined a group, and so may have voted."""
    data = read_sealed(os.path.join(folder, _FILE))
    return data is not None and bool(msgspec.msgpack.decode(data, type=_Known).group)


def forget_group(folder: bytes) -> None:
    """Deletes a state directory's record of its group and peers, so that it gets a new id."""
    with writing(folder):
        os.unlink(os.path.join(folder, _FILE))
        sync_directory(folder)
