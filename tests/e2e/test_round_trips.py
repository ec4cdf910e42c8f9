"""Rows that other libraries write are read, and written in each format so that other libraries read the same rows."""

from __future__ import annotations

import base64
import csv
import datetime
import json
import math
import tempfile
from decimal import Decimal
from pathlib import Path
from typing import Any

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from each import some
from hypothesis import given
from hypothesis import strategies as st
from pyarrow import ipc

import mrcore as mr

TYPES = {"i": "int", "f": "float", "s": "string", "b": "bool", "d": "date", "t": "timestamp", "m": "decimal(2)",
         "x": "binary"}  # fmt: skip
SCHEMA = pa.schema(
    [
        ("i", pa.int64()),
        ("f", pa.float64()),
        ("s", pa.string()),
        ("b", pa.bool_()),
        ("d", pa.date32()),
        ("t", pa.timestamp("us")),
        ("m", pa.decimal128(18, 2)),
        ("x", pa.binary()),
    ]
)
TEXTS = st.text(st.characters(exclude_categories=["Cs"]), max_size=8) | st.sampled_from(["", '"', ",", "\r\n", "null"])
INTS = st.integers(-(1 << 63), (1 << 63) - 1)
VALUES = st.tuples(
    *[
        st.none() | values
        for values in (
            INTS,
            st.floats(allow_nan=False, allow_infinity=False),
            TEXTS,
            st.booleans(),
            st.dates(),
            st.datetimes(),
            st.integers(-(10**18) + 1, 10**18 - 1).map(lambda count: Decimal(count).scaleb(-2)),
            st.binary(max_size=8) | st.sampled_from([b"", b'"', b",", b"\r\n", b"\xff\0"]),
        )
    ]
)
ROWS = st.lists(VALUES.map(lambda values: dict(zip(TYPES, values, strict=True))), min_size=1, max_size=9)
PARSERS: dict[str, Any] = {
    "i": int,
    "f": float,
    "s": str,
    "b": "true".__eq__,
    "d": datetime.date.fromisoformat,
    "t": datetime.datetime.fromisoformat,
    "m": Decimal,
    "x": lambda text: text.encode(errors="surrogateescape"),
}
Rows = list[dict[str, Any]]


def text_of(value: object) -> str:
    """A value as JSON has it, and CSV without quotes."""
    if isinstance(value, bytes):
        value = base64.b64encode(value).decode()
    if value is None or isinstance(value, str | bool):
        return json.dumps(value)
    return value.isoformat() if isinstance(value, datetime.date) else str(value)


def write_csv(path: Path, rows: Rows) -> None:
    """Null is a field without anything, and all texts and bytes are quoted."""
    lines = [",".join(TYPES)]
    for row in rows:
        row = {**row, "x": None if row["x"] is None else row["x"].decode(errors="surrogateescape")}
        texts = {name: "" if value is None else text_of(value) for name, value in row.items()}
        texts |= {name: '"' + row[name].replace('"', '""') + '"' for name in ("s", "x") if row[name] is not None}
        lines.append(",".join(texts.values()))
    path.write_bytes("".join(f"{line}\n" for line in lines).encode(errors="surrogateescape"))


def read_csv(path: Path) -> Rows:
    """The empty string cannot be told from null, so it is null here."""
    with open(path, newline="", encoding="utf-8", errors="surrogateescape") as file:
        rows = list(csv.DictReader(file))
    return [{name: PARSERS[name](value) if value else None for name, value in row.items()} for row in rows]


def write_jsonl(path: Path, rows: Rows) -> None:
    lines = []
    for row in rows:
        texts = {name: text_of(value) for name, value in row.items()}
        texts |= {name: f'"{texts[name]}"' for name in ("d", "t") if row[name] is not None}
        lines.append("{" + ",".join(f'"{name}":{text}' for name, text in texts.items()) + "}\n")
    path.write_text("".join(lines))


def read_jsonl(path: Path) -> Rows:
    rows = [json.loads(line, parse_float=str, parse_int=str) for line in path.read_bytes().splitlines()]
    for row in rows:
        parsers = PARSERS | {"x": base64.b64decode}
        row.update({name: parsers[name](value) for name, value in row.items() if isinstance(value, str)})
    return rows


def write_ipc(path: Path, rows: Rows) -> None:
    with pa.OSFile(str(path), "wb") as file, ipc.new_file(file, SCHEMA) as writer:
        writer.write_table(pa.Table.from_pylist(rows, SCHEMA), max_chunksize=3)


WRITERS = {
    "csv": write_csv,
    "ipc": write_ipc,
    "jsonl": write_jsonl,
    "parquet": lambda path, rows: pq.write_table(pa.Table.from_pylist(rows, SCHEMA), path, row_group_size=4),
}
READERS = {
    "csv": read_csv,
    "ipc": lambda path: ipc.open_file(path.read_bytes()).read_all().to_pylist(),
    "jsonl": read_jsonl,
    "parquet": lambda path: pq.ParquetFile(path).read().to_pylist(),
}


def exact(rows: Rows) -> list[list[object]]:
    """Rows that are equal only if types and signs of zeros are."""
    return [
        [(type(value), value, isinstance(value, float) and math.copysign(1, value)) for value in row.values()]
        for row in rows
    ]


@pytest.mark.slow
@pytest.mark.parametrize("source", some(WRITERS, 0, 3))
@given(st.sampled_from(list(READERS)), ROWS)
def test_rows_survive_a_round_trip(source: str, target: str, rows: Rows) -> None:
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder) / f"x.{source}"
        WRITERS[source](path, rows)
        read = getattr(mr, f"read_{source}")(path, schema=TYPES)
        assert exact(read.collect(mr.Inline())) == exact(rows)
        result = getattr(read, f"write_{target}")(Path(folder) / "out", executor=mr.Inline())
        (part,) = result.outputs
        found = READERS[target](Path(part))
        wanted = [{**row, "s": row["s"] or None, "x": row["x"] or None} for row in rows] if target == "csv" else rows
        assert exact(found) == exact(wanted)
        again = getattr(mr, f"read_{target}")(part, schema=TYPES)
        assert exact(again.collect(mr.Inline())) == exact(rows)
        assert target == "jsonl" or exact(list(result.read())) == exact(rows)  # JSON has no dates
