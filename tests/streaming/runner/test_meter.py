"""Where the time of a stream goes."""

import itertools
import time
import types

import pytest

import mrcore as mr
from mrcore.streaming.epochs.events import OperatorCounts
from mrcore.streaming.runner import meter as meter_module
from mrcore.streaming.runner.meter import Meter, Totals, operators_of
from mrcore.streaming.worker import stopwatch
from mrcore.streaming.worker.stopwatch import IDLE, SOURCE, STAGES, Spent, Stopwatch


def spent(**ns):
    return Spent(tuple(ns.get(name, 0) for name in STAGES), 10, 100)


def test_a_stage_that_has_not_ended_counts_too(monkeypatch):
    monkeypatch.setattr(stopwatch, "perf_counter_ns", itertools.count(0, 5).__next__)
    watch = Stopwatch(SOURCE)
    watch.switch_to(IDLE)
    assert watch.read().ns == spent(source=5, idle=5).ns


def test_backpressure_is_the_longest_downstream_time_of_an_operator_in_any_worker():
    old = Totals(0.0, (Spent(),) * 3, 0)
    now = Totals(2.0, (spent(sink=9, idle=1), spent(source=1, operator=3, blocked=6), spent(source=2, idle=8)), 4)
    loads = {one.name: (one.busy, one.backpressure) for one in operators_of(now.processes_since(old))}
    assert (loads["source"], loads["operator"], loads["sink"]) == ((0.2, 0.9), (0.3, 0.6), (0.9, 0.6))
    assert now.rates_since(old) == (15, 150, 2)


@pytest.mark.parametrize("epoch_s", [1, 10, 60])
def test_the_rates_of_operators_are_steady_however_long_epochs_are_and_fall_to_zero(monkeypatch, epoch_s):
    second = 0
    monkeypatch.setattr(meter_module, "time", types.SimpleNamespace(monotonic=lambda: second, time=time.time))
    meter = Meter(2)
    rates = []
    for second in range(1, 201):
        for worker in range(2) if second <= 180 else ():
            meter.add_worker_time(worker, spent())
            if second % epoch_s == 0:
                meter.add_operator_counts(worker, [OperatorCounts("join", 10 * epoch_s, epoch_s, None)])
        rates.append(meter.operator_rates(meter.totals(0)).get("join"))
        meter.sample(0, None)
    assert set(rates[60:180]) == {(20, 2)}
    assert rates[-1] == (0, 0)


def test_time_in_a_row_function_is_attributed_to_its_operator(tmp_path):
    def slow(row):
        time.sleep(0.1)
        return True

    (tmp_path / "in.csv").write_text("s,user\n1,ann\n12,bob\n")
    rows = mr.read_csv(tmp_path / "in.csv", types={"s": int, "user": str}, follow=True)
    counts = rows.where(slow).with_time("s", unit="s").window(mr.Tumbling("10s")).group_by("user").agg(n=mr.count())
    handle = mr.submit([counts.write_csv(tmp_path / "out", run=False)], state=tmp_path / "state")
    handle.drain()
    totals = handle._loop.meter.totals(0)
    assert (totals.rows, totals.size) == (2, 20)
    assert totals.spent[0].ns[STAGES.index("operator")] >= 2e8  # a sleep is never shorter


def test_input_read_in_an_unfinished_epoch_does_not_count_as_lag(tmp_path):
    (tmp_path / "in.csv").write_text("s,user\n1,ann\n2,b")
    rows = mr.read_csv(tmp_path / "in.csv", types={"s": int, "user": str}, follow=True).with_time("s", unit="s")
    counts = rows.window(mr.Tumbling("1d")).group_by("user").agg(n=mr.count())
    handle = mr.submit([counts.write_csv(tmp_path / "out", run=False)], state=tmp_path / "state", snapshot="1h")
    try:
        handle.cut()
        with open(tmp_path / "in.csv", "a") as file:
            file.write("ob\n3,a")
        while ((status := handle.describe()).rows_in, status.lag_bytes) != (2, len("3,a")):
            time.sleep(0.01)  # the test's time limit ends that
    finally:
        handle.stop()


def test_workers_in_processes_of_their_own_say_where_their_time_goes(tmp_path):
    (tmp_path / "in.csv").write_text("s,user\n1,ann\n12,bob\n")
    rows = mr.read_csv(tmp_path / "in.csv", types={"s": int, "user": str}, follow=True).with_time("s", unit="s")
    counts = rows.window(mr.Tumbling("10s")).group_by("user").agg(n=mr.count())
    handle = mr.submit([counts.write_csv(tmp_path / "out", run=False)], mr.Local(2), state=tmp_path / "state")
    handle.cut()  # a worker tells of the end of one epoch at the end of the next
    handle.drain()
    status = handle.describe()
    assert (status.rows_in, status.bytes_in) == (2, 20)
    waits = "exchange", "blocked"
    assert all(one.ns[STAGES.index(name)] for one in handle._loop.meter.totals(0).spent[1:] for name in waits)
