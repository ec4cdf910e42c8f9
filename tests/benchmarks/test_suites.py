"""The suites of the benchmarks, small: mrcore, and the peers that are installed, answer as plain Python does.

The answers to TPC-H are those of DuckDB.
"""

from __future__ import annotations

import argparse
import csv
import importlib
import math
import os
import random
import re
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Any

import plain_answers
import pytest
from small_tables import tpch

import mrcore as mr

ROOT = Path(__file__).resolve().parents[2]
PEERS = ROOT / "benchmarks" / "peers"
ROWS = 3000
SETS = {
    "db_benchmark": plain_answers.DB_BENCHMARK,
    "pagerank": plain_answers.PAGERANK,
    "mixed": plain_answers.ROWS,
}
EACH = [(name, question) for name, questions in SETS.items() for question in questions]

Row = dict[str, Any]


@pytest.fixture(autouse=True)
def peers(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.syspath_prepend(str(PEERS / "query_suites"))
    monkeypatch.setattr(sys, "path", [*sys.path, str(ROOT)])  # last, so that an installed mrcore wins


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A folder with all tables: of CSV, and those of TPC-H of Parquet."""
    compiler = os.environ.get("CC", "cc")
    if shutil.which(compiler) is None:
        pytest.skip("needs a C compiler")
    made = tmp_path_factory.mktemp("tables")
    for source in ("db_benchmark", "edges"):
        command = [compiler, "-std=c23", "-O1", "-o", made / source, ROOT / "benchmarks" / "corpora" / f"{source}.c"]
        subprocess.run(command, check=True)
    commands = {name: ["db_benchmark", name, ROWS, 7] for name in ("groups", "x", "small", "medium", "big")}
    for name, (program, *arguments) in {**commands, "edges": ["edges", 50, 400, 8]}.items():
        with (made / f"{name}.csv").open("wb") as out:
            subprocess.run([made / program, *map(str, arguments)], stdout=out, check=True)
    draw = random.Random(1)
    rows = "".join(f"{draw.randrange(100)},{draw.randrange(4000) / 8},{draw.randrange(1000)}\n" for _ in range(ROWS))
    (made / "rows.csv").write_text("k,v,n\n" + rows)
    (made / "names.csv").write_text("k,name\n" + "".join(f"{key},name{key % 10}\n" for key in range(90)))
    write_parquet(made, tpch())
    return made


def write_parquet(folder: Path, tables: dict[str, list[Row]]) -> None:
    """Writes decimals with two places, as tpchgen-cli does."""
    arrow = pytest.importorskip("pyarrow")
    parquet = importlib.import_module("pyarrow.parquet")
    for name, rows in tables.items():
        found = arrow.Table.from_pylist(rows)
        fields = [
            arrow.field(field.name, arrow.decimal128(15, 2) if arrow.types.is_decimal(field.type) else field.type)
            for field in found.schema
        ]
        parquet.write_table(found.cast(arrow.schema(fields)), folder / f"{name}.parquet")


@pytest.fixture(scope="module")
def tables(folder: Path) -> dict[str, list[Row]]:
    """The tables of CSV as dicts."""
    return {path.stem: list(read_csv(path)) for path in folder.glob("*.csv")}


def read_csv(path: Path) -> Iterator[Row]:
    floats = ("v3", "v") if path.stem in ("groups", "rows") else ("v1", "v2")
    with path.open() as text:
        for row in csv.DictReader(text):
            yield {
                name: float(value) if name in floats else int(value) if value.isdecimal() else value
                for name, value in row.items()
            }


def path_of(folder: Path, table: str) -> str:
    found = folder / f"{table}.csv"
    return str(found if found.exists() else found.with_suffix(".parquet"))


def check(found: Iterable[tuple[Any, ...]], expected: Iterable[tuple[Any, ...]]) -> None:
    """Checks that rows are the same in any order, and numbers the same by value."""

    def shown(row: tuple[Any, ...]) -> tuple[str, ...]:
        return tuple([value if isinstance(value, str) else f"{value:.9g}" if is_number(value) else "" for value in row])

    pairs = list(zip(sorted(found, key=shown), sorted(expected, key=shown), strict=True))
    assert pairs
    for row, right in pairs:
        for one, other in zip(row, right, strict=True):
            if is_number(other):
                assert math.isclose(one, other, rel_tol=1e-12, abs_tol=1e-12), (row, right)
            elif other is not None or not (is_number(one) and math.isnan(one)):
                assert one == other, (row, right)


def is_number(value: object) -> bool:
    return hasattr(value, "__float__")


@pytest.mark.slow
@pytest.mark.parametrize(("chosen", "question"), EACH)
def test_mrcore_answers_as_plain_python_does(
    folder: Path, tables: dict[str, list[Row]], chosen: str, question: str
) -> None:
    def read(name: str) -> mr.Dataset[Any]:
        path = path_of(folder, name)
        return mr.read_csv(path) if path.endswith(".csv") else mr.read_parquet(path)

    answer = importlib.import_module(f"queries.{chosen}.mrcore").QUESTIONS[question](read)
    check([tuple(row.values()) for row in answer.collect(mr.Inline())], SETS[chosen][question](tables))


@pytest.mark.sampled(5)
@pytest.mark.parametrize(("chosen", "question"), EACH)
def test_duckdb_answers_as_plain_python_does(
    folder: Path, tables: dict[str, list[Row]], chosen: str, question: str
) -> None:
    connection = pytest.importorskip("duckdb").connect()
    for name in tables:
        connection.execute(f"create view {name} as from '{path_of(folder, name)}'")
    asked = importlib.import_module(f"queries.{chosen}.sql").QUESTIONS[question]
    for statement in [asked] if isinstance(asked, str) else asked:
        connection.execute(statement)
    check(connection.fetchall(), SETS[chosen][question](tables))


@pytest.mark.parametrize(("chosen", "question"), EACH)
def test_polars_answers_as_plain_python_does(
    folder: Path, tables: dict[str, list[Row]], chosen: str, question: str
) -> None:
    polars = pytest.importorskip("polars")

    def read(name: str) -> Any:
        path = path_of(folder, name)
        return polars.scan_csv(path) if path.endswith(".csv") else polars.scan_parquet(path)

    answer = importlib.import_module(f"queries.{chosen}.polars").QUESTIONS[question](read)
    check(answer.collect().rows(), SETS[chosen][question](tables))


@pytest.mark.parametrize("engine", ["mrcore", "polars"])
@pytest.mark.parametrize("spelling", ["tpch", "tpch_reuse"])
def test_tpch_has_the_answers_of_duckdb(folder: Path, engine: str, spelling: str) -> None:
    connection = pytest.importorskip("duckdb").connect()
    library = pytest.importorskip(engine)
    scan = library.read_parquet if library is mr else library.scan_parquet
    for path in folder.glob("*.parquet"):
        connection.execute(f"create view {path.stem} as from '{path}'")
    questions = importlib.import_module(f"queries.{spelling}.{engine}").QUESTIONS
    for question, sql in importlib.import_module("queries.tpch.sql").QUESTIONS.items():
        answer = questions[question](lambda name: scan(folder / f"{name}.parquet")).collect()
        rows = [tuple(row.values()) for row in answer] if library is mr else answer.rows()
        check(rows, connection.execute(sql).fetchall())


@pytest.mark.slow
def test_a_suite_compares_answers_and_names_what_is_not_there_yet(
    folder: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    bench = importlib.import_module("benchmarks.peers.harness.session")
    measure = importlib.import_module("benchmarks.peers.harness.paired_runs")
    suite = importlib.import_module("benchmarks.peers.query_suites.comparison")
    questions = [suite.Question("q1", "sums", 1), suite.Question("j2", "a join", "all"), suite.Question("q99", "no", 1)]
    options = argparse.Namespace(alone=True, questions=[], pairs=1, started=1)
    options.mrcore_python = sys.executable
    options.peer_python = ""
    names = ("groups", "x", "medium")
    with measure.laboratory(tmp_path, 1, 60) as room:
        session = bench.Bench(options, room, {"mrcore": "this one"})
        played = suite.Suite("db_benchmark", questions, lambda *_: {name: folder / f"{name}.csv" for name in names})
        comparisons = played.play(session, bench.Corpus("small", "", 0, folder))
    printed = capsys.readouterr().out
    assert comparisons == []  # without a peer
    answered = re.findall(r"^\| (\w+): [^|]*\| [\d.]+ \([\d.]+; [\d.]+\)", printed, re.MULTILINE)
    assert answered == ["q1", "j2"]  # also in a started process
    assert "not there yet" in printed
    assert "KeyError: 'q99'" in printed
    assert session.failed  # because of a question that nobody knows


COMPARED: list[tuple[str, str, Callable[[list[str]], list[str]]]] = [
    ("a row is missing", "1", lambda rows: [*rows[:-1], rows[-1].replace("name9", "name8")]),
    ("more or fewer rows", "1", lambda rows: rows[1:]),
    ("a number is wrong", "1", lambda rows: [*rows[:-1], rows[-1] + "1"]),
    ("a number is wrong", "1", lambda rows: [*rows[:-1], rows[-1].replace("9000000000,", "9000000001,")]),
    ("", "1", lambda rows: [*rows[:-1], rows[-1] + "00000001"]),
    ("", "1", lambda rows: rows[::-1]),
    ("", "all", lambda rows: [row.replace(".5", ".50") for row in rows]),
]


@pytest.mark.slow
@pytest.mark.parametrize(("said", "keys", "change"), COMPARED)
def test_other_rows_are_refused(tmp_path: Path, said: str, keys: str, change: Callable[[list[str]], list[str]]) -> None:
    measure = importlib.import_module("benchmarks.peers.harness.paired_runs")
    rows = [f'"name{number}",{number * 10**9},{number / 8}' for number in range(10)]
    for name, lines in (("right.csv", rows), ("found.csv", change(rows))):
        (tmp_path / name).write_text("\n".join(["a,b,c", *lines, ""]))
    measure.compile_c(
        tmp_path / "compare_rows", measure.ANSWER_CHECKS / "compare_rows.c", ROOT / "csrc" / "base" / "mr_hash.c"
    )
    command = [tmp_path / "compare_rows", keys, "0", "0", tmp_path / "right.csv", tmp_path / "found.csv"]
    done = subprocess.run(command, capture_output=True, text=True)
    assert done.returncode == bool(said)
    assert said in done.stderr
