"""Has every replica of a dataset verified by its worker, and waits for the repair of damaged ones.

A worker verifies the blocks in which it counts a byte, so a count checks a replica without sending it. The worker
reports damage to the coordinator, which has the replica repaired from the others.
"""

from __future__ import annotations

import contextlib
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Literal, NamedTuple

from mrcore.base.notes import note
from mrcore.distributed.datasets.part_upkeep import AWAY_S
from mrcore.distributed.driver.question import ask
from mrcore.errors import InputError
from mrcore.transfer.remote_reader import CUT, DataConnection
from mrcore.wire.dataset_messages import DatasetFound, FindDataset, Holder, list_name
from mrcore.wire.fetch_messages import Kind

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from mrcore.distributed.driver.driver_job import Cluster

ANSWER_S = 30.0
REPAIR_S = AWAY_S + 30.0
"""How long repairs may make no progress. A coordinator that has just started orders none for a while."""
_REPAIR_BYTES_PER_S = 10 << 20  # at least
_RANGE_BYTES = 64 << 20  # of one request, which a slow disk reads before the connection counts as silent
_WORKERS_AT_ONCE = 64
_PAUSE_S_MAX = 5.0
_TELL_S = 5.0

State = Literal["intact", "damaged", "unreachable"]
Replicas = dict[Holder, State]


class Finding(NamedTuple):
    """A part that is not as it should be, or was not.

    Attributes:
        damaged_on, unreachable_on: the hosts of such replicas, before any repair.
        intact: on how many hosts it is intact now.
        is_repaired: it is intact on enough hosts again.
    """

    part: str
    damaged_on: list[str]
    unreachable_on: list[str]
    intact: int
    is_repaired: bool


class CheckedDataset(NamedTuple):
    """What a check has found.

    Attributes:
        replicas: of all parts together, as many as were verified.
    """

    name: str
    parts: int
    replicas: int
    findings: list[Finding]


def check_dataset(cluster: Cluster, name: str, wanted_replicas: int) -> CheckedDataset:
    """See the module.

    Args:
        wanted_replicas: on how many hosts each part should be.

    Raises:
        InputError: there is no such dataset.
    """
    found = _find(cluster, name)
    before = _verify(found, range(len(found.parts)))
    faulty = [
        number
        for number, replicas in before.items()
        if _intact_hosts(replicas) < wanted_replicas or set(replicas.values()) != {"intact"}
    ]
    after = _await_repairs(cluster, name, found, {number: before[number] for number in faulty})
    findings = []
    for number in faulty:
        damaged_on = _hosts_with(before[number], "damaged")
        intact = _intact_hosts(after[number])
        is_repaired = bool(damaged_on) and intact >= wanted_replicas
        unreachable_on = _hosts_with(before[number], "unreachable")
        findings.append(Finding(found.parts[number].name, damaged_on, unreachable_on, intact, is_repaired))
    verified = sum(state != "unreachable" for replicas in before.values() for state in replicas.values())
    return CheckedDataset(name, len(found.parts), verified, findings)


def _find(cluster: Cluster, name: str) -> DatasetFound:
    found = ask(cluster, FindDataset(name), DatasetFound, ANSWER_S)
    if found.error:
        raise InputError(found.error)
    return found


def _await_repairs(cluster: Cluster, name: str, found: DatasetFound, parts: dict[int, Replicas]) -> dict[int, Replicas]:
    """Returns the replicas of some parts when their damaged ones are repaired, or repairs make no more progress."""
    latest = dict(parts)
    goals = {}  # by part, on how many hosts it can be intact
    for number, replicas in parts.items():
        reached = [holder for holder, state in replicas.items() if state != "unreachable"]
        if "damaged" in replicas.values() and len(reached) > 1:  # replicas that are all damaged may mend each other
            goals[number] = len({holder.host for holder in reached})
    largest = max([found.parts[number].size_bytes for number in goals], default=0)
    patience_s = REPAIR_S + largest / _REPAIR_BYTES_PER_S
    give_up = time.monotonic() + patience_s
    pause_s = 0.25
    tell_at = time.monotonic() + _TELL_S
    while goals and time.monotonic() < give_up:
        if time.monotonic() > tell_at:
            note(f"dataset {name}: waiting for repairs: {len(goals):,} of {len(found.parts):,} parts")
            tell_at += patience_s
        time.sleep(pause_s)
        pause_s = min(_PAUSE_S_MAX, 2 * pause_s)
        now = _find(cluster, name)
        if now.dataset != found.dataset:
            raise InputError(f"dataset {name} was replaced during its check: check it again")
        latest |= _verify(now, goals)
        for number in [number for number, goal in goals.items() if _intact_hosts(latest[number]) >= goal]:
            del goals[number]
            give_up = time.monotonic() + patience_s
    return latest


def _verify(found: DatasetFound, numbers: Iterable[int]) -> dict[int, Replicas]:
    """Returns the state of each replica of some parts. All workers read at the same time, each one part at a time."""
    parts: dict[int, Replicas] = {number: {} for number in numbers}
    held: dict[Holder, list[int]] = {}
    for number in parts:
        for place in found.places[number]:
            held.setdefault(found.holders[place], []).append(number)
    threads = ThreadPoolExecutor(_WORKERS_AT_ONCE)
    try:
        answers = list(threads.map(lambda holder: _verify_on(holder, found, held[holder]), held))
    finally:
        threads.shutdown(wait=False, cancel_futures=True)
    for holder, states in zip(held, answers, strict=True):
        for number in held[holder]:
            parts[number][holder] = states.get(number, "unreachable")
    return parts


def _verify_on(holder: Holder, found: DatasetFound, numbers: Sequence[int]) -> dict[int, State]:
    """Returns the states of a worker's replicas, as far as it answers."""
    states: dict[int, State] = {}
    for address in holder.addresses * 2:  # a connection may break once
        if len(states) == len(numbers):
            break
        with (
            contextlib.suppress(*CUT),
            contextlib.closing(DataConnection(address, list_name(found.dataset), found.key)) as connection,
        ):
            for number in numbers[len(states) :]:
                states[number] = _state_of(connection, number, found.parts[number].size_bytes)
    return states


def _state_of(connection: DataConnection, number: int, size: int) -> State:
    offset = 0
    while offset < max(1, size):
        answer = connection.ask(0, number, offset, _RANGE_BYTES)
        if answer.kind is Kind.BUSY:
            time.sleep(min(_PAUSE_S_MAX, answer.value / 1000))
        elif answer.kind is Kind.COUNT:
            offset += _RANGE_BYTES
        else:
            return "damaged"
    return "intact"


def _hosts_with(replicas: Replicas, state: State) -> list[str]:
    return sorted({holder.host for holder, found in replicas.items() if found == state})


def _intact_hosts(replicas: Replicas) -> int:
    return len(_hosts_with(replicas, "intact"))
