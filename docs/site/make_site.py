#!/usr/bin/env python3
"""Builds the manual as a site in ``build/site``, which works from any web server and from the disk, without a network.

``python docs/site/make_site.py`` needs the extra ``docs``. It ends with 1 if a link or an anchor leads nowhere, if a
page would load something from another host, or if the navigation in ``zensical.toml`` and the pages differ.

Zensical renders a copy of the pages. Its own search is off, because it wants every word of a question in one section,
and has neither stop words nor stemming. ``theme/assets/ranking.js`` searches the text that this program collects.
"""

from __future__ import annotations

import json
import re
import shutil
import subprocess
import sys
import tempfile
import tomllib
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from built_pages import BuiltPage, read_pages, resolve

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
ROOT_PAGES = ("CHANGELOG.md", "CONTRIBUTING.md")
"""Pages of the site that stand outside ``docs/``, because code hosts look for them at the root."""
GENERATORS = ("site", "reference_pages", "make*.py", "state_diagrams.py")
"""Code in ``docs/`` that writes the manual, and is no part of it."""


def main() -> int:
    site = ROOT / "build" / "site"
    if site.exists():
        shutil.rmtree(site)
    problems = build_site(ROOT, site)
    for problem in problems:
        print(problem, file=sys.stderr)
    if problems:
        return 1
    print(f"The site starts at {site / 'index.html'}")
    return 0


def build_site(root: Path, site: Path) -> list[str]:
    """Builds the manual of the checkout ``root`` in the new directory ``site``, and returns what is wrong with it."""
    with tempfile.TemporaryDirectory() as folder:
        project = Path(folder)
        copy_sources(root, project)
        command = [sys.executable, "-P", "-m", "zensical", "build", "--strict"]
        rendering = subprocess.run(command, cwd=project, capture_output=True, text=True)
        if rendering.returncode:
            return [f"Zensical failed:\n{rendering.stdout}{rendering.stderr}"]
        shutil.copytree(project / "site", site)
    pages = read_pages(site)
    write_search_text(pages, site / "assets" / "search-text.js")
    return [*navigation_problems(root), *link_problems(pages, site)]


def copy_sources(root: Path, project: Path) -> None:
    """Lays out a project for Zensical, which reads pages from one directory only."""
    docs = project / "docs"
    shutil.copy(root / "docs/site/zensical.toml", project)
    shutil.copytree(root / "docs/site/theme", project / "theme")
    shutil.copytree(root / "docs", docs, ignore=shutil.ignore_patterns(*GENERATORS, "__pycache__"))
    shutil.copy(root / "mrcore/service/static/icon.svg", project / "theme/assets")
    for name in ROOT_PAGES:
        text = (root / name).read_text(encoding="utf-8")
        (docs / name).write_text(text.replace("](docs/", "]("), encoding="utf-8")
    for page in docs.rglob("*.md"):
        page.write_text(adapted(page.read_text(encoding="utf-8")), encoding="utf-8")


def adapted(text: str) -> str:
    """Returns a page, as it is written for a code host, in the form that gives the same result on the site."""
    for name in ROOT_PAGES:
        text = re.sub(rf"\]\(\.\./((?:\.\./)*{re.escape(name)})", r"](\1", text)

    # In a table, a code host needs a backslash before a bar even within code. Python-Markdown would show it.
    def unescape_bars(row: re.Match[str]) -> str:
        return re.sub(r"`[^`]+`", lambda code: code[0].replace(r"\|", "|"), row[0])

    return re.sub(r"^\|.*\|$", unescape_bars, text, flags=re.MULTILINE)


def navigation_problems(root: Path) -> list[str]:
    """Returns a line for each page that is not in the navigation, and for each entry that is no page."""
    docs = root / "docs"
    configuration = tomllib.loads((docs / "site/zensical.toml").read_text(encoding="utf-8"))
    listed = set(_pages_of(configuration["project"]["nav"]))
    pages = {page.relative_to(docs).as_posix() for page in docs.rglob("*.md")} | set(ROOT_PAGES)
    return [
        *(f"{page}: is not in the navigation. Add it to docs/site/zensical.toml." for page in sorted(pages - listed)),
        *(f"{page}: is in the navigation, but does not exist" for page in sorted(listed - pages)),
    ]


def _pages_of(entries: list[Any]) -> Iterator[str]:
    for entry in entries:
        [target] = entry.values() if isinstance(entry, dict) else [entry]
        if isinstance(target, list):
            yield from _pages_of(target)
        else:
            yield target


def link_problems(pages: Mapping[str, BuiltPage], site: Path) -> Iterator[str]:
    """Checks the HTML and not the Markdown, so that pictures, other files and the theme's links are covered too."""
    for path, page in pages.items():
        for url in page.resources:
            if urlsplit(url).netloc:
                yield f"{path}: loads {url} from another host"
        for url in dict.fromkeys([*page.links, *page.resources]):
            if urlsplit(url).scheme or urlsplit(url).netloc:
                continue
            target, anchor = resolve(path, url)
            if target.startswith(("../", "/")) or not (site / target).is_file():
                yield f"{path}: {url} leads to no file of the site"
            elif anchor and target in pages and anchor not in pages[target].anchors:
                yield f"{path}: {url} leads to no heading"


def write_search_text(pages: Mapping[str, BuiltPage], file: Path) -> None:
    """Writes the keywords and sections of all pages, and the words with which other pages link to each.

    The file is a script and not JSON, because a page that is opened from the disk may not fetch anything else.
    """
    link_texts: dict[str, set[str]] = {path: set() for path in pages}
    for path, page in pages.items():
        for url, text in page.link_texts:
            target, _ = resolve(path, url)
            if target in pages and target != path and not urlsplit(url).netloc:
                link_texts[target].add(text)
    entries = [
        {
            "path": path,
            "keywords": page.keywords,
            "linkTexts": sorted(link_texts[path]),
            "sections": [section.as_json() for section in page.sections],
        }
        for path, page in pages.items()
    ]
    file.write_text(f"globalThis.searchText = {json.dumps(entries, separators=(',', ':'))};\n", encoding="utf-8")


if __name__ == "__main__":
    sys.exit(main())
