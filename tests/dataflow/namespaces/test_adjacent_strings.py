"""Searches in the strings of a Parquet page, which kernels read as one text: no match may span two of them."""

import random
import re

import pytest

import mrcore as mr
from mrcore.kernels.base import cpu

pa = pytest.importorskip("pyarrow")
pq = pytest.importorskip("pyarrow.parquet")

PARTS = ["b", "ab", "abba", "\0", "a\x02\0", "\0\0\0a", "ab" * 17]  # zeros also occur in the lengths between strings


@pytest.mark.parametrize("level", cpu.available())
@pytest.mark.parametrize("encoding", ["PLAIN", "DELTA_LENGTH_BYTE_ARRAY"])
def test_matches_stay_inside_their_strings(tmp_path, level, encoding):
    rng = random.Random(3)
    texts = ["".join(rng.choices("aab\0", k=rng.choice([0, 1, 2, 2, 5, 40]))) for _ in range(700)]
    texts += [rng.choice(["a", "a", "aa", "", "a" * 70] * 9 + ["ba", "ab" * 17, None]) for _ in range(1400)]
    path = tmp_path / "texts.parquet"
    pq.write_table(pa.table({"text": texts}), path, use_dictionary=False, column_encoding=encoding)
    text = mr.col("text")
    searches = {}
    expected = [{} for _ in texts]
    for number, part in enumerate(PARTS):
        for name, expression, function in [
            ("contains", text.contains(part), lambda value, part: part in value),
            ("like", text.like(f"%{part}%"), lambda value, part: part in value),
            ("then", text.like(f"%{part}%_a"), lambda value, part: bool(re.fullmatch(f".*{part}.+a", value))),
            ("count", text.str.count_matches(part, literal=True), str.count),
        ]:
            searches[f"{name}{number}"] = expression
            for row, value in zip(expected, texts, strict=True):
                row[f"{name}{number}"] = None if value is None else function(value, part)
    with cpu.forced(level):
        assert mr.read_parquet(path).select(**searches).collect(mr.Inline()) == expected
