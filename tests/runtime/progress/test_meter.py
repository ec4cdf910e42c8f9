"""The estimate of the time that a job has left."""

import pytest

from mrcore.base.ids import AttemptId
from mrcore.executors.job_events import AttemptBegan, Consumed, Planned, StageBegan
from mrcore.runtime.progress import meter as meter_module


def test_the_estimate_leaves_out_kept_work_and_the_time_before_the_first_task(monkeypatch):
    now_s = 1000.0
    monkeypatch.setattr(meter_module.time, "monotonic", lambda: now_s)
    meter = meter_module.ProgressMeter()
    for event in Planned(1000, 1), StageBegan("map", "p0", 0, 10, done=6), Consumed(600, is_kept=True):
        meter.read(event)
    now_s += 50  # the kept files are verified
    assert (meter.now().share, meter.now().seconds_left) == (0.6, None)
    meter.read(AttemptBegan(AttemptId("p0", 0, 6, 0), "worker"))
    now_s += 10
    meter.read(Consumed(100))
    assert meter.now().seconds_left == pytest.approx(30)
