"""After a crash and an edit, the replay uses the code that ran, and later rows use the new code."""

import sys
import types

import pytest
from killed_streams import lines_of
from watched_streams import SCHEMA, append, crash, cut_behind, start

import mrcore as mr

SOURCE = """
import abc, dataclasses, enum, functools, threading, typing
import msgspec
import mrcore as mr

LOCK = threading.Lock()
T = typing.TypeVar("T")

class Phase(enum.Enum):
    OPEN = 1

class Uncopyable(msgspec.Struct):
    phase: Phase = Phase.OPEN

class Locked:
    def is_open(self, phase):
        with LOCK:
            return phase is Phase.OPEN and {points}

class Level(enum.Enum):
    GOLD = 1
    def points(self):
        return {points}

class Row(typing.TypedDict):
    column{points}: int

class Rate(typing.NamedTuple):
    points: int = {points}

@dataclasses.dataclass(slots=True)
class Account(typing.Generic[T]):
    level: Level
    totals: list
    @property
    def points(self):
        return {points}

@functools.cache
def cached():
    return {points}

@functools.singledispatch
def dispatched(value):
    return {points}

class Scorer:
    def __call__(self, row: Row):
        return dict(row, points={points}, level=Level.GOLD)

class Base(mr.KeyedProcess, abc.ABC):
    @classmethod
    def points(cls):
        return {points}

def process():
    class Local:
        points = {points}

    class Points(Base):
        def on_row(self, key, row, ctx):
            ctx.state = account, local, fixed = ctx.state or (Account(Level.GOLD, [0] * 8), Local(), Uncopyable())
            assert type(account) is Account and type(local) is Local and account.level is Level.GOLD
            assert Locked().is_open(fixed.phase)
            points = [account.points, account.level.points(), local.points, super().points(), Rate().points]
            points += [cached(), dispatched(1), {points}]
            account.totals = [total + more for total, more in zip(account.totals, points)]
            if row["ts"] == 6:
                yield from [dict(total=total) for total in account.totals]

    return Points()
"""


def run_with_an_edit(folder, monkeypatch, program, source=SOURCE, **options):
    """Two rows are in a checkpoint, two more are in the journal, and two come after the edit."""
    for rows_read, points in ((2, 1), (4, 1), (6, 100)):
        module = types.ModuleType("edited")
        monkeypatch.setitem(sys.modules, "edited", module)
        exec(source.format(points=points), vars(module))
        append(folder / "a.csv", (rows_read - 1, "ann"), (rows_read, "ann"))
        rows = mr.read_csv(folder / "a.csv", schema=SCHEMA, follow=True)
        stream = start(program(rows, module), folder, snapshot="1h", **options)
        cut_behind(stream, rows_read)
        if rows_read == 2:
            stream.stop()
        elif rows_read == 4:
            crash(stream)
    stream.drain()
    return lines_of(folder / "out")


def processed(rows, module):
    return rows.with_time("ts", unit="s", disorder="0s").group_by("user").process(module.process(), schema="total int")


@pytest.mark.parametrize("upgrade", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_a_replay_uses_the_stored_classes_and_helpers_of_a_keyed_process(tmp_path, monkeypatch, upgrade):
    # The fourth row waits for the watermark, so it meets the new code.
    assert run_with_an_edit(tmp_path, monkeypatch, processed, upgrade=upgrade) == ["303"] * 8


def test_values_of_a_callable_object_in_an_open_window_survive_an_edit(tmp_path, monkeypatch):
    def program(rows, module):
        windows = rows.map(module.Scorer()).with_time("ts", unit="s").window(mr.Tumbling("1h"))
        totals = windows.agg(total=mr.sum("points"), levels=mr.Collect("level"))
        counted = totals.map(lambda row: {"total": row["total"], "gold": row["levels"].count(module.Level.GOLD)})
        return counted.named(total=int, gold=int)

    assert run_with_an_edit(tmp_path, monkeypatch, program) == ["204,6"]


def test_an_edited_class_that_cannot_be_stored_is_reported(tmp_path, monkeypatch, capsys):
    source = SOURCE.replace("Phase = Phase.OPEN", "Phase = Phase.OPEN; points = {points}")
    assert run_with_an_edit(tmp_path, monkeypatch, processed, source) == ["501"] * 8
    assert "the old program could not be replayed" in capsys.readouterr().err


def test_expressions_between_functions_are_stored_at_each_upgrade(tmp_path):
    for rows_read, points in enumerate((1, 10, 100), 1):
        append(tmp_path / "a.csv", (rows_read, "ann"))
        rows = mr.read_csv(tmp_path / "a.csv", schema=SCHEMA, follow=True).map(dict).with_columns(points=mr.lit(points))
        totals = rows.map(dict).with_time("ts", unit="s").window(mr.Tumbling("1h")).agg(total=mr.sum("points"))
        stream = start(totals.named(total=int), tmp_path, snapshot="1h", upgrade=True)
        cut_behind(stream, rows_read)
        stream.drain() if rows_read == 3 else crash(stream)
    assert lines_of(tmp_path / "out") == ["111"]
