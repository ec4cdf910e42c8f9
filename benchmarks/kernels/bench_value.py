"""Dates, timestamps and decimals in text: ns to read one in a column of CSV, beside what Python takes.

Timestamps in each spelling and in formats: the same, beside ISO 8601 (``-k spelling``).

And bytes in JSON: ns to read 48 of them in base64.

The digest is that of the values.

Run: pytest -o addopts= --import-mode=importlib -s benchmarks/kernels/bench_value.py
"""

import base64
import datetime
import random
from decimal import Decimal

import pytest
import xxhash

from mrcore.kernels.formats.csv import CsvReader
from mrcore.kernels.formats.json import JsonReader
from mrcore.kernels.values.columns import BATCH, Columns

START = datetime.datetime(2026, 1, 1)
DRAWN = {
    "date": lambda draw: (START + datetime.timedelta(draw.randrange(9999))).date().isoformat(),
    "timestamp": lambda draw: (START + datetime.timedelta(seconds=draw.randrange(10**8))).isoformat(),
    "decimal(2)": lambda draw: f"{draw.randrange(10**7) / 100:.2f}",
}
PYTHON = {"date": datetime.date.fromisoformat, "timestamp": datetime.datetime.fromisoformat, "decimal(2)": Decimal}


@pytest.mark.parametrize("way", ["columns", "python"])
@pytest.mark.parametrize("kind", DRAWN)
def test_parse(benchmark, report, kind, way):
    benchmark.group = f"read {kind}"
    draw = random.Random(1013)
    texts = [DRAWN[kind](draw) for _ in range(BATCH)]
    text = "\n".join([*texts, ""]).encode()
    columns = Columns([kind])
    reader = CsvReader(columns, 1, [0], delimiter=b",", quote=b'"', nulls=[])

    def parse():
        if way == "python":
            return [PYTHON[kind](one) for one in texts]
        reader.begin(text)
        assert reader.read(len(text), len(text), True) == BATCH
        return columns

    found = benchmark(parse)
    values = found if way == "python" else found.values(0)
    report(xxhash.xxh3_64_hexdigest(repr(values).encode()), BATCH)


SPELLINGS = {  # how each is written, and the format with which it is read
    "ISO": ("%Y-%m-%dT%H:%M:%S", ""), "ISO with zone": ("%Y-%m-%dT%H:%M:%S+00:00", ""),
    "ISO basic": ("%Y%m%dT%H%M%SZ", ""), "ISO week": ("%G-W%V-%uT%H:%M:%S", ""), "ISO ordinal": ("%Y-%jT%H:%M:%S", ""),
    "ISO with UTC": ("%Y-%m-%d %H:%M:%S UTC", ""), "Python logging": ("%Y-%m-%d %H:%M:%S,000", ""),
    "access log": ("%d/%b/%Y:%H:%M:%S +0000", ""), "Apache errors": ("%a %b %d %H:%M:%S.000000 %Y", ""),
    "nginx errors": ("%Y/%m/%d %H:%M:%S", ""), "RFC 2822": ("%a, %d %b %Y %H:%M:%S +0000", ""),
    "HTTP": ("%a, %d %b %Y %H:%M:%S GMT", ""), "day first": ("%d/%m/%Y %H:%M:%S", "DMY"),
    "strptime": ("%d/%m/%Y %H:%M:%S", "%d/%m/%Y %H:%M:%S"),
    "strptime with names": ("%d %b %Y %I:%M:%S %p", "%d %b %Y %I:%M:%S %p"),
}  # fmt: skip


@pytest.mark.parametrize("spelling", SPELLINGS)
def test_spelling(benchmark, report, spelling):
    benchmark.group = "read spellings of timestamps"
    draw = random.Random(1013)
    (written, form) = SPELLINGS[spelling]
    times = [START + datetime.timedelta(seconds=draw.randrange(10**8)) for _ in range(BATCH)]
    text = "".join([time.strftime(written) + "\n" for time in times]).encode()
    columns = Columns(["timestamp"], formats=[form])
    reader = CsvReader(columns, 1, [0], delimiter=b"|", quote=b'"', nulls=[])

    def parse():
        reader.begin(text)
        return reader.read(len(text), len(text), True)

    assert benchmark(parse) == BATCH and columns.values(0) == times
    report(xxhash.xxh3_64_hexdigest(repr(times).encode()), BATCH)


@pytest.mark.parametrize("way", ["columns", "python"])
def test_base64(benchmark, report, way):
    benchmark.group = "read base64"
    draw = random.Random(7)
    texts = [base64.b64encode(draw.randbytes(48)).decode() for _ in range(BATCH)]
    text = "".join([f'{{"x":"{one}"}}\n' for one in texts]).encode()
    columns = Columns(["binary"])
    reader = JsonReader(columns, [(b"x",)], [False])

    def parse():
        if way == "python":
            return [base64.b64decode(one) for one in texts]
        reader.begin(text)
        return sum(iter(lambda: reader.read(len(text), len(text), True), 0))

    found = benchmark(parse)
    if way == "columns":
        assert found == BATCH
        reader.begin(text)
        found = [value for _ in iter(lambda: reader.read(len(text), len(text), True), 0) for value in columns.values(0)]
    report(xxhash.xxh3_64_hexdigest(b"".join(found)), BATCH)
