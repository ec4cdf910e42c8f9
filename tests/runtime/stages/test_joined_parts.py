"""Part files that several tasks write: the same bytes and manifest as with one task each, also after a resume."""

import json
import os
import random
from collections import Counter
from fractions import Fraction
from pathlib import Path

import pytest

import mrcore as mr
from mrcore.base import config
from mrcore.executors.job_events import AttemptBegan
from mrcore.plan.physical import sizing
from mrcore.runtime.job_control import JobControl
from mrcore.runtime.stages import joined_parts
from mrcore.runtime.stages.stage_steps import StageSteps
from mrcore.runtime.step_numbers import KeptSteps
from mrcore.stages.operators import divided_splits

HERE = mr.Inline()


@pytest.fixture(scope="module")
def rows(tmp_path_factory):
    """A file of 600 KB, which is one split."""
    path = tmp_path_factory.mktemp("rows") / "rows.csv"
    draw = random.Random(1)
    notes = ("=1+1", '"a,\nb"', "x" * 500)
    path.write_text("id,note\n" + "".join(f"{number},{draw.choice(notes)}\n" for number in range(3500)))
    path.with_name("names.csv").write_text("id,name\n7,seven\n")
    return path


@pytest.fixture
def slots(monkeypatch):
    """Returns a function that sets the number of task slots, whatever the number of workers."""
    monkeypatch.setattr(config, "EQUAL_SPLIT_MIN", 10_000)
    monkeypatch.setattr(divided_splits, "PYTHON_SPLIT_MIN", 10_000)
    monkeypatch.setattr(joined_parts, "COMPRESSED_BYTES", 100_000)
    return lambda count: monkeypatch.setattr(sizing, "_local_slots", lambda *args, **more: count)


@pytest.fixture
def steps(monkeypatch):
    """The names of the steps that have ended. ``steps.stop_at`` interrupts the job after that many."""

    class Names(list):
        stop_at = None

    names = Names()
    run = StageSteps.run

    def noted(self, stage, step, *args, **more):
        results = run(self, stage, step, *args, **more)
        if step.name != "scan":
            names.append(step.name)
        if len(names) == names.stop_at:
            raise KeyboardInterrupt
        return results

    monkeypatch.setattr(StageSteps, "run", noted)
    return names


def content(folder):
    parts = json.loads((folder / "_manifest.json").read_text())["parts"]
    return parts, [(folder / part["file"]).read_bytes() for part in parts]


@pytest.mark.parametrize(
    ("method", "how", "names"),
    [
        ("write_csv", {}, ["map", "join"]),
        ("write_jsonl", {}, ["map", "join"]),
        ("write_csv", {"compression": "gzip"}, ["map", "compress", "join"]),
        ("write_csv", {"compression": "gzip", "escape_formulas": True}, ["map", "join"]),
        ("write_parquet", {}, ["map"]),
    ],
)
def test_parts_do_not_depend_on_the_slots(rows, tmp_path, slots, steps, method, how, names):
    write = getattr(mr.read_csv(rows).where(mr.col("id") > 900), method)  # the first piece is empty
    one = write(tmp_path / "one", executor=HERE, **how)
    slots(5)
    many = write(tmp_path / "many", executor=HERE, **how)
    assert steps == ["map", *names]
    assert many.counters["map_tasks"] == (5 if "join" in names else 1)
    assert content(tmp_path / "many") == content(tmp_path / "one")
    assert all(many.counters[name] == one.counters[name] for name in ("records_in", "records_out", "bytes_out"))


@pytest.mark.parametrize("name", ["out.csv.gz", "out.parquet"])
def test_one_file_does_not_depend_on_the_slots(rows, tmp_path, slots, name):
    found = []
    for count in (1, 5):
        slots(count)
        write = mr.read_csv(rows).write_csv if "csv" in name else mr.read_csv(rows).write_parquet
        # The splits for a file of Parquet follow the slots only if the input is larger.
        split = None if "csv" in name else -(-rows.stat().st_size // count)
        assert write(tmp_path / name, split=split, executor=HERE, overwrite=True).counters["map_tasks"] == count
        found.append((tmp_path / name).read_bytes())
    assert found[0] == found[1]


VALUES = [1, "a\tb", float("nan"), Fraction(1, 3), 2.5, None, b"x"]


@pytest.mark.parametrize("first", range(len(VALUES)))
def test_columns_have_the_types_that_one_task_gives_them(rows, tmp_path, slots, first):
    """Each piece begins with another type; a float in a piece of strings still turns ints into numbers."""
    pairs = mr.read_csv(rows).map(lambda row: (row["id"], VALUES[(first + row["id"] // 400) % len(VALUES)]))
    pairs.write_tsv(tmp_path / "one", executor=HERE)
    slots(5)
    assert pairs.write_tsv(tmp_path / "many", executor=HERE).counters["map_tasks"] == 5
    assert content(tmp_path / "many") == content(tmp_path / "one")


def test_pieces_of_str_and_of_bytes_are_refused(tmp_path, slots):
    (tmp_path / "in").write_bytes(b"a" * 200_000 + b"\n" + b"b" * 199_000 + b"\n")
    slots(2)
    lines = mr.read_text(tmp_path / "in").map(lambda line: line if line.startswith(b"a") else line.decode())
    with pytest.raises(mr.UserCodeError, match="mixed bytes and str elements"):
        lines.write_text(tmp_path / "out", executor=HERE)


def test_splits_that_a_function_or_the_user_relies_on_stay_whole(rows, tmp_path, slots):
    slots(5)
    batches = mr.read_csv(rows).map_batches(lambda batch: batch)
    assert batches.write_csv(tmp_path / "batches", executor=HERE).counters["map_tasks"] == 1
    assert mr.read_csv(rows).write_csv(tmp_path / "split", split="1MiB", executor=HERE).counters["map_tasks"] == 1


def test_free_slots_go_to_the_largest_splits():
    assert divided_splits._task_counts([800, 400, 15, 0], 8, 10) == [4, 2, 1, 1]
    assert divided_splits._task_counts([35, 19], 64, 10) == [3, 1]


@pytest.fixture
def attempts(monkeypatch):
    """Counts the attempts that begin, by step."""
    begun = Counter()
    say = JobControl.say

    def counted(self, event):
        if isinstance(event, AttemptBegan) and not event.speculative:
            begun[event.attempt.job] += 1
        say(self, event)

    monkeypatch.setattr(JobControl, "say", counted)
    return begun


def joined_rows(rows):
    """A job of two stages, of which the second reads the first and has several steps."""
    return mr.read_csv(rows).join(mr.read_csv(rows.with_name("names.csv")), on="id", how="left")


@pytest.mark.parametrize(
    ("done", "damaged"),
    [
        (2, False),
        (4, False),
        pytest.param(3, False, marks=pytest.mark.slow),
        pytest.param(4, True, marks=pytest.mark.slow),
    ],
)
def test_a_resumed_job_repeats_no_finished_step(rows, tmp_path, slots, steps, attempts, done, damaged):
    write = joined_rows(rows).write_csv
    workers = mr.Local(2)
    slots(4)
    write(tmp_path / "whole", compression="gzip", executor=workers)
    assert steps == ["map", "map", "compress", "join"]
    whole = +attempts
    steps.stop_at = len(steps) + done
    attempts.clear()
    with pytest.raises(KeyboardInterrupt):
        write(tmp_path / "out", compression="gzip", executor=workers)
    if damaged:
        (part,) = (tmp_path / "out" / "_work").glob(f"{list(attempts)[-1]}.*")
        part.write_bytes(b"damaged")
    write(tmp_path / "out", compression="gzip", executor=workers, resume=True)
    assert content(tmp_path / "out") == content(tmp_path / "whole")
    assert damaged or attempts == whole


def test_pieces_are_removed_once_they_are_joined(rows, tmp_path, slots, steps):
    slots(4)
    steps.stop_at = 2
    with pytest.raises(KeyboardInterrupt):
        mr.read_csv(rows).write_csv(tmp_path / "out", executor=mr.Local(2))
    outputs = [name for name in os.listdir(tmp_path / "out" / "_work") if name.count(".") == 2]
    assert [Path(tmp_path, "out", "_work", name).read_bytes() for name in outputs] == [rows.read_bytes()]


def test_later_steps_are_reused_only_if_the_number_of_stages_is_the_same():
    assert [number for number in range(9) if number in KeptSteps({0, 2}, 3, 3)] == [0, 2, 3, 5, 6, 8]
    assert [number for number in range(9) if number in KeptSteps({0, 2}, 4, 3)] == [0, 2]


@pytest.mark.parametrize("limits", [(None, "1GiB"), pytest.param(("1GiB", None), marks=pytest.mark.slow)])
def test_a_resumed_job_divides_its_parts_as_its_first_run_did(rows, tmp_path, slots, steps, limits):
    slots(4)
    steps.stop_at = 1
    with pytest.raises(KeyboardInterrupt):
        mr.read_csv(rows).write_csv(tmp_path / "out", executor=mr.Local(2, tmp_limit=limits[0]))
    result = mr.read_csv(rows).write_csv(tmp_path / "out", executor=mr.Local(2, tmp_limit=limits[1]), resume=True)
    assert result.counters["map_tasks"] == (1 if limits[0] else 4)
    assert content(tmp_path / "out")[1] == [rows.read_bytes()]


def test_a_step_with_another_number_of_tasks_is_not_reused(rows, tmp_path, slots, steps, monkeypatch):
    slots(4)
    steps.stop_at = 1
    with pytest.raises(KeyboardInterrupt):
        mr.read_csv(rows).write_csv(tmp_path / "out", executor=mr.Local(2))
    monkeypatch.setattr(StageSteps, "can_join", lambda self, target: False)
    mr.read_csv(rows).write_csv(tmp_path / "out", executor=mr.Local(2), resume=True)
    assert content(tmp_path / "out")[1] == [rows.read_bytes()]
