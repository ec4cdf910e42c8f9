"""Drives a node of a group on an event loop: it gives the node the time, writes what it wants written, and sends.

A thread writes (:mod:`mrcore.net.write_thread`).
"""

from __future__ import annotations

import contextlib
import itertools
import random
import time
from typing import Protocol

from mrcore.cluster.raft.actions import Commit, EndRead, ReportRole, Restore, Send, Write
from mrcore.cluster.raft.node import RaftNode
from mrcore.distributed.raft.group_changes import next_group
from mrcore.errors import UsageError
from mrcore.net.write_thread import WriteThread

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from mrcore.cluster.raft.actions import Action
    from mrcore.cluster.raft.config import RaftConfig
    from mrcore.cluster.raft.messages import Message
    from mrcore.distributed.raft.raft_disk import RaftDisk
    from mrcore.net.event_loop import EventLoop


class RunnerOwner(Protocol):
    """Hears what a node does."""

    def send(self, to: str, message: Message) -> None:
        """Sends a message, or drops it."""
        ...

    def commit(self, action: Commit) -> None:
        """Takes entries that are final."""
        ...

    def restore(self, action: Restore) -> None:
        """Takes what entries have come to that will not come."""
        ...

    def change_role(self, action: ReportRole) -> None:
        """Hears who leads."""
        ...

    def fail(self, error: Exception) -> None:
        """Hears that the disk has failed. The node does nothing more."""
        ...


class RaftRunner:
    """See the module. All calls are made on the thread of the loop.

    Args:
        loop: has the thread.
        me: the name of this node.
        disk: what it knows; it belongs to this object from now on.
        config: of the group.
        owner: see there.

    Attributes:
        node: for those who want to look at it.
        has_begun: see :meth:`begin`.
    """

    def __init__(self, loop: EventLoop, me: str, disk: RaftDisk, config: RaftConfig, owner: RunnerOwner) -> None:
        self._loop = loop
        self._disk = disk
        self._owner = owner
        self.node = RaftNode(me, disk.state, random.Random(), time.monotonic_ns(), config)
        self._reads: dict[int, Callable[[int], None]] = {}
        self._numbers = itertools.count(1)
        self._has_failed = False
        self.has_begun = False
        self._writes = WriteThread[Write](loop, disk.write, self._written, name="mrcore-disk", stop_on_error=True)
        loop.soon(lambda: loop.add(self))

    # ---- what the owner wants -------------------------------------------------------------------------

    def begin(self) -> None:
        """Lets the node vote. Before that it neither hears nor says anything."""
        self.has_begun = True

    def receive(self, sender: str, message: Message) -> None:
        """Takes a message of another node."""
        if self.has_begun:
            self._do(self.node.receive(sender, message, time.monotonic_ns()))

    def suspect(self, name: str) -> None:
        """Hears that another node has probably died."""
        self._do(self.node.suspect(name, time.monotonic_ns()))

    def propose(self, data: Sequence[bytes]) -> int:
        """Appends entries; returns the index of the last one. 0: another node leads."""
        first, actions = self.node.propose(data, time.monotonic_ns())
        self._do(actions)
        return first and first + len(data) - 1

    def change(self, here: Mapping[str, str]) -> None:
        """Takes the next step towards a group of those who are here.

        See :mod:`mrcore.distributed.raft.group_changes`.
        """
        if (group := next_group(self.node.log.group, here)) is not None:
            with contextlib.suppress(UsageError):  # it is too early
                self._do(self.node.change(group, time.monotonic_ns())[1])

    def read(self, told: Callable[[int], None]) -> None:
        """Calls ``told`` with the index up to which entries were final now; with 0 if another node leads."""
        number = next(self._numbers)
        self._reads[number] = told
        self._do(self.node.read(number, time.monotonic_ns()))

    def compact(self, index: int, data: bytes) -> None:
        """Replaces the entries up to one by what they have come to."""
        self._do(self.node.compact(index, data, time.monotonic_ns()))

    def close(self) -> None:
        """Ends the node. What it wanted written is written."""
        self._loop.remove(self)
        self._writes.stop(wait=True)
        if not self._has_failed:
            self._disk.close()

    # ---- what the node wants ----------------------------------------------------------------------------

    def _do(self, actions: Sequence[Action]) -> None:
        if self._has_failed:
            return
        for action in actions:
            match action:
                case Write():
                    self._writes.write(action)
                case Send(to=to, message=message):
                    self._owner.send(to, message)
                case Commit():
                    self._owner.commit(action)
                case Restore():
                    self._owner.restore(action)
                case ReportRole():
                    self._owner.change_role(action)
                case EndRead(number=number, index=index):
                    self._reads.pop(number)(index)

    def _written(self, last: Write, error: Exception | None) -> None:
        if error is not None:
            self._fail(error)
            return
        self._do(self.node.written(last.number, time.monotonic_ns()))

    def _fail(self, error: Exception) -> None:
        self._has_failed = True
        self._owner.fail(error)

    # ---- on the loop: see mrcore.net.event_loop.LoopClient -----------------------------------

    @property
    def timeout_s(self) -> float | None:
        """Seconds until the node has something to do."""
        is_idle = self._has_failed or not self.has_begun
        return None if is_idle else max(0.0, (self.node.due_ns - time.monotonic_ns()) / 1e9)

    def work(self, now_ns: int) -> None:
        """Lets time pass."""
        if self.has_begun and now_ns >= self.node.due_ns:
            self._do(self.node.pass_time(now_ns))

    def leave(self, error: BaseException | None) -> None:
        """Ends the thread that writes."""
        self._writes.stop(wait=False)
