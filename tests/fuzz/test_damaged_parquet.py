"""Mutations of generated Parquet: reading gives rows or an error that names the file, and nothing else happens.

A seed stands for the mutations of one column chunk, and of one file, mostly in its footer (Thrift), which is read
with and without conditions in the scan. The buffers of a chunk have exactly their size, so that under the sanitizers
(``tests/sanitize/run``) no overrun goes unseen.
``make soak`` tries new seeds there for 30 minutes, or as many as ``MRCORE_FUZZ_MINUTES`` says, from
``MRCORE_FUZZ_SEED`` on if there is one.
"""

from __future__ import annotations

import array
import collections
import contextlib
import io
import os
import random
import re
import time

import pytest
from parquet_chunks import KINDS, encodings_of, opened, random_chunk, random_values, read_rows, varint

from mrcore import col
from mrcore.engine.operators.row_spec import Where
from mrcore.engine.scan.parquet_rows import ParquetReader
from mrcore.engine.scan.pushdown import Pushdown
from mrcore.engine.spec import RowSource, Span
from mrcore.errors import BudgetError, InputError
from mrcore.formats.arrow.arrow_library import NeedsArrow
from mrcore.formats.parquet.parquet_footer import open_footer
from mrcore.formats.row_form import Column, Parquet
from mrcore.kernels.base import cpu
from mrcore.kernels.formats.parquet_pages import BadValueError, PagePool

pa = pytest.importorskip("pyarrow")
pq = pytest.importorskip("pyarrow.parquet")

CASES = [(kind, encoding) for kind in KINDS for encoding in encodings_of(kind)]
NUMBERS = [0, 1, 2, 7, 8, 31, 32, 33, 64, 65, 127, 128, 255, 1024, 1025, 0xFFFF, 2**31 - 1, 2**32 - 1, 2**64 - 1]
PAGE_HEADER = re.compile(rb"\x15[\0\4\6]\x15")  # its type, and the field of its size
BUFFER_MAX = 16 << 20


def mutated(dice: random.Random, data: bytes) -> bytes:
    """Returns bytes with a few changes, most of which keep the size, so that the pages behind them are still found."""
    made = bytearray(data)
    for _ in range(dice.choice([1, 1, 1, 2, 5])):
        headers = [found.start() for found in PAGE_HEADER.finditer(made)]
        near = dice.choice(headers) + dice.randrange(48) if headers and dice.random() < 0.5 else len(made)
        at = near if near < len(made) else dice.randrange(len(made) + 1)
        number = dice.choice(NUMBERS)
        source = dice.randrange(len(made) + 1)
        new = dice.choice(
            [
                bytes([byte ^ 1 << dice.randrange(8) for byte in made[at : at + 1]]),
                bytes([byte + dice.choice([-2, -1, 1, 2]) & 0xFF for byte in made[at : at + 1]]),
                dice.randbytes(dice.choice([1, 1, 8])),
                varint(number),
                number.to_bytes(8, "little")[: dice.choice([1, 4])],
                made[source : source + dice.randrange(40)],
            ]
        )
        made[at : at + (len(new) if dice.random() < 0.9 else dice.choice([0, 1, 9, len(made)]))] = new
    return bytes(made)


def exact_buffer(size: int) -> array.array:
    if size > BUFFER_MAX:
        raise BudgetError("a large page")
    return array.array("B", b"\xa5") * size


def rows_of(chunk, dice: random.Random | None, read_ahead: int) -> dict | str:
    """Returns the text of values by their rows, or the name of the error."""
    try:
        found = read_rows(opened(chunk, PagePool(0, exact_buffer, read_ahead)), chunk.leaf["type"], dice)
    except (InputError, BudgetError, BadValueError) as error:
        assert not isinstance(error, InputError) or "t.parquet" in str(error)
        return type(error).__name__
    if chunk.leaf["type"] == "float":  # a NaN is not equal to itself
        return {row: repr(value) for row, value in found.items()}
    return found


def check_chunks(seed: int, mutations: int) -> collections.Counter:
    """Returns how the mutations of a chunk ended."""
    dice = random.Random(seed)
    ends = collections.Counter()
    kind, encoding = CASES[seed % len(CASES)]
    options = {"codec": dice.choice(["none", "none", "snappy"])} if dice.random() < 0.8 else {}
    rows = dice.choice([3, 40, 40, 300, 1300])
    sound, _ = random_chunk(dice, kind, encoding, rows, write_statistics=False, write_page_checksum=False, **options)
    with cpu.forced(dice.choice(cpu.available())):
        for _ in range(mutations):
            chunk = sound._replace(data=mutated(dice, sound.data))
            whole = rows_of(chunk, None, 0)
            some = rows_of(chunk, dice, dice.choice([0, 100, 1 << 16]))
            if isinstance(whole, dict):
                assert len(whole) == rows and isinstance(some, dict) and some.items() <= whole.items(), seed
            ends["rows" if isinstance(whole, dict) else whole] += 1
    return ends


def rows_of_file(path, columns: tuple[Column, ...], steps: tuple[Where, ...] = ()) -> list | str:
    """Returns the rows of a file after asking its footer what a plan does, or the name of the error."""
    name = os.fsencode(path)
    size = path.stat().st_size
    try:
        with path.open("rb") as file, contextlib.suppress(NeedsArrow):
            footer = open_footer(file.fileno(), name)
            known = [column for column in columns if (column.name,) in footer.fields]
            for group in footer.row_groups:
                footer.ranges(group, known)
        reader = ParquetReader(RowSource((), Parquet(), columns), BUFFER_MAX)
        if steps:
            reader.push_down(Pushdown(columns, steps), ())
        spans = [Span(name, start, stop, size, raw=True) for start, stop in ((0, size // 3), (size // 3, size))]
        return [row for span in spans for _ in reader.batches(span) for row in reader.rows_at()[0]]
    except InputError as error:
        assert path.name in str(error)
        return "InputError"


def is_accepted(a, b, c) -> bool:
    return a is not None and (b is None or c is not None)


def check_files(seed: int, mutations: int, folder) -> collections.Counter:
    """Returns how the mutations of a file ended."""
    dice = random.Random(seed)
    ends = collections.Counter()
    file = io.BytesIO()
    kinds = dice.sample([name for name, kind in KINDS.items() if not kind.options], 3)
    table = pa.table({kind: pa.array(random_values(dice, kind, 40, 0.2), KINDS[kind].arrow(pa)) for kind in kinds})
    pq.write_table(table, file, 25, store_schema=dice.random() < 0.5, write_page_checksum=dice.random() < 0.5)
    sound = file.getvalue()
    columns = tuple(Column(kind, KINDS[kind].leaf["type"]) for kind in kinds)
    footer = len(sound) - 8 - int.from_bytes(sound[-8:-4], "little")
    a, b, c = map(col, kinds)
    steps = (Where(((a == a) & (b.is_null() | (c <= c))).made),)  # on one column, so by code, and on two
    for number in range(mutations):
        start = dice.choice([0, footer, footer, footer])
        path = folder / f"{seed}-{number}.parquet"  # a new name, because footers are cached
        path.write_bytes(sound[:start] + mutated(dice, sound[start:]) if number else sound)
        found = rows_of_file(path, columns)
        filtered = rows_of_file(path, columns, steps)
        path.unlink()
        assert number or found == table.to_pylist(), seed
        assert number or filtered == [row for row in found if is_accepted(*row.values())], seed
        ends["rows" if isinstance(found, list) else found] += 1
    return ends


def test_mutated_files_give_rows_or_an_input_error(tmp_path):
    ends = sum([check_files(seed, 30, tmp_path) for seed in range(12)], collections.Counter())
    assert min(ends["rows"], ends["InputError"]) > ends.total() / 5


def test_mutated_chunks_give_rows_or_a_clean_error():
    ends = sum([check_chunks(seed, 15) for seed in range(len(CASES))], collections.Counter())
    assert min(ends["rows"], ends["InputError"]) > ends.total() / 5 and ends["BadValueError"]


@pytest.mark.soak
@pytest.mark.timeout(0)
def test_mutations_from_new_seeds_give_rows_or_a_clean_error(tmp_path, record_property):
    minutes = float(os.environ.get("MRCORE_FUZZ_MINUTES", "30"))
    first = int(os.environ.get("MRCORE_FUZZ_SEED", random.SystemRandom().randrange(1 << 32)))
    seed = first
    ends = collections.Counter()
    end = time.monotonic() + 60 * minutes
    while time.monotonic() < end:
        print(f"seed {seed}", end="\r", flush=True)  # a sanitizer ends the process without a traceback
        ends += check_chunks(seed, 100) + check_files(seed, 30, tmp_path)
        seed += 1
    print(summary := f"{ends.total():,} mutations from seed {first} on: {dict(ends)}")
    assert ends["rows"] and ends["InputError"]
    record_property("soak", summary)
