"""Groups by pane, whichever tables they are in and whatever is sorted early, against windows made by Python."""

from __future__ import annotations

import math
import os
import random
from collections import defaultdict
from pathlib import Path

import pytest
from each import thinned

from mrcore.kernels.formats.csv import CsvReader
from mrcore.kernels.groupby.gather import GroupReader
from mrcore.kernels.groupby.grouping import States
from mrcore.kernels.streaming.windows import Clock, PaneAssigner
from mrcore.kernels.values.columns import Columns
from mrcore.streaming.state import pane_parts
from mrcore.streaming.state.pane_tables import TABLES, PaneTables
from mrcore.windowing.lattice import Lattice
from mrcore.windowing.times import TIME_MAX

TYPES = ("int", "int", "string", "float")
STATES = [("rows", "int", 0), ("nulls", "string", 2), ("min", "string", 2), ("max", "string", 2), ("nulls", "float", 3),
          ("sum", "float", 3)]  # fmt: skip
RESULTS = [*[("key", at, 0) for at in range(3)], ("rows", 0, 0), ("state", 2, 1), ("state", 3, 1), ("state", 5, 4)]
Row = tuple[int, int, str, float]


def columns_of(rows: list[Row]) -> tuple[Columns, CsvReader]:
    columns = Columns(TYPES)
    reader = CsvReader(columns, len(TYPES), range(len(TYPES)))
    text = "".join([f"{time},{key},{word},{value}\n" for time, key, word, value in rows]).encode()
    reader.begin(text)
    assert reader.read(len(text), len(text), True) == len(rows)
    return columns, reader


SUMS = [("rows", "int", 0), ("nulls", "int", 0), ("sum", "int", 0)]
SUM_RESULTS = [*[("key", at, 0) for at in range(3)], ("rows", 0, 0), ("state", 2, 1)]


def keys_of(kind: str, draw: random.Random, time: int) -> int:
    if kind in ("dense", "sums"):
        return draw.randrange(-20, 300)
    if kind == "sparse":
        return draw.choice([3, 7, 1 << 40]) * draw.randrange(1, 99)
    return time * 10 + draw.randrange(50)  # each pane has new keys


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kind", "size", "memory"), thinned(["dense", "sums", "sparse", "moving"], [10, 100], [1 << 22, 1 << 25])
)
def test_window_groups_stay_correct_through_snapshots_merges_and_spills(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, kind: str, size: int, memory: int
) -> None:
    """While rows come and windows close, snapshots are written in slices and merged, or memory is given back."""
    monkeypatch.setattr(pane_parts, "FAN", 3)
    draw = random.Random(f"{kind} {size}")
    lattice = Lattice(size, 10)
    states = States(SUMS if kind == "sums" else STATES)
    clock = Clock(TYPES, 0, disorder=1000)
    places = PaneAssigner((*TYPES, "int", "int"), (4, 5), range(4), size, 10, 0, lattice.pane_size)
    panes = PaneTables([1], states, lattice, memory, is_counted=True)
    near = panes.near(clock)
    reader = GroupReader(["int"] * 3, states, SUM_RESULTS if kind == "sums" else RESULTS)
    rows = list[Row]()
    found = list[tuple[object, ...]]()
    closed = -1
    slices = iter(())
    for step in range(150):
        batch = []
        for _ in range(draw.randrange(1, 200)):
            time = max(closed + 1, step + draw.randrange(-12, 3))  # so an older pane may begin behind a newer one
            word = "xyz" * draw.randrange(1, 9)
            value = 10.0 ** draw.randrange(-99, 99)
            batch.append((time, keys_of(kind, draw, time), word, value))
        rows += batch
        columns, _text = columns_of(batch)
        taken = near.take(columns)
        for pane, made in places.run(clock.run(columns)) if taken is None else taken:
            assert pane is not None
            panes.add(pane, made)
        if next(slices, "end") == "end" and draw.random() < 0.3:
            slices = panes.write(os.fsencode(tmp_path / str(step)))
        elif draw.random() < 0.1:
            panes.spill(os.fsencode(tmp_path / f"{step}-spilled"))
        if step % 20 < 19 and step < 149:
            continue
        until = step - 13 if step < 149 else TIME_MAX
        for end in panes.ends(closed, until):
            table = panes.table(end) if draw.random() < 0.7 else None
            blocks = [] if table is not None else [reader.read(block) for block in panes.records(end)]
            for read in [reader.results(table, end - size, end)] if table is not None else blocks:
                for made in read:
                    found += zip(*(made.values(at) for at in range(made.count)), strict=True)
        panes.forget(until)
        closed = until
    groups = defaultdict[tuple[int, int, int], list[Row]](list)
    for row in rows:
        for end in range(lattice.first_end(lattice.pane_of(row[0])), lattice.last_end(lattice.pane_of(row[0])) + 1, 10):
            groups[end - size, end, row[1]].append(row)
    wanted = []
    for (start, end, key), held in sorted(groups.items()):
        words = [row[2] for row in held]
        values = min(words), max(words), math.fsum(row[3] for row in held)
        wanted.append((start, end, key, len(held), *((sum(row[0] for row in held),) if kind == "sums" else values)))
    assert found == wanted
    assert panes.is_empty


@pytest.mark.parametrize("kind", ["dense", "sums", "sparse"])
def test_a_snapshot_names_all_that_it_needs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, kind: str) -> None:
    """Whatever older snapshots have written, or was spilled in between."""
    monkeypatch.setattr(pane_parts, "FAN", 3)
    draw = random.Random(kind)
    lattice = Lattice(20, 10)
    states = States(SUMS if kind == "sums" else STATES)
    places = PaneAssigner((*TYPES, "int", "int"), (4, 5), range(4), 20, 10, 0, lattice.pane_size)
    clock = Clock(TYPES, 0, disorder=1000)
    panes = PaneTables([1], states, lattice, 1 << 22, is_counted=True)
    for number in range(20):
        columns, _text = columns_of([(draw.randrange(50), keys_of(kind, draw, 0), "x", 0.5) for _ in range(300)])
        for pane, made in places.run(clock.run(columns)):
            assert pane is not None
            panes.add(pane, made)
        if draw.random() < 0.3:
            panes.spill(os.fsencode(tmp_path / f"{number}-spilled"))
        runs = [run for run in panes.write(os.fsencode(tmp_path / str(number))) if run is not None]
        for name in set(os.listdir(tmp_path)) - {run.file for run in runs}:
            os.unlink(tmp_path / name)
        other = PaneTables([1], states, lattice, 1 << 22, is_counted=True)
        for run in runs:
            other.restore(pane_parts.PaneRun(pane_parts.RunFile(os.fsencode(tmp_path / run.file)), run.segment), -1)
        ends = panes.ends(-1, TIME_MAX)
        assert ends == other.ends(-1, TIME_MAX) != []
        for end in ends:
            assert b"".join(map(bytes, panes.records(end))) == b"".join(map(bytes, other.records(end))) != b""


def test_tables_that_are_being_merged_stay_if_memory_is_short(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pane_parts, "FAN", 3)
    states = States(SUMS)
    lattice = Lattice(10, 10)
    panes = PaneTables([1], states, lattice, 1 << 22, is_counted=True)
    columns, _text = columns_of([(0, 4 * key, "x", 0.5) for key in range(1000)])
    panes.add(0, columns)  # its keys say which tables the next ones get
    for number in range(2):
        panes.add(10, columns)
        assert len([*panes.write(os.fsencode(tmp_path / str(number)))]) > 1
    panes.add(10, columns)
    merging = panes.write(os.fsencode(tmp_path / "merged"))
    next(merging)
    for start in range(20, 1000, 10):
        panes.add(start, columns)
    reader = GroupReader(["int"] * 3, states, SUM_RESULTS)
    for end, count in ((10, 1), (20, 3), (30, 1), (1000, 1)):
        found = [one for block in panes.records(end) for made in reader.read(block) for one in made.values(3)]
        assert found == [count] * 1000


def test_a_table_that_a_checkpoint_releases_is_charged_once(tmp_path: Path) -> None:
    tables = PaneTables([1], States(SUMS), Lattice(10, 10), 1 << 22, is_counted=False)
    columns, _reader = columns_of([(0, 1, "a", 1.0)])
    for checkpoint in range(3):
        for pane in range(TABLES - 1):  # as many as fit in the budget
            tables.add(10 * pane, columns)
        assert not tables.has_sorted
        next(tables.write(os.fsencode(tmp_path / f"run-{checkpoint}")))  # the unfinished checkpoint holds all tables
    tables.add(0, columns)  # finishes the last one
