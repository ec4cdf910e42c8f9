"""Reads text files natively as tables, where a function of ours would make a row of each line.

The logical plan keeps the function, so that the streams that began with it go on. The scan captures only the groups
that are read.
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
    """Returns the plan with a table in the place of ``read_text().extract()``, and of lines that are used as rows.

    Those below a ``sample()`` stay, because a table would have other rows in the sample of the same seed.
    """
    sampled = nodes_below_samples(walk(plan))
    return rebuild(plan, lambda node: node if node in sampled else _table_of(node) or node)


def _table_of(node: Node) -> Node | None:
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
    if isinstance(scan, FollowedScan):
        return FollowedTable(scan.paths, form, columns, scan.raw, listener=scan.listener)
    return Table(scan.paths, form, columns, scan.raw, cut=scan.cut)
