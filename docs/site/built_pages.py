"""Reads the HTML of the built site for ``make_site.py``: its links and anchors to check, and its text to search."""

from __future__ import annotations

import posixpath
from dataclasses import dataclass, field
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit

HEADINGS = {"h1", "h2", "h3", "h4"}
BLOCKS = {"p", "li", "td", "th", "br", "pre"}  # words do not run on across these
LOADING_LINKS = {"stylesheet", "icon", "preconnect", "preload"}


@dataclass(slots=True)
class Section:
    """A heading and what follows it up to the next one, each in pieces. A page's first section has its title."""

    anchor: str
    heading: list[str] = field(default_factory=list)
    prose: list[str] = field(default_factory=list)
    code: list[str] = field(default_factory=list)

    def as_json(self) -> dict[str, str]:
        return {
            "anchor": self.anchor,
            "heading": _joined(self.heading),
            "prose": _joined(self.prose),
            "code": _joined(self.code),
        }


class BuiltPage(HTMLParser):
    """One page. Sections and link texts are those of its article, without the navigation around it."""

    def __init__(self, html: str) -> None:
        super().__init__()
        self.anchors: set[str] = set()
        self.keywords = ""  # from the metadata at the top of the Markdown file
        self.links: list[str] = []
        self.resources: list[str] = []  # what a browser loads without a click
        self.link_texts: list[tuple[str, str]] = []  # URL and text
        self.sections: list[Section] = []
        self._in_article = False
        self._in_permalink = False
        self._pieces: list[str] = []  # the part of the last section that text now goes to
        self._link_url = ""
        self._link_pieces: list[str] = []
        self.feed(html)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        attributes = {name: value or "" for name, value in attrs}
        if "id" in attributes:
            self.anchors.add(attributes["id"])
        if "src" in attributes:
            self.resources.append(attributes["src"])
        if "href" in attributes:
            urls = self.resources if attributes.get("rel") in LOADING_LINKS else self.links
            urls.append(attributes["href"])
        if tag == "meta" and attributes.get("name") == "keywords":
            self.keywords = attributes["content"]
        if tag == "article":
            self._in_article = True
        elif self._in_article:
            self._start_in_article(tag, attributes)

    def _start_in_article(self, tag: str, attributes: dict[str, str]) -> None:
        if tag in HEADINGS:
            self.sections.append(Section(attributes.get("id", "")))
            self._pieces = self.sections[-1].heading
        elif tag == "pre" and self.sections:
            self._pieces = self.sections[-1].code
        elif tag == "a":
            self._in_permalink = attributes.get("class") == "headerlink"
            self._link_url = attributes.get("href", "")
            self._link_pieces = []
        if tag in BLOCKS:
            self._pieces.append(" ")

    def handle_endtag(self, tag: str) -> None:
        if tag == "article":
            self._in_article = False
        elif self._in_article and self.sections and (tag in HEADINGS or tag == "pre"):
            self._pieces = self.sections[-1].prose
        elif self._in_article and tag == "a":
            self._in_permalink = False
            if self._link_pieces:
                self.link_texts.append((self._link_url, _joined(self._link_pieces)))

    def handle_data(self, data: str) -> None:
        if self._in_article and not self._in_permalink:
            self._pieces.append(data)
            self._link_pieces.append(data)


def read_pages(site: Path) -> dict[str, BuiltPage]:
    """Returns the pages by their paths in the site. The page for unknown addresses is none of the manual."""
    files = [file for file in sorted(site.rglob("*.html")) if file.name != "404.html"]
    return {file.relative_to(site).as_posix(): BuiltPage(file.read_text(encoding="utf-8")) for file in files}


def resolve(page: str, url: str) -> tuple[str, str]:
    """Returns the path in the site and the anchor that a relative URL on a page leads to."""
    parts = urlsplit(url)
    path = posixpath.normpath(posixpath.join(posixpath.dirname(page), unquote(parts.path))) if parts.path else page
    return path, unquote(parts.fragment)


def _joined(pieces: list[str]) -> str:
    return " ".join("".join(pieces).split())
