"""How long the loop may sleep while a local job runs."""

from types import SimpleNamespace

import pytest

from mrcore.executors.local import job


@pytest.mark.parametrize(
    ("due_s", "is_over", "timeout_s"), [(0.0625, False, 0.0625), (-1, False, 0.001), (-1, True, 0.25)]
)
def test_a_job_wakes_when_its_record_is_due_and_never_spins(monkeypatch, due_s, is_over, timeout_s):
    monkeypatch.setattr(job, "time", SimpleNamespace(monotonic=lambda: 8.0, monotonic_ns=lambda: 0))
    monkeypatch.setattr(job, "TICK_S", 0.25)
    coordinator = SimpleNamespace(scheduler=SimpleNamespace(next_retry_delay_s=lambda now_ns, most_s: most_s))
    running = SimpleNamespace(_is_over=is_over, _next_tick=8.0 + due_s, coordinator=coordinator)
    assert job.LocalJob.timeout_s.fget(running) == timeout_s
