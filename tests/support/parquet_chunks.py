"""Column chunks for ``mrcore.kernels.formats.parquet_pages``: written by pyarrow or by hand, and read by a cursor."""

from __future__ import annotations

import array
import datetime
import io
import random
from decimal import Decimal
from typing import NamedTuple

from mrcore.formats.parquet.parquet_codecs import codec_of
from mrcore.kernels.formats.parquet_pages import ColumnCursor, PagePool
from mrcore.kernels.values.columns import BATCH, Columns

PHYSICAL = ("BOOLEAN", "INT32", "INT64", "INT96", "FLOAT", "DOUBLE", "BYTE_ARRAY", "FIXED_LEN_BYTE_ARRAY")
CODECS = {"none": 0, "snappy": 1, "gzip": 2, "zstd": 6, "lz4": 7}
EPOCH = datetime.datetime(1970, 1, 1)


class Chunk(NamedTuple):
    data: bytes
    rows: int
    leaf: dict  # the arguments of a cursor
    codec: int = 0


class Kind(NamedTuple):
    arrow: object  # makes the type, of pyarrow
    draw: object  # makes a value, of a Random
    leaf: dict
    options: tuple = ()  # of the writer


def _int(bits, is_signed=True):
    least, most = (-(1 << bits - 1), (1 << bits - 1) - 1) if is_signed else (0, (1 << bits) - 1)
    return lambda dice: dice.choice([least, most]) if dice.random() < 0.002 else dice.randint(least, most) >> bits // 2


def _time(unit_us):
    return lambda dice: EPOCH + datetime.timedelta(microseconds=dice.randrange(-(10**15), 10**15) // unit_us * unit_us)


def _decimal(precision, **options):
    most = 10 ** min(precision, 18)
    draw = lambda dice: Decimal(dice.randrange(1 - most, most)).scaleb(-2)  # noqa: E731 - beside its use
    return Kind(lambda pa: pa.decimal128(precision, 2), draw, {"type": "decimal(2)"}, tuple(options.items()))


def _text(dice):
    return dice.choice(["", "prefix ", "prefix é", "x" * 200]) + str(dice.randrange(10 ** dice.randrange(6)))[1:]


KINDS = {
    "bool": Kind(lambda pa: pa.bool_(), lambda dice: dice.random() < 0.3, {"type": "bool"}),
    "int8": Kind(lambda pa: pa.int8(), _int(8), {"type": "int", "bits": 8}),
    "uint16": Kind(lambda pa: pa.uint16(), _int(16, False), {"type": "int", "bits": 16, "is_unsigned": True}),
    "int32": Kind(lambda pa: pa.int32(), _int(32), {"type": "int"}),
    "uint32": Kind(lambda pa: pa.uint32(), _int(32, False), {"type": "int", "is_unsigned": True}),
    "int64": Kind(lambda pa: pa.int64(), _int(64), {"type": "int"}),
    "uint64": Kind(lambda pa: pa.uint64(), _int(63, False), {"type": "int", "is_unsigned": True}),
    "float32": Kind(lambda pa: pa.float32(), lambda dice: dice.randrange(-(1 << 20), 1 << 20) / 8, {"type": "float"}),
    "float64": Kind(lambda pa: pa.float64(), random.Random.random, {"type": "float"}),
    "date": Kind(lambda pa: pa.date32(), lambda dice: _time(1)(dice).date(), {"type": "date"}),
    "ms": Kind(lambda pa: pa.timestamp("ms"), _time(1000), {"type": "timestamp", "multiplier": 1000}),
    "us": Kind(lambda pa: pa.timestamp("us"), _time(1), {"type": "timestamp"}),
    "ns": Kind(lambda pa: pa.timestamp("ns"), _time(1), {"type": "timestamp", "is_nanoseconds": True}),
    "int96": Kind(
        lambda pa: pa.timestamp("ns"), _time(1), {"type": "timestamp"}, (("use_deprecated_int96_timestamps", True),)
    ),
    "decimal in int32": _decimal(9, store_decimal_as_integer=True),
    "decimal in int64": _decimal(18, store_decimal_as_integer=True),
    **{f"decimal of {digits} digits": _decimal(digits) for digits in (2, 15, 18, 22, 38)},
    "fixed": Kind(lambda pa: pa.binary(5), lambda dice: b"ab" + dice.randbytes(3), {"type": "binary"}),
    "binary": Kind(lambda pa: pa.binary(), lambda dice: dice.randbytes(dice.randrange(9)), {"type": "binary"}),
    "code": Kind(lambda pa: pa.string(), lambda dice: f"id{dice.randrange(10**6):06}", {"type": "string"}),
    "string": Kind(lambda pa: pa.string(), _text, {"type": "string"}),
}


def encodings_of(kind: str) -> list[str]:
    """Returns the encodings in which pyarrow writes a kind. ``FALLBACK`` is a dictionary that becomes too large."""
    if kind == "bool":
        return ["PLAIN", "RLE"]
    if kind in ("binary", "code", "string"):
        more = ["DELTA_LENGTH_BYTE_ARRAY", "DELTA_BYTE_ARRAY"]
    elif kind == "fixed" or kind.endswith("digits"):
        more = ["DELTA_BYTE_ARRAY", "BYTE_STREAM_SPLIT"]
    elif kind.startswith("float"):
        more = ["BYTE_STREAM_SPLIT"]
    else:
        more = [] if kind == "int96" else ["DELTA_BINARY_PACKED", "BYTE_STREAM_SPLIT"]
    return ["PLAIN", "DICTIONARY", "FALLBACK", *more]


def random_values(dice: random.Random, kind: str, rows: int, null_share: float) -> list:
    """Returns values in stretches of different ones, equal ones and nulls."""
    pool = [KINDS[kind].draw(dice) for _ in range(dice.choice([1, 3, 40, 700]))]
    values = []
    while len(values) < rows:
        count = dice.choice([1, 7, 30, 600])
        shape = dice.random()
        stretch = [dice.choice(pool)] * count if shape < 0.3 else dice.choices(pool, k=count)
        share = dice.choice([0, null_share, null_share, 1]) if null_share else 0
        values += [None if dice.random() < share else value for value in stretch] if share else stretch
    return values[:rows]


def written(column, leaf: dict, encoding: str = "PLAIN", codec: str = "none", *, nullable=True, **options) -> Chunk:
    """Returns the chunk that pyarrow writes for an array."""
    import pyarrow as pa
    import pyarrow.parquet as pq

    if encoding == "FALLBACK":
        options.update(dictionary_pagesize_limit=100)
    elif encoding != "DICTIONARY":
        options.update(use_dictionary=False, column_encoding=encoding)
    file = io.BytesIO()
    schema = pa.schema([pa.field("a", column.type, nullable)])
    pq.write_table(pa.table([column], schema=schema), file, compression=codec, **options)
    footer = pq.read_metadata(file)
    stored = footer.schema.column(0)
    chunk = footer.row_group(0).column(0)
    start = chunk.dictionary_page_offset or chunk.data_page_offset
    found = {"physical": PHYSICAL.index(stored.physical_type), "max_definition": stored.max_definition_level}
    data = file.getvalue()[start : start + chunk.total_compressed_size]
    return Chunk(data, len(column), {**found, "length": stored.length, **leaf}, CODECS[codec])


def random_chunk(dice: random.Random, kind: str, encoding: str, rows: int, **options) -> tuple[Chunk, list]:
    """Returns a chunk with random values, nulls, codec, page version and page size, and its values."""
    import pyarrow as pa

    null_share = dice.choice([0, 0, 0.02, 0.5])
    values = random_values(dice, kind, rows, null_share)
    options = {
        "codec": dice.choice([name for name, number in CODECS.items() if codec_of(number)]),
        "nullable": bool(null_share) or dice.random() < 0.5,
        "data_page_version": dice.choice(["1.0", "2.0"]),
        "data_page_size": dice.choice([64, 3000, 1 << 20]),
        "write_batch_size": dice.choice([61, 1500]),
        **dict(KINDS[kind].options),
        **options,
    }
    return written(pa.array(values, KINDS[kind].arrow(pa)), KINDS[kind].leaf, encoding, **options), values


def exact_pool() -> PagePool:
    """Returns a pool whose buffers are blocks of malloc of exactly their size, so a sanitizer sees any overrun."""
    return PagePool(0, lambda size: array.array("B", b"\xa5") * size, read_ahead=0)


def opened(chunk: Chunk, pool: PagePool | None = None, reads: list | None = None) -> ColumnCursor:
    """Returns a cursor at the start of a chunk. ``reads`` gets the offset and size of each read."""

    def read_into(buffer, offset):
        data = chunk.data[offset : offset + len(buffer)]
        buffer[: len(data)] = data
        if reads is not None:
            reads.append((offset, len(data)))
        return len(data)

    cursor = ColumnCursor(pool or PagePool(64 << 20), 7, "a", **chunk.leaf)
    cursor.open(read_into, "t.parquet", 0, len(chunk.data), codec_of(chunk.codec), chunk.rows)
    return cursor


def read_rows(cursor: ColumnCursor, kind: str, dice: random.Random | None = None) -> dict:
    """Returns values by their rows: all that are left, or those of random skips, windows and selections."""
    columns = Columns([kind])
    found = {}
    batch = []
    while True:
        if dice and not batch and dice.random() < 0.3:
            cursor.skip(min(dice.choice([1, 9, 1100]), cursor.rows - cursor.row))
        if rows := min(BATCH - len(batch), cursor.available(len(batch))):
            rows = min(rows, dice.choice([1, 8, 77, BATCH, BATCH])) if dice else rows
            share = dice.choice([0, 0.05, 0.7, 1, 1]) if dice else 1
            selection = range(rows) if share == 1 else sorted(dice.sample(range(rows), int(share * rows)))
            first = cursor.row
            cursor.advance(rows)
            cursor.read(columns, 0, len(batch), selection)
            batch += [first + row for row in selection]
            continue
        columns.rows = len(batch)
        found.update(zip(batch, columns.values(0), strict=True))
        assert batch or cursor.row == cursor.rows
        if cursor.row == cursor.rows:
            return found
        batch = []


def read_all(chunk: Chunk, pool: PagePool | None = None) -> list:
    return list(read_rows(opened(chunk, pool), chunk.leaf["type"]).values())


def varint(number: int) -> bytes:
    return bytes([number]) if number < 0x80 else bytes([number & 0x7F | 0x80]) + varint(number >> 7)


def thrift_struct(fields: dict) -> bytes:
    """Returns a struct of ints, bytes and structs, whose ids ascend."""
    made = b""
    last = 0
    for number, value in fields.items():
        if isinstance(value, int):
            kind = 5
            encoded = varint(value << 1 if value >= 0 else ~value << 1 | 1)
        else:
            kind, encoded = (8, varint(len(value)) + value) if isinstance(value, bytes) else (12, thrift_struct(value))
        made = made + bytes([number - last << 4 | kind]) + encoded
        last = number
    return made + b"\0"


def data_page(body: bytes, rows: int, encoding: int = 0, size: int | None = None) -> bytes:
    """Returns a page of version 1, whose body has ``size`` bytes if it is decompressed."""
    return thrift_struct({1: 0, 2: size or len(body), 3: len(body), 5: {1: rows, 2: encoding, 3: 3, 4: 3}}) + body


def dictionary_page(body: bytes, count: int) -> bytes:
    return thrift_struct({1: 2, 2: len(body), 3: len(body), 7: {1: count, 2: 0}}) + body


def packed_run(values: list[int], width: int) -> bytes:
    groups = -(-len(values) // 8)
    bits = sum(value << index * width for index, value in enumerate(values))
    return varint(groups << 1 | 1) + bits.to_bytes(groups * width, "little")
