"""The records of keyed operators in plain Python, after the grammar in ``event_records.pyx``, and what joins make."""

import datetime
import decimal
import itertools
import json
import math
import os
import struct

import pytest
from xxhash import xxh3_64_intdigest

from mrcore.engine.keyed.runs import RunFile, RunFolder
from mrcore.kernels.streaming.event_records import OutputRows
from mrcore.kernels.streaming.keyed_table import KeyedTable
from mrcore.kernels.streaming.time_joins import AsofJoin
from mrcore.windowing.times import TIME_MIN

EPOCH = datetime.datetime(1970, 1, 1)
MICROSECOND = datetime.timedelta(microseconds=1)
CHECK = 2
NULL_KEY = 8

VALUES = {
    "int": [0, 1, -1, 255, 256, 2**63 - 1, -(2**63)],
    "float": [0.0, -0.0, 1.5, -1.5, 5e-324, -5e-324, math.inf, -math.inf, math.nan, -math.nan],
    "string": ["", "a", "a\0", "a\0b", "\0", "\0\0", "é", "x" * 124, "x" * 125, "y\0" * 9000],
    "binary": [b"", b"\0", b"\0\xff", b"\xff", b"\xff\0", b"\0\0", b"\1", bytes(range(256))],
    "bool": [False, True],
    "json": [{"a": [1, None]}, [], "text", 7],
    "date": [datetime.date.min, datetime.date(1969, 12, 31), datetime.date(1970, 1, 1), datetime.date.max],
    "timestamp": [datetime.datetime.min, EPOCH - MICROSECOND, EPOCH, datetime.datetime.max],
    "decimal(2)": [decimal.Decimal("0.00"), decimal.Decimal("-0.01"), decimal.Decimal("9999999999999999.99")],
}
"""Values at the edges of each type."""


def seeds(quick, slow):
    """Returns some seeds, and more of them that are marked as slow."""
    return [*range(quick), *[pytest.param(seed, marks=pytest.mark.slow) for seed in range(quick, quick + slow)]]


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def sized(data):
    return varint(len(data)) + data


def block_of(records):
    """Encodes pairs of a key and a value."""
    return b"".join([sized(key) + sized(value) for key, value in records])


def records_of(block):
    """Returns the pairs of a key and a value in a block."""
    block = bytes(block)
    fields = []
    at = 0
    while at < len(block):
        size = 0
        for shift in itertools.count(0, 7):
            size |= (block[at] & 127) << shift
            at += 1
            if block[at - 1] < 128:
                break
        fields.append(block[at : at + size])
        at += size
    assert at == len(block)
    return list(zip(fields[::2], fields[1::2], strict=True))


def word(number):
    return number.to_bytes(8)


def time_word(time):
    return word(time - TIME_MIN)


def hashed(key):
    """Returns a key as runs have it."""
    return word(xxh3_64_intdigest(key)) + key


def state(touched, data=b"", timers=0):
    """Returns a value of a keyed table."""
    return time_word(touched) + varint(timers) + data


def moment(time):
    return EPOCH + time * MICROSECOND


def _stored(kind, value):
    """Returns the bytes, the int or the float that a column holds for a value."""
    match kind:
        case "string":
            return value.encode()
        case "json":
            return json.dumps(value).encode()
        case "date":
            return (value - EPOCH.date()).days
        case "timestamp":
            return (value - EPOCH) // MICROSECOND
        case "decimal(2)":
            return int(value * 100)
    return value


def ordered(types, values):
    """Encodes a key."""
    parts = []
    for kind, value in zip(types, values, strict=True):
        stored = None if value is None else _stored(kind, value)
        if stored is None:
            parts.append(b"\0")
        elif isinstance(stored, bytes):
            parts.append(b"\1" + stored.replace(b"\0", b"\0\xff") + b"\0\0")
        elif kind == "float":
            bits = 0xFFF << 51 if math.isnan(stored) else int.from_bytes(struct.pack(">d", stored + 0.0))
            parts.append(b"\1" + word(bits ^ (2**64 - 1 if bits >> 63 else 1 << 63)))
        else:
            parts.append(b"\1" + time_word(stored))
    return b"".join(parts)


def row_bytes(types, values):
    """Encodes a row."""
    nulls = sum([1 << index for index, value in enumerate(values) if value is None])
    parts = [nulls.to_bytes(len(types) // 8 + 1, "little")]
    for kind, value in zip(types, values, strict=True):
        if value is not None:
            stored = _stored(kind, value)
            number_format = "<d" if kind == "float" else "<q"
            parts.append(sized(stored) if isinstance(stored, bytes) else struct.pack(number_format, stored))
    return b"".join(parts)


def event(time, order, kind, key, row, key_hash=None):
    """Returns the key and the value of an event's record."""
    key_hash = xxh3_64_intdigest(key) if key_hash is None else key_hash
    return time_word(time) + order, word(key_hash) + bytes([kind]) + sized(key) + row


def batches_of(types, rows):
    """Yields rows of any types as batches, which have two more columns: an int and a binary one."""
    events = block_of([event(0, b"\0", 0, b"", row_bytes(types, row)) for row in rows])
    return AsofJoin(KeyedTable(1 << 16, None), OutputRows(types)).run(events)


def rows_of(batches):
    return [row for batch in batches for row in zip(*map(batch.values, range(batch.count)), strict=True)]


def damaged_copies(data, rng, count):
    """Yields copies of some bytes that are cut off, or in which some bytes differ."""
    for _ in range(count):
        copy = bytearray(data[: rng.randrange(1, len(data))] if rng.random() < 0.2 else data)
        for _ in range(rng.randint(1, 3)):
            copy[rng.randrange(len(copy))] = rng.choice([0, 1, 0x7F, 0x80, 0xFF, rng.randrange(256)])
        yield bytes(copy)


def run_folder(path, *, is_lasting=True, disk=None):
    numbers = itertools.count()
    return RunFolder(lambda: os.fsencode(path / f"{next(numbers)}.run"), is_lasting=is_lasting, disk=disk)


def reopened(path, runs):
    """Opens the files of the items that a checkpoint has yielded."""
    return [RunFile(os.fsencode(path / run.file), is_named=True) for run in runs if run is not None]


def interval_join(left, right, how, before, after):
    """Joins rows that begin with a time and a key by nested loops. Returns a time and two rows or Nones each."""

    def matches(one, other):
        return one[1] is not None and one[1] == other[1] and one[0] - before <= other[0] <= one[0] + after

    pairs = [(one[0], one, other) for one in left for other in right if matches(one, other)]
    matched_left = {one for _, one, _ in pairs}
    matched_right = {other for _, _, other in pairs}
    if how == "semi":
        return [(one[0], one, None) for one in left if one in matched_left]
    results = [] if how == "anti" else pairs
    if how in ("left", "outer", "anti"):
        results += [(one[0], one, None) for one in left if one not in matched_left]
    if how in ("right", "outer"):
        results += [(other[0], None, other) for other in right if other not in matched_right]
    return results
