"""Fills the generated parts of the manual's pages from the results.

Such a part begins with the line ``<!-- table: NAME -->`` and ends with ``<!-- end -->``. The name ``setting`` stands
for the paragraph on the machine and the versions.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

from published.catalog import Tables
from published.results import Results
from published.rows import Row
from published.workspace import ROOT

PAGES = (ROOT / "README.md", ROOT / "docs/benchmarks.md", ROOT / "docs/reference/table-speed.md")
GENERATED = re.compile(r"^<!-- table: ([\w-]+) -->\n.*?^<!-- end -->$", re.MULTILINE | re.DOTALL)


def filled(page: str, tables: Tables, results: Results) -> str:
    """Returns the text of a page with today's tables in it."""

    def part(match: re.Match[str]) -> str:
        name = match[1]
        content = setting_of(results) if name == "setting" else table_of(tables[name], results)
        return f"<!-- table: {name} -->\n\n{content}\n\n<!-- end -->"

    return GENERATED.sub(part, page)


def table_of(rows: Sequence[Row], results: Results) -> str:
    """Returns rows of one kind as a table in Markdown."""
    [header] = {row.HEADER for row in rows}
    lines = [f"| {' | '.join(cells)} |" for cells in [header, *[row.cells(results) for row in rows]]]
    return "\n".join([lines[0], "|" + "---|" * len(header), *lines[1:]])


def setting_of(results: Results) -> str:
    setting = results.setting
    date = max(about["date"] for about in results.measured.values())
    versions = sorted(results.versions.items(), key=lambda item: item[0].lower())
    return (
        f"Measured on {date} with mrcore {setting['mrcore']}, on {setting['cores']} cores of an {setting['cpu']} with "
        f"{setting['memory_gib']} GiB, Linux {setting['kernel']} and Python {setting['python']}.\n"
        f"The peers are {', '.join([f'{name} {version}' for name, version in versions])}."
    )
