"""Why a job waits: the reason, and the worker that comes nearest to taking one of its tasks."""

import pytest

from mrcore.scheduler import events as of
from mrcore.scheduler.spec import StageSpec

MIB = 1 << 20
LARGE = StageSpec(1, memory_bytes=20 * MIB, cpu_milli=2000)
NEED = "mrcore 0.6.0, Python 3.11, x86_64"


@pytest.mark.parametrize(
    "workers, why",
    [
        ({}, "there is no worker"),
        (
            {"a": {"build": "mrcore 0.5.0, Python 3.11, x86_64"}, "b": {"build": "mrcore 0.6.0, Python 3.12, x86_64"}},
            f"no worker has its build, {NEED}: b has mrcore 0.6.0, Python 3.12, x86_64",
        ),
        ({"a": {}}, f"no worker has its build, {NEED}: a has none that it names"),
        (
            {"a": {"build": NEED, "memory_bytes": 10 * MIB}, "b": {"build": NEED, "memory_bytes": 12 * MIB}, "c": {}},
            "no worker has enough memory: a task needs 20 MiB, and b has 12",
        ),
        (
            {"a": {"build": NEED, "cpu_milli": 1500}, "b": {"build": NEED, "memory_bytes": 1}},
            "no worker has enough processors: a task needs 2, and a has 1.5",
        ),
        ({"a": {"build": NEED}, "b": {}}, ""),
    ],
    ids=["no worker", "other builds", "no build", "memory", "processors", "it runs"],
)
def test_the_nearest_miss_is_named(told, workers, why):
    for name, room in workers.items():
        told.worker(name, **room)
    told.submit(LARGE, build=NEED)
    assert told.scheduler.why_waiting("j") == why


def test_a_job_that_only_waits_for_a_slot_has_no_waiting_reason(told):
    told.worker("w")
    told.submit(StageSpec(2))
    assert told.scheduler.why_waiting("j") == told.scheduler.why_waiting("unknown") == ""


@pytest.mark.parametrize(
    "event, why",
    [
        (of.WorkerDrained("w", 1 << 32 | 1), "all workers that could take its tasks are about to leave, as w"),
        (
            of.WorkerEnded("w", 1 << 32 | 1, of.EndCause.BROKEN),
            "all workers that could take its tasks have lost their connection, as w",
        ),
        (of.WorkerEnded("w", 1 << 32 | 1, of.EndCause.GOODBYE), "there is no worker"),
    ],
)
def test_workers_that_are_away_are_named(told, event, why):
    told.worker("w")
    told.tell(event)
    told.submit(StageSpec(1))
    assert told.scheduler.why_waiting("j") == why


def test_avoided_workers_are_named(told_with):
    """The disk of one is full, and it is avoided as long as there is another."""
    told = told_with(tick_ns=10**9)
    told.worker("full", build="a", keeps_outputs=True)
    told.submit(StageSpec(1, memory_bytes=5), build="a", backoff_ns=0)
    told.worker("small", memory_bytes=1, build="a")
    told.fail(next(iter(told.running)), of.FailureClass.DISK_FULL)
    told.wait(1)
    why = "all workers that could take its tasks are avoided for a time, as full: attempts kept failing there"
    assert told.scheduler.why_waiting("j") == why
