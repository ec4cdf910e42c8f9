"""The columns of attempts answer as the objects of the commands do."""

import json
import os
import random

import pytest

from mrcore.service import attempt_queries
from mrcore.service.attempt_queries import attempts_of, find_rows, stage_of, timeline_of
from mrcore.service.attempt_table import AttemptTable
from mrcore.service.task_messages import AttemptFilter, Window
from mrcore.storage.job_history.history_reader import StoredJob
from mrcore.storage.job_history.history_replay import Replay

SECOND = 10**9


def record_of(folder, attempts, extra=b""):
    """Returns a record. Each attempt is its name, its worker, start and end in seconds, and more for its end."""
    events = [
        {"t": 0, "event": "phase", "name": name, "step": "p0", "stage": stage, "tasks": 1000}
        for stage, name in enumerate(("map", "reduce"))
    ]
    for name, worker, start, end, more in attempts:
        events.append({"t": int(start * SECOND), "event": "start", "attempt": name, "worker": worker})
        if end is not None:
            events.append({"t": int(end * SECOND), "event": "end", "attempt": name, "outcome": "committed"} | more)
    lines = [json.dumps(one) + "\n" for one in sorted(events, key=lambda one: one["t"])]
    (folder / "events.jsonl").write_bytes(extra + "".join(lines).encode())
    return StoredJob("x", os.fsencode(folder))


def table_of(record, now_s=None):
    table = AttemptTable(record)
    while table.read < 1:
        table.read_more()
    table.update_open_attempts(now_s)
    return table


@pytest.fixture
def crowded(tmp_path, monkeypatch):
    monkeypatch.setattr(attempt_queries, "PIECE_ROWS", 256)
    rng = random.Random(1)
    attempts = []
    for number in range(3000):
        start = rng.randrange(8000) / 8
        outcome = rng.choice(["committed"] * 8 + ["failed", "lost"])
        name = f"p0.{number % 2}.{number // 4}.{number // 2 % 2}"
        more = {"outcome": outcome, "bytes_in": number % 17}
        attempts.append((name, f"w{number % 5}", start, start + rng.randrange(1, 40) / 8, more))
    record = record_of(tmp_path, attempts)
    return table_of(record), Replay(record.events()).attempts


@pytest.mark.sampled(4)
@pytest.mark.parametrize(
    ("wanted", "fits", "key"),
    [
        ({}, lambda one: True, lambda one: 0),
        ({"sort": "-seconds", "phase": "reduce"}, lambda one: one.stage == 1, lambda one: -one.seconds),
        ({"sort": "-bytes_in", "worker": "w3"}, lambda one: one.worker == "w3", lambda one: -one.numbers["bytes_in"]),
        ({"state": "failed"}, lambda one: one.outcome == "failed", lambda one: 0),
        ({"task": "p0.1.7"}, lambda one: one.key.startswith("p0.1.7."), lambda one: 0),
        ({"worker": "nobody", "task": "p9"}, lambda one: False, lambda one: 0),
    ],
)
def test_pages_have_each_attempt_that_fits_once_and_in_order(crowded, wanted, fits, key):
    (table, attempts) = crowded
    found = []
    cursor = None
    expected = [one.key for one in sorted(filter(fits, attempts), key=key)]
    while not found or cursor is not None:
        rows, cursor, total = find_rows(table, AttemptFilter(limit=100, cursor=cursor, **wanted), tasks=False)
        found.append([one.attempt for one in attempts_of(table, rows)])
        assert total == len(expected)
    assert [name for page in found for name in page] == expected


def test_a_task_counts_once_however_many_attempts_it_has(crowded):
    table, attempts = crowded
    committed = {(one.stage, one.task) for one in attempts if one.outcome == "committed"}
    assert find_rows(table, AttemptFilter(), tasks=True)[2] == 1500
    assert find_rows(table, AttemptFilter(state="committed"), tasks=True)[2] == len(committed)
    assert sum([stage_of(table, stage).done for stage in table.stages]) == len(committed)


def test_a_crowded_window_has_counts_and_a_narrow_one_each_attempt(crowded):
    table, attempts = crowded
    whole = timeline_of(table, Window(0, 1024, 8))
    width = 128 * SECOND
    for lane, worker in enumerate(whole.lanes):
        its = [(one.start_ns // width, one.end_ns // width) for one in attempts if one.worker == worker]
        assert whole.cells[lane] == [sum([first <= column <= last for first, last in its]) for column in range(8)]
    assert (whole.total, len(whole.bars), {bar.state for bar in whole.bars}) == (3000, 500, {"failed", "lost"})
    narrow = timeline_of(table, Window(500, 510))
    inside = [one for one in attempts if one.start_ns <= 510 * SECOND and one.end_ns >= 500 * SECOND]
    assert narrow.cells == [] and [bar.task for bar in narrow.bars] == [one.key[:-2] for one in inside]


def test_a_slow_task_says_why(tmp_path):
    usual = [(f"p0.0.{task}.0", "quick", task, task + 1, {"bytes_in": 100}) for task in range(20)]
    slow = [("p0.0.20.0", "quick", 20, 29, {"bytes_in": 900}), ("p0.0.21.0", "quick", 30, 38, {"spills": 3})]
    tired = [(f"p0.0.{22 + task}.0", "tired", 0, 5, {"bytes_in": 100}) for task in range(3)]
    table = table_of(record_of(tmp_path, usual + slow + tired))
    found = attempts_of(table, find_rows(table, AttemptFilter(sort="-seconds", limit=6), tasks=True)[0])
    assert found[0].why_slow == ["9.0 times the median time", "it read 9.0 times the bytes of the median task"]
    assert "disk 3 times" in found[1].why_slow[1] and "its worker" in found[2].why_slow[1] and not found[5].why_slow
    assert stage_of(table, table.stages[0]).skew == 9


@pytest.mark.parametrize(("now_s", "state", "seconds"), [(7.0, "running", 6.0), (None, "unknown", 0.0)])
def test_an_attempt_without_an_end_runs_only_while_its_job_does(tmp_path, now_s, state, seconds):
    table = table_of(record_of(tmp_path, [("p0.0.0.0", "w", 1, None, {})]), now_s)
    assert [(one.state, one.seconds) for one in attempts_of(table, [0])] == [(state, seconds)]


def test_damaged_lines_are_left_out(tmp_path):
    damage = b'{"t":1\n\xff\n[]\n{"t":-1,"event":"start"}\n{"t":0,"event":"end","attempt":"?"}\n'
    damage += b"x" * 300_000 + b"\n"
    attempts = [("p0.0.999999999.0", "w", 0, 1, {}), ("p7.0.0.0", "w", 0, 1, {}), ("p0.0.1.0", "w", 0, 1, {})]
    assert len(table_of(record_of(tmp_path, attempts, damage))) == 1
