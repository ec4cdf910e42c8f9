"""Formats a benchmark's report as GitHub Flavored Markdown, for a pull request.

Names and messages stand in code spans, where no text becomes markup, a link or a mention.
"""

from __future__ import annotations

import re

from mrcore.bench.report import Report
from mrcore.bench.table import Table, sections_of, tables_of

_TEXT_COLUMNS = ("setting", "status", "ran in", "output", "measure", "verdict")


def markdown_of(report: Report) -> str:
    """Returns the failures, the warnings and the tables of a report."""
    messages = [
        f"- **{kind}:** {_code(text)}"
        for kind, texts in (("Failure", report.failures), ("Warning", report.warnings))
        for text in texts
    ]
    blocks = ["\n".join(messages)] if messages else []
    for headings, results in sections_of(report):
        blocks.append(f"### {', '.join(map(_code, headings))}")
        blocks += [_table(table) for table in tables_of(results, report.options.repeat)]
    return "\n\n".join(blocks)


def _table(table: Table) -> str:
    """Returns a table whose numbers are aligned to the right."""
    # The title of a ratio contains the name of the first job.
    titles = [_code(title) if "this/" in title else title for title in table.titles]
    alignments = [":--" if title in _TEXT_COLUMNS else "--:" for title in table.titles]
    rows = [[_code(label), *map(_emphasized, cells)] for label, *cells in table.rows]
    # Within a table, even a code span needs its vertical bars escaped.
    lines = [" | ".join(cell.replace("|", r"\|") for cell in row) for row in (titles, alignments, *rows)]
    return "\n".join(f"| {line} |" for line in lines)


def _emphasized(cell: str) -> str:
    return f"**{cell}**" if cell.startswith("FAILED") else cell


def _code(text: str) -> str:
    """Returns one line of text as a code span, whose delimiter is longer than any run of backticks in the text."""
    if "`" not in text:
        return f"`{text}`" if text else ""
    delimiter = "`" * (1 + max(map(len, re.findall("`+", text))))
    return f"{delimiter} {text} {delimiter}"
