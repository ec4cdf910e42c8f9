"""Runs a Raft node on an event loop, providing the clock, disk writes and sends.

Writes run on a separate thread (:mod:`mrcore.net.write_thread`).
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
    """The callbacks through which a Raft node acts."""

    def send(self, to: str, message: Message) -> None:
        """Sends a message, or drops it."""
        ...

    def commit(self, action: Commit) -> None:
        """Applies committed entries."""
        ...

    def restore(self, action: Restore) -> None:
        """Installs a snapshot in place of entries that have been compacted away."""
        ...

    def change_role(self, action: ReportRole) -> None:
        """Called when this node's role or the leader changes."""
        ...

    def fail(self, error: Exception) -> None:
        """Called when a disk write has failed. The node stops."""
        ...


class RaftRunner:
    """Executes the actions of a Raft node. Used only on the event loop thread.

    Args:
        loop: the event loop.
        me: this node's name.
        disk: the node's durable state. This object takes ownership of it.
        config: the group's settings.
        owner: sends messages and applies committed entries.

    Attributes:
        node: the protocol state, exposed for inspection.
        has_begun: whether :meth:`begin` has been called.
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

    # ---- calls from the owner -------------------------------------------------------------------------

    def begin(self) -> None:
        """Lets the node take part in the group. Until then it ignores messages and sends none."""
        self.has_begun = True

    def receive(self, sender: str, message: Message) -> None:
        """Handles a message from another node."""
        if self.has_begun:
            self._execute_actions(self.node.receive(sender, message, time.monotonic_ns()))

    def suspect(self, name: str) -> None:
        """Notifies the node that a peer has probably died."""
        self._execute_actions(self.node.suspect(name, time.monotonic_ns()))

    def step_down(self) -> None:
        """Lets another node become the leader."""
        self._execute_actions(self.node.step_down(time.monotonic_ns()))

    def propose(self, data: Sequence[bytes]) -> int:
        """Appends entries, and returns the index of the last one, or 0 if this node is not the leader."""
        first, actions = self.node.propose(data, time.monotonic_ns())
        self._execute_actions(actions)
        return first and first + len(data) - 1

    def change(self, here: Mapping[str, str]) -> None:
        """Proposes the next membership change towards the connected coordinators, if one is needed.

        See :mod:`mrcore.distributed.raft.group_changes`.
        """
        if (group := next_group(self.node.log.group, here)) is not None:
            with contextlib.suppress(UsageError):  # the node cannot accept this change yet
                self._execute_actions(self.node.change(group, time.monotonic_ns())[1])

    def read(self, on_done: Callable[[int], None]) -> None:
        """Confirms leadership, and calls back with the current commit index, or with 0 if another node leads."""
        number = next(self._numbers)
        self._reads[number] = on_done
        self._execute_actions(self.node.read(number, time.monotonic_ns()))

    def compact(self, index: int, data: bytes) -> None:
        """Replaces the entries up to ``index`` with a snapshot."""
        self._execute_actions(self.node.compact(index, data, time.monotonic_ns()))

    def close(self) -> None:
        """Stops the node after finishing its pending writes."""
        self._loop.remove(self)
        self._writes.stop(wait=True)
        if not self._has_failed:
            self._disk.close()

    # ---- the node's actions ----------------------------------------------------------------------------

    def _execute_actions(self, actions: Sequence[Action]) -> None:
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
        """Reports to the node that its disk writes up to ``last`` are durable, or stops it if they failed."""
        if error is not None:
            self._fail(error)
            return
        self._execute_actions(self.node.written(last.number, time.monotonic_ns()))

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
        """Fires the node's timers if they are due."""
        if self.has_begun and now_ns >= self.node.due_ns:
            self._execute_actions(self.node.pass_time(now_ns))

    def leave(self, error: BaseException | None) -> None:
        """Stops the writer thread when the event loop ends."""
        self._writes.stop(wait=False)
