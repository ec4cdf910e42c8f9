"""Small random tables for the comparison with DuckDB, and the files that mrcore reads them from."""

from __future__ import annotations

import datetime
import json
import random
from decimal import Decimal
from pathlib import Path
from typing import Any, NamedTuple

import pyarrow as pa
import pyarrow.feather
import pyarrow.parquet as pq

import mrcore as mr

TOP = (1 << 63) - 1
KINDS = ("int", "float", "string", "bool", "date", "timestamp", "decimal(2)", "decimal(4)")
FORMS = ("csv", "jsonl", "parquet", "arrow")
WORDS = [
    "", "a", "b", "ab", "aB", "é", "aé", "日本", "a,b", ' "a"', "a%b", "\n", "-12", "1.5", "nan", "𝄞 x", "a b a",
    "a text of more than sixteen bytes", "a text of more than sixteen", "\0", "a\0", "a\0b",
]  # fmt: skip
DAY = datetime.date(2024, 2, 27)
MOMENT = datetime.datetime(2024, 2, 28, 23, 59, 58)
SPECIAL = (float("nan"), float("inf"), float("-inf"))
EDGES: dict[str, list[Any]] = {
    "int": [0, -1, 1 << 53, (1 << 53) + 1, TOP, -TOP - 1, 7, 1 << 31],
    "float": [0.0, -0.0, 1e300, -1e300, 5e-324, 0.1, 2.0**53, 2.0**63, 1e22, -2.5, *SPECIAL],
    "string": WORDS,
    "bool": [True, False],
    "date": [datetime.date(1, 1, 1), datetime.date(9999, 12, 31), datetime.date(1969, 12, 31), DAY],
    "timestamp": [
        datetime.datetime(1, 1, 1),
        datetime.datetime(9999, 12, 31, 23, 59, 59, 999999),
        MOMENT,
        datetime.datetime(1969, 12, 31, 23, 59, 59, 1),
    ],
    "decimal(2)": [Decimal("0.00"), Decimal("-0.01"), Decimal("9999999999999999.99"), Decimal("0.50")],
    "decimal(4)": [Decimal("0.0000"), Decimal("-99999999999999.9999"), Decimal("0.5000"), Decimal("7.2500")],
}
ARROW = {
    "int": pa.int64(),
    "float": pa.float64(),
    "string": pa.string(),
    "bool": pa.bool_(),
    "date": pa.date32(),
    "timestamp": pa.timestamp("us"),
    "decimal(2)": pa.decimal128(18, 2),
    "decimal(4)": pa.decimal128(18, 4),
}
OTHER_ARROW = {
    "int": [pa.int32(), pa.int16()],
    "float": [pa.float32()],
    "string": [pa.large_string()],
    "bool": [],
    "date": [pa.date64()],
    "timestamp": [pa.timestamp("ms"), pa.timestamp("ns")],
    "decimal(2)": [pa.decimal128(7, 2)],
    "decimal(4)": [pa.decimal128(38, 4)],
}
"""More types of Arrow, which hold calm values."""


class Field(NamedTuple):
    """What is known of the values of a column.

    Attributes:
        kind: their type, as mrcore names it; ``list`` of lists.
        calm: they are so small, and have so few digits, that sums of them are exact in any order.
        finite: there is neither NaN nor an infinity among them, if they are calm.
        rough: the two programs may round them in different ways.
    """

    kind: str
    calm: bool = False
    finite: bool = True
    rough: bool = False


class Table(NamedTuple):
    """Columns and the values of each; a row is a place in all of them."""

    fields: dict[str, Field]
    values: dict[str, list[Any]]
    size: int

    def to_arrow(self) -> pa.Table:
        """With the column ``_n``, which numbers the rows."""
        columns = {name: pa.array(self.values[name], ARROW[field.kind]) for name, field in self.fields.items()}
        return pa.table({**columns, "_n": pa.array(range(self.size), pa.int64())})


def calm_value(rng: random.Random, kind: str, spread: int) -> Any:
    """A value without surprises: one of about ``spread`` different ones."""
    number = rng.randrange(spread)
    match kind:
        case "int":
            return number - spread // 3
        case "float":
            return (number - spread // 3) / 8
        case "string":
            return rng.choice(["", "k", "é"]) + str(number)
        case "bool":
            return number % 2 == 0
        case "date":
            return DAY + datetime.timedelta(number)
        case "timestamp":
            return MOMENT + datetime.timedelta(0, number, rng.choice([0, 0, 250000]))
    return Decimal(number - spread // 3).scaleb(-2 if kind == "decimal(2)" else -4)


def make_table(rng: random.Random, *, finite: bool) -> Table:
    """Returns a table of up to some hundred rows.

    Args:
        finite: it has neither NaN nor infinities, which JSON cannot say.
    """
    least, end = rng.choices([(0, 3), (3, 30), (30, 300), (1000, 3000)], [1, 5, 4, 0.3])[0]  # a batch has 1,024 rows
    size = rng.randrange(least, end)
    fields: dict[str, Field] = {}
    values = {}
    for _ in range(rng.randrange(1, 8)):
        kind = rng.choice(KINDS)
        name = f"{kind[0] if kind != 'date' else 'y'}{rng.randrange(3)}"
        calm = rng.random() < 0.75
        spread = rng.choice([2, 4, 50, 1000])
        nulls = rng.choice([0, 0, 0.1, 0.5, 1])
        is_special = calm and not finite and kind == "float" and rng.random() < 0.3
        edges = SPECIAL if is_special else [one for one in EDGES[kind] if not finite or one not in SPECIAL]
        calmness = 0.9 if is_special else 1 if calm else 0.4
        fields[name] = Field(kind, calm, not is_special)
        values[name] = [
            None
            if rng.random() < nulls
            else calm_value(rng, kind, spread)
            if rng.random() < calmness
            else rng.choice(edges)
            for _ in range(size)
        ]
    return Table(fields, values, size)


def write_table(rng: random.Random, table: Table, form: str, path: Path) -> mr.Dataset[Any]:
    """Writes a table as one file or several, and returns the rows that mrcore reads there."""
    cuts = sorted(rng.randrange(table.size + 1) for _ in range(rng.choice([0, 0, 1, 2])))
    paths = []
    delimiter = rng.choice([",", ",", ";", "\t"])
    types = {name: field.kind for name, field in table.fields.items()}
    arrow = _arrow_schema(rng, table)
    for number, (start, end) in enumerate(zip([0, *cuts], [*cuts, table.size], strict=True)):
        part = Table(table.fields, {name: some[start:end] for name, some in table.values.items()}, end - start)
        paths.append(path.with_name(f"{path.name}-{number}.{form}"))
        if form == "csv":
            _write_csv(rng, part, paths[-1], delimiter)
        elif form == "jsonl":
            _write_json(rng, part, paths[-1])
        else:
            _write_arrow(rng, part.to_arrow().drop(["_n"]).cast(arrow), paths[-1])
    if form in ("parquet", "arrow"):
        return (mr.read_parquet if form == "parquet" else mr.read_ipc)(paths)
    how: dict[str, Any] = {"delimiter": delimiter} if form == "csv" else {}
    return (mr.read_csv if form == "csv" else mr.read_jsonl)(paths, **how, **{rng.choice(["types", "schema"]): types})


def text_of(value: Any) -> str:
    if isinstance(value, datetime.date):
        return value.isoformat()
    return str(value).lower() if isinstance(value, bool) else str(value)


def _write_csv(rng: random.Random, table: Table, path: Path, delimiter: str) -> None:
    quoted = rng.random()
    end = rng.choice(["\n", "\r\n"])

    def field(value: Any) -> str:
        if value is None:
            return ""
        text = text_of(value)
        if not text or any(one in text for one in '"\r\n' + delimiter) or rng.random() < quoted**4:
            return '"' + text.replace('"', '""') + '"'
        return text

    rows = [table.fields, *zip(*table.values.values(), strict=True)]
    path.write_bytes("".join(delimiter.join(map(field, row)) + end for row in rows).encode())


def _write_json(rng: random.Random, table: Table, path: Path) -> None:
    ascii_only = rng.random() < 0.5
    leaves_out = rng.random() < 0.3
    lines = []
    for row in zip(*table.values.values(), strict=True):
        made = {}
        for name, value in zip(table.fields, row, strict=True):
            if value is not None or not leaves_out:
                is_text = value is not None and isinstance(value, Decimal | datetime.date)
                made[name] = text_of(value) if is_text else value
        lines.append(json.dumps(made, ensure_ascii=ascii_only) + "\n")
    path.write_text("".join(lines), encoding="utf-8", newline="")


def _arrow_schema(rng: random.Random, table: Table) -> pa.Schema:
    """Types that the values fit in."""
    return pa.schema(
        [
            (name, rng.choice([ARROW[field.kind], *(OTHER_ARROW[field.kind] if field.calm else [])]))
            for name, field in table.fields.items()
        ]
    )


def _write_arrow(rng: random.Random, table: pa.Table, path: Path) -> None:
    if path.suffix == ".arrow":
        compression = rng.choice(["uncompressed", "lz4", "zstd"])
        pyarrow.feather.write_feather(table, path, compression, chunksize=rng.choice([10, 1000]))
        return
    pq.write_table(
        table,
        path,
        row_group_size=rng.choice([1, 7, 1000]) if len(table) < 50 else 100,
        use_dictionary=rng.random() < 0.5,
        compression=rng.choice(["none", "snappy", "zstd"]),
        data_page_version=rng.choice(["1.0", "2.0"]),
    )
