"""Each translation in ``docs/guides/pairs.md`` is one of those that are compared with PySpark and Dask."""

import re
from pathlib import Path

import one_liners
import pytest

PAGE = Path(__file__).parents[2] / "docs" / "guides" / "pairs.md"


@pytest.mark.parametrize("library", ["RDD", "Bag"])
def test_each_row_is_a_tested_translation(library):
    table = PAGE.read_text().partition(f"| {library} | mrcore |\n|---|---|\n")[2].partition("\n\n")[0]
    rows = [tuple(re.findall("`([^`]+)`", line.replace(r"\|", "|"))) for line in table.splitlines()]
    tested = [(entry.original, entry.translation) for entry in one_liners.LIBRARIES[library.lower()]]
    assert rows
    assert [row for row in rows if row not in tested] == []
