"""The splits of ``NLineInputFormat``."""

import gzip
import random

import pytest

from mrcore.formats.discovery.inputs import find_inputs
from mrcore.stages.hadoop import splits
from tests.stages.hadoop.jobs import Job
from tests.stages.hadoop.scenarios import CAT, LINES_PER_MAP, MANY_LINES, N_LINES, PAIRS


def test_each_split_has_its_lines_wherever_a_block_ends(tmp_path, monkeypatch):
    monkeypatch.setattr(splits, "_SCAN_BYTES", 3)
    rng = random.Random(1)
    for _ in range(200):
        text = bytes(rng.choices(b"a\r\n", k=rng.randrange(16)))
        count = rng.randint(1, 3)
        (tmp_path / "in").write_bytes(text)
        spans = splits.spans_by_lines(find_inputs([str(tmp_path / "in")], raw=True), count)
        lines = text.splitlines(keepends=True)
        expected = [b"".join(lines[first : first + count]) for first in range(0, len(lines), count)]
        assert [text[span.start : span.stop] for span in spans] == expected


@pytest.mark.slow
def test_offsets_hold_beyond_one_buffer(in_process):
    check = """awk '$1 != offset + 0 { exit 1 } { offset += length($3) + 6 } END { print NR }'"""
    job = Job(f"{LINES_PER_MAP}=100000 {N_LINES}", MANY_LINES)
    assert in_process.parts(job, "-mapper", check) == {"part-00000": b"100000\t\n"}


def test_unsplittable_input_is_refused(in_process, monkeypatch):
    assert in_process.run(Job(f"{N_LINES} {CAT}", {"in": gzip.compress(b"a\n")})).failed(2, "decompress it")
    monkeypatch.setattr(splits, "TASKS_MAX", 6)
    assert in_process.run(Job(f"{N_LINES} {CAT}", PAIRS)).failed(2, "more than 6 map tasks", "linespermap")
