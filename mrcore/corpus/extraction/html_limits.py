"""Detects broken pages that would take the HTML parser minutes, before they are parsed.

The parser searches all open elements for each tag, and all earlier attributes for each attribute. Thousands of unclosed
elements, or a long text after an unclosed tag, therefore take quadratic time. Typical pages are small enough to skip
the check.
"""

from __future__ import annotations

import collections
import re

from mrcore.corpus.extraction.removals import RemovedPage

DEPTH_MAX = 512  # the nesting depth of elements, as in browsers
ATTRIBUTES_MAX = 4096  # per tag
TAGS_MAX = 1_000_000  # per page; the tree then takes up to 600 MB
_FEW_TAGS = 16_384
_SHORT_TAG = 16_384  # characters
_QUOTED = r"""=\s*"[^"]*"|=\s*'[^']*'"""
_MARKUP = re.compile(
    r"<!--.*?(?:-->|\Z)|<(script|style|textarea|title)\b.*?(?:</\1|\Z)"
    rf"|<(?P<slash>/?)(?P<name>[a-z][^\s/>]*)(?P<attributes>(?>[^=>]+|{_QUOTED}|=)*+)",
    re.IGNORECASE | re.DOTALL,
)
_VOID = {"area", "base", "br", "col", "embed", "hr", "img", "input", "link", "meta", "param", "source", "track", "wbr"}
_ENDED_BY_THE_NEXT = {"a", "dd", "dt", "li", "option", "p", "td", "th", "tr"}


def check_markup(html: str, tags: int) -> None:
    """Raises ``RemovedPage`` if a page is too expensive to parse. ``tags`` is its number of ``<`` characters."""
    if tags > TAGS_MAX:
        raise RemovedPage("too_many_tags", tags, limit=TAGS_MAX)
    if tags <= _FEW_TAGS and not _may_have_long_tag(html):
        return
    open_names: list[str] = []
    open_counts: collections.Counter[str] = collections.Counter()
    depth_sum = 0
    for markup in _MARKUP.finditer(html):
        if markup["name"] is None:
            continue
        name = markup["name"].lower()
        attributes = markup["attributes"]
        if len(attributes) > _SHORT_TAG and len(re.sub(_QUOTED, " ", attributes).split()) > ATTRIBUTES_MAX:
            raise RemovedPage("too_many_attributes", limit=ATTRIBUTES_MAX)
        if open_counts[name] and (markup["slash"] or name in _ENDED_BY_THE_NEXT):
            closed = ""
            while closed != name:
                closed = open_names.pop()
                open_counts[closed] -= 1
        if not (markup["slash"] or name in _VOID or attributes.endswith("/")):
            open_names.append(name)
            open_counts[name] += 1
        depth_sum += len(open_names)
    # These depths are estimates, so only their mean is checked. The exact maximum is checked on the parsed tree.
    if depth_sum > DEPTH_MAX * max(tags, _FEW_TAGS):
        raise RemovedPage("too_deep", limit=DEPTH_MAX)


def _may_have_long_tag(html: str) -> bool:
    """Returns whether the page has a run of ``_SHORT_TAG`` characters without a ``>``."""
    start = 0
    while start + _SHORT_TAG < len(html):
        start = html.rfind(">", start, start + _SHORT_TAG) + 1
        if not start:
            return True
    return False
