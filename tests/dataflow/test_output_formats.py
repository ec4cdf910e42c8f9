"""What a write makes of its path and options: the format, the number of files, and formulas in a single table."""

import csv
import gzip
import io
import json
import os
from pathlib import Path

import pytest

import mrcore as mr
from mrcore.errors import UsageError

HERE = {"executor": mr.Inline()}
CELLS = ["=SUM(A1:A9)", "+49 30 1234", "@ann", "-log(p)", "=====", "=cmd|' /C calc'!A0", 'a,"b"\n=A1', "-5"]
FORMULAS = {CELLS[0], CELLS[5], "=A1"}


class Lengths(mr.MapReduce):
    combine = mr.Sum()

    def map(self, line, ctx):
        yield line, len(line)


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("in.csv").write_text("k,v\n" + "".join(f"k{number % 7},{number}\n" for number in range(100)))
    Path("in.txt").write_text("=A1\nb\nb\n")


def rows():
    return mr.read_csv("in.csv")


def counts():
    return mr.read_text("in.txt", encoding="utf-8").words().count()


def cells_in(path, delimiter=","):
    text = Path(path).read_bytes()
    text = gzip.decompress(text) if path.lower().endswith(".gz") else text
    return list(csv.reader(io.StringIO(text.decode(), newline=""), delimiter=delimiter))


# ---- formulas


@pytest.fixture
def comments():
    """Returns a table whose formulas are in the header and in a few of its splits, and its cells."""
    texts = [*CELLS, *["plain"] * 400, *CELLS]
    Path("in.jsonl").write_text("".join(json.dumps({"n": n, "=A1": text}) + "\n" for n, text in enumerate(texts)))
    return mr.read_jsonl("in.jsonl"), [["n", "=A1"], *[[str(n), text] for n, text in enumerate(texts)]]


@pytest.mark.parametrize(
    ("make", "path", "executor"),
    [
        (lambda table: table, "out.csv", mr.Inline()),
        (lambda table: table, "out.csv", mr.Local(2)),
        (lambda table: table, "OUT.TSV.GZ", mr.Inline()),
        (lambda table: table.filter(lambda row: True), "out.txt", mr.Inline()),
        (lambda table: table.sort("n"), "out.csv", mr.Inline()),
        (lambda table: table.group_by("n", "=A1").len().drop("len"), "out.tsv", mr.Inline()),
    ],
)
def test_a_single_table_has_its_formulas_escaped_and_counted(comments, make, path, executor, capsys):
    table, cells = comments
    is_tsv = "tsv" in path.lower()
    write = make(table).write_tsv if is_tsv else make(table).write_csv
    result = write(path, split=2000, executor=executor)
    wanted = [[f"'{cell}" if cell in FORMULAS else cell for cell in row] for row in cells]
    assert cells_in(path, "\t" if is_tsv else ",") == wanted
    (line,) = capsys.readouterr().err.splitlines()
    assert "escaped 5 cells" in line and path in line and "escape_formulas=False" in line
    assert result.counters["bytes_out"] == os.path.getsize(path)
    with_apostrophes = [{"n": int(n), "'=A1": text} for n, text in wanted[1:]]
    assert list(result.read()) == mr.read_csv(path).collect(**HERE) == with_apostrophes


def test_reading_back_keeps_a_heading_that_only_the_strict_rule_escapes():
    result = rows().rename({"v": "-log(p)"}).head(1).write_csv("out.csv", **HERE)
    assert list(result.read()) == [{"k": "k0", "-log(p)": 0}]


def test_exact_bytes_parts_and_devices_are_not_escaped(comments, capfd):
    table, cells = comments
    table.write_csv("a.csv", escape_formulas=False, **HERE)
    table.write_files("b.csv", escape_formulas=False, **HERE)
    table.run("c.csv", escape_formulas=False, **HERE)
    table.submit("d.csv", escape_formulas=False, **HERE).wait()
    (part,) = table.write_csv("parts/", **HERE).outputs
    assert [cells_in(path) for path in ("a.csv", "b.csv", "c.csv", "d.csv", part)] == [cells] * 5
    table.write_csv("/dev/stdout", single=True, **HERE)
    assert capfd.readouterr() == (Path("a.csv").read_text(), "")


def test_pairs_are_escaped_only_in_a_file_that_is_named_as_a_table():
    counts().write_tsv("a.tsv", **HERE)
    counts().write_tsv("b.txt", **HERE)
    mr.run(Lengths, "in.txt", "c.tsv", **HERE)
    mr.run(Lengths, "in.txt", "d.tsv", escape_formulas=False, **HERE)
    first_cells = [cells_in(path, "\t")[0][0] for path in ("a.tsv", "b.txt", "c.tsv", "d.tsv")]
    assert first_cells == ["'=A1", "=A1", "'=A1", "=A1"]


@pytest.mark.parametrize("path", ["out.csv", "out.tsv", "out.jsonl", "out.html", "out.db"])
def test_lines_of_text_are_unchanged_under_any_text_name(path, capsys):
    mr.read_text("in.txt").write_text(path, **HERE)
    assert (Path(path).read_text(), capsys.readouterr().err) == ("=A1\nb\nb\n", "")


# ---- names


@pytest.mark.parametrize(
    ("write", "path", "remedy"),
    [
        (lambda path: rows().write_csv(path), "x.parquet", r"call write_parquet\(\), or name it \*.csv"),
        (lambda path: rows().write_csv(path, single=True), "x.Feather", r"call write_ipc\(\)"),
        (lambda path: rows().write_csv(path), "x.tsv", r"call write_tsv\(\)"),
        (lambda path: rows().write_tsv(path), "x.JSONL.gz", r"call write_jsonl\(\), or name it \*.tsv"),
        (lambda path: rows().write_jsonl(path), "x.csv", r"call write_csv\(\)"),
        (lambda path: rows().write_parquet(path), "x.arrow", r"name it \*.parquet"),
        (lambda path: counts().write_tsv(path), "x.csv", r"call write_csv\(\)"),
        (lambda path: rows().write_csv(path), "x.xlsx", r"name it \*.csv, which spreadsheets open"),
        (lambda path: rows().run(path), "x.orc.zst", r"name it \*.tsv"),
        (lambda path: rows().write_jsonl(path), "x.xml", r"name it \*.jsonl"),
        (lambda path: mr.read_text("in.txt").write_text(path), "x.parquet", r"name it \*.txt"),
        (lambda path: rows().write_text(path), "x.jsonl", r"use write_jsonl\(\)"),
        (lambda path: mr.run(Lengths, "in.txt", path, single=True), "x.csv", r"name it \*.tsv"),
    ],
)
def test_a_name_that_states_another_format_is_refused(write, path, remedy):
    with pytest.raises(UsageError, match=remedy) as caught:
        write(path)
    assert path in str(caught.value)
    assert sorted(os.listdir()) == ["in.csv", "in.txt"]


def test_a_directory_and_an_explicit_format_override_the_name(capsys):
    os.mkdir("old.xlsx")
    assert rows().write_csv("old.xlsx", **HERE).outputs == ("old.xlsx/part-00000",)
    assert rows().write_csv("x.parquet/", **HERE).outputs == ("x.parquet/part-00000",)
    rows().write_files("x.xlsx", format="csv", **HERE)
    assert (Path("x.xlsx").read_text(), capsys.readouterr().err) == (Path("in.csv").read_text(), "")


def test_the_name_selects_the_format_of_pairs():
    counts().run("a.csv", **HERE)
    counts().run("b.jsonl", **HERE)
    mr.run(Lengths, "in.txt", "c.jsonl", **HERE)
    assert cells_in("a.csv") == [["word", "count"], ["'=A1", "1"], ["b", "2"]]
    assert Path("b.jsonl").read_text() == '["=A1",1]\n["b",2]\n'
    assert Path("c.jsonl").read_text() == '["=A1",3]\n["b",2]\n'


# ---- the number of files


@pytest.mark.parametrize("reducers", [1, 3])
@pytest.mark.parametrize(
    "make",
    [
        rows,
        lambda: rows().filter(mr.col("v") > 60),
        lambda: rows().filter(mr.col("v") < 0),
        lambda: rows().map(lambda row: {f"key{row['v'] % 2}": row["k"]}),
        lambda: rows().head(50),
        lambda: rows().tail(50),
        lambda: rows().top_k(9, by="v"),
        lambda: rows().union(rows()),
        lambda: rows().with_row_index(),
        lambda: rows().join(rows(), on="v", maintain_order="left"),
        lambda: mr.read_text("in.csv"),
        lambda: mr.from_items(range(20)),
    ],
)
def test_reducers_divides_the_elements_evenly_and_in_order(make, reducers):
    parts = [
        Path(path).read_bytes() for path in make().write_jsonl("out/", reducers=reducers, split=200, **HERE).outputs
    ]
    make().write_jsonl("whole.jsonl", **HERE)
    sizes = [part.count(b"\n") for part in parts]
    assert len(parts) == reducers and max(sizes) - min(sizes) <= 1
    assert b"".join(parts) == Path("whole.jsonl").read_bytes()


def test_divided_rows_keep_their_parquet_types():
    pa = pytest.importorskip("pyarrow")
    pq = pytest.importorskip("pyarrow.parquet")
    table = pa.table(
        {
            "small": pa.array(range(6), pa.int16()),
            "time": pa.array(range(6), pa.timestamp("ns", "Europe/Berlin")),
            "nested": [{"a": [number]} for number in range(6)],
        }
    )
    pq.write_table(table, "in.parquet")
    outputs = mr.read_parquet("in.parquet").write_parquet("out/", reducers=3, **HERE).outputs
    assert [pq.read_table(path) for path in outputs] == [table.slice(start, 2) for start in (0, 2, 4)]
