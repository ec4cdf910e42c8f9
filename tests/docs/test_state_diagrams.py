"""The pages of docs/internals/states are those of the tables, and a page says all that its table does."""

from __future__ import annotations

from pathlib import Path

import pytest
from state_diagrams import KINDS, draw_graph, draw_graph_of_kind, draw_kind, draw_page, graph_of

from mrcore.base.states import Row, Table

PAGES = Path(__file__).resolve().parents[2] / "docs" / "internals" / "states"
DOOR = Table(
    "door",
    "open",
    ("bricked up",),
    [
        Row("open", "pushed", "shut", "somebody left"),
        Row("open", "blown", "shut", "a draught"),
        Row("shut", "pushed", "shut", "it opens the other way"),
        Row("shut", "walled", "bricked up", "nobody came back"),
    ],
)


@pytest.mark.parametrize("kind", KINDS)
def test_the_page_is_drawn_from_the_table(kind: str) -> None:
    page = (PAGES / f"{kind}.md").read_text(encoding="utf-8")
    assert page == draw_kind(kind), "run docs/internals/states/make.py"


@pytest.mark.parametrize("kind", KINDS)
def test_the_picture_is_drawn_from_the_table(kind: str) -> None:
    picture = (PAGES / f"{kind}.svg").read_text(encoding="utf-8")
    assert graph_of(picture) == draw_graph_of_kind(kind), "run docs/internals/states/make.py"


@pytest.mark.parametrize("pattern", ["*.md", "*.svg"])
def test_there_is_no_page_or_picture_without_a_table(pattern: str) -> None:
    assert sorted(path.stem for path in PAGES.glob(pattern)) == sorted(KINDS)


def test_events_between_two_states_share_an_arrow_and_loops_are_left_out() -> None:
    assert draw_graph(DOOR).splitlines()[-5:] == [
        '  start -> "open"',
        '  "bricked up" [class=final]',
        '  "open" -> "shut" [label=" pushed, blown  "]',
        '  "shut" -> "bricked up" [label=" walled  "]',
        "}",
    ]


def test_a_page_has_every_row_and_no_markup_of_docstrings() -> None:
    page = draw_page(DOOR, "house/door.py", "A door: of :class:`house.Wall`.\n\nIt has a ``lock``.")
    assert page.startswith("# States of a door\n\nA door: of `house.Wall`.\n\nIt has a `lock`.\n\n")
    for row in DOOR.rows:
        assert row.why in page
    assert "| shut | pushed | stays shut | it opens the other way |\n" in page
    assert "`house/door.py`" in page
    assert "Initial state: open. Final states: bricked up." in page
