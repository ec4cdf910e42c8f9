"""Writes a tree in the syntax of RE2.

RE2 has no look-around, so it lacks ``\\<``, ``\\>`` and the conditions of ``-w``. For these it gets *wrapped* lines, in
which each byte that is no word character stands between two LFs. There ``(?m:^)`` holds where no word character comes
before, ``(?m:$)`` where none follows, and ``\\b`` where it did. Lines for a tree of characters are always wrapped, as
:mod:`mrcore.kernels.text.characters` describes.
"""

from __future__ import annotations

import functools

from mrcore.base.tuples import NamedTuple
from mrcore.engine.search import tree
from mrcore.engine.search.tree import NOT_WORD, WORD, Anchor, Choice, Concat, Repeat

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.search.tree import Node

RE2_COUNT_MAX = 1000  # of a repetition, times those of all repetitions around it
_NOTHING = r"[^\s\S]"
_UNDERSCORE = 1 << ord("_")


class Dialect(NamedTuple):
    """How anchors are written, whether the lines are wrapped, and whether they are characters of UTF-8."""

    anchors: dict[Anchor, str]
    is_wrapped: bool = False
    is_unicode: bool = False


_SHARED = {tree.LINE_START: r"\A", tree.LINE_END: r"\z", tree.BOUNDARY: r"\b", tree.NO_BOUNDARY: r"\B"}

# The anchors of -w take a byte here. That does no harm at the ends of a pattern, if only the line matters.
PLAIN = Dialect(_SHARED | {tree.NO_WORD_BEFORE: r"(?:\A|\W)", tree.NO_WORD_BEHIND: r"(?:\W|\z)"})
SEVERAL_LINES = Dialect(PLAIN.anchors | {tree.LINE_START: "(?m:^)", tree.LINE_END: "(?m:$)"})
WRAPPED = Dialect(
    _SHARED
    | {
        tree.WORD_START: r"(?m:^)\b",
        tree.WORD_END: r"\b(?m:$)",
        tree.NO_WORD_BEFORE: "(?m:^)",
        tree.NO_WORD_BEHIND: "(?m:$)",
    },
    is_wrapped=True,
)
CHARACTERS = WRAPPED._replace(is_unicode=True)


def text_of(node: Node, dialect: Dialect) -> str:
    """Returns a pattern, in ASCII."""
    text = _written(node, dialect)
    if dialect.is_wrapped and not tree.shortest(node):  # an empty match must not lie between a byte and its LFs
        character = r"[[:alnum:]]|[_\n](?s:.)[_\n]" if dialect.is_unicode else r"\w|\n.\n"
        return rf"\A(?:{character})*{text}"
    return text


def _written(node: Node, dialect: Dialect) -> str:
    if isinstance(node, int):
        if dialect.is_unicode:
            return _wrapped_characters(node)
        if dialect.is_wrapped and node & NOT_WORD:
            return rf"(?:{_class_of(node & WORD)}|\n{_class_of(node & NOT_WORD)}\n)"
        return _class_of(node)
    if isinstance(node, Anchor):
        return dialect.anchors[node]
    if isinstance(node, Concat):
        return "".join([_written(item, dialect) for item in node.items])
    if isinstance(node, Choice):
        return f"(?:{'|'.join([_written(branch, dialect) for branch in node.branches] or [_NOTHING])})"
    return f"(?:{_written(node.body, dialect)}){{{node.least},{'' if node.most is None else node.most}}}"


@functools.cache
def _wrapped_characters(members: int) -> str:
    forms = []
    if plain := members & WORD & ~_UNDERSCORE:
        forms.append(_class_of(plain))
    if members & _UNDERSCORE:
        forms.append(r"_\n_")
    if others := members & ~WORD:
        forms.append(rf"[_\n]{_class_of(others)}[_\n]")
    return f"(?:{'|'.join(forms) or _NOTHING})"


@functools.lru_cache(1024)
def _class_of(members: int) -> str:
    if members.bit_count() == 1:
        return f"\\x{{{members.bit_length() - 1:x}}}"
    ranges = "".join([f"\\x{{{first:x}}}-\\x{{{last:x}}}" for first, last in tree.ranges_of(members)])
    return f"[{ranges}]" if ranges else _NOTHING


def with_small_counts(node: Node) -> Node:
    """Returns a pattern with the same matches, in which repetitions that RE2 would refuse are divided into several."""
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
    required = [min(step, node.least - done) for done in range(0, node.least, step)]
    parts = [Repeat(body, count, count) for count in required]
    if node.most is None:
        return Concat((*parts, Repeat(body, 0, None)))
    optional = [min(step, node.most - done) for done in range(node.least, node.most, step)]
    return Concat((*parts, *[Repeat(body, 0, count) for count in optional]))


def _nested_count(node: Node) -> int:
    inner = max(map(_nested_count, tree.children(node)), default=1)
    return inner * max(1, node.most or node.least) if isinstance(node, Repeat) else inner
