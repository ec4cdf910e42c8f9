"""Generates ``reference/python.md``, the pages in ``reference/python/``, and ``reference/cli.md``.

``contents`` says what stands on which page, ``entries`` finds it in the source, ``docstrings`` converts its text, and
``python_pages`` and ``cli_page`` lay out the Markdown.

The pages must be the same on every machine and with every Python. So signatures and docstrings come from the source
text and not from objects, and options come from the arguments of the parsers and not from argparse's formatter.
"""

from __future__ import annotations

from pathlib import Path

from .cli_page import draw_cli_page
from .python_pages import draw_python_pages


def draw_pages() -> dict[str, str]:
    """Returns the text of each page by its path below ``docs/reference``."""
    return draw_python_pages() | {"cli.md": draw_cli_page()}


def write_pages(folder: Path) -> None:
    """Writes the pages below a folder, and removes the pages in ``python/`` that are not generated any more."""
    pages = draw_pages()
    (folder / "python").mkdir(exist_ok=True)
    for path in stale_pages(folder, pages):
        path.unlink()
    for name, text in pages.items():
        (folder / name).write_text(text, encoding="utf-8")


def stale_pages(folder: Path, pages: dict[str, str]) -> list[Path]:
    """Returns the Markdown files in ``python/`` that are not among the pages."""
    return [path for path in sorted(folder.glob("python/*.md")) if f"python/{path.name}" not in pages]
