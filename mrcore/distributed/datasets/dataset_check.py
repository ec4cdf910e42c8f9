"""Verifies every replica of a dataset on its worker, and waits for corrupt ones to be repaired.

A worker verifies each block's checksum when it is asked to count a byte value, so a count request checks a replica
without transferring it. The worker reports corruption to the coordinator, which repairs the replica from the others.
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
from mrcore.transfer.remote_reader import CONNECTION_ERRORS, DataConnection
from mrcore.wire.dataset_messages import DatasetFound, FindDataset, Holder, list_name
from mrcore.wire.fetch_messages import Kind

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from mrcore.distributed.driver.driver_job import Cluster

ANSWER_S = 30.0
REPAIR_S = AWAY_S + 30.0
"""How long repairs may make no progress. A coordinator that has just started orders none for a while."""
_REPAIR_BYTES_PER_S = 10 << 20  # the slowest repair rate that the timeout allows for
_RANGE_BYTES = 64 << 20  # per request; small enough for a slow disk to read before the connection times out
_WORKERS_AT_ONCE = 64
_PAUSE_S_MAX = 5.0
_FIRST_NOTE_S = 5.0

State = Literal["intact", "damaged", "unreachable"]
Replicas = dict[Holder, State]


class Finding(NamedTuple):
    """A part that was corrupt, unreachable or under-replicated when it was checked.

    Attributes:
        damaged_on, unreachable_on: the hosts with a corrupt or unreachable replica, before any repair.
        intact: the number of hosts that have an intact replica now.
        is_repaired: whether the part was corrupt and is now intact on enough hosts.
    """

    part: str
    damaged_on: list[str]
    unreachable_on: list[str]
    intact: int
    is_repaired: bool


class CheckedDataset(NamedTuple):
    """The result of checking a dataset.

    Attributes:
        replicas: the total number of replicas that were verified.
    """

    name: str
    parts: int
    replicas: int
    findings: list[Finding]


def check_dataset(cluster: Cluster, name: str, wanted_replicas: int) -> CheckedDataset:
    """Verifies all replicas of a dataset, waits for repairs, and returns the problems found.

    Args:
        wanted_replicas: the number of hosts that should hold each part.

    Raises:
        InputError: there is no such dataset.
    """
    dataset = _find(cluster, name)
    before = _verify(dataset, range(len(dataset.parts)))
    faulty = [
        number
        for number, replicas in before.items()
        if _intact_hosts(replicas) < wanted_replicas or set(replicas.values()) != {"intact"}
    ]
    after = _await_repairs(cluster, name, dataset, {number: before[number] for number in faulty})
    findings = []
    for number in faulty:
        damaged_on = _hosts_with(before[number], "damaged")
        intact = _intact_hosts(after[number])
        is_repaired = bool(damaged_on) and intact >= wanted_replicas
        unreachable_on = _hosts_with(before[number], "unreachable")
        findings.append(Finding(dataset.parts[number].name, damaged_on, unreachable_on, intact, is_repaired))
    verified = sum(state != "unreachable" for replicas in before.values() for state in replicas.values())
    return CheckedDataset(name, len(dataset.parts), verified, findings)


def _find(cluster: Cluster, name: str) -> DatasetFound:
    """Asks the coordinator for a dataset's parts and their holders. Raises InputError if it does not exist."""
    dataset = ask(cluster, FindDataset(name), DatasetFound, ANSWER_S)
    if dataset.error:
        raise InputError(dataset.error)
    return dataset


def _await_repairs(
    cluster: Cluster, name: str, dataset: DatasetFound, parts: dict[int, Replicas]
) -> dict[int, Replicas]:
    """Waits until the corrupt replicas of some parts are repaired or repairs stall. Returns their latest states."""
    latest = dict(parts)
    goals = {}  # by part, the number of intact hosts that a full repair would give
    for number, replicas in parts.items():
        reachable = [holder for holder, state in replicas.items() if state != "unreachable"]
        if "damaged" in replicas.values() and len(reachable) > 1:  # even if all are corrupt, they may repair each other
            goals[number] = len({holder.host for holder in reachable})
    largest = max([dataset.parts[number].size_bytes for number in goals], default=0)
    timeout_s = REPAIR_S + largest / _REPAIR_BYTES_PER_S
    deadline = time.monotonic() + timeout_s
    pause_s = 0.25
    next_note = time.monotonic() + _FIRST_NOTE_S
    while goals and time.monotonic() < deadline:
        if time.monotonic() > next_note:
            note(f"dataset {name}: waiting for repairs: {len(goals):,} of {len(dataset.parts):,} parts")
            next_note += timeout_s
        time.sleep(pause_s)
        pause_s = min(_PAUSE_S_MAX, 2 * pause_s)
        current = _find(cluster, name)
        if current.dataset != dataset.dataset:
            raise InputError(f"dataset {name} was replaced during its check: check it again")
        latest |= _verify(current, goals)
        for number in [number for number, goal in goals.items() if _intact_hosts(latest[number]) >= goal]:
            del goals[number]
            deadline = time.monotonic() + timeout_s
    return latest


def _verify(dataset: DatasetFound, numbers: Iterable[int]) -> dict[int, Replicas]:
    """Returns the state of every replica of the given parts. Workers are checked in parallel, part by part."""
    parts: dict[int, Replicas] = {number: {} for number in numbers}
    parts_by_holder: dict[Holder, list[int]] = {}
    for number in parts:
        for holder_index in dataset.places[number]:
            parts_by_holder.setdefault(dataset.holders[holder_index], []).append(number)
    threads = ThreadPoolExecutor(_WORKERS_AT_ONCE)
    try:
        answers = list(
            threads.map(lambda holder: _verify_on(holder, dataset, parts_by_holder[holder]), parts_by_holder)
        )
    finally:
        threads.shutdown(wait=False, cancel_futures=True)
    for holder, states in zip(parts_by_holder, answers, strict=True):
        for number in parts_by_holder[holder]:
            parts[number][holder] = states.get(number, "unreachable")
    return parts


def _verify_on(holder: Holder, dataset: DatasetFound, numbers: Sequence[int]) -> dict[int, State]:
    """Returns the states of a worker's replicas by part number, omitting those for which it did not respond."""
    states: dict[int, State] = {}
    for address in holder.addresses * 2:  # a connection may break once
        if len(states) == len(numbers):
            break
        with (
            contextlib.suppress(*CONNECTION_ERRORS),
            contextlib.closing(DataConnection(address, list_name(dataset.dataset), dataset.key)) as connection,
        ):
            for number in numbers[len(states) :]:
                states[number] = _state_of(connection, number, dataset.parts[number].size_bytes)
    return states


def _state_of(connection: DataConnection, number: int, size: int) -> State:
    """Makes a worker read and verify its replica of a part, by asking it to count the zero bytes."""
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
    return sorted({holder.host for holder, replica_state in replicas.items() if replica_state == state})


def _intact_hosts(replicas: Replicas) -> int:
    return len(_hosts_with(replicas, "intact"))
