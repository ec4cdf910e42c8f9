"""Rewrites a pattern for ``-o``, so that RE2 finds the matches that POSIX prescribes.

Of the matches that start at the same offset, POSIX takes the longest, and RE2 the first in the order of the pattern:
``a|ab`` gives ``ab`` and ``a``. They agree for most patterns, and for some others once the alternatives are reordered.
The check runs both rules on the pattern's automaton for all texts at once, by the subset construction.
"""

from __future__ import annotations

import math

from mrcore.engine.search import tree
from mrcore.engine.search.tree import ALL, EMPTY, LINE_FEED, WORD, Anchor, Choice, Concat, Repeat, shortest

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from mrcore.engine.search.tree import Node

STEPS_MAX = 3_000_000  # of the check, about a second; the subset construction can be exponential
NODES_MAX = 100_000  # of the automaton

_MATCH = 0  # the state of the automaton in which it accepts


class TooComplex(Exception):
    """It would take too long to find out whether the two rules agree."""


def first_is_longest(node: Node, fit: Callable[[Node], Node]) -> Node | None:
    """Returns a pattern whose first match at an offset is the longest one of ``node``, unless that is empty.

    The result never matches the empty text, which ``-o`` does not print. It is None if no order that was tried works.

    Args:
        fit: makes other changes that keep the matches, but perhaps not their order.

    Raises:
        TooComplex: see there.
    """
    if tree.unrolled_size(node) > NODES_MAX:
        raise TooComplex
    solid = _EmptyRemover().nonempty(node)
    if shortest(solid) == _longest(solid):
        return fit(solid)
    for order in _longest_first, tuple, reversed:
        if not _Automaton(candidate := fit(_reordered(solid, order))).has_longer_match():
            return candidate
    return None


def _longest(node: Node) -> float:
    if isinstance(node, Concat):
        return sum(map(_longest, node.items))
    if isinstance(node, Choice):
        return max(map(_longest, node.branches), default=1)
    if isinstance(node, Repeat):
        return math.inf if node.most is None else node.most and node.most * _longest(node.body)
    return isinstance(node, int)


def _longest_first(branches: tuple[Node, ...]) -> list[Node]:
    return sorted(branches, key=lambda branch: (-_longest(branch), -shortest(branch)))


def _reordered(node: Node, order: Callable[[tuple[Node, ...]], Iterable[Node]]) -> Node:
    if isinstance(node, Concat):
        return Concat(tuple([_reordered(item, order) for item in node.items]))
    if isinstance(node, Choice):
        return Choice(tuple([_reordered(branch, order) for branch in order(node.branches)]))
    return node._replace(body=_reordered(node.body, order)) if isinstance(node, Repeat) else node


class _EmptyRemover:
    """Removes the empty matches from a pattern, and from all that it repeats: libraries differ on such loops."""

    def __init__(self) -> None:
        self._nodes_left = NODES_MAX

    def nonempty(self, node: Node) -> Node:
        """Returns a pattern with the matches of ``node`` that are not empty."""
        self._count_node()
        if shortest(node):
            return self._whole(node)
        if isinstance(node, Choice):
            return Choice(tuple(map(self.nonempty, node.branches)))
        if isinstance(node, Concat):  # one of its items is the first that takes a byte
            return Choice(tuple([
                Concat((
                    *map(self._empty, node.items[:index]), self.nonempty(item),
                    *map(self._whole, node.items[index + 1 :]),
                ))
                for index, item in enumerate(node.items) if not isinstance(item, Anchor)
            ]))  # fmt: skip
        if not isinstance(node, Repeat) or node.most == 0:
            return Choice(())
        if self._needs_empty_copies(node):
            return self.nonempty(_unrolled(node))
        return Repeat(self.nonempty(node.body), 1, node.most)

    def _whole(self, node: Node) -> Node:
        """Returns a pattern with all matches of ``node``."""
        self._count_node()
        if isinstance(node, Concat):
            return Concat(tuple(map(self._whole, node.items)))
        if isinstance(node, Choice):
            return Choice(tuple(map(self._whole, node.branches)))
        if not isinstance(node, Repeat):
            return node
        if self._needs_empty_copies(node):
            return self._whole(_unrolled(node))
        return Repeat(self.nonempty(node.body), node.least if shortest(node.body) else 0, node.most)

    def _empty(self, node: Node) -> Node:
        """Returns the condition under which ``node``, which can do so, matches the empty text."""
        self._count_node()
        if isinstance(node, Concat):
            conditions = [condition for condition in map(self._empty, node.items) if condition is not EMPTY]
            return Concat(tuple(conditions)) if conditions else EMPTY
        if isinstance(node, Choice):
            conditions = [self._empty(branch) for branch in node.branches if not shortest(branch)]
            return EMPTY if any(condition is EMPTY for condition in conditions) else Choice(tuple(conditions))
        if isinstance(node, Repeat):
            return self._empty(node.body) if node.least else EMPTY
        return node

    def _needs_empty_copies(self, repeat: Repeat) -> bool:
        """Whether its required copies can be empty at some positions only, as in ``(^|a){2}``."""
        return repeat.least > 0 and not shortest(repeat.body) and self._empty(repeat.body) is not EMPTY

    def _count_node(self) -> None:
        self._nodes_left -= 1
        if self._nodes_left < 0:
            raise TooComplex


def _unrolled(repeat: Repeat) -> Node:
    optional = Repeat(repeat.body, 0, None if repeat.most is None else repeat.most - repeat.least)
    return Concat((*[repeat.body] * repeat.least, optional))


class _Automaton:
    """Thompson's automaton of a pattern. Each state has a test, or None, and its successors in order of preference."""

    def __init__(self, node: Node) -> None:
        self._states: list[tuple[int | Anchor | None, list[int]]] = [(0, [])]
        self._steps_left = STEPS_MAX
        self._start = self._add(node, _MATCH)

    def has_longer_match(self) -> bool:
        """Whether in some text, a match that RE2 has dropped for an earlier one ends where none that it keeps does."""
        has_anchors = any(isinstance(test, Anchor) for test, _ in self._states)
        classes = self._byte_classes()
        kinds = (LINE_FEED, WORD, ALL & ~WORD & ~LINE_FEED) if has_anchors else (ALL,)
        # A configuration has the states that RE2 follows, those that it has dropped, and the kind of the last byte.
        waiting: list[tuple[tuple[int, ...], tuple[int, ...], int]] = [((self._start,), (), kind) for kind in kinds]
        seen = set(waiting)
        while waiting:
            kept_before, dropped_before, last_kind = waiting.pop()
            for kind in kinds:
                visited: set[int] = set()
                kept = self._closure(kept_before, last_kind, kind, visited)
                dropped = self._closure(dropped_before, last_kind, kind, visited)
                if _MATCH in dropped:
                    return True
                if _MATCH in kept:
                    dropped += kept[kept.index(_MATCH) :]
                    del kept[kept.index(_MATCH) :]
                for members in [members for members in classes if members & kind]:
                    following = self._advanced(kept, members), tuple(sorted(self._advanced(dropped, members))), kind
                    if following not in seen:
                        seen.add(following)
                        waiting.append(following)
        return False

    def _add(self, node: Node, successor: int) -> int:
        """Adds the states of a node, and returns the first."""
        self._count_steps(1)
        if isinstance(node, Concat):
            for item in reversed(node.items):
                successor = self._add(item, successor)
            return successor
        if isinstance(node, Choice):
            return self._new_state(None, [self._add(branch, successor) for branch in node.branches])
        if not isinstance(node, Repeat):
            return self._new_state(node, [successor])
        first = successor
        if node.most is None:
            first = self._new_state(None, [])
            self._states[first][1].extend([self._add(node.body, first), successor])
        else:
            for _ in range(node.most - node.least):
                first = self._new_state(None, [self._add(node.body, first), successor])
        for _ in range(node.least):
            first = self._add(node.body, first)
        return first

    def _new_state(self, test: int | Anchor | None, successors: list[int]) -> int:
        self._states.append((test, successors))
        return len(self._states) - 1

    def _byte_classes(self) -> list[int]:
        """Returns the sets of bytes that no test tells apart."""
        classes = [WORD, ALL & ~WORD & ~LINE_FEED]
        for test in dict.fromkeys([test for test, _ in self._states if isinstance(test, int)]):
            classes = [part for members in classes for part in (members & test, members & ~test) if part]
        return classes

    def _closure(self, states: tuple[int, ...], before: int, behind: int, visited: set[int]) -> list[int]:
        """Returns, in order of preference, the new states that take a byte or accept, between bytes of two kinds."""
        reached = []
        waiting = list(reversed(states))
        while waiting:
            if (state := waiting.pop()) in visited:
                continue
            visited.add(state)
            test, successors = self._states[state]
            if isinstance(test, int):
                reached.append(state)
            elif test is None or any(first & before and second & behind for first, second in test.contexts):
                waiting += reversed(successors)
        self._count_steps(len(visited))
        return reached

    def _advanced(self, states: list[int], members: int) -> tuple[int, ...]:
        self._count_steps(1 + len(states))
        tested = map(self._states.__getitem__, states)
        return tuple([successors[0] for test, successors in tested if isinstance(test, int) and test & members])

    def _count_steps(self, count: int) -> None:
        self._steps_left -= count
        if self._steps_left < 0:
            raise TooComplex
