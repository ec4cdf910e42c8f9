"""The smallest steps of a job with workers run in the driver."""

import os

import pytest

import mrcore as mr
from mrcore.executors.inline import Inline
from mrcore.executors.local.pool import worker_pool
from mrcore.plan.physical import sizing
from mrcore.runtime.stages import stage_steps

EXPECTED = [{"k": key, "total": sum(range(key, 100, 7))} for key in (1, 0, 6, 5, 4, 3, 2)]


@pytest.fixture
def totals(tmp_path, monkeypatch):
    monkeypatch.setattr(sizing, "_is_small", lambda *arguments: False)
    monkeypatch.setattr(stage_steps, "SMALL_STEP_SHARE_MIN", 0)
    monkeypatch.setattr(worker_pool(), "has_served_job", True)
    (tmp_path / "in.csv").write_text("k,v\n" + "".join(f"{value % 7},{value}\n" for value in range(100)))
    return mr.read_csv(tmp_path / "in.csv").group_by("k").agg(total=mr.sum("v")).sort("total", descending=True)


@pytest.fixture
def inline_steps(monkeypatch):
    steps = []
    run = Inline.run
    monkeypatch.setattr(Inline, "run", lambda self, step, watcher: steps.append(step) or run(self, step, watcher))
    return steps


def test_the_last_sort_runs_in_the_driver(totals, inline_steps):
    assert totals.collect() == EXPECTED
    assert inline_steps


def test_workers_run_jobs_that_resume_or_call_the_user_or_ask_for_them(totals, inline_steps, tmp_path):
    totals.write_csv(f"{tmp_path}/out/")
    assert totals.collect(executor=mr.Local(2)) == EXPECTED
    assert totals.map(lambda row: row).collect() == EXPECTED
    assert not inline_steps


@pytest.mark.parametrize("damaged_step", [0, 1], ids=["of a worker", "of the driver"])
def test_a_damaged_input_is_computed_again(totals, monkeypatch, damaged_step):
    run = Inline.run
    steps = []

    def run_after_damage(self, step, watcher):
        if len(steps) == damaged_step:
            with open(os.path.join(self._folder, step.tasks[0].spans[0].path), "r+b") as file:
                file.write(b"damage")
        steps.append(step)
        return run(self, step, watcher)

    monkeypatch.setattr(Inline, "run", run_after_damage)
    assert totals.collect() == EXPECTED
    assert len(steps) > 2
