"""The footer of Parquet, read without pyarrow, says what pyarrow says."""

import contextlib
import datetime
import io
import itertools
import os
import random
from decimal import Decimal

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from each import each

from mrcore.errors import InputError
from mrcore.formats.arrow.arrow_library import NeedsArrow
from mrcore.formats.discovery.inputs import find_inputs
from mrcore.formats.parquet.parquet_footer import TAIL_BYTES, Footer, open_footer
from mrcore.formats.parquet.pyarrow_reader import ParquetFile
from mrcore.formats.row_form import Column
from mrcore.formats.schemas.column_ranges import Range
from mrcore.formats.schemas.table_columns import find_table_columns

INTS = [pa.type_for_alias(f"{sign}int{bits}") for sign in ("", "u") for bits in (8, 16, 32, 64)]
ZONES = (None, "UTC", "+01:00", "Asia/Tokyo", "Europe/Berlin", "America/Argentina/Salta")
COMMON = [
    *INTS,
    pa.bool_(),
    pa.float32(),
    pa.float64(),
    pa.date32(),
    pa.date64(),
    pa.null(),
    pa.binary(5),
    pa.string(),
    pa.binary(),
    pa.large_string(),
    pa.large_binary(),
    pa.string_view(),
    pa.binary_view(),
    pa.time32("s"),
    pa.time64("us"),
    pa.duration("ms"),
    pa.duration("s"),
    *[pa.timestamp(unit, zone) for unit in ("s", "ms", "us", "ns") for zone in ZONES],
    *[pa.decimal128(*digits) for digits in [(1, 0), (9, 9), (15, 2), (19, 0), (19, 2), (38, 0), (38, 2), (38, 20)]],
    *[pa.dictionary(index, values, index == pa.int8()) for index in INTS for values in (pa.string(), pa.binary())],
]
RARE = [
    pa.float16(),
    pa.uuid(),
    pa.json_(),
    pa.bool8(),
    pa.decimal256(10, 2),
    pa.decimal256(50, 2),
    pa.list_(pa.int64()),
    pa.struct([("a", pa.int64())]),
    pa.map_(pa.string(), pa.int64()),
    pa.dictionary(pa.int32(), pa.int64()),
]
OPTIONS = [
    {}, {"store_schema": False}, {"use_deprecated_int96_timestamps": True}, {"store_decimal_as_integer": True},
    {"version": "1.0"}, {"coerce_timestamps": "ms"},
]  # fmt: skip


class InMemory:
    """Byte ranges that are not those of a file."""

    def __init__(self, content):
        self.content = content
        self.size = len(content)
        self.reads = 0

    def read(self, offset, size):
        self.reads += 1
        return self.content[offset : offset + size]


def encoded(table, **options):
    file = io.BytesIO()
    pq.write_table(table, file, **options)
    return file.getvalue()


def footer_of(table, **options):
    return Footer(InMemory(encoded(table, **options)), b"x.parquet")


def columns_of(folder, opener, stated=()):
    return find_table_columns(find_inputs((os.fspath(folder),)), opener, stated)


def test_common_types_are_exactly_those_of_pyarrow(tmp_path):
    table = pa.table({f"{number} {kind}": pa.nulls(1, kind) for number, kind in enumerate(COMMON)})
    for options in OPTIONS:
        pq.write_table(table, tmp_path / "x.parquet", **options)
        found = columns_of(tmp_path, open_footer)
        assert found == columns_of(tmp_path, ParquetFile), options
        os.remove(tmp_path / "x.parquet")
    pq.write_table(table, tmp_path / "y.parquet")
    for kind in "int", "uint64", "string", "timestamp", "decimal(2)", "decimal(38,2)", "json":
        stated = [Column(name, kind) for name in table.column_names]
        assert columns_of(tmp_path, open_footer, stated) == columns_of(tmp_path, ParquetFile, stated)


@each("kind", RARE)
def test_a_rare_type_is_left_to_pyarrow_but_its_neighbour_is_known(kind):
    footer = footer_of(pa.table({"rare": pa.nulls(1, kind), "plain": pa.array(["a"], pa.large_string())}))
    assert footer.schema.columns["plain"].type[:2] == ("string", "large_string")
    with pytest.raises(NeedsArrow):
        _ = footer.fields


def test_statistics_decide_whether_numbers_are_wide(tmp_path):
    values = {
        "small": pa.array([1, None], pa.uint64()),
        "large": pa.array([1, 1 << 63], pa.uint64()),
        "price": pa.array([Decimal("-1.50"), None], pa.decimal128(38, 2)),
        "debt": pa.array([Decimal("-1e30"), 1], pa.decimal128(38, 2)),
    }
    pq.write_table(pa.table(values), tmp_path / "a.parquet", row_group_size=1)
    pq.write_table(pa.table({"small": pa.nulls(1), "new": [1.5]}), tmp_path / "b.parquet")
    found = columns_of(tmp_path, open_footer)
    assert [column.type for column in found] == ["int", "uint64", "decimal(2)", "decimal(38,2)", "float"]
    assert found == columns_of(tmp_path, ParquetFile)
    for other, options in ({"small": pa.array([1], pa.int8())}, {}), (values, {"write_statistics": False}):
        pq.write_table(pa.table(other), tmp_path / f"c{len(other)}.parquet", **options)
        with pytest.raises(NeedsArrow):
            columns_of(tmp_path, open_footer)
        os.remove(tmp_path / f"c{len(other)}.parquet")


DAY = datetime.date(1969, 7, 20)
NOON = datetime.datetime(1969, 7, 20, 12)


@each(
    ("array", "kind", "least", "most"),
    [
        (pa.array([-3, 7], pa.int8()), "int", -3, 7),
        (pa.array([1, 2**32 - 1], pa.uint32()), "int", 1, 2**32 - 1),
        (pa.array([-3, 7]), "float", -3.0, 7.0),
        (pa.array([-3, 7]), "string", None, None),
        (pa.array([0.5, -1.5], pa.float32()), "float", -1.5, 0.5),
        (pa.array([True, False]), "bool", False, True),
        (pa.array(["é", "a"]), "string", b"a", "é".encode()),
        (pa.array([DAY]), "date", DAY, DAY),
        (pa.array([DAY]), "timestamp", None, None),
        (pa.array([10**7], pa.date32()), "date", None, None),
        *[(pa.array([NOON], pa.timestamp(unit)), "timestamp", NOON, NOON) for unit in ("s", "us", "ns")],
        (pa.array([Decimal("-0.01"), Decimal("2.56")]), "decimal(2)", Decimal("-0.01"), Decimal("2.56")),
    ],
)
def test_the_footer_gives_the_range_of_a_column_chunk(array, kind, least, most):
    footer = footer_of(pa.table({"v": array}))
    (found,) = footer.ranges(footer.row_groups[0], [Column("v", kind)]).values()
    assert found == Range(least, most, False, True, kind == "float", isinstance(least, bytes))


def test_row_groups_and_chunks_are_read_from_a_large_footer():
    content = encoded(pa.table({f"c{number}": range(60) for number in range(40)}), row_group_size=2)
    source = InMemory(content)
    metadata = pq.ParquetFile(io.BytesIO(content)).metadata
    footer = Footer(source, b"x")
    assert metadata.serialized_size > TAIL_BYTES and source.reads == 2
    assert [(group.first_row, group.rows) for group in footer.row_groups] == [(row, 2) for row in range(0, 60, 2)]
    for group, leaf in itertools.product(footer.row_groups, footer.schema.leaves):
        theirs = metadata.row_group(group.number).column(leaf.number)
        sizes = theirs.total_compressed_size, theirs.total_uncompressed_size
        assert footer.chunk(group, leaf)[:3] == (theirs.dictionary_page_offset, *sizes)


def examine(content):
    """Asks a footer everything."""
    footer = Footer(InMemory(content), b"x.parquet")
    with contextlib.suppress(NeedsArrow):
        _ = footer.fields
    for group, leaf in itertools.product(footer.row_groups, footer.schema.leaves):
        chunk = footer.chunk(group, leaf)
        assert chunk.is_external or not chunk.values or 0 < chunk.start <= chunk.start + chunk.size <= len(content)
        footer.ranges(group, [Column(leaf.path[0], leaf.type.kind if leaf.type else "int")])
        footer.magnitude(group, leaf.path)


def sound_file():
    values = {
        "i": [1, None],
        "s": pa.array(["a", "b"]).dictionary_encode(),
        "f": [0.5, 1.5],
        "d": [Decimal("1.5"), None],
        "t": pa.array([NOON] * 2, pa.timestamp("ns", "Asia/Tokyo")),
        "day": [DAY] * 2,
        "l": [[1], []],
    }
    return encoded(pa.table(values), row_group_size=1)


def test_a_truncated_file_is_an_error_that_names_it():
    content = sound_file()
    for size in range(0, len(content), 7):
        with pytest.raises(InputError, match=r"not Parquet, or damaged: x\.parquet: "):
            examine(content[:size])
    with pytest.raises(InputError, match=r"encrypted Parquet is not supported: x\.parquet"):
        examine(content[:-4] + b"PARE")


@pytest.mark.parametrize("count", [1000, pytest.param(200_000, marks=pytest.mark.soak)])
def test_a_damaged_footer_is_read_or_is_an_error_that_names_the_file(count):
    content = sound_file()
    dice = random.Random(count)
    refused = []
    start = len(content) - 8 - int.from_bytes(content[-8:-4], "little")
    for _ in range(count):
        damaged = bytearray(content)
        for _ in range(dice.choice([1, 1, 3])):
            at = dice.randrange(start, len(content) - 4)
            damaged[at] = dice.choice([0, 255, dice.randrange(256), damaged[at] ^ 1 << dice.randrange(8)])
        try:
            examine(bytes(damaged))
        except InputError as error:
            refused.append(str(error).partition(".parquet: ")[0])
    assert set(refused) == {"not Parquet, or damaged: x"}
