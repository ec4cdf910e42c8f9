"""Converts a syntax tree to an RE2 pattern.

RE2 has no look-around, so it cannot express ``\\<``, ``\\>`` or the conditions of ``-w``. For these, it searches
*wrapped* lines, in which each non-word byte is enclosed in two LFs. In a wrapped line, ``(?m:^)`` matches where no word
character precedes, ``(?m:$)`` matches where none follows, and ``\\b`` keeps its meaning. Lines for a Unicode pattern
are always wrapped, as :mod:`mrcore.kernels.text.characters` describes.
"""

from __future__ import annotations

import functools

from mrcore.base.tuples import NamedTuple
from mrcore.engine.search import tree
from mrcore.engine.search.tree import NOT_WORD, WORD, Anchor, Choice, Concat, Repeat

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.search.tree import Node

RE2_COUNT_MAX = 1000  # RE2's limit on the product of the counts of nested repetitions
_NOTHING = r"[^\s\S]"
_UNDERSCORE = 1 << ord("_")


class Dialect(NamedTuple):
    """The RE2 syntax for each anchor, and whether the searched lines are wrapped and are matched as UTF-8."""

    anchors: dict[Anchor, str]
    is_wrapped: bool = False
    is_unicode: bool = False


_SHARED = {tree.LINE_START: r"\A", tree.LINE_END: r"\z", tree.BOUNDARY: r"\b", tree.NO_BOUNDARY: r"\B"}

# Here the anchors of -w consume a byte. That is harmless at the ends of a pattern that only selects lines.
PLAIN = Dialect(_SHARED | {tree.NO_WORD_BEFORE: r"(?:\A|\W)", tree.NO_WORD_AFTER: r"(?:\W|\z)"})
SEVERAL_LINES = Dialect(PLAIN.anchors | {tree.LINE_START: "(?m:^)", tree.LINE_END: "(?m:$)"})
WRAPPED = Dialect(
    _SHARED
    | {
        tree.WORD_START: r"(?m:^)\b",
        tree.WORD_END: r"\b(?m:$)",
        tree.NO_WORD_BEFORE: "(?m:^)",
        tree.NO_WORD_AFTER: "(?m:$)",
    },
    is_wrapped=True,
)
CHARACTERS = WRAPPED._replace(is_unicode=True)


def text_of(node: Node, dialect: Dialect) -> str:
    """Returns the RE2 pattern for a syntax tree, using only ASCII characters."""
    text = _node_text(node, dialect)
    if dialect.is_wrapped and not tree.shortest(node):  # an empty match must not lie between a byte and its LFs
        character = r"[[:alnum:]]|[_\n](?s:.)[_\n]" if dialect.is_unicode else r"\w|\n.\n"
        return rf"\A(?:{character})*{text}"
    return text


def _node_text(node: Node, dialect: Dialect) -> str:
    """Returns the RE2 syntax for a node."""
    if isinstance(node, int):
        if dialect.is_unicode:
            return _wrapped_characters(node)
        if dialect.is_wrapped and node & NOT_WORD:
            return rf"(?:{_class_of(node & WORD)}|\n{_class_of(node & NOT_WORD)}\n)"
        return _class_of(node)
    if isinstance(node, Anchor):
        return dialect.anchors[node]
    if isinstance(node, Concat):
        return "".join([_node_text(item, dialect) for item in node.items])
    if isinstance(node, Choice):
        branches = [_node_text(branch, dialect) for branch in node.branches] or [_NOTHING]
        return f"(?:{'|'.join(branches)})"
    count_max = "" if node.most is None else node.most
    return f"(?:{_node_text(node.body, dialect)}){{{node.least},{count_max}}}"


@functools.cache
def _wrapped_characters(members: int) -> str:
    """Returns the RE2 syntax for a character set, in lines wrapped by :mod:`mrcore.kernels.text.characters`.

    There, each character except ASCII letters and digits is enclosed in underscores or LFs.
    """
    forms = []
    if alphanumerics := members & WORD & ~_UNDERSCORE:
        forms.append(_class_of(alphanumerics))
    if members & _UNDERSCORE:
        forms.append(r"_\n_")
    if others := members & ~WORD:
        forms.append(rf"[_\n]{_class_of(others)}[_\n]")
    return f"(?:{'|'.join(forms) or _NOTHING})"


@functools.lru_cache(1024)
def _class_of(members: int) -> str:
    """Returns the RE2 character class for a set that is given as a bit mask."""
    if members.bit_count() == 1:
        return f"\\x{{{members.bit_length() - 1:x}}}"
    ranges = "".join([f"\\x{{{first:x}}}-\\x{{{last:x}}}" for first, last in tree.ranges_of(members)])
    return f"[{ranges}]" if ranges else _NOTHING


def with_small_counts(node: Node) -> Node:
    """Returns an equivalent pattern in which each repetition that exceeds RE2's count limit is split into several."""
    if isinstance(node, Concat):
        return Concat(tuple(map(with_small_counts, node.items)))
    if isinstance(node, Choice):
        return Choice(tuple(map(with_small_counts, node.branches)))
    if not isinstance(node, Repeat):
        return node
    body = with_small_counts(node.body)
    step = RE2_COUNT_MAX // _nested_count(body)
    if (node.most or node.least) <= step:
        return node._replace(body=body)
    required = [min(step, node.least - covered) for covered in range(0, node.least, step)]
    parts = [Repeat(body, count, count) for count in required]
    if node.most is None:
        return Concat((*parts, Repeat(body, 0, None)))
    optional = [min(step, node.most - covered) for covered in range(node.least, node.most, step)]
    return Concat((*parts, *[Repeat(body, 0, count) for count in optional]))


def _nested_count(node: Node) -> int:
    """Returns the largest product of the counts of nested repetitions in a pattern."""
    inner = max(map(_nested_count, tree.children(node)), default=1)
    return inner * max(1, node.most or node.least) if isinstance(node, Repeat) else inner
