"""Pages that list what code has: each error with its exit status, and nothing that is not there."""

from __future__ import annotations

import re
from pathlib import Path

from mrcore import errors

PAGE = Path(__file__).parents[2] / "docs/reference/errors.md"
ROW = re.compile(r"^\| `(\w+)`(?: itself)? \| (\d) \|", re.MULTILINE)


def test_the_page_of_errors_has_each_class_with_its_exit_status() -> None:
    kinds = [kind for kind in vars(errors).values() if isinstance(kind, type) and issubclass(kind, errors.MrcoreError)]
    there = {kind.__name__: kind.exit_code for kind in kinds}
    assert {name: int(status) for name, status in ROW.findall(PAGE.read_text())} == there
