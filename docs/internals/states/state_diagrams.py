"""Pages of ``docs/internals/states``: the rows of a transition table in Markdown, and its picture in SVG.

``docs/internals/states/make.py`` writes them, and a test compares: a picture that is not its table's does not last.
The introduction of a page is the docstring of the module that has the table.
"""

from __future__ import annotations

import html
import importlib
import inspect
import re
import subprocess
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from mrcore.base.states import Row, Table

KINDS = {
    **{kind: f"mrcore.scheduler.{kind}" for kind in ("job", "stage", "task", "attempt", "worker")},
    "partition": "mrcore.windowing.watermarks",
    "epoch": "mrcore.streaming.epochs.epoch",
}
"""The modules that have a ``TABLE``: those of the scheduler from the largest thing to the smallest, then streams."""

GRAPH_STYLE = [
    "graph [pad=0.25, nodesep=0.3, ranksep=0.4]",
    'node [shape=box, style="rounded,filled", height=0.4, fontname="DejaVu Sans", fontsize=11]',
    'edge [arrowsize=0.7, fontname="DejaVu Sans", fontsize=10]',
    "start [shape=point, width=0.12, height=0.12]",
]
SVG_STYLE = """
svg { --paper: #ffffff; --ink: #1f2937; --soft: #556070; --rule: #d5dae1;
      --blue: #2563eb; --blue-fill: #e3edff; --grey: #f3f4f6; }
@media (prefers-color-scheme: dark) {
  svg { --paper: #14171d; --ink: #e6e9ef; --soft: #a4adbb; --rule: #39404c;
        --blue: #7fb0ff; --blue-fill: #1a2c4b; --grey: #222731; }
}
text { font-family: system-ui, "Segoe UI", Helvetica, Arial, sans-serif; fill: var(--ink); white-space: pre; }
.graph > polygon { fill: var(--paper); stroke: var(--rule); }
.node path { fill: var(--blue-fill); stroke: var(--blue); }
.final path { fill: var(--grey); stroke: var(--soft); stroke-width: 2; }
.edge path { stroke: var(--soft); }
.edge polygon, ellipse { fill: var(--soft); stroke: var(--soft); }
"""
"""The colours of the diagrams in ``docs/images``, for light and dark pages."""


def draw_kind(kind: str) -> str:
    """The page of one of ``KINDS``."""
    module = importlib.import_module(KINDS[kind])
    return draw_page(module.TABLE, f"{KINDS[kind].replace('.', '/')}.py", inspect.getdoc(module) or "")


def draw_graph_of_kind(kind: str) -> str:
    """The source of the picture of one of ``KINDS``."""
    return draw_graph(importlib.import_module(KINDS[kind]).TABLE)


def draw_page(table: Table, path: str, introduction: str) -> str:
    """A page: what the thing is, its picture, a row for each transition.

    Args:
        table: to be drawn.
        path: of the file that has it.
        introduction: a docstring, whose first paragraph says what the thing is; roles become plain code.
    """
    final = ", ".join(table.final) if table.final else "none"
    parts = [
        f"# States of {_article(table.name)} {table.name}",
        _plain(introduction),
        "## Transitions",
        f"Initial state: {table.initial}. Final states: {final}.",
        f"![The states of {_article(table.name)} {table.name}, and the events that change them]({table.name}.svg)",
        "\n".join(["| State | Event | Next state | What happened |", "|---|---|---|---|", *map(_line, table.rows)]),
        f"`docs/internals/states/make.py` generates this page from `{path}`.",
    ]
    return "\n\n".join(parts) + "\n"


def draw_graph(table: Table) -> str:
    """The picture in the language of Graphviz. Events that lead from one state to the same other one share an arrow.

    Events that leave the state as it is are not drawn, since their loops would crowd out the rest.
    """
    arrows: dict[tuple[str, str], list[str]] = {}
    for row in table.rows:
        if row.source != row.target:
            arrows.setdefault((row.source, row.target), []).append(row.event)
    lines = [
        *GRAPH_STYLE,
        f'start -> "{table.initial}"',
        *(f'"{state}" [class=final]' for state in table.final),
        *(f'"{old}" -> "{new}" [label=" {", ".join(events)}  "]' for (old, new), events in arrows.items()),
    ]
    return f"digraph {table.name} {{\n" + "".join(f"  {line}\n" for line in lines) + "}\n"


def render(graph: str) -> str:
    """The SVG of a graph, by the program ``dot``. It holds its source, because layouts differ between versions."""
    svg = subprocess.run(["dot", "-Tsvg"], input=graph, stdout=subprocess.PIPE, text=True, check=True).stdout
    opening, body = svg[svg.index("<svg") :].split(">", 1)
    body = re.sub(r"<!--.*?-->\n", "", body)
    return f"{opening}>\n<metadata>{html.escape(graph, quote=False)}</metadata>\n<style>{SVG_STYLE}</style>{body}"


def graph_of(svg: str) -> str:
    """The source from which :func:`render` made a picture."""
    return html.unescape(svg.partition("<metadata>")[2].partition("</metadata>")[0])


def _line(row: Row) -> str:
    target = f"stays {row.target}" if row.target == row.source else row.target
    return f"| {row.source} | {row.event} | {target} | {row.why} |"


def _article(name: str) -> str:
    return "an" if name[0] in "aeiou" else "a"


def _plain(docstring: str) -> str:
    """A docstring as Markdown: ``:class:`mrcore.a.B``` is `mrcore.a.B`, double backquotes are single ones."""
    return re.sub(r":\w+:`", "`", docstring).replace("``", "`").strip()
