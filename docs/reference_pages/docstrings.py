"""Converts a docstring in Google style, with Sphinx roles and doctest examples, to blocks of plain Markdown."""

from __future__ import annotations

import re
import textwrap
from collections.abc import Callable, Collection, Iterator

LABELS = {
    "Args": "Arguments",
    "Attributes": "Attributes",
    "Returns": "Returns",
    "Yields": "Yields",
    "Raises": "Raises",
    "Example": "Example",
}
NOT_RUN = "# doctest: +SKIP"

# A section is its title and the indented lines below it, among which there may be blank ones.
_SECTION = re.compile(rf"^({'|'.join(LABELS)}):\n((?:\n*    .*\n?)+)", re.MULTILINE)
_ITEM = re.compile(r"([\w*., ]+): (.*)", re.DOTALL)
_CODE = re.compile(r":\w+:`~?(?P<target>[^`]+)`|``(?P<code>.+?)``|docs/(?P<page>[\w/-]+\.md)")

Link = Callable[[str], str]
"""Returns the Markdown for the target of a role, such as ``mrcore.Dataset.join``."""


def to_markdown(docstring: str, link: Link, hidden: Collection[str] = ()) -> Iterator[str]:
    """Yields the blocks of a docstring.

    Args:
        hidden: the sections and the attributes to leave out.
    """
    text, *sections = _SECTION.split(docstring)
    yield from _paragraphs(text, link)
    for title, body, text_below in zip(sections[::3], sections[1::3], sections[2::3], strict=True):
        if title not in hidden and (blocks := _section(title, textwrap.dedent(body).strip(), link, hidden)):
            is_skipped = title == "Example" and NOT_RUN in body
            yield f"**{LABELS[title]}**" + (" (not run by the tests)" if is_skipped else "")
            yield from blocks
        yield from _paragraphs(text_below, link)


def _section(title: str, body: str, link: Link, hidden: Collection[str]) -> list[str]:
    if title in ("Example", "Returns", "Yields"):
        return list(_paragraphs(body, link))
    lines = []
    for item in re.split(r"\n(?=\S)", body):
        names, text = _ITEM.fullmatch(item).groups()
        if set(names.split(", ")) <= set(hidden):
            continue
        label = ", ".join([link(name) if title == "Raises" else f"`{name}`" for name in names.split(", ")])
        text, *choices = re.split(r"\n\s+- ", text)
        lines.append(f"- {label}: {_inline(text, link)}")
        lines += [f"    - {_inline(choice, link)}" for choice in choices]
    return ["\n".join(lines)] if lines else []


def _paragraphs(text: str, link: Link) -> Iterator[str]:
    for paragraph in filter(None, text.strip().split("\n\n")):
        if paragraph.startswith(">>>"):
            code = paragraph.replace(f"  {NOT_RUN}", "").replace("<BLANKLINE>", "")
            yield f"```pycon\n{code}\n```"
        elif paragraph.startswith("- "):
            yield "\n".join([_inline(item, link) for item in re.split(r"\n(?=- )", paragraph)])
        else:
            yield _inline(paragraph, link)


def _inline(text: str, link: Link) -> str:
    """Returns text as one line, with code spans and links."""

    def convert(match: re.Match[str]) -> str:
        if match["target"]:
            return link(match["target"])
        page = match["page"] or (match["code"].startswith("docs/") and match["code"].removeprefix("docs/"))
        if page:
            return f"[`docs/{page}`](../../{page})"
        return "`" + re.sub(r"^mrcore\.(?=[A-Z])", "mr.", match["code"]) + "`"

    return _CODE.sub(convert, " ".join(text.split()))
