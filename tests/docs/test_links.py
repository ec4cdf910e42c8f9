"""Every link between pages leads to a file, and one with a ``#`` to a heading of that page."""

from __future__ import annotations

import functools
import re
from pathlib import Path

import pytest
from make_site import navigation_problems

ROOT = Path(__file__).parents[2]
PAGES = [*sorted(ROOT.glob("*.md")), ROOT / "benchmarks/README.md", *sorted((ROOT / "docs").rglob("*.md"))]
LINK = re.compile(r"\]\((?!https?:)([^)#\s]*)(?:#([^)\s]+))?\)")


def without_code(text: str) -> str:
    return re.sub(r"^```.*?^```$", "", text, flags=re.MULTILINE | re.DOTALL)


@functools.cache
def anchors(text: str) -> set[str]:
    """Returns what links call the headings of a page."""
    headings = re.findall(r"^#+ (.+)$", without_code(text), re.MULTILINE)
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings}


def broken(page: Path, text: str) -> list[str]:
    found = []
    for path, anchor in LINK.findall(without_code(text)):
        there = page.parent / path if path else page
        if not there.is_file() or (anchor and anchor not in anchors(there.read_text())):
            found.append(f"{path}#{anchor}" if anchor else path)
    return found


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_links_lead_somewhere(page: Path) -> None:
    assert broken(page, page.read_text()) == []


def test_a_broken_link_is_found() -> None:
    page = ROOT / "docs" / "index.md"
    text = "[a](guides/cli.md) [b](#start) [c](no.md)\n[d](reference/limits.md#gone) [e](guides)\n```\n[f](code)\n```\n"
    assert broken(page, text) == ["no.md", "reference/limits.md#gone", "guides"]


def test_the_index_names_each_page() -> None:
    index = ROOT / "docs" / "index.md"
    linked = {(index.parent / path).resolve() for path, _ in LINK.findall(index.read_text())}
    pages = [*index.parent.glob("*.md"), *index.parent.glob("*/*.md")]
    assert [str(page.relative_to(ROOT)) for page in pages if page not in linked and page != index] == []


def test_the_navigation_of_the_site_has_each_page() -> None:
    assert navigation_problems(ROOT) == []
