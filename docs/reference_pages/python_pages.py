"""Lays out the index and the pages of the Python reference, and links the names in docstrings to their headings."""

from __future__ import annotations

import functools
import re
from collections.abc import Iterator

from .contents import PAGES, PARTS, PRIVATE, Page
from .docstrings import to_markdown
from .entries import Entry, all_entries

INDEX = """\
# Python reference

These pages describe every public name of `import mrcore as mr` and of `mrcore.cluster`. `help(mr.read_csv)` shows the
same text and example in Python. New users should read [Getting started](../getting-started.md) first. The
[command line](cli.md) and the [HTTP API](openapi.json) have their own references.

To try an example, run `import mrcore as mr` in a new folder with the [sample data](../getting-started.md#sample-data).
Examples with `mr.from_dict`, Arrow or Parquet output need the [`arrow` extra](../getting-started.md#extras). The tests
run each example and compare its output, except those that are marked, which mostly need a server or a download."""
INDEX_END = """\
## Types in signatures

- `Path` is a `str`, `bytes` or path object. Most functions also accept a URL.
- `Names` is one name or a list of names.
- `Timedelta` is `datetime.timedelta`. You can also give a duration as text, such as `"90s"`.
- A size is a number of bytes, or text such as `"64MiB"`.
- `Executor` is one of the [executors](python/executors.md), such as `mr.Local`.
- `Schema` lists columns with their types, as described under [`mr.read_csv`](python/reading.md#mrread_csv).
- Column types such as `mr.Int64` are described in [Types](types.md).

These pages are generated. To change one, edit the docstring and run `python docs/make_reference.py`."""
CONVENTIONS = (
    "The examples on this page of the [Python reference](../python.md) assume `import mrcore as mr` and the "
    "[sample data](../../getting-started.md#sample-data). `show()` prints null as an empty cell."
)


def draw_python_pages() -> dict[str, str]:
    """Returns the text of the index and of each page, by its path below ``docs/reference``."""
    pages = {"python.md": _index()} | {f"python/{page.file}": _page(page) for page in PAGES}
    return {path: "\n\n".join(blocks) + "\n" for path, blocks in pages.items()}


def entries_of(page: Page) -> Iterator[Entry]:
    """Yields all that a page describes, in its order."""
    if page.subject:
        yield all_entries()[page.subject]
    for names in page.sections.values():
        for entry in _listed(page, names):
            yield entry
            yield from entry.members


def anchor_of(heading: str) -> str:
    """Returns the anchor that both code hosts and Python-Markdown give a heading."""
    return re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-")


def _index() -> Iterator[str]:
    yield INDEX
    for title, pages in PARTS.items():
        yield f"## {title}"
        yield "\n".join([f"- [{page.title}](python/{page.file}): {page.about}." for page in pages])
    yield INDEX_END


def _page(page: Page) -> Iterator[str]:
    yield f"# {page.title}"
    # The list of methods belongs on the first screen, so only the summary of the subject comes before it.
    summary, *details = _body(page, all_entries()[page.subject]) if page.subject else [page.introduction]
    yield summary
    yield "\n".join([_contents_line(page, title, names) for title, names in page.sections.items()])
    if page.uses_sample_data:
        yield CONVENTIONS
    yield from details
    for title, names in page.sections.items():
        yield f"## {title}"
        for entry in _listed(page, names):
            yield f"### `{entry.title}`"
            yield from _body(page, entry)
            yield from _members(page, entry)


def _contents_line(page: Page, title: str, names: str) -> str:
    links = []
    for name, entry in zip(names.split(), _listed(page, names), strict=True):
        label = name[1:] if name.startswith(".") else entry.title
        links.append(f"[`{label}`](#{anchor_of(entry.title)})")
    return f"- **{title}:** {', '.join(links)}"


def _members(page: Page, entry: Entry) -> Iterator[str]:
    """Yields the members of a class. The tests of a contract, which only pytest calls, are a list of what it checks."""
    tests = [member for member in entry.members if ".test_" in member.name]
    if tests:
        yield "**Tests**"
        yield "\n".join([f"- `{test.name.partition('.')[2]}`: {_text(page, test)[0]}" for test in tests])
    for member in entry.members:
        if member not in tests:
            yield f"#### `{member.title}`"
            yield from _body(page, member)


def _body(page: Page, entry: Entry) -> Iterator[str]:
    if entry.signature:
        yield f"```py\n{entry.signature}\n```"
    summary, *details = _text(page, entry)
    yield summary
    facts = []
    if len(entry.spellings) > 1:
        facts.append("Also available as " + ", ".join([f"`{name}`" for name in entry.spellings[1:]]) + ".")
    if entry.base:
        facts.append(f"A subclass of {_link(page, entry, entry.base)}.")
    if entry.exit_code is not None:
        facts.append(f"Exit code {entry.exit_code}.")
    if facts:
        yield " ".join(facts)
    yield from details


def _text(page: Page, entry: Entry) -> list[str]:
    hidden = PRIVATE.get(entry.name, "").split()
    if not entry.signature:
        hidden.append("Args")  # those of a constructor that only mrcore calls
    return list(to_markdown(entry.docstring, functools.partial(_link, page, entry), hidden))


def _link(page: Page, entry: Entry, target: str) -> str:
    """Returns a link to what a docstring names, or plain code if the reference has no heading for it."""
    name = re.sub(r"^mrcore\.(testing\.|cluster\.(?=\w+$|[A-Z]))?", "", target)
    if name == "errors":
        return "[Errors](errors.md)"
    # As in Sphinx, a bare name is first sought among the members of the same class, and then of its base.
    owner = all_entries()[entry.name.partition(".")[0]]
    scopes = [f"{owner.name}.", f"{owner.base}.", ""] if name == target else [""]
    linked = next((all_entries()[scope + name] for scope in scopes if scope + name in _places()), None)
    if linked is None:
        return f"`{name}`"
    is_sibling = "." in linked.name and "." not in name
    label = name if is_sibling else next(iter(linked.spellings), linked.title).removeprefix("mrcore.cluster.")
    place = _places()[linked.name]
    file = "" if place is page else place.file
    anchor = anchor_of(place.title if place.subject == linked.name else linked.title)
    return f"[`{label}`]({file}#{anchor})"


def _listed(page: Page, names: str) -> list[Entry]:
    return [all_entries()[page.subject + name if name.startswith(".") else name] for name in names.split()]


@functools.cache
def _places() -> dict[str, Page]:
    return {entry.name: page for page in PAGES for entry in entries_of(page)}
