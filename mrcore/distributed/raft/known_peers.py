"""The peers that a coordinator has met, with the state directory of each, and the group to which it belongs.

A group is founded when all its coordinators have met with empty logs. Its name is made of the names of their state
directories, so all of them find the same one. Before that nobody votes: some of them could elect a leader while the
others have a log already. Who comes later says that he joins.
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
    state: str  # the name of the own state directory
    name: str = ""  # of this coordinator in the log
    group: str = ""  # empty: it belongs to none yet
    states: dict[str, str] = {}  # of the others, by their numbers


class KnownPeers:
    """The known peers, which are kept in a sealed file.

    Args:
        folder: the state directory.
        number: of this coordinator.
        joins: whether it says that it joins a group. That counts until it belongs to one.
    """

    def __init__(self, folder: bytes, number: str, *, joins: bool) -> None:
        self._path = os.path.join(folder, _FILE)
        data = read_sealed(self._path)
        self._known = _Known(os.urandom(8).hex()) if data is None else msgspec.msgpack.decode(data, type=_Known)
        if not self._known.group:
            self._known.name = name_in_log(number, self._known.state, joins=joins)
        self.number = number
        self._told: dict[str, str] = {}  # to which groups the others belong, by their numbers
        self._keep()

    def _keep(self) -> None:
        write_sealed(self._path, msgspec.msgpack.encode(self._known))

    @property
    def state(self) -> str:
        """The name of the own state directory."""
        return self._known.state

    @property
    def name(self) -> str:
        """What this coordinator is called in the log."""
        return self._known.name

    @property
    def group(self) -> str:
        """The name of the group; empty: it is not founded yet, or this coordinator has not joined it."""
        return self._known.group

    @property
    def joins(self) -> bool:
        """Whether this coordinator is called like one that has joined."""
        return self.name != self.number

    def meet(self, number: str, state: str, name: str, group: str) -> str:
        """Meets another coordinator; returns why he must not be heard, or nothing.

        Args:
            number: of the other one.
            state: the name of his state directory.
            name: his name in the log.
            group: to which he belongs.
        """
        known = self._known
        is_joining = name == name_in_log(number, state, joins=True)
        if known.group and group not in ("", known.group):
            return "it belongs to another Raft group: check --state of both"
        is_same = known.states.get(number) == state
        is_new_member = number not in known.states and group == known.group  # he knows the name of the group
        if not (is_same or is_joining or is_new_member) and (known.group or number in known.states):
            how = "start it with its original directory, or with --join if it is new or that directory is lost"
            return f"it may have forgotten a vote, because its state directory has changed: {how}"
        self._told[number] = group
        if not is_same or (self.joins and group and not known.group):
            known.states[number] = state
            known.group = known.group or (group if self.joins else "")
            self._keep()
        return ""

    def found(self, numbers: Sequence[str]) -> str:
        """Founds the group if all have met; returns why that is not so, or nothing."""
        known = self._known
        if known.group or self.joins:
            return ""
        if missing := [number for number in numbers if number not in {self.number: "", **known.states}]:
            return f"bootstrap needs all coordinators: waiting for {', '.join(missing)}"
        name = self._name_of(known.states)
        if any(group not in ("", name) for group in self._told.values()):
            return "the others have a log already: start this one with --join"
        known.group = name
        self._keep()
        return ""

    def _name_of(self, states: dict[str, str]) -> str:
        founders = sorted({**states, self.number: self._known.state}.items())
        return hashlib.sha256(msgspec.msgpack.encode(founders)).hexdigest()[:16]


def belongs_to_group(folder: bytes) -> bool:
    """Whether the coordinator of a state directory has founded or joined a group, and so may have voted."""
    data = read_sealed(os.path.join(folder, _FILE))
    return data is not None and bool(msgspec.msgpack.decode(data, type=_Known).group)


def forget_group(folder: bytes) -> None:
    """Makes a state directory one that nobody has met. It gets another name."""
    with writing(folder):
        os.unlink(os.path.join(folder, _FILE))
        sync_directory(folder)
