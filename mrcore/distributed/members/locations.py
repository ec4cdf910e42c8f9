"""Publishes the locations of task outputs in the ring, so that readers find them while the coordinator is down.

While the coordinator is up, it gives readers the locations, and nothing is published. A worker that loses the
coordinator publishes all its outputs, and then each new one. Unlike the coordinator, the ring need not know which
attempt was committed, because all attempts of a task write the same bytes. Each entry covers ``BLOCK`` tasks.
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

BLOCK = 64  # tasks per entry
OPEN_MAX = 8  # concurrent lookups; each costs several workers a few milliseconds
PAUSES_S = (0.5, 8.0)  # the initial and maximum backoff between lookups of the same entry


class Locations:
    """Publishes this worker's outputs in the ring, and finds those of others. Used only on the event loop thread.

    Args:
        node: this worker's membership node.
        me: this worker's identity.
    """

    def __init__(self, node: MemberNode, me: Self) -> None:
        self._node = node
        self._me = me
        self._own = OwnEntries(node, me.name)
        self._backoffs: dict[str, tuple[float, float]] = {}  # by entry, the next lookup time and the backoff after it
        self._lookups_in_flight = 0

    def add(self, file: HeldFile) -> None:
        """Records that this worker has an output. Ignores files without an attempt's name, such as listed parts."""
        with contextlib.suppress(ValueError):
            output = parse_attempt(file.name)
            value = self._me.name, output.attempt, file.size_bytes, file.check, ",".join(self._me.addresses)
            self._own.put(entry_of(output.job, output.stage, output.task), output.task, value)

    def drop(self, name: str) -> None:
        """Records that this worker no longer has an output."""
        with contextlib.suppress(ValueError):
            output = parse_attempt(name)
            entry = entry_of(output.job, output.stage, output.task)
            value = self._own.get(entry, output.task)
            if value is not None and value[1] == output.attempt:  # otherwise the value is another attempt's output
                self._own.drop(entry, output.task)

    def forget(self, step: str) -> None:
        """Stops publishing the outputs of a step that is no longer read."""
        self._own.forget(f"{step}.")

    def publish_due(self, *, has_coordinator: bool) -> None:
        """Publishes due entries if the coordinator is unreachable. It may be called several times a second."""
        self._own.publish_due(is_wanted=not has_coordinator)
        if has_coordinator:
            self._backoffs.clear()

    def find(self, job: str, stage: int, tasks: Iterable[int], then: Callable[[list[InputFile]], None]) -> None:
        """Looks up the outputs of tasks, a few entries at a time, and calls ``then`` with each batch found.

        It may be called repeatedly: an entry without results is retried with exponential backoff.
        """
        now = time.monotonic()
        entries = dict[str, list[int]]()
        for task in tasks:
            entries.setdefault(entry_of(job, stage, task), []).append(task)
        for entry, entry_tasks in entries.items():
            due, pause_s = self._backoffs.get(entry, (0.0, PAUSES_S[0]))
            if now < due or self._lookups_in_flight >= OPEN_MAX:
                continue
            self._backoffs[entry] = now + pause_s, min(PAUSES_S[1], 2 * pause_s)
            self._lookups_in_flight += 1

            def on_read(result: EndRead, entry_tasks: list[int] = entry_tasks, entry: str = entry) -> None:
                self._lookups_in_flight -= 1
                if result.state is not None and (files := _outputs_in_entry(result.state, job, stage, entry_tasks)):
                    self._backoffs.pop(entry, None)
                    then(files)

            self._node.ring.read(_place_of(entry), on_read)


def entry_of(job: str, stage: int, task: int) -> str:
    """Returns the key of the hash ring entry that records where a task's output is. ``BLOCK`` tasks share an entry."""
    return task_name(job, stage, task // BLOCK * BLOCK)


def entry_for(key: str) -> str:
    """Returns the key of the ring entry for an output name. Any other key is returned unchanged."""
    try:
        output = parse_task(key)
    except ValueError:
        return key
    return entry_of(output.job, output.stage, output.task)


def _place_of(entry: str) -> int:
    return place_of(entry.encode())


def _outputs_in_entry(state: bytes, job: str, stage: int, tasks: Iterable[int]) -> list[InputFile]:
    """Returns the locations that an encoded entry has for the given tasks' outputs. Malformed values are skipped."""
    try:
        holders: dict[Any, Any] = decode_entry(state)[0].value()
    except MrcoreError:
        return []
    files = []
    for task in tasks:
        by_attempt: dict[int, list[tuple[Any, ...]]] = {}
        for value in sorted(holders.get(task, ()), key=repr):
            # A value is (worker, attempt, size, checksum, addresses).
            if isinstance(value, tuple) and len(value) == 5:
                by_attempt.setdefault(value[1], []).append(value)
        # Any one attempt will do, because all write the same bytes.
        for attempt, replicas in list(by_attempt.items())[:1]:
            addresses = [str(replica[4]).split(",") for replica in replicas[: 1 + COPIES_MAX]]
            file = (
                str(AttemptId(job, stage, task, attempt)),
                replicas[0][2],
                replicas[0][3],
                addresses[0],
                addresses[1:],
            )
            with contextlib.suppress(msgspec.ValidationError):
                files.append(msgspec.convert(file, InputFile))
    return files
