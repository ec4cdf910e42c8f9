#!/usr/bin/env python3
"""Writes the pages of this folder from the transition tables of the scheduler and of streams, after a change.

A picture is drawn again only if its graph has changed. That needs Graphviz.
"""

from pathlib import Path

from state_diagrams import KINDS, draw_graph_of_kind, draw_kind, graph_of, render

for kind in KINDS:
    Path(__file__).with_name(f"{kind}.md").write_text(draw_kind(kind), encoding="utf-8")
    picture = Path(__file__).with_name(f"{kind}.svg")
    graph = draw_graph_of_kind(kind)
    if not picture.exists() or graph_of(picture.read_text(encoding="utf-8")) != graph:
        picture.write_text(render(graph), encoding="utf-8")
