"""Reads text files natively as tables, where a built-in Python function would otherwise turn each line into a row.

The logical plan keeps the function, so that streams that started with it can resume. The scan captures only the regex
groups that are used.
"""

from __future__ import annotations

import codecs

from mrcore.engine.expr.expressions import Col
from mrcore.engine.functions.implied_rows import TextRow
from mrcore.engine.functions.row_makers import Extracted
from mrcore.formats.discovery.paths import options_of
from mrcore.formats.row_form import IS_MATCHED, Column, TextLines
from mrcore.plan.nodes import (
    LINES,
    Apply,
    FollowedScan,
    FollowedTable,
    Node,
    Scan,
    Select,
    Table,
    Tokens,
    Where,
    rebuild,
    walk,
)
from mrcore.plan.rewrite.samples import nodes_below_samples


def read_line_tables(plan: Node) -> Node:
    """Returns a plan with table scans in place of ``read_text().extract()`` and of lines that are used as rows.

    Nodes below a ``sample()`` are unchanged, because a table would yield a different sample for the same seed.
    """
    sampled = nodes_below_samples(walk(plan))
    return rebuild(plan, lambda node: node if node in sampled else _table_of(node) or node)


def _table_of(node: Node) -> Node | None:
    """Returns a table scan equivalent to a node that turns lines into rows, or None if it does not qualify."""
    if not isinstance(node, Apply):
        return None
    scan = node.input
    if isinstance(scan, Tokens) and scan.keys == LINES and not scan.document:
        scan = scan.input
    if not isinstance(scan, Scan) or scan.form is not None or codecs.lookup(scan.encoding or "utf-8").name != "utf-8":
        return None
    code = node.code
    decoding = options_of(scan.paths).decoding
    if decoding and not decoding.startswith("utf-8:"):
        return None
    if isinstance(code, TextRow) and node.kind == "map" and code.columns and len(code.columns) == 1:
        is_binary = code.columns[0].type == "binary"
        return _read(scan, TextLines(decoding=decoding, is_binary=is_binary), code.columns)
    if not isinstance(code, Extracted) or not code.is_native or code.columns is None:
        return None
    form = TextLines(code.pattern, tuple(code.types.items()), decoding)
    lines = _read(scan, form, (*code.columns, Column(IS_MATCHED, "bool")))
    return Select(Where(lines, Col(IS_MATCHED)), tuple([(column.name, Col(column.name)) for column in code.columns]))


def _read(scan: Scan, form: TextLines, columns: tuple[Column, ...]) -> Table:
    """Returns a table that reads the same files as a text scan."""
    if isinstance(scan, FollowedScan):
        return FollowedTable(scan.paths, form, columns, scan.raw, listener=scan.listener)
    return Table(scan.paths, form, columns, scan.raw, cut=scan.cut)
