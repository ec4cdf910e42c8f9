"""Stories of the simulated cluster: they end well, are the same each time, and reach every kind of fault.

Run as a program it prints what two processes must agree on: ``test_cluster.py SEED...``.
"""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

import mrcore
from mrcore.scheduler import actions
from mrcore.scheduler.records import AttemptCommitted, JobAdmitted, LifeBegan
from mrcore.testing.checkers.ends_in_time import EndsInTime
from mrcore.testing.stories.scenario import draw_scenario
from mrcore.testing.stories.story import SimulationObserver, play
from mrcore.testing.world.faults import CALM
from mrcore.testing.world.trace import Trace

SEEDS = range(20)


class Listener(SimulationObserver):
    """Remembers what it hears."""

    def __init__(self) -> None:
        self.records = []
        self.done = []
        self.started = []
        self.ended = []
        self.lives = 0
        self.stories = []
        self.recovered = []
        self.slots_exceeded = 0

    def on_record_durable(self, record):
        self.records.append(record)

    def on_recovered(self, recovery, scheduler):
        self.recovered.append(len(self.records))

    def on_action(self, action, now_ns):
        self.done.append(action)

    def on_started(self, coordinator):
        self.lives += 1

    def on_attempt_started(self, process, run):
        self.started.append(run.name)
        self.slots_exceeded += len(process.runs) > process.plan.slots

    def on_attempt_ended(self, process, run):
        self.ended.append(run.name)

    def on_end(self, story):
        self.stories.append(story)


@pytest.fixture(scope="module")
def stories():
    told = []
    for seed in SEEDS:
        listener = Listener()
        told.append((play(seed, [listener, EndsInTime()]), listener))
    return told


@pytest.mark.slow
def test_every_job_ends(stories):  # EndsInTime has compared the outcomes with those that are allowed
    for story, _ in stories:
        assert story.is_over, story.trace.text()


@pytest.mark.slow
def test_outputs_of_jobs_that_succeeded_are_those_of_the_oracle(stories):
    succeeded = 0
    for story, _ in stories:
        for plan in story.scenario.jobs:
            if story.outcomes[plan.name] == "succeeded":
                succeeded += 1
                finals = {(spec.stage, spec.task) for stage in plan.tasks for spec in stage if spec.is_final}
                assert story.published(plan.name) == {key: plan.outputs[key] for key in finals}, story.seed
    assert succeeded > len(SEEDS) // 2


def test_witnesses_receive_every_record_of_a_simulation(stories):
    for story, heard in stories:
        assert heard.stories == [story]
        assert heard.records == story.cluster.node.history
        assert [record.life for record in heard.records if isinstance(record, LifeBegan)] == list(
            range(1, 1 + sum(isinstance(record, LifeBegan) for record in heard.records))
        )
        admitted = {record.job for record in heard.records if isinstance(record, JobAdmitted)}
        refused = {plan.name for plan in story.scenario.jobs if plan.reads and plan.name not in admitted}
        assert admitted | refused == set(story.outcomes) and {story.outcomes[job] for job in refused} <= {"failed"}
        assert heard.lives and heard.lives <= story.coverage["coordinator.start"]
        assert heard.slots_exceeded == 0
        assert set(heard.ended) <= set(heard.started)
    assert any(isinstance(action, actions.PublishOutput) for _, heard in stories for action in heard.done)
    assert any(isinstance(record, AttemptCommitted) for _, heard in stories for record in heard.records)


def test_a_scenario_without_faults_is_played_without_any():
    drawn = map(draw_scenario, range(1000))
    seed = next(scenario.seed for scenario in drawn if not scenario.crashes and scenario.faults == CALM)
    story = play(seed)
    assert story.coverage["coordinator.start"] == 1 and story.coverage["coordinator.recovered"] == 0


def test_a_trace_may_be_written_whole():
    pieces: list[str] = []
    story = play(3, trace=Trace(None, pieces.append))
    story.trace.flush()
    assert "".join(pieces) == story.trace.text() and len(story.trace) > 100


@pytest.mark.slow
def test_a_seed_gives_the_same_simulation_in_every_process():
    told_by = []
    for hash_seed in ("0", "4242"):
        environment = {**os.environ, "PYTHONHASHSEED": hash_seed, "PYTHONPATH": str(Path(mrcore.__file__).parents[1])}
        done = subprocess.run(
            [sys.executable, "-P", __file__, "1", "2"], env=environment, capture_output=True, text=True, check=True
        )
        told_by.append(done.stdout)
    assert told_by[0].count("coordinator.start\n") == 2 and told_by[0] == told_by[1]


def told(seed: int) -> str:
    """Digest, number of lines and counts of a story."""
    story = play(seed)
    return f"{seed} {story.ended_ns} {story.trace.digest()} {len(story.trace)}\n{story.coverage.table()}"


if __name__ == "__main__":
    print("".join(told(int(seed)) for seed in sys.argv[1:]), end="")
