"""The files that the compared plans read. They have the same bytes on every machine.

Plain text is generated. Parquet, Arrow and compressed files depend on the versions of the libraries that write them, so
they are kept in ``stored_inputs.tar.xz``. ``python -m tests.compatibility.plans.inputs`` writes that archive again,
with pyarrow, Polars and DuckDB. Any change of the inputs makes all recorded answers stale.
"""

import bz2
import csv
import datetime
import decimal
import gzip
import hashlib
import io
import json
import lzma
import os
import random
import tarfile
import tempfile
import uuid
from pathlib import Path

from tests.compatibility.archives import MTIME

STORED = Path(__file__).with_name("stored_inputs.tar.xz")
START = datetime.datetime(2026, 2, 27, 22, 0)
SHOPS = ["Oslo", "Lima", "Pune", "São Paulo", "a,b", "x=1/2"]
NOTES = ["red fox", "Red Fox", "blue", 'say "hi"', "two\nlines", "tab\there", "=1+1", "größer", " padded ", "東京"]
COMMON_WORDS = ["the", "be", "to", "of", "and", "that", "have", "with", "The", "café", "it's", "42"]


def write_inputs(folder):
    """Writes all inputs into a folder, and returns their digest."""
    files = text_files()
    with tarfile.open(STORED) as archive:
        files |= {member.name: archive.extractfile(member).read() for member in archive}
    digest = hashlib.sha256()
    for name, content in sorted(files.items()):
        path = folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)
        os.utime(path, (MTIME, MTIME))  # the last line of a file that is still being written would be left out
        digest.update(name.encode() + content)
    return digest.hexdigest()[:16]


class Draws(random.Random):
    """Draws only through ``random()``, the one method whose sequence Python promises to keep."""

    def between(self, least, most):
        return least + int(self.random() * (most - least + 1))

    def pick(self, *options):
        return options[self.between(0, len(options) - 1)]

    def chance(self, probability):
        return self.random() < probability

    def several(self, options, least, most):
        """Returns distinct options in a random order; all of them if there are too few."""
        shuffled = sorted(options, key=lambda _: self.random())
        return shuffled[: self.between(least, most)]

    def or_null(self, value):
        return None if self.chance(0.1) else value


# ---- rows ---------------------------------------------------------------------------------------


def sales():
    draw = Draws("sales")
    return [
        {
            "id": number,
            "shop": draw.or_null(draw.pick(*SHOPS)),
            "item": draw.or_null(draw.between(0, 24)),
            "amount": draw.or_null(draw.between(-20, 100)),
            "price": draw.or_null(draw.between(1, 9999) / 100),
            "paid": draw.or_null(draw.chance(0.7)),
            "time": START + datetime.timedelta(seconds=number * 700 + draw.between(-2000, 2000)),
            "note": draw.or_null(draw.pick(*NOTES)),
        }
        for number in range(300)
    ]


def items():
    """The other side of joins: some keys repeat, some are null, and some are only on one side."""
    draw = Draws("items")
    return [
        {
            "item": draw.or_null(draw.between(5, 30)),
            "shop": draw.pick(*SHOPS[:3], "Kyiv"),
            "label": f"label {number % 7}",
            "weight": draw.or_null(draw.between(1, 80) / 8),
        }
        for number in range(40)
    ]


def events():
    draw = Draws("events")
    return [
        {
            "id": number,
            "item": draw.between(0, 24),
            "tags": draw.or_null(draw.several(["new", "sale", "gift", "bulk"], 0, 3)),
            "scores": draw.or_null([draw.between(0, 9) for _ in range(draw.between(0, 3))]),
            "user": draw.or_null({"name": draw.pick("ann", "bo", "cy"), "age": draw.between(18, 22)}),
        }
        for number in range(120)
    ]


def as_csv(rows, delimiter=","):
    text = io.StringIO()
    writer = csv.writer(text, delimiter=delimiter, lineterminator="\n")
    writer.writerow(rows[0])
    for row in rows:
        writer.writerow(str(value).lower() if isinstance(value, bool) else value for value in row.values())
    return text.getvalue()


def as_jsonl(rows):
    return "".join(json.dumps(row, default=datetime.datetime.isoformat, ensure_ascii=False) + "\n" for row in rows)


def without(row, name):
    return {key: value for key, value in row.items() if key != name}


def with_lines(text, insertions):
    """Inserts lines, given by their positions."""
    lines = text.splitlines()
    for position, line in insertions.items():
        lines.insert(position, line)
    return "\n".join(lines) + "\n"


# ---- text ---------------------------------------------------------------------------------------


def sentence(draw, vocabulary=400):
    words = [
        draw.pick(*COMMON_WORDS) if draw.chance(0.4) else f"word{draw.between(0, vocabulary)}"
        for _ in range(draw.between(7, 14))
    ]
    return " ".join(words) + "."


def documents():
    """Prose with exact copies, near copies, shared lines, and texts that fail quality rules."""
    draw = Draws("documents")
    texts = []
    for number in range(90):
        text = "\n".join(sentence(draw) + draw.pick("", "", "\n") for _ in range(draw.between(7, 10))).strip()
        if number > 10 and draw.chance(0.5):
            earlier = draw.pick(*texts)
            text = draw.pick(
                earlier,
                earlier,
                earlier.upper(),
                earlier + " One more.",
                earlier.splitlines()[0] + "\n" + text,
                "too short",
                "buy it now and save a lot.\n" * 12,
                text + "\nEnable javascript to see the rest of this page.",
            )
        texts.append(text)
    return [
        {"id": number, "source": draw.pick("web", "news", "wiki"), "score": draw.between(0, 20), "text": text}
        for number, text in enumerate(texts)
    ]


def text_files():
    """Returns the content of each generated file by its name."""
    draw = Draws("text")
    rows = sales()
    docs = documents()
    one_line_rows = [without(row, "note") for row in rows]
    files = {
        "sales.csv": as_csv(rows),
        "sales.tsv": as_csv([row | {"note": NOTES[row["id"] % 3]} for row in rows], "\t"),
        "sales_semicolons.csv": as_csv(rows, ";"),
        "sales.jsonl": as_jsonl(rows),
        "sales.json": json.dumps(rows, default=datetime.datetime.isoformat, indent=1),
        "items.csv": as_csv(items()),
        "items.jsonl": as_jsonl(items()),
        "events.jsonl": as_jsonl(events()),
        "header_only.csv": as_csv(rows).splitlines()[0] + "\n",
        "malformed.csv": with_lines(as_csv(one_line_rows), {40: "1,2", 200: "1,2,3,4,5,6,7,8,9"}),
        "malformed.jsonl": with_lines(as_jsonl(one_line_rows), {40: '{"id": 1, "shop', 200: "[1, 2]"}),
        "mistyped.csv": with_lines(as_csv(one_line_rows), {90: "7,Oslo,3,many,1.5,true,2026-03-01 00:00:00"}),
        "huge.csv": as_csv([{"id": number, "item": number % 3, "amount": 2**62 + number} for number in range(12)]),
        "docs.csv": as_csv(docs),
        "docs.txt": "".join(doc["text"].replace("\n", " ") + "\n" for doc in docs),
        "malformed_docs.jsonl": with_lines(as_jsonl(docs), {20: '{"id": 1, "text', 50: '{"id": 2}'}),
        "examples.jsonl": as_jsonl({"text": doc["text"][:400]} for doc in docs[3:40:9]),
        "empty.txt": "",
        "access.log": "".join(f"{row['time']:%FT%T} item={row['item']} took {row['amount']}ms\n" for row in rows),
    }
    for part in range(3):
        files[f"sales_csv/{part}.csv"] = as_csv(rows[part * 100 : part * 100 + 100])
        files[f"sales_jsonl/{part}.jsonl"] = as_jsonl(rows[part * 100 : part * 100 + 100])
        files[f"sales_hive/shop={SHOPS[part]}/0.csv"] = as_csv([without(row, "shop") for row in rows[part::3]])
        files[f"docs/{part}.jsonl"] = as_jsonl(docs[part * 30 : part * 30 + 30])
        lines = [draw.pick(sentence(draw), sentence(draw), f"{draw.between(0, 99)} again", "") for _ in range(80)]
        files[f"text/{part}.txt"] = "\n".join(lines) + "\n" * part

    # The schema of JSON lines comes from their first MiB, so only what is behind it can be a surprise.
    padded = [{"id": number, "item": number % 25, "amount": number % 90, "note": "x" * 900} for number in range(1300)]
    files["late_key.jsonl"] = as_jsonl([*padded, padded[7] | {"extra": [1, "a"]}, without(padded[8], "amount")])
    files["late_type.jsonl"] = as_jsonl([*padded, padded[7] | {"amount": "many"}])

    # These do not fit into the smallest budgets.
    large = (f"{number},{number * 7919 % 50021},{number % 97},{number:x>60}\n" for number in range(80_000))
    files["large.csv"] = "id,item,amount,note\n" + "".join(large)
    files["large.txt"] = "".join(f"w{number * 7919 % 200003} v{number:x>40}\n" for number in range(120_000))

    encoded = {name: text.encode() for name, text in files.items()}
    encoded["latin1.txt"] = files["text/1.txt"].encode("latin-1")
    encoded["sales_utf16.csv"] = files["sales.csv"].encode("utf-16")
    return encoded


# ---- the stored files ---------------------------------------------------------------------------


def typed_table():
    """Returns an Arrow table with a column of each type that is more exact than mrcore's own."""
    import pyarrow as pa

    draw = Draws("typed")
    columns = {
        "tiny": (pa.int8(), lambda: draw.between(-100, 100)),
        "unsigned": (pa.uint32(), lambda: draw.between(0, 4_000_000_000)),
        "single": (pa.float32(), lambda: draw.between(0, 400) / 4),
        "money": (pa.decimal128(9, 2), lambda: decimal.Decimal(draw.between(-999, 99999)) / 100),
        "day": (pa.date32(), lambda: START.date() + datetime.timedelta(draw.between(0, 9))),
        "millis": (pa.timestamp("ms"), lambda: START + datetime.timedelta(minutes=draw.between(0, 9999))),
        "zoned": (pa.timestamp("us", "Europe/Berlin"), lambda: START + datetime.timedelta(hours=draw.between(0, 99))),
        "clock": (pa.time64("us"), lambda: datetime.time(draw.between(0, 23), 30)),
        "span": (pa.duration("ms"), lambda: datetime.timedelta(minutes=draw.between(0, 999))),
        "kind": (pa.dictionary(pa.int32(), pa.string()), lambda: draw.pick("x", "y", "z")),
        "blob": (pa.binary(), lambda: bytes([draw.between(97, 100), 255])),
        "key": (pa.uuid(), lambda: uuid.UUID(int=draw.between(0, 9)).bytes),
        "shorts": (pa.list_(pa.int16()), lambda: [draw.between(0, 9) for _ in range(draw.between(0, 3))]),
        "point": (pa.struct({"x": pa.int32(), "y": pa.float32()}), lambda: {"x": draw.between(0, 9), "y": 0.5}),
        "pairs": (pa.map_(pa.string(), pa.int32()), lambda: [("a", draw.between(0, 9))]),
    }
    arrays = {"id": pa.array(range(60), pa.int32()), "item": pa.array([number % 12 for number in range(60)])}
    for name, (arrow_type, make_value) in columns.items():
        arrays[name] = pa.array([draw.or_null(make_value()) for _ in range(60)], arrow_type)
    return pa.table(arrays)


def write_stored_files(folder):
    import duckdb
    import polars
    import pyarrow as pa
    import pyarrow.parquet as pq

    tables = {rows.__name__: pa.Table.from_pylist(rows()) for rows in (sales, items, events)}
    tables["typed"] = typed_table()
    tables["docs"] = pa.Table.from_pylist(documents())
    for name, table in tables.items():
        # The archive compresses what the files have in common, if they are not compressed themselves.
        pq.write_table(table, folder / f"{name}.parquet", row_group_size=50, compression="none")
        with pa.ipc.new_file(folder / f"{name}.arrow", table.schema) as writer:
            writer.write_table(table, max_chunksize=100)
    for name in ("sales", "typed"):
        polars.from_arrow(tables[name]).write_parquet(folder / f"{name}_polars.parquet", row_group_size=100)
        duckdb.from_arrow(tables[name]).write_parquet(str(folder / f"{name}_duckdb.parquet"))
    pq.write_to_dataset(tables["sales"], folder / "sales_by_shop", ["shop"], basename_template="{i}.parquet")

    plain = text_files()
    compressors = {
        "sales.csv.gz": lambda content: gzip.compress(content, mtime=0),
        "sales.jsonl.zst": lambda content: pa.compress(content, "zstd", asbytes=True),
        "items.csv.lz4": lambda content: pa.compress(content, "lz4", asbytes=True),
        "items.jsonl.xz": lzma.compress,
        "text/0.txt.bz2": bz2.compress,
        "docs/0.jsonl.gz": lambda content: gzip.compress(content, mtime=0),
    }
    for name, compress in compressors.items():
        (folder / name.replace("/", "_")).write_bytes(compress(plain[name.rpartition(".")[0]]))


def store_inputs():
    with tempfile.TemporaryDirectory() as folder, tarfile.open(STORED, "w:xz") as archive:
        write_stored_files(Path(folder))
        for path in sorted(Path(folder).rglob("*")):
            if path.is_file():
                member = tarfile.TarInfo(str(path.relative_to(folder)))
                member.size = path.stat().st_size
                archive.addfile(member, io.BytesIO(path.read_bytes()))


if __name__ == "__main__":
    store_inputs()
