"""slice(), tail(), reverse() and limits behind shuffles: the rows that a list has there, natively, for little work."""

import json
import random

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from each import each

import mrcore as mr
from mrcore import col
from mrcore.plan.physical import lower, partitions
from mrcore.storage.intermediate import column_slices

HERE = mr.Inline()
COUNT = 5000


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    """The same rows as three files of Parquet, of which one is empty, and as CSV and JSON lines."""
    folder = tmp_path_factory.mktemp("slices")
    rng = random.Random(57)
    rows = [{"n": n, "k": rng.randrange(40), "s": rng.choice([None, "a", f"s{n}"])} for n in range(COUNT)]
    table = pa.Table.from_pylist(rows)
    (folder / "parquet").mkdir()
    for name, part in (("a", table[:3000]), ("b", table[:0]), ("c", table[3000:])):
        pq.write_table(part, folder / "parquet" / f"{name}.parquet", row_group_size=1100, data_page_size=2000)
    (folder / "a.csv").write_text("n,k,s\n" + "".join(f"{row['n']},{row['k']},{row['s'] or ''}\n" for row in rows))
    (folder / "a.jsonl").write_text("".join(json.dumps(row) + "\n" for row in rows))
    return folder


INPUTS = {
    "parquet": lambda folder: mr.read_parquet(folder / "parquet"),
    "csv": lambda folder: mr.read_csv(folder / "a.csv"),
    "jsonl": lambda folder: mr.read_jsonl(folder / "a.jsonl"),
    "filter": lambda folder: mr.read_parquet(folder / "parquet").filter(col("k") > 3),
    "numbered": lambda folder: mr.read_csv(folder / "a.csv").with_row_index(),
    "reversed": lambda folder: mr.read_parquet(folder / "parquet").reverse().with_row_index(),
    "sort": lambda folder: mr.read_parquet(folder / "parquet").sort("k", "s", descending=[False, True]),
    "groups": lambda folder: mr.read_csv(folder / "a.csv").group_by("n").agg(col("k").sum()),
    "join": lambda folder: mr.read_csv(folder / "a.csv").join(mr.read_csv(folder / "a.csv").select("n"), "n"),
    "union": lambda folder: mr.concat([mr.read_csv(folder / "a.csv").limit(9), mr.read_csv(folder / "a.csv")]),
}
CUTS = {
    "tail": (lambda rows: rows.tail(3), lambda rows: rows[-3:]),
    "long tail": (lambda rows: rows.tail(2500), lambda rows: rows[-2500:]),
    "slice": (lambda rows: rows.slice(1023, 2100), lambda rows: rows[1023:3123]),
    "from the end": (lambda rows: rows.slice(-1030, 10), lambda rows: rows[-1030:-1020]),
    "reverse": (lambda rows: rows.reverse(), lambda rows: rows[::-1]),
    "limit": (lambda rows: rows.limit(3001), lambda rows: rows[:3001]),
    "rest": (lambda rows: rows.slice(3000), lambda rows: rows[3000:]),
    "all but the last": (lambda rows: rows.head(-7), lambda rows: rows[:-7]),
    "before the start": (lambda rows: rows.slice(-2 * COUNT, 5), lambda rows: []),
    "behind the end": (lambda rows: rows.slice(1 << 70, 1 << 70), lambda rows: []),
    "first of reversed": (lambda rows: rows.reverse().head(4), lambda rows: rows[:-5:-1]),
    "slice of a slice": (lambda rows: rows.slice(5).head(50).tail(2), lambda rows: rows[53:55]),
    "every n-th": (lambda rows: rows.gather_every(7, 9), lambda rows: rows[9::7]),
}


@pytest.mark.sampled(6)
@pytest.mark.parametrize("name", INPUTS)
def test_the_rows_are_those_of_a_list_and_no_stage_is_python(folder, tmp_path, monkeypatch, name):
    monkeypatch.setattr(partitions, "FEW_BYTES", 0)
    monkeypatch.setattr(lower, "ONE_TASK_ROWS_MAX", 3000)
    rows = INPUTS[name](folder)
    whole = rows.collect(HERE)
    for number, (cut, of_list) in enumerate(CUTS.values()):
        sink = cut(rows).write_jsonl(tmp_path / str(number), run=False)
        assert "python" not in sink.explain(), list(CUTS)[number]
        (result,) = mr.run([sink], executor=HERE, split="20KiB")
        assert list(result.read()) == of_list(whole), list(CUTS)[number]


@pytest.mark.slow
@pytest.mark.parametrize("name", ["sort", "parquet", "csv"])
def test_part_files_do_not_depend_on_workers_or_memory(folder, tmp_path, name):
    rows = INPUTS[name](folder)
    for cut in ("long tail", "slice", "reverse"):
        files = []
        for number, executor in enumerate((HERE, mr.Local(3, memory="200MiB"))):
            path = tmp_path / f"{cut}-{number}"
            CUTS[cut][0](rows).write_csv(path, executor=executor)
            files.append({part.name: part.read_bytes() for part in path.glob("part-*")})
        assert files[0] == files[1]


@each("cut", ["tail", "from the end", "first of reversed"])
def test_parquet_is_read_only_where_the_rows_are(folder, tmp_path, cut):
    rows = CUTS[cut][0](INPUTS["parquet"](folder))
    counters = rows.write_csv(tmp_path / cut, executor=HERE).counters
    assert counters["records_in"] == counters["records_out"] <= 10


def test_skipped_rows_have_no_position(tmp_path):
    pq.write_table(pa.table({"n": [1, 2, 3, 4]}), tmp_path / "a.parquet")
    (tmp_path / "a.csv").write_text("n\n1\n2\nx\n4\n")
    rows = mr.read_csv(tmp_path / "a.csv", types={"n": int})
    assert rows.tail(2).collect(mr.Local(workers=0, skip_bad=1)) == [{"n": 2}, {"n": 4}]
    with pytest.raises(mr.MrcoreError, match=r"out of range|overflow"):  # a step that may fail still gets all rows
        mr.read_parquet(tmp_path / "a.parquet").select((5 - col("n")) * (1 << 61)).tail(1).collect(HERE)


def test_a_task_keeps_only_its_last_rows_whatever_it_can_hold(folder, monkeypatch):
    written = []
    finish = column_slices.LastRowsWriter.finish
    monkeypatch.setattr(column_slices.LastRowsWriter, "finish", lambda self: written.append(finish(self) or self.rows))
    rows = INPUTS["csv"](folder).select("n")
    for held_bytes in (1 << 20, 0):
        monkeypatch.setattr(column_slices, "HELD_BYTES_MAX", held_bytes)
        assert rows.tail(1000).collect(HERE) == [{"n": n} for n in range(COUNT - 1000, COUNT)]
    assert written == [1024 + COUNT % 1024, COUNT]


def test_a_sort_before_a_slice_is_a_top_n(folder):
    rows = INPUTS["sort"](folder)
    assert ", limit 30" in rows.slice(10, 20).explain()
    assert ", limit 5" in rows.tail(5).explain()


def test_lists_and_rows_of_functions_are_sliced_too(folder):
    rows = INPUTS["csv"](folder).limit(6)
    with_lists = rows.group_by("n").agg(ks=mr.collect("k"))
    named = rows.map(lambda row: (row["n"], row["s"])).named(n=int, s=str)
    for source in (with_lists, named, named.sort("s"), rows.cache()):
        whole = source.collect(HERE)
        assert source.tail(2).collect(HERE) == whole[-2:]
        assert source.slice(1, 3).reverse().collect(HERE) == whole[3:0:-1]


def test_slices_refuse_unknown_columns_streams_and_a_zero_step(folder):
    rows = INPUTS["csv"](folder)
    with pytest.raises(mr.UsageError, match=r"tail\(\) needs rows whose columns are known"):
        rows.map(dict).tail()
    with pytest.raises(mr.UsageError, match=r"slice\(\) cannot number a stream"):
        mr.read_csv(folder / "a.csv", follow=True).slice(1)
    with pytest.raises(mr.UsageError, match=r"n of gather_every\(\)"):
        rows.gather_every(0)
