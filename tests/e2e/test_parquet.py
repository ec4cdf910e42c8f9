"""Parquet, from the command and from Python: the same groups as those of the same rows in CSV."""

import datetime
import json
import random
import subprocess
import sys

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import mrcore as mr
from mrcore.formats.parquet.pyarrow_reader import ParquetFile

WAYS = [("-j", "0"), ("-j", "2", "--split", "2KiB"), ("-j", "0", "--split", "700")]
AGGREGATES = "n=count,sum:price,mean:price,sum:pieces,max:city,count:ok"
WHAT = ("aggregate", "--by", "city", "--by", "kind", "--agg", AGGREGATES)


@pytest.fixture
def folder(shell, monkeypatch):
    """The folder of the shell, which is also the program's."""
    monkeypatch.chdir(shell.folder)
    return shell.folder


def rows_of(count: int) -> list[dict]:
    draw = random.Random(9)
    return [
        {
            "city": draw.choice(["Rome", "Oslo", "Bern, CH"]),
            "kind": draw.randrange(4),
            "price": draw.choice([None, round(draw.normalvariate(0, 1e6), 2), 0.1]),
            "pieces": draw.choice([None, number]),
            "ok": draw.choice([True, False, None]),
            "day": datetime.date(2026, 1, 1 + number % 28),
            "tags": ["a"] * (number % 3),
        }
        for number in range(count)
    ]


SCHEMA = pa.schema(
    [
        ("city", pa.dictionary(pa.int32(), pa.string())),
        ("kind", pa.uint8()),
        ("price", pa.float64()),
        ("pieces", pa.int32()),
        ("ok", pa.bool_()),
        ("day", pa.date32()),
        ("tags", pa.list_(pa.string())),
    ]
)


@pytest.mark.slow
def test_groups_are_those_of_the_same_rows_in_csv(shell, folder):
    rows = rows_of(900)
    table = pa.Table.from_pylist(rows, SCHEMA)
    pq.write_table(table, "x.parquet", row_group_size=70)
    text = ["city,kind,price,pieces,ok"]
    for row in rows:
        values = ["" if row[name] is None else str(row[name]) for name in text[0].split(",")]
        text.append(",".join([f'"{values[0]}"', *values[1:]]))
    shell.write("x.csv", "\n".join(text).encode())
    wanted = shell.run(*WHAT, "x.csv")
    assert wanted.out.count(b"\n") == 13
    assert {shell.run(*WHAT, *way, "x.parquet")[:3] for way in WAYS} == {(0, wanted.out, b"")}


def test_python_gets_all_values(folder):
    rows = rows_of(300)
    pq.write_table(pa.Table.from_pylist(rows, SCHEMA), "x.parquet", row_group_size=64)
    read = mr.read_parquet("x.parquet")
    assert read.collect(mr.Inline()) == rows
    read.write_csv("o.csv", single=True, executor=mr.Inline())
    assert ",2026-01-01," in (folder / "o.csv").read_text()
    late = read.filter(lambda row: row["day"].day > 20)
    assert late.collect(mr.Local(workers=2)) == [row for row in rows if row["day"].day > 20]
    groups = (some.group_by("ok").agg(n=mr.count(), t=mr.sum("price")) for some in (read, read.map(dict)))
    native, python = (some.collect(mr.Inline()) for some in groups)
    assert native == python != []


@pytest.mark.parametrize("kind", [pa.timestamp("ns"), pa.timestamp("us", "Europe/Rome"), pa.timestamp("s")])
def test_functions_get_the_times_that_native_code_has(folder, kind):
    made = pa.array([1_500_000_000, None], pa.timestamp("ns")).cast(kind, safe=False)
    if kind.unit == "ns":
        made = pa.array([1_500_000_999, None], kind)
    pq.write_table(pa.table({"at": made}), "a.parquet")
    rows = mr.read_parquet("a.parquet")
    groups = rows.group_by("at").agg(n=mr.count()).collect(mr.Inline())
    assert rows.filter(bool).collect(mr.Inline()) == [{"at": group["at"]} for group in reversed(groups)]
    assert groups[1]["at"] == datetime.datetime(1970, 1, 1, 0, 0, 1, 0 if kind.unit == "s" else 500_000)
    batch = rows.map_batches(lambda batch: {"type": [str(batch.schema.types[0])] * len(batch)}, schema={"type": str})
    assert batch.take(1, mr.Inline()) == [{"type": "timestamp[us]"}]


@pytest.mark.slow
def test_int_and_float_columns_of_different_files_are_read_as_floats(shell, folder):
    pq.write_table(pa.table({"k": [1, 2], "v": [1, 2]}), "a.parquet")
    pq.write_table(pa.table({"v": [0.5, None], "k": [1, 2]}), "b.parquet")
    done = shell.run("aggregate", "--by", "k", "--agg", "sum:v", "a.parquet", "b.parquet")
    assert done.out == b"k,sum_v\n1,1.5\n2,2.0\n"
    pq.write_table(pa.table({"k": [1], "v": ["x"]}), "c.parquet")
    done = shell.run("aggregate", "--by", "k", "--agg", "sum:v", "a.parquet", "c.parquet")
    assert done.failed(3, "different columns: 'v' is string in c.parquet and int in a.parquet: read them separately")


@pytest.mark.parametrize("value", [1.5, "x", datetime.date(2026, 1, 31)])
def test_a_column_without_values_fits_every_type(tmp_path, value):
    """pandas gives it the type null."""
    for name, values in (("1", pa.nulls(1)), ("2", pa.array([value])), ("3", pa.nulls(1))):
        pq.write_table(pa.table({"k": [1], "v": values}), tmp_path / f"{name}.parquet")
    read = mr.read_parquet(tmp_path)
    assert read.collect(mr.Inline()) == [{"k": 1, "v": None}, {"k": 1, "v": value}, {"k": 1, "v": None}]
    assert read.group_by("v").agg(n=mr.count()).collect(mr.Inline()) == [{"v": None, "n": 2}, {"v": value, "n": 1}]


@pytest.mark.parametrize("dictionary", [True, False, ["few"]])
def test_dictionary_encoded_strings_give_the_same_rows(folder, monkeypatch, dictionary):
    """pyarrow reads few different strings as the numbers that stand for them; the rows are the same."""
    rows = [
        {"few": ["", "a", None, "é"][n % 4] if n < 6000 else None, "many": f"text {n * 7919 % 6000}", "n": n}
        for n in range(9000)
    ]
    table = pa.Table.from_pylist(rows)
    pq.write_table(table, "x.parquet", row_group_size=2000, use_dictionary=dictionary, dictionary_pagesize_limit=9000)
    monkeypatch.setattr("mrcore.engine.scan.parquet_rows.leaves_of", lambda *_: "a test")
    coded = []
    repeated = ParquetFile._dictionary_columns
    monkeypatch.setattr(
        ParquetFile, "_dictionary_columns", lambda *arguments: coded.append(repeated(*arguments)) or coded[-1]
    )
    mr.read_parquet("x.parquet").select("few", "many", "n").write_jsonl("x.jsonl", single=True, executor=mr.Inline())
    assert [json.loads(line) for line in (folder / "x.jsonl").read_text().splitlines()] == rows
    assert {name for names in coded for name in names} == ({"few"} if dictionary else set())
    assert mr.read_parquet("x.parquet").collect(mr.Inline()) == rows


def test_only_texts_have_dictionaries(folder):
    rows = [{"n": number % 5, "x": number / 4, "t": "ab"[number % 2]} for number in range(100)]
    mr.from_items(rows).select("n", "x", "t").write_jsonl("x.jsonl", single=True, executor=mr.Inline())
    for columns in (["n", "x", "t"], ["n"]):
        out = mr.read_jsonl("x.jsonl").select(*columns).write_parquet("-".join(columns), executor=mr.Inline())
        group = pq.ParquetFile(out.outputs[0]).metadata.row_group(0)
        coded = [group.column(index).has_dictionary_page for index in range(len(columns))]
        assert coded == [name == "t" for name in columns]


def test_a_schema_can_read_binary_as_text_and_text_as_binary(folder):
    """A program that calls its strings binary is read as if it did not, and the other way round."""
    table = pa.table({"k": [1, 2, 3], "b": [b"a", "é".encode(), None], "s": ["a", None, "é"]})
    pq.write_table(table, "x.parquet")
    read = mr.read_parquet("x.parquet", schema={"k": str, "b": str, "s": bytes})
    values = ("1", "a", b"a"), ("2", "é", None), ("3", None, "é".encode())
    wanted = [dict(zip("kbs", row, strict=True)) for row in values]
    assert read.collect(mr.Inline()) == read.map(dict).collect(mr.Inline()) == wanted
    assert read.sort_by("k").collect(mr.Inline()) == wanted
    pq.write_table(table.set_column(1, "b", pa.array([b"a", b"\xff", None])), "x.parquet")
    with pytest.raises(mr.MrcoreError, match=r"not UTF-8: x\.parquet, row 2, column b: state the type binary"):
        read.sort_by("k").collect(mr.Inline())
    with pytest.raises(mr.MrcoreError, match=r"does not fit type string: x\.parquet, column b"):
        read.map(dict).collect(mr.Inline())


@pytest.mark.slow
def test_damaged_files_and_out_of_range_values_are_errors(shell, folder):
    pq.write_table(pa.table({"k": [1] * 5000, "v": [random.Random(1).random()] * 5000}), "x.parquet")
    whole = (folder / "x.parquet").read_bytes()
    what = ("aggregate", "--by", "k", "--agg", "count:v")
    shell.write("cut.parquet", whole[: len(whole) // 2])
    assert shell.run(*what, "cut.parquet").failed(3, "not Parquet, or damaged: cut.parquet")
    shell.write("text.parquet", b"k,v\n1,2\n")
    assert shell.run(*what, "text.parquet").failed(3, "not Parquet, or damaged: text.parquet")
    pq.write_table(pa.table({"k": pa.array([1 << 63], pa.uint64()), "v": [1]}), "large.parquet")
    narrow = shell.run(*what, "--schema", "k int, v int", "large.parquet")
    assert narrow.failed(3, "a value that does not fit type int: large.parquet, column k")
    assert shell.run(*what, "--schema", "k uint64, v int", "large.parquet").out == b"k,count_v\n%d,1\n" % (1 << 63)
    odd = pa.array([b"a", b"\xff"], pa.binary()).view(pa.string())
    pq.write_table(pa.table({"k": odd, "v": [1, 2]}), "odd.parquet")
    assert shell.run(*what, "odd.parquet").failed(3, "text that is not UTF-8: odd.parquet, row 2, column k")
    refused = shell.run(*what, "--type", "v=int", "x.parquet")
    assert refused.failed(2, "--type is for CSV, JSON and partition columns")


def test_without_pyarrow_the_error_names_the_extra(folder, monkeypatch):
    pq.write_table(pa.table({"k": [[1]]}), "x.parquet")
    pq.write_table(pa.table({"k": [1]}), "plain.parquet")
    pq.write_table(pa.table({"k": [1]}), "brotli.parquet", compression="brotli")
    monkeypatch.setitem(sys.modules, "pyarrow", None)
    assert mr.read_parquet("plain.parquet").collect(mr.Inline()) == [{"k": 1}]
    with pytest.raises(mr.UsageError, match=r"brotli.parquet \(Brotli compression\) needs pyarrow: .*pip install"):
        mr.read_parquet("brotli.parquet").collect(mr.Inline())
    with pytest.raises(mr.UsageError, match=r"Parquet needs pyarrow: .*pip install .*(\[arrow\]|extra 'arrow')"):
        mr.read_parquet("x.parquet")


def test_rows_become_a_table(folder):
    (folder / "x.csv").write_text("k,v\na,1.5\nb,\na,2\n")
    table = mr.read_csv("x.csv").group_by("k").agg(n=mr.count(), v=mr.sum("v")).to_arrow()
    assert table.to_pylist() == [{"k": "a", "n": 2, "v": 3.5}, {"k": "b", "n": 1, "v": None}]
    assert [str(kind) for kind in table.schema.types] == ["string", "int64", "double"]
    assert mr.read_csv("x.csv").map(lambda row: {"x": row["v"]}).to_arrow().to_pydict() == {"x": [1.5, None, 2.0]}
    assert mr.read_csv("x.csv").where(mr.col("v") > 9).to_arrow().num_rows == 0


@pytest.mark.sampled(2)
@pytest.mark.parametrize("executor", [mr.Inline(), mr.Local(workers=2)])
def test_rows_are_written_with_their_types(folder, executor):
    rows = [
        {"k": f"é{n % 9}" if n % 7 else None, "v": n / 7 if n % 5 else None, "n": n, "b": n % 3 == 0, "o": {"x": [n]}}
        for n in range(3000)
    ]
    (folder / "x.jsonl").write_text("".join(json.dumps(row) + "\n" for row in rows))
    read = mr.read_jsonl("x.jsonl")
    result = read.filter(lambda row: row["n"] % 2).write_parquet("odd", split=9000, executor=executor)
    wanted = [row for row in rows if row["n"] % 2]
    assert list(result.read()) == wanted
    table = pa.concat_tables(map(pq.read_table, result.outputs))
    assert [str(kind) for kind in table.schema.types[:4]] == ["string", "double", "int64", "bool"]
    assert table.to_pylist() == wanted

    groups = read.group_by("k").agg(s=mr.sum("v"), m=mr.max("n"), f=mr.first("b"))
    result = groups.write_parquet("groups", reducers=2, executor=executor)
    found = [row for path in result.outputs for row in pq.read_table(path).to_pylist()]
    assert sorted(found, key=repr) == sorted(groups.collect(mr.Inline()), key=repr)
    with pytest.raises(mr.UsageError, match=r"write_parquet\(\) needs rows whose columns are known"):
        read.map(len).write_parquet("x")


def test_row_groups_that_have_no_wanted_row_are_not_read(folder, monkeypatch):
    rows = [{"k": n // 100, "v": n / 7 if n % 3 else None, "s": f"{n:04d}"} for n in range(2000)]
    for row in rows:
        row["b"] = b"\xff" + row["s"].encode()
    pq.write_table(pa.Table.from_pylist(rows), "x.parquet", row_group_size=100)
    read = mr.read_parquet("x.parquet")
    few = read.where(mr.col("k").between(3, 4)).where(mr.col("s") < "0350")
    ways = (
        lambda some: some.group_by("k").agg(n=mr.count(), v=mr.sum("v")),  # native code groups
        lambda some: some.with_columns(w=mr.col("v") * 2),  # native code writes
        lambda some: some.map(lambda row: [row["s"]]),  # functions
        lambda some: some.sort_by("s", descending=True),
    )
    for number, way in enumerate(ways):
        assert "predicate pushdown: " in way(few).explain()
        outs = {f"o{number}": None, f"p{number}": 900}
        results = [way(few).write_jsonl(out, split=split, executor=mr.Inline()) for out, split in outs.items()]
        assert [result.counters["row_groups_skipped"] for result in results] == [19, 19]
        with monkeypatch.context() as without:
            without.setattr("mrcore.engine.scan.parquet_splits.may_be_true", lambda *_: True)
            whole = way(few).write_jsonl(f"w{number}", executor=mr.Inline())
        assert "row_groups_skipped" not in whole.counters
        assert list(whole.read()) == list(results[0].read()) == list(results[1].read()) != []
    later = read.where(mr.col("b") >= b"\xff1900").write_jsonl("later", executor=mr.Inline())
    assert (later.counters["row_groups_skipped"], later.counters["records_out"]) == (19, 100)
    none = read.where(mr.col("k") > 99)
    assert none.collect(mr.Inline()) == none.group_by("k").agg(n=mr.count()).collect(mr.Inline()) == []


PROGRAM = """\
import subprocess
import sys
import mrcore as mr
{before}
rows = mr.read_parquet("x.parquet")
print(rows.group_by("k").agg(n=mr.count()).collect({executor}), "pyarrow" in sys.modules)
try:
    mr.read_parquet("bad.parquet")
except mr.InputError as error:
    print(error)
"""
LARGE = "from mrcore.executors.local import file_inspection; file_inspection.SMALL_INPUT = 0\n"
NO_PROCESS = """\
from mrcore.executors import worker_process
def fails(self, **how): raise OSError(11, "no room")
worker_process.WorkerProcess.__init__ = fails
"""


@pytest.mark.slow
def test_a_folder_may_have_thousands_of_files(tmp_path):
    """Their names are more than a socket takes at once."""
    pq.write_table(pa.table({"k": [["a"]]}), tmp_path / "first.parquet")
    file = (tmp_path / "first.parquet").read_bytes()
    folder = tmp_path / ("long" * 50)
    folder.mkdir()
    for number in range(2000):
        (folder / f"{number}.parquet").write_bytes(file)
    program = f"import mrcore as mr; print(mr.read_parquet({str(folder)!r}).take(1))"
    said = subprocess.run([sys.executable, "-P", "-c", program], capture_output=True, text=True, timeout=60, check=True)
    assert said.stdout == "[{'k': ['a']}]\n"


@pytest.mark.sampled(3)
@pytest.mark.parametrize(
    ("before", "executor", "loads"),
    [(LARGE, "mr.Local(2)", False), ("", "", True), (LARGE + NO_PROCESS, "mr.Inline()", True)],
    ids=["workers", "a small job", "no process can be started"],
)
def test_a_worker_finds_the_columns(tmp_path, before, executor, loads):
    pq.write_table(pa.table({"k": ["a", "b", "a"]}).append_column("nested", [[[1]] * 3]), tmp_path / "x.parquet")
    (tmp_path / "bad.parquet").write_bytes(b"PAR1 and nothing else PAR1")
    program = [sys.executable, "-P", "-c", PROGRAM.format(before=before, executor=executor)]
    said = subprocess.run(program, cwd=tmp_path, capture_output=True, text=True, check=True).stdout.splitlines()
    assert said[0] == f"[{{'k': 'a', 'n': 2}}, {{'k': 'b', 'n': 1}}] {loads}"
    assert said[1].startswith("not Parquet, or damaged: bad.parquet: ")
