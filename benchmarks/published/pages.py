"""Fills the generated parts of the manual's pages from the results.

Such a part begins with the line ``<!-- table: NAME -->`` and ends with ``<!-- end -->``. The name ``setting`` stands
for the paragraph on the machine and the versions.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Any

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
    """Returns rows of one kind as a table in Markdown, with a footnote for those of another machine or version."""
    [header] = {row.HEADER for row in rows}
    lines = [f"| {' | '.join(header)} |", "|" + "---|" * len(header)]
    marks: dict[str, str] = {}  # by footnote
    for row in rows:
        cells = row.cells(results)
        if footnote := footnote_of(row.measurement.name, results):
            cells[0] += " " + marks.setdefault(footnote, "†" * (len(marks) + 1))
        lines.append(f"| {' | '.join(cells)} |")
    return "\n".join([*lines, *[f"\n{mark} {footnote}" for footnote, mark in marks.items()]])


def footnote_of(measurement: str, results: Results) -> str:
    """Returns the setting of a measurement if it is not that of the others; else an empty string."""
    if results.is_of_last_run(measurement):
        return ""
    about = results.measured[measurement]
    # Only the first word is compared, because "GNU tools" has the version of "GNU sort".
    peers = {str(comparison.peer).split()[0].lower() for comparison in results.of(measurement)}
    other_versions = {
        name: version
        for name, version in about["versions"].items()
        if name.split()[0].lower() in peers and version != results.versions.get(name)
    }
    beside = f", beside {_listed(other_versions)}" if other_versions else ""
    return f"Measured separately, on {about['date']} {_circumstances(about['setting'])}{beside}."


def setting_of(results: Results) -> str:
    dates = sorted({about["date"] for name, about in results.measured.items() if results.is_of_last_run(name)})
    period = f"on {dates[0]}" if len(dates) == 1 else f"from {dates[0]} to {dates[-1]}"
    return f"Measured {period} {_circumstances(results.setting)}.\nThe peers are {_listed(results.versions)}."


def _circumstances(setting: Mapping[str, Any]) -> str:
    return (
        f"with mrcore {setting['mrcore']}, on {setting['cores']} cores of an {setting['cpu']} with "
        f"{setting['memory_gib']} GiB, Linux {setting['kernel']} and Python {setting['python']}"
    )


def _listed(versions: Mapping[str, str]) -> str:
    return ", ".join([f"{name} {versions[name]}" for name in sorted(versions, key=str.lower)])
