"""Scenarios: the same from the same seed, of all kinds, and such that the jobs can be done."""

from __future__ import annotations

import collections

from mrcore.base.ids import FailureClass
from mrcore.executors.coordinator.wire_adapter import check_submission
from mrcore.testing.stories.computation import TASKS_MAX
from mrcore.testing.stories.scenario import draw_scenario, number_at, position_of, without_faults

SCENARIOS = [draw_scenario(seed) for seed in range(300)]


def test_a_seed_determines_its_scenario():
    assert draw_scenario(5) == SCENARIOS[5] != SCENARIOS[6]


def test_every_job_can_be_submitted_and_fits_into_some_worker():
    for scenario in SCENARIOS:
        memory_bytes = min(worker.memory_bytes for worker in scenario.workers)
        for job in scenario.jobs:
            check_submission(job.name, job.stages, job.options)
            assert max(stage.memory_bytes for stage in job.stages) <= memory_bytes
            assert max(stage.tasks for stage in job.stages) <= TASKS_MAX
            assert job.outcomes and set(job.outcomes) <= {"succeeded", "failed", "cancelled"}


def test_a_job_with_more_bad_records_than_may_ever_be_skipped_cannot_succeed():
    doomed = []
    for job in (job for scenario in SCENARIOS for job in scenario.jobs):
        treated = [job.options, *(options for _, options in job.again)]
        bad = sum(len(spec.bad) for stage in job.tasks for spec in stage)
        if bad > max(options.skip_bad_max for options in treated):
            doomed.append(job)
            assert "succeeded" not in job.outcomes
        if bad > min(options.skip_bad_max for options in treated):
            assert "failed" in job.outcomes
    assert len(doomed) > 10


def test_some_jobs_are_submitted_again_with_other_options():
    changed = [
        options for scenario in SCENARIOS for job in scenario.jobs for _, options in job.again if options != job.options
    ]
    for name in ("attempts_max", "backoff_ns", "skip_bad_max", "speculate", "weight", "timeout_ns"):
        assert len({getattr(options, name) for options in changed}) > 1, name


def test_every_kind_of_fault_is_in_some_scenario_and_in_others_not():
    kinds = (
        "slowness", "dies_ns", "dies_with_machine", "stalls_ns", "false_progress", "is_zombie", "fails", "hangs",
        "forgets", "reregisters_ns", "false_losses",
    )  # fmt: skip
    counts = collections.Counter(
        kind
        for scenario in SCENARIOS
        for kind in kinds
        if any(getattr(worker, kind) != getattr(without_faults(worker), kind) for worker in scenario.workers)
    )
    assert all(30 < counts[kind] < 270 for kind in kinds), counts
    crashes = {kind for scenario in SCENARIOS for _, kind in scenario.crashes}
    assert crashes == {"process", "machine", "power", "between"}
    failures = {failure for scenario in SCENARIOS for worker in scenario.workers for failure in worker.failures}
    assert failures == set(FailureClass)


def test_record_numbers_convert_to_positions_and_back():
    assert [number_at(position_of(number)) for number in range(20)] == list(range(20))
