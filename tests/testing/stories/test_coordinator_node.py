"""The coordinator's node: it crashes in every way and restarts, and nothing durable is lost on the way."""

from __future__ import annotations

import dataclasses

import pytest

from mrcore.scheduler.records import LifeBegan
from mrcore.testing.stories.scenario import draw_scenario, without_faults
from mrcore.testing.stories.story import SimulationObserver, play_scenario
from mrcore.testing.world.faults import CALM

S = 1_000_000_000


def bad_records(scenario):
    return [spec.bad for plan in scenario.jobs for stage in plan.tasks for spec in stage]


def calm_scenario(**changes):
    drawn = next(drawn for drawn in map(draw_scenario, range(100)) if not any(bad_records(drawn)))
    workers = tuple(without_faults(worker) for worker in drawn.workers)
    return dataclasses.replace(drawn, faults=CALM, workers=workers, crashes=(), shared_crashes_ns=(), **changes)


@pytest.mark.parametrize("kind", ["process", "machine", "power", "between"])
def test_the_coordinator_restarts_after_each_kind_of_crash(kind):
    scenario = calm_scenario()
    crashes = tuple((n * S, kind) for n in range(1, 12, 4))
    story = play_scenario(dataclasses.replace(scenario, crashes=crashes))
    assert story.is_over and story.coverage[f"coordinator.crash_{kind}"] > 0
    epochs = [record.life for record in story.cluster.node.history if isinstance(record, LifeBegan)]
    assert epochs == list(range(1, 1 + len(epochs))) and len(epochs) > 1


def test_a_simulation_without_faults_has_no_restarts_or_failures():
    story = play_scenario(calm_scenario())
    assert story.is_over and story.coverage["coordinator.start"] == 1
    kinds = ("die_process", "disconnected", "lease_lost", "refused", "disk_error", "fail_user_code")
    assert [story.coverage[f"worker.{kind}"] for kind in kinds if story.scenario.calm_ns > story.ended_ns] in (
        [],
        [0] * len(kinds),
    )


def test_a_journal_that_loses_records_is_detected():
    class Forgetful(SimulationObserver):
        def on_started(self, coordinator):
            self.cluster.node.history.append(LifeBegan(77))  # as if that had been durable

    with pytest.raises(AssertionError, match="records that were durable"):
        play_scenario(dataclasses.replace(calm_scenario(), crashes=((S, "process"),)), [Forgetful()])


def test_decisions_are_observed_before_they_are_executed():
    class Order(SimulationObserver):
        def __init__(self):
            self.decided = []

        def on_answered(self, event, decided, now_ns):
            self.decided += decided

        def on_action(self, action, now_ns):
            if type(action).__module__.startswith("mrcore.scheduler"):
                assert action in self.decided

    order = Order()
    assert play_scenario(calm_scenario(), [order]).is_over and order.decided
