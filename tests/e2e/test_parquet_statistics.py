"""Statistics are used only where their writer is known to be right, and wrong ones change no answer."""

import struct
from decimal import Decimal
from pathlib import Path

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from parquet_chunks import varint

import mrcore as mr
from mrcore.formats.parquet.parquet_footer import open_footer
from mrcore.kernels.formats.thrift import BINARY, STRUCTS, read_struct

HERE = mr.Inline()
col = mr.col
COLUMNS = {
    "int": pa.array([1, 2]),
    "unsigned": pa.array([1, 2], pa.uint32()),
    "float": pa.array([1.0, 2.0]),
    "text": pa.array(["a", "b"]),
    "coded": pa.array(["a", "b"]).dictionary_encode(),
    "decimal": pa.array([Decimal(1), Decimal(2)], pa.decimal128(38, 2)),
}
ALL = " ".join(COLUMNS)


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def write(columns, *, writer=None, orders=None, replaced=(), name="a.parquet"):
    """Writes a file with pyarrow, and then changes its writer, its column orders, or other bytes of its footer."""
    pq.write_table(pa.table(columns), name)
    content = Path(name).read_bytes()
    start = len(content) - 8 - int.from_bytes(content[-8:-4], "little")
    footer = content[start:-8]
    own_writer, own_orders = read_struct(footer, 0, (*[None] * 5, BINARY, STRUCTS))[0][5:]
    if orders is not None:
        footer = footer[: own_orders[0] - 2] + orders + b"\0"
    if writer is not None:
        footer = footer.replace(varint(len(own_writer)) + own_writer, varint(len(writer)) + writer.encode())
    for old, new in replaced:
        assert old in footer
        footer = footer.replace(old, new)
    Path(name).write_bytes(content[:start] + footer + len(footer).to_bytes(4, "little") + b"PAR1")


def statistics():
    with open("a.parquet", "rb") as file:
        footer = open_footer(file.fileno(), b"a.parquet")
    return {leaf.path[0]: footer.statistics(footer.row_groups[0], leaf) for leaf in footer.schema.leaves}


def columns_with_ends():
    return " ".join(name for name, chunk in statistics().items() if chunk.least is not None)


@pytest.mark.parametrize(
    ("writer", "trusted"),
    [
        (None, ALL),
        ("parquet-cpp-arrow version 12.0.0", ALL),
        ("parquet-mr version 1.10.0 (build 031a)", ALL),
        ("parquet-mr-trino version 435", ALL),
        ("parquet-rs version 53.0.0", ALL),
        ("DuckDB", ALL),
        ("Polars (python) version 2.2.0 (build 08b2)", ALL),
        ("Polars (python) version 2.0.0 (build 22a1)", "int unsigned text coded decimal"),
        ("Polars (python) version 2.0.0rc1", "int"),
        ("Polars", "int"),
        ("parquet-cpp-arrow version 10.0.1", "int unsigned float text decimal"),
        ("parquet-cpp version 1.5.1-SNAPSHOT", "int unsigned float text"),
        ("parquet-mr version 1.8.2 (build c65)", "int"),
        ("parquet-mr", "int"),
        ("impala version 3.2.0", "int"),
        ("fastparquet-python version 2024.5.0 (build 0)", ""),  # pyarrow has used dictionaries, as for categoricals
        ("parquet-rs version 5.0.0", ""),
        ("a new program version 99", ""),
        ("", ""),
    ],
)
def test_trust_in_min_max_statistics_depends_on_the_writer(writer, trusted):
    write(COLUMNS, writer=writer)
    assert columns_with_ends() == trusted


@pytest.mark.parametrize(("writer", "counts"), [(None, [0, 1]), ("Polars", [0, None]), ("other", [None, None])])
def test_null_counts_depend_on_the_writer(writer, counts):
    write({"full": [1, 2], "some": [1, None]}, writer=writer)
    assert [chunk.nulls for chunk in statistics().values()] == counts


def test_min_max_statistics_are_used_only_in_the_order_of_their_type():
    write(COLUMNS, orders=b"")
    assert columns_with_ends() == "int float"  # by the deprecated fields
    write(COLUMNS, orders=b"", writer="DuckDB version v1.1.3")
    assert columns_with_ends() == ALL
    by_type = b"\x1c\0\0"
    unknown = b"\x7c\0\0"
    write(COLUMNS, orders=b"\x19\x6c" + unknown + by_type * 2 + unknown + by_type * 2)
    assert columns_with_ends() == "unsigned float coded decimal"
    write(COLUMNS, orders=b"\x19\x1c" + by_type)
    assert columns_with_ends() == ""


def test_wrong_decimal_statistics_of_polars_lose_no_rows():
    values = pa.array([Decimal("1.00"), Decimal("-7.50"), Decimal("9.00")], pa.decimal128(38, 2))
    write({"d": values}, writer="Polars", replaced=[((-750).to_bytes(16, signed=True), (100).to_bytes(16))])
    rows = mr.read_parquet("a.parquet")
    assert [rows.filter(condition).size(HERE) for condition in (col("d") < 0, col("d") > 0)] == [1, 2]


def test_wrong_statistics_do_not_select_a_too_narrow_type():
    large = -(10**30)
    values = pa.array([Decimal(large), Decimal(1)], pa.decimal128(38))
    write({"d": values}, writer="Polars", replaced=[(large.to_bytes(16, signed=True), (1).to_bytes(16))])
    assert mr.read_parquet("a.parquet").collect(HERE) == [{"d": large}, {"d": 1}]


@pytest.mark.parametrize("more", [{}, {"nested": [[1], [2]]}], ids=["native", "pyarrow"])
def test_use_statistics_false_ignores_those_of_a_trusted_writer(more):
    write({"n": [7001, 9001], **more}, replaced=[(struct.pack("<q", 9001), struct.pack("<q", 7002))])
    assert mr.read_parquet("a.parquet").filter(col("n") > 8000).collect(HERE) == []
    for read in mr.read_parquet, mr.read_files:
        rows = read("a.parquet", use_statistics=False)
        assert [row["n"] for row in rows.filter(col("n") > 8000).collect(HERE)] == [9001]
        assert [row["n"] for row in rows.filter(col("n") < 8000).collect(HERE)] == [7001]


def test_a_join_and_the_command_ignore_statistics(shell):
    write({"n": [7001, 9001]}, replaced=[(struct.pack("<q", 9001), struct.pack("<q", 7002))])
    write({"n": [9001]}, name="keys.parquet")
    rows = mr.read_parquet("a.parquet", use_statistics=False)
    assert rows.join(mr.read_parquet("keys.parquet"), on="n").size(HERE) == 1
    path = Path("a.parquet").resolve()
    done = shell.run("aggregate", "--no-statistics", "--where", "n > 8000", "--agg", "count", str(path))
    assert done.out == b"count\n1\n"
