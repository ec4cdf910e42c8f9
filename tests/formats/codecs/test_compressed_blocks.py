"""Places in compressed files from which they can be read: each gives the rest of the text, and damage gives none."""

from __future__ import annotations

import gzip
import os
from compression import zstd

import pytest
from packed_text import bgzip, frames

from mrcore.engine.scan.splits import plan_equal_splits
from mrcore.formats.codecs.compressed_blocks import SPLIT_POINT_DISTANCE_MIN, Entry, find_entries
from mrcore.formats.codecs.decompression import Decompressor, reader_of
from mrcore.formats.discovery.inputs import find_inputs

TEXT = b"".join(b"line %d\n" % (number * number) for number in range(100_000))
GZIP = gzip.compress(TEXT, 1)
BGZIP = bgzip(TEXT)
FRAMES = frames(TEXT)


def streamed(text):
    """A frame of zstd that does not say how long its text is."""
    made = zstd.ZstdCompressor()
    return made.compress(text) + made.flush()


def entries_of(path, data):
    path.write_bytes(data)
    (source,) = find_inputs([os.fsencode(path)])
    return find_entries(source)


@pytest.mark.parametrize(
    ("name", "data", "kind"), [("x.gz", BGZIP, "gzip"), ("x.zst", FRAMES, "zstd")], ids=["bgzip", "zstd"]
)
def test_decompression_can_start_at_each_entry_point(tmp_path, name, data, kind):
    entries = entries_of(tmp_path / name, data)
    assert len(entries) > len(TEXT) // SPLIT_POINT_DISTANCE_MIN / 2
    assert (entries[0], entries[-1]) == (Entry(0, 0), Entry(len(data), len(TEXT)))
    for at in entries[:-1]:
        with open(tmp_path / name, "rb") as file:
            file.seek(at.packed)
            text = Decompressor(reader_of(file.fileno()), kind, b"x")
            buffer = bytearray(100)
            count = text.readinto(memoryview(buffer))
            assert count and buffer[:count] == TEXT[at.text : at.text + count]


@pytest.mark.parametrize(
    ("name", "data"),
    [
        ("x.gz", GZIP),
        ("x.gz", GZIP * 2),
        ("x.gz", BGZIP[:-1]),
        ("x.gz", BGZIP + GZIP),
        ("x.gz", BGZIP[:12]),
        ("x.gz", bgzip(b"one")),
        ("x.zst", zstd.compress(TEXT)),
        ("x.zst", FRAMES[:-1]),
        ("x.zst", FRAMES[:20]),
        ("x.zst", streamed(TEXT) * 2),
        ("x.txt", TEXT),
    ],
    ids=lambda value: value if isinstance(value, str) else len(value),
)
def test_unsplittable_files_have_no_entry_points(tmp_path, name, data):
    assert entries_of(tmp_path / name, data) == []


@pytest.mark.sampled(3)
@pytest.mark.parametrize("cut", range(0, 400, 7))
def test_damaged_numbers_do_no_harm(tmp_path, cut):
    """The places may be wrong, for the libraries will say so; but they are found in time, and in their order."""
    for name, data in (("x.gz", bgzip(TEXT[:300_000], 100_000 // 2)), ("x.zst", frames(TEXT[:300_000], 900))):
        data = data[:cut] + bytes([data[cut] ^ 0xFF]) + data[cut + 1 :]
        found = entries_of(tmp_path / name, data)
        assert found == sorted(found)


def test_each_of_many_splittable_files_gets_its_share_of_equal_splits(tmp_path):
    for number in range(5):
        (tmp_path / f"{number}.gz").write_bytes(BGZIP)
    (tmp_path / "5.gz").write_bytes(GZIP)
    tasks = plan_equal_splits(find_inputs([os.fsencode(tmp_path)]), 12, 1 << 20, entries_of=find_entries)
    half = -(-len(TEXT) // 2)
    assert [span.piece for (span,) in tasks] == [(0, half), (half, -1)] * 5 + [None]
