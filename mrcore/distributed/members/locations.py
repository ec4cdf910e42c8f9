"""Where the outputs of tasks are, as workers say in the ring: so that readers find them while there is no coordinator.

As long as the coordinator runs, it tells readers all of that, and nothing is written. When a worker loses it, it writes
what it has, and then what is new. The coordinator knows which attempt of a task counts, and this directory need not:
all attempts of a task write the same bytes. An entry has the outputs of ``BLOCK`` tasks.
"""

from __future__ import annotations

import contextlib
import time
from typing import Any

import msgspec

from mrcore.base.ids import AttemptId, parse_attempt, parse_task, task_name
from mrcore.cluster.chord.identifiers import place_of
from mrcore.distributed.members.entries import decode_entry
from mrcore.distributed.members.own_entries import OwnEntries
from mrcore.errors import MrcoreError
from mrcore.wire.cluster_fields import COPIES_MAX, HeldFile, InputFile

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from mrcore.cluster.chord.actions import EndRead
    from mrcore.distributed.members.node import MemberNode, Self

BLOCK = 64  # tasks
OPEN_MAX = 8  # entries that are asked for at a time: an answer takes some milliseconds, of several workers
PAUSES_S = (0.5, 8.0)  # the first and the longest one between two questions for the same entry


class Locations:
    """See the module. All calls are made on the thread of the loop.

    Args:
        node: of this worker.
        me: who it is.
    """

    def __init__(self, node: MemberNode, me: Self) -> None:
        self._node = node
        self._me = me
        self._own = OwnEntries(node, me.name)
        self._asked: dict[str, tuple[float, float]] = {}  # by entry, when to ask again, and the pause after that
        self._open = 0  # questions

    def add(self, file: HeldFile) -> None:
        """Notes that this worker has an output. One that only lists others, or is one of these, is left out."""
        with contextlib.suppress(ValueError):
            output = parse_attempt(file.name)
            value = self._me.name, output.attempt, file.size_bytes, file.check, ",".join(self._me.addresses)
            self._own.put(entry_of(output.job, output.stage, output.task), output.task, value)

    def drop(self, name: str) -> None:
        """Notes that this worker does not have an output any more."""
        with contextlib.suppress(ValueError):
            output = parse_attempt(name)
            entry = entry_of(output.job, output.stage, output.task)
            value = self._own.get(entry, output.task)
            if value is not None and value[1] == output.attempt:  # else it has that of another attempt
                self._own.drop(entry, output.task)

    def forget(self, step: str) -> None:
        """Notes that nobody reads a step any more."""
        self._own.forget(f"{step}.")

    def look_after(self, *, has_coordinator: bool) -> None:
        """Writes what the ring has to hear. It may be called several times a second."""
        self._own.look_after(is_wanted=not has_coordinator)
        if has_coordinator:
            self._asked.clear()

    def find(self, job: str, stage: int, tasks: Iterable[int], then: Callable[[list[InputFile]], None]) -> None:
        """Looks for the outputs of some tasks, a few entries at a time, and calls ``then`` with what is found.

        It may be called again and again: an entry that had nothing is asked for again after a pause, which grows.
        """
        now = time.monotonic()
        entries = dict[str, list[int]]()
        for task in tasks:
            entries.setdefault(entry_of(job, stage, task), []).append(task)
        for entry, some in entries.items():
            due, pause_s = self._asked.get(entry, (0.0, PAUSES_S[0]))
            if now < due or self._open >= OPEN_MAX:
                continue
            self._asked[entry] = now + pause_s, min(PAUSES_S[1], 2 * pause_s)
            self._open += 1

            def tell(end: EndRead, some: list[int] = some, entry: str = entry) -> None:
                self._open -= 1
                if end.state is not None and (found := _files(end.state, job, stage, some)):
                    self._asked.pop(entry, None)
                    then(found)

            self._node.ring.read(_place_of(entry), tell)


def entry_of(job: str, stage: int, task: int) -> str:
    """Returns the key of the entry with the output of a task."""
    return task_name(job, stage, task // BLOCK * BLOCK)


def entry_for(key: str) -> str:
    """Returns the key of the entry that has something: of an output by its name, of anything else by the key itself."""
    try:
        output = parse_task(key)
    except ValueError:
        return key
    return entry_of(output.job, output.stage, output.task)


def _place_of(entry: str) -> int:
    return place_of(entry.encode())


def _files(state: bytes, job: str, stage: int, tasks: Iterable[int]) -> list[InputFile]:
    """Returns the outputs of tasks that an entry has. What makes no sense there is left out."""
    try:
        holders: dict[Any, Any] = decode_entry(state)[0].value()
    except MrcoreError:
        return []
    found = []
    for task in tasks:
        places: dict[int, list[tuple[Any, ...]]] = {}  # by attempt
        for value in sorted(holders.get(task, ()), key=repr):
            if isinstance(value, tuple) and len(value) == 5:
                places.setdefault(value[1], []).append(value)
        for attempt, some in list(places.items())[:1]:
            addresses = [str(one[4]).split(",") for one in some[: 1 + COPIES_MAX]]
            file = str(AttemptId(job, stage, task, attempt)), some[0][2], some[0][3], addresses[0], addresses[1:]
            with contextlib.suppress(msgspec.ValidationError):
                found.append(msgspec.convert(file, InputFile))
    return found
