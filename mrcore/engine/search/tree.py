"""The syntax tree of a pattern that matches bytes within a line.

A leaf is a set of bytes: an int in which bit b represents byte b. No leaf contains LF. In the contexts of an anchor, LF
represents the start or end of the line.
"""

from __future__ import annotations

import re

from mrcore.base.tuples import NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator


def byte_range(first: int, last: int) -> int:
    """Returns the set of the bytes from ``first`` to ``last``, including both."""
    return (2 << last) - (1 << first)


ALL = byte_range(0, 255)
LINE_FEED = 1 << 10
UPPER = byte_range(ord("A"), ord("Z"))
LOWER = byte_range(ord("a"), ord("z"))
DIGITS = byte_range(ord("0"), ord("9"))
WORD = UPPER | LOWER | DIGITS | 1 << ord("_")
NOT_WORD = ALL & ~WORD


class Anchor(NamedTuple):
    """A zero-width assertion. ``contexts`` lists the allowed (previous byte, next byte) pairs of sets."""

    contexts: tuple[tuple[int, int], ...]


class Concat(NamedTuple):
    """Items that match one after the other."""

    items: tuple[Node, ...]


class Choice(NamedTuple):
    """An alternation. Without branches, it never matches."""

    branches: tuple[Node, ...]


class Repeat(NamedTuple):
    """Matches ``body`` between ``least`` and ``most`` times. ``most`` is None if there is no upper bound."""

    body: Node
    least: int
    most: int | None


Node = int | Anchor | Concat | Choice | Repeat

EMPTY = Concat(())
LINE_START = Anchor(((LINE_FEED, ALL),))
LINE_END = Anchor(((ALL, LINE_FEED),))
WORD_START = Anchor(((NOT_WORD, WORD),))
WORD_END = Anchor(((WORD, NOT_WORD),))
BOUNDARY = Anchor(((NOT_WORD, WORD), (WORD, NOT_WORD)))
NO_BOUNDARY = Anchor(((WORD, WORD), (NOT_WORD, NOT_WORD)))
NO_WORD_BEFORE = Anchor(((NOT_WORD, ALL),))  # only -w uses this anchor and the next, at the ends of the whole pattern
NO_WORD_AFTER = Anchor(((ALL, NOT_WORD),))


def ranges_of(members: int) -> list[tuple[int, int]]:
    """Returns the inclusive (first, last) range of each run of consecutive members of a bit set."""
    return [(run.start(), run.end() - 1) for run in re.finditer("1+", f"{members:b}"[::-1])]


def in_any_case(members: int) -> int:
    """Returns a byte set extended with the other case of each of its ASCII letters."""
    return members | (members & UPPER) << 32 | (members & LOWER) >> 32


def children(node: Node) -> tuple[Node, ...]:
    """Returns the direct children of a node."""
    if isinstance(node, Concat):
        return node.items
    if isinstance(node, Choice):
        return node.branches
    return (node.body,) if isinstance(node, Repeat) else ()


def walk(node: Node) -> Iterator[Node]:
    """Yields a node and all its descendants."""
    stack = [node]
    while stack:
        yield (node := stack.pop())
        if not isinstance(node, int):
            stack += children(node)


def leaves(node: Node) -> list[int | Anchor]:
    """Returns the sets and the anchors of a tree."""
    return [leaf for leaf in walk(node) if isinstance(leaf, int | Anchor)]


def with_leaves(node: Node, change: Callable[[int | Anchor], Node]) -> Node:
    """Returns a copy of a tree in which each set and anchor is replaced by ``change(leaf)``."""
    if isinstance(node, int | Anchor):
        return change(node)
    if isinstance(node, Repeat):
        return node._replace(body=with_leaves(node.body, change))
    return type(node)(tuple([with_leaves(child, change) for child in children(node)]))


def shortest(node: Node) -> int:
    """Returns the minimum length of a match in bytes."""
    if isinstance(node, Concat):
        return sum(map(shortest, node.items))
    if isinstance(node, Choice):
        return min(map(shortest, node.branches), default=1)
    if isinstance(node, Repeat):
        return node.least * shortest(node.body)
    return int(isinstance(node, int))


def unrolled_size(node: Node) -> int:
    """Returns the number of nodes if counted repetitions are written out, as an automaton needs them."""
    if isinstance(node, int):
        return 1
    if isinstance(node, Repeat):
        return 1 + max(1, node.most or node.least) * unrolled_size(node.body)
    return 1 + sum(map(unrolled_size, children(node)))
