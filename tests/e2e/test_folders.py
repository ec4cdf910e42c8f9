"""Rows in folders named for their values: written in every format, and read back with the columns of the folders."""

from __future__ import annotations

import json
import os
import random
from pathlib import Path

import pyarrow.dataset as ds
import pytest
from each import some

import mrcore as mr
from mrcore.formats.discovery import folders

FORMS = {"csv": "csv", "jsonl": "jsonl", "parquet": "parquet", "ipc": "arrow"}
ODD = ["DE", "", None, "a/b", "50%", "x=y", "ü é", "..", "#?*:'\"\\[]^{}", "a+b,c&d"]


@pytest.fixture
def rows(shell, monkeypatch) -> list[dict]:
    monkeypatch.chdir(shell.folder)
    draw = random.Random(4)
    made = [
        {"id": number, "place": draw.choice(ODD), "year": draw.choice([None, -3, 2025, 2026]), "v": number / 7}
        for number in range(3000)
    ]
    (shell.folder / "x.jsonl").write_text("".join(json.dumps(row) + "\n" for row in made))
    return made


def tree(path: Path | str) -> dict[str, bytes]:
    """The part files below a folder."""
    return {str(each.relative_to(path)): each.read_bytes() for each in sorted(Path(path).rglob("part-*"))}


@pytest.mark.slow
@pytest.mark.parametrize("form", some(FORMS, 0, 2))
def test_partitioned_output_is_identical_in_every_mode_and_round_trips(rows, form):
    read = mr.read_jsonl("x.jsonl")
    ways = [
        read,
        read.filter(lambda row: True),  # native code, and functions
    ]
    hows = [{}, {"split": 9000, "reducers": 3}, {"executor": mr.Local(workers=2), "reducers": 2}]
    trees = []
    for number, (way, how) in enumerate((way, how) for way in ways for how in hows):
        how = {"executor": mr.Inline()} | how
        result = getattr(way, f"write_{form}")(f"o{number}", partition_by=["place", "year"], **how)
        trees.append(tree(f"o{number}"))
        assert result.counters["records_out"] == len(rows)
        assert sorted(result.read(), key=lambda row: row["id"]) == rows
    assert all(one == trees[0] for one in trees)
    names = {folders.folder_of(("place", "year"), (row["place"], row["year"])) for row in rows}
    assert set(trees[0]) == {f"{name}part-00000.{FORMS[form]}" for name in names}
    back = getattr(mr, f"read_{form}")("o0")
    assert list(back.take(1, mr.Inline())[0]) == ["id", "v", "place", "year"]
    found = back.collect(mr.Inline())
    assert sorted(found, key=lambda row: row["id"]) == rows
    ids = [row["id"] for row in found if (row["place"], row["year"]) == ("DE", 2025)]
    assert ids == sorted(ids)  # in the order of the input
    native = back.group_by("place").agg(n=mr.count(), v=mr.sum("v"), y=mr.max("year"))
    assert (
        native.collect(mr.Inline())
        == back.map(dict).group_by("place").agg(n=mr.count(), v=mr.sum("v"), y=mr.max("year")).collect(mr.Inline())
        == read.group_by("place").agg(n=mr.count(), v=mr.sum("v"), y=mr.max("year")).collect(mr.Inline())
    )


def test_pyarrow_reads_partitioned_output(rows):
    mr.read_jsonl("x.jsonl").write_parquet("out", partition_by="place", executor=mr.Inline())
    table = ds.dataset("out", partitioning="hive").to_table()
    assert sorted(table.to_pylist(), key=lambda row: row["id"]) == [
        {"id": row["id"], "year": row["year"], "v": row["v"], "place": row["place"]} for row in rows
    ]


def test_a_condition_on_a_folder_leaves_out_its_files(rows):
    mr.read_jsonl("x.jsonl").write_csv("out", partition_by=("year", "place"), executor=mr.Inline())
    back = mr.read_csv("out")
    wanted = [row for row in rows if row["year"] is not None and row["year"] > 2025 and row["place"] == "DE"]
    few = back.where((mr.col("year") > 2025) & (mr.col("place") == "DE"))
    size = sum(os.path.getsize(path) for path in Path("out/year=2026/place=DE").iterdir())
    for way in (few.with_columns(w=1), few.map(dict), few.group_by("id").agg(n=mr.count())):
        result = way.write_jsonl("o", overwrite=True, executor=mr.Inline())
        assert (result.counters["bytes_in"], result.counters["records_out"]) == (size, len(wanted))
        assert "predicate pushdown: ((2025 < year) & (place == 'DE'))" in way.explain()
    none = back.where(mr.col("year") == 1999)
    assert none.collect(mr.Inline()) == none.group_by("place").agg(n=mr.count()).collect(mr.Inline()) == []
    cached = few.cache()
    assert cached.size() == len(wanted)
    Path("out/year=2026/place=DE/more.csv").write_text("id,v\n-1,0\n")
    assert cached.size() == few.size() == len(wanted) + 1


def test_partition_column_types_are_inferred_or_declared(shell, monkeypatch):
    monkeypatch.chdir(shell.folder)
    for name, text in {"a=1.5/b=007/c=true": "v\n1\n", "a=2/b=08/c=false": "v\n2\n"}.items():
        os.makedirs(f"in/{name}")
        Path(f"in/{name}/x.csv").write_text(text)
    assert mr.read_csv("in").collect(mr.Inline()) == [
        {"v": 1, "a": 1.5, "b": "007", "c": "true"},
        {"v": 2, "a": 2.0, "b": "08", "c": "false"},
    ]
    stated = [{"v": "1", "b": 7}, {"v": "2", "b": 8}]
    assert mr.read_csv("in", schema={"b": int, "v": str}).collect(mr.Inline()) == stated
    assert mr.read_csv("in", types={"a": str, "v": float}).take(1, mr.Inline()) == [
        {"v": 1.0, "a": "1.5", "b": "007", "c": "true"}
    ]
    assert shell.run("aggregate", "--by", "b", "--agg", "count", "in").out == b"b,count\n007,1\n08,1\n"
    assert shell.run("wordcount", "--field", "b", "in").out == b"007\t1\n08\t1\n"
    assert mr.read_csv("in/a=2").collect(mr.Inline()) == [{"v": 2, "b": "08", "c": "false"}]  # below what is named
    wrong = mr.read_csv("in", schema={"c": int, "v": int})
    with pytest.raises(mr.InputError, match=r"not of type int: in/a=1\.5/b=007/c=true/x\.csv, column c"):
        wrong.collect(mr.Inline())
    Path("in/x.csv").write_text("v\n1\n")
    with pytest.raises(mr.InputError, match=r"files have different partition columns: in/x\.csv, unlike in/a=1\.5"):
        mr.read_csv("in")


def test_sorted_rows_stay_sorted_in_their_folders(rows):
    ordered = mr.read_jsonl("x.jsonl").sort_by("v", descending=True)
    for number, way in enumerate((ordered, ordered.filter(lambda row: True))):
        way.write_jsonl(f"o{number}", partition_by="place", reducers=3, executor=mr.Inline())
        found = [[json.loads(line)["id"] for line in text.splitlines()] for text in tree(f"o{number}").values()]
        if not number:  # a function in between may change anything
            assert all(ids == sorted(ids, reverse=True) for ids in found) and len(found) == len(ODD)


def test_invalid_partition_by_arguments_are_refused(shell, monkeypatch):
    monkeypatch.chdir(shell.folder)
    shell.write("x.csv", b"k,v\n1,a\n2,b\n3,c\n")
    read = mr.read_csv("x.csv")
    what = ("convert", "-o", "out", "--partition-by")
    assert shell.run(*what, "w", "x.csv").failed(2, "no column 'w': the columns are k, v")
    assert shell.run(*what, "k", "--partition-by", "v", "x.csv").failed(2, "at least one other column")
    assert shell.run("convert", "--partition-by", "k", "x.csv").failed(2, "--partition-by requires an output dir")
    with pytest.raises(mr.UsageError, match="partition_by cannot be combined with single=True"):
        read.write_csv("out", partition_by="k", single=True)
    monkeypatch.setattr("mrcore.engine.parts.folder_parts.FOLDERS_MAX", 2)
    with pytest.raises(mr.UsageError, match="more than 2 partition directories: partition by fewer columns"):
        read.write_csv("out", partition_by="k", reducers=3, executor=mr.Inline())
    assert not os.path.exists("out")
    shell.write("long.csv", b"k,v\n" + b"x" * 300 + b",1\n")
    with pytest.raises(mr.UsageError, match="too long for a directory name: k=xxx"):
        mr.read_csv("long.csv").write_csv("out", partition_by="k", executor=mr.Inline())


def test_partitioned_output_works_with_groups_joins_and_several_sinks(rows, shell):
    read = mr.read_jsonl("x.jsonl")
    groups = read.group_by("place", "year").agg(n=mr.count())
    result = groups.write_parquet("groups", partition_by="place", executor=mr.Inline())
    wanted = groups.collect(mr.Inline())
    moved = [{"year": row["year"], "n": row["n"], "place": row["place"]} for row in wanted]
    assert sorted(result.read(), key=repr) == sorted(moved, key=repr)
    what = ("aggregate", "--by", "place", "--by", "year", "--agg", "n=count", "--partition-by", "place")
    done = shell.run(*what, "-o", "same", "x.jsonl")
    assert done.status == 0 and len(tree("same")) == len(ODD)
    joined = read.join(groups, on=["place", "year"])
    both = mr.run(
        [
            joined.write_csv("joined", partition_by=["year"], run=False),
            groups.write_ipc("ipc", partition_by="year", run=False),
            read.where(mr.col("id") < 0).write_csv("none", partition_by="year", run=False),
        ],
        executor=mr.Inline(),
    )
    assert [result.counters["records_out"] for result in both] == [
        sum(row["place"] is not None and row["year"] is not None for row in rows),
        len(wanted),
        0,
    ]
    assert len(tree("joined")) == 3 and len(tree("ipc")) == 4 and tree("none") == {}
    assert os.path.exists("none/_SUCCESS")


@pytest.mark.slow
def test_partitioned_output_keeps_keys_that_the_sample_lacked(shell, monkeypatch):
    monkeypatch.chdir(shell.folder)
    lines = ['{"k":"a","v":1}\n'] * 80_000 + ['{"k":"b","v":2,"late":[1]}\n', '{"v":3}\n']
    shell.write("x.jsonl", "".join(lines).encode())
    mr.read_jsonl("x.jsonl").write_jsonl("out", partition_by="k", executor=mr.Inline())
    found = {name: text.splitlines() for name, text in tree("out").items()}
    assert found["k=b/part-00000.jsonl"] == [b'{"v":2,"late":[1]}']
    assert found["k=__HIVE_DEFAULT_PARTITION__/part-00000.jsonl"] == [b'{"v":3}']
    assert len(found["k=a/part-00000.jsonl"]) == 80_000


def test_dates_and_decimals_round_trip_as_partition_values(shell, monkeypatch):
    monkeypatch.chdir(shell.folder)
    at = "2026-01-31 12:30:00"
    shell.write("x.csv", f"id,day,price,at\n1,2026-01-31,1.50,{at}\n2,2026-02-01,0.00,\n3,,1.50,{at}\n".encode())
    types = {"id": "int", "day": "date", "price": "decimal(2)", "at": "timestamp"}
    read = mr.read_csv("x.csv", types=types)
    wanted = read.collect(mr.Inline())
    for number, way in enumerate((read, read.filter(lambda row: True))):
        result = way.write_parquet(f"o{number}", partition_by=["day", "price", "at"], executor=mr.Inline())
        assert sorted(result.read(), key=lambda row: row["id"]) == wanted
    assert tree("o0") == tree("o1")
    assert "day=2026-01-31/price=1.50/at=2026-01-31 12%3A30%3A00/part-00000.parquet" in tree("o0")
    back = mr.read_parquet("o0", schema=types)
    assert sorted(back.collect(mr.Inline()), key=lambda row: row["id"]) == wanted
    late = back.where(mr.col("day") > "2026-01-31").group_by("day").agg(p=mr.sum("price"))
    assert late.collect(mr.Inline()) == [{"day": wanted[1]["day"], "p": wanted[1]["price"]}]
