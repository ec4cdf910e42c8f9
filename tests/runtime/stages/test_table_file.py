"""A single Parquet file whose row groups tasks encode has the bytes that one writer gives it."""

import datetime
import decimal
import random

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import mrcore as mr
from mrcore.formats.arrow.group_limits import GROUP_ROWS
from mrcore.formats.parquet.parquet_splice import MAGIC, Splicer, cut_footer
from mrcore.runtime.stages import table_file
from mrcore.runtime.stages.stage_steps import StageSteps


@pytest.fixture
def steps(monkeypatch):
    names = []
    run = StageSteps.run
    monkeypatch.setattr(StageSteps, "run", lambda *args, **more: names.append(args[2].name) or run(*args, **more))
    monkeypatch.setattr(table_file, "SPLICED_BYTES_MIN", 0)
    return names


def typed_table(rows):
    chance = random.Random(rows)
    numbers = [chance.choice([None, chance.randrange(10**6), 7]) for _ in range(999)]
    makers = {
        "small": lambda number: number,
        "float": lambda number: number / 8,
        "text": lambda number: f"\u00e9{number}",
        "flag": lambda number: number % 2 == 0,
        "price": lambda number: decimal.Decimal(number).scaleb(-2),
        "time": lambda number: datetime.datetime(2026, 1, 1) + datetime.timedelta(seconds=number),
        "list": lambda number: [number, None][: number % 3],
        "struct": lambda number: {"a": number, "b": [str(number)]},
    }
    values = pa.table({name: [number and make(number) for number in numbers] for name, make in makers.items()})
    return values.take([row % 999 for row in range(rows)]).append_column("id", pa.array(range(rows)))


def text_table(sizes):
    return pa.table({"id": range(len(sizes)), "text": [str(row)[-1] * size for row, size in enumerate(sizes)]})


TABLES = {
    "one group": (lambda: typed_table(5000), ["encode"], 1),
    "full groups": (lambda: text_table([1] * 2 * GROUP_ROWS), ["encode"], 2),
    "many types": (lambda: typed_table(2 * GROUP_ROWS + 1), ["encode"], 3),
    "wide rows": (lambda: text_table([9000] * 9000), ["measure", "encode"], 3),
    "wide rows among narrow ones": (
        lambda: text_table([1] * 200_000 + [12_000] * 3000 + [1] * 250_000),
        ["encode", "measure", "encode"],
        4,
    ),
}


@pytest.mark.parametrize(
    "name", [name if "wide" not in name else pytest.param(name, marks=pytest.mark.slow) for name in TABLES]
)
def test_spliced_row_groups_equal_those_of_one_writer(tmp_path, steps, name):
    make, wanted_steps, group_count = TABLES[name]
    pq.write_table(table := make(), tmp_path / "in.parquet", row_group_size=len(table) // 7)
    rows = mr.read_parquet(tmp_path / "in.parquet").sort("id", descending=True)
    rows.write_parquet(tmp_path / "whole.parquet", executor=mr.Inline())
    assert "encode" not in steps
    result = rows.write_parquet(tmp_path / "out.parquet", split=20_000, executor=mr.Local(workers=2))
    assert [step for step in steps if step in ("measure", "encode")] == wanted_steps
    assert (tmp_path / "out.parquet").read_bytes() == (tmp_path / "whole.parquet").read_bytes()
    assert result.counters["bytes_out"] == (tmp_path / "out.parquet").stat().st_size
    assert pq.read_metadata(tmp_path / "out.parquet").num_row_groups == group_count
    assert pq.read_table(tmp_path / "out.parquet").equals(pq.read_table(tmp_path / "in.parquet")[::-1])


@pytest.mark.slow
@pytest.mark.parametrize("reader", ["duckdb", "polars"])
def test_other_programs_read_a_spliced_file(tmp_path, steps, reader):
    library = pytest.importorskip(reader)
    pq.write_table(table := typed_table(2 * GROUP_ROWS + 1), tmp_path / "in.parquet", row_group_size=40_000)
    mr.read_parquet(tmp_path / "in.parquet").write_parquet(tmp_path / "out.parquet", executor=mr.Local(workers=2))
    assert "encode" in steps
    found = pa.table(library.read_parquet(str(tmp_path / "out.parquet")))
    assert found[-3000:].to_pylist() == table[-3000:].to_pylist() and len(found) == len(table)


def encoded(table, **options):
    """Returns the pages and the footer of a file with a row group for every ten rows."""
    stream = pa.BufferOutputStream()
    pq.write_table(table, stream, row_group_size=10, **options)
    data = stream.getvalue().to_pybytes()
    footer_start = len(data) - 8 - int.from_bytes(data[-8:-4], "little")
    return data[len(MAGIC) : footer_start], data[footer_start:-8]


@pytest.mark.parametrize("group_count", [2, 14, 15, 200])
def test_footers_are_joined_for_any_number_of_row_groups(group_count):
    table = text_table([3] * 10 * group_count)
    splicer = Splicer()
    files = [encoded(table[:10]), encoded(table[10:])]
    for pages, footer in files:
        splicer.add(cut_footer(footer), len(pages))
    assert (files[0][0] + files[1][0], splicer.ending()[:-8]) == encoded(table)


def test_a_footer_with_a_page_index_is_not_cut():
    assert cut_footer(encoded(text_table([3] * 10), write_page_index=True)[1]) is None
