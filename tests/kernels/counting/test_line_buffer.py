"""The lines of a shared table go to the parts that the hashes of their keys select."""

import pytest
from shared_tables import check_random_text


@pytest.mark.parametrize("mode", ["keys", "counts", "bigrams", "documents", "occurrences"])
@pytest.mark.parametrize("seed", range(3))
def test_lines_are_divided_among_parts(monkeypatch, mode, seed):
    check_random_text(monkeypatch, mode, seed, part_count=3)
