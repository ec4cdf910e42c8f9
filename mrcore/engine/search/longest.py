"""Rewrites a pattern for ``-o``, so that RE2 finds the matches that POSIX prescribes.

Of the matches that start at the same offset, POSIX takes the longest, and RE2 the first in the order of the pattern:
``a|ab`` gives ``ab`` and ``a``. They agree for most patterns, and for some others once the alternatives are reordered.
The check runs both rules on the pattern's automaton for all texts at once, by the subset construction.
"""

from __future__ import annotations

import itertools
import math
import operator

from mrcore.engine.search import tree
from mrcore.engine.search.automaton import MATCH, Automaton, States, TooComplex
from mrcore.engine.search.sequences import Expander
from mrcore.engine.search.tree import EMPTY, LINE_FEED, Anchor, Choice, Concat, Repeat, shortest

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from mrcore.engine.search.tree import Node

STEPS_MAX = 3_000_000  # of the check, about a second; the subset construction can be exponential
NODES_MAX = 100_000  # of the automaton
# of an item, which are compared in pairs
_ALTERNATIVES_MAX = 64
_ALTERNATIVE_BYTES_MAX = 64


def first_is_longest(node: Node, fit: Callable[[Node], Node]) -> Node | None:
    """Returns a pattern whose first match at an offset is the longest one of ``node``, unless that is empty.

    The result never matches the empty text, which ``-o`` does not print. It is None if no order that was tried works.

    Args:
        fit: makes other changes that keep the matches, but perhaps not their order.

    Raises:
        TooComplex: it would take too long to find out.
    """
    if tree.unrolled_size(node) > NODES_MAX:
        raise TooComplex
    solid = _EmptyRemover().nonempty(node)
    if _cannot_overtake(solid):
        return fit(solid)
    for order in _longest_first, tuple, reversed:
        if not _has_longer_match(Automaton(candidate := fit(_reordered(solid, order)), STEPS_MAX)):
            return candidate
    return None


def by_fixed_length(node: Node) -> Node | None:
    """Returns the alternatives of a pattern with the longest first, if each has one length, as in a list of words."""
    branches = node.branches if isinstance(node, Choice) else (node,)
    if all(0 < shortest(branch) == _longest(branch) for branch in branches):
        return Choice(tuple(_longest_first(branches)))
    return None


def _cannot_overtake(node: Node) -> bool:
    """A quick proof that the rules agree, for patterns such as ``.{0,40}error.{0,40}``, whose automaton is huge.

    A longer match than the first must overtake it in some item: enter no later, and leave later. In a repetition of one
    byte set, the first match could then have gone as far, and would have preferred to. In another item, it takes an
    alternative that can match inside another one and end before it.
    """
    if isinstance(node, Concat):
        return all(map(_cannot_overtake, node.items))
    if isinstance(node, Choice) and len(node.branches) == 1:
        return _cannot_overtake(node.branches[0])
    if (isinstance(node, Repeat) and isinstance(node.body, int)) or shortest(node) == _longest(node):
        return True
    if (sequences := Expander(_ALTERNATIVES_MAX, _ALTERNATIVE_BYTES_MAX).exact(node)) is None:
        return False
    return not any(
        all(map(operator.and_, inner[1:-1], outer[1 + offset :]))
        for inner, outer in itertools.product(sequences, repeat=2)
        for offset in range(len(outer) - len(inner))
    )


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
            return Choice(
                tuple(
                    [
                        Concat(
                            (
                                *map(self._empty, node.items[:index]),
                                self.nonempty(item),
                                *map(self._whole, node.items[index + 1 :]),
                            )
                        )
                        for index, item in enumerate(node.items)
                        if not isinstance(item, Anchor)
                    ]
                )
            )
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


def _has_longer_match(automaton: Automaton) -> bool:
    """Whether in some text, a match that RE2 has dropped for an earlier one ends where none that it keeps does."""
    # A configuration has the states that RE2 follows, those that it has dropped, and the kind of the last byte.
    waiting: list[tuple[States, States, int]] = [((automaton.start,), (), kind) for kind in automaton.kinds]
    seen = set(waiting)
    while waiting:
        kept_before, dropped_before, last_kind = waiting.pop()
        for kind in automaton.kinds:
            visited: set[int] = set()
            kept = automaton.closure(kept_before, last_kind, kind, visited)
            dropped = automaton.closure(dropped_before, last_kind, kind, visited)
            if MATCH in dropped:
                return True
            if MATCH in kept:
                dropped += kept[kept.index(MATCH) :]
                del kept[kept.index(MATCH) :]
            for members in automaton.classes:
                if members & kind and members != LINE_FEED:
                    still_dropped = tuple(sorted(automaton.advanced(dropped, members)))
                    if (following := (automaton.advanced(kept, members), still_dropped, kind)) not in seen:
                        seen.add(following)
                        waiting.append(following)
    return False
