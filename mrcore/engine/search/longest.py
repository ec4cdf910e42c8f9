"""Rewrites a pattern for ``-o``, so that RE2 finds the matches that POSIX prescribes.

Among the matches that start at the same offset, POSIX chooses the longest, and RE2 the first in pattern order. For
``a|ab`` on the text ``ab``, POSIX matches ``ab`` and RE2 matches ``a``. The rules agree for most patterns, and for some
others once their alternatives are reordered. To check this for all texts at once, a subset construction simulates both
rules on the pattern's NFA.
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

STEPS_MAX = 3_000_000  # limits the check to about a second, because the subset construction can be exponential
NODES_MAX = 100_000  # the maximum size of the unrolled pattern
# Limits on the number and length of an item's alternatives, which _cannot_overtake() compares pairwise.
_ALTERNATIVES_MAX = 64
_ALTERNATIVE_BYTES_MAX = 64


def first_is_longest(node: Node, fit: Callable[[Node], Node]) -> Node | None:
    """Returns a pattern whose first match at each offset is the longest non-empty match of ``node``.

    The result never matches the empty string, which ``-o`` does not print. Returns None if none of the tried orders of
    alternatives works.

    Args:
        fit: a further rewrite of the pattern, which preserves its matches but possibly not their order.

    Raises:
        TooComplex: the check would take too long.
    """
    if tree.unrolled_size(node) > NODES_MAX:
        raise TooComplex
    nonempty = _EmptyRemover().nonempty(node)
    if _cannot_overtake(nonempty):
        return fit(nonempty)
    for order in _longest_first, tuple, reversed:
        if not _has_longer_match(Automaton(candidate := fit(_reordered(nonempty, order)), STEPS_MAX)):
            return candidate
    return None


def by_fixed_length(node: Node) -> Node | None:
    """Returns the pattern with its longest alternatives first, or None unless each has a fixed, nonzero length.

    This covers the common case of a list of words.
    """
    branches = node.branches if isinstance(node, Choice) else (node,)
    if all(0 < shortest(branch) == _longest(branch) for branch in branches):
        return Choice(tuple(_longest_first(branches)))
    return None


def _cannot_overtake(node: Node) -> bool:
    """Returns True if a cheap test proves that RE2's first match of a pattern is always its longest.

    This handles patterns such as ``.{0,40}error.{0,40}``, whose DFA is huge. A longer match would have to overtake the
    first match in some item of the concatenation: enter the item no later, and leave it later. That is impossible in a
    greedy repetition of one byte set, where the first match would have gone equally far. In any other item, it requires
    an alternative that can match inside another alternative and end before it.
    """
    if isinstance(node, Concat):
        return all(map(_cannot_overtake, node.items))
    if isinstance(node, Choice) and len(node.branches) == 1:
        return _cannot_overtake(node.branches[0])
    if (isinstance(node, Repeat) and isinstance(node.body, int)) or shortest(node) == _longest(node):
        return True
    if (sequences := Expander(_ALTERNATIVES_MAX, _ALTERNATIVE_BYTES_MAX).exact(node)) is None:
        return False
    for inner, outer in itertools.product(sequences, repeat=2):
        for offset in range(len(outer) - len(inner)):
            # The first and the last set of a sequence are only its context.
            if all(map(operator.and_, inner[1:-1], outer[1 + offset :])):
                return False
    return True


def _longest(node: Node) -> float:
    """Returns the maximum length of a match, which is infinite for an unbounded repetition."""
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
    """Returns the pattern with the branches of every alternation rearranged by ``order``."""
    if isinstance(node, Concat):
        return Concat(tuple([_reordered(item, order) for item in node.items]))
    if isinstance(node, Choice):
        return Choice(tuple([_reordered(branch, order) for branch in order(node.branches)]))
    return node._replace(body=_reordered(node.body, order)) if isinstance(node, Repeat) else node


class _EmptyRemover:
    """Removes the empty matches from a pattern and from each loop body, because libraries differ on such loops."""

    def __init__(self) -> None:
        self._nodes_left = NODES_MAX

    def nonempty(self, node: Node) -> Node:
        """Returns a pattern with the matches of ``node`` that are not empty."""
        self._count_node()
        if shortest(node):
            return self._whole(node)
        if isinstance(node, Choice):
            return Choice(tuple(map(self.nonempty, node.branches)))
        if isinstance(node, Concat):  # one branch for each item that can be the first to consume a byte
            branches: list[Node] = []
            for index, item in enumerate(node.items):
                if isinstance(item, Anchor):
                    continue
                empty_prefix = list(map(self._empty, node.items[:index]))
                first_nonempty = self.nonempty(item)
                suffix = list(map(self._whole, node.items[index + 1 :]))
                branches.append(Concat((*empty_prefix, first_nonempty, *suffix)))
            return Choice(tuple(branches))
        if not isinstance(node, Repeat) or node.most == 0:
            return Choice(())
        if self._needs_empty_copies(node):
            return self.nonempty(_unrolled(node))
        return Repeat(self.nonempty(node.body), 1, node.most)

    def _whole(self, node: Node) -> Node:
        """Returns a pattern with the same matches as ``node``, in which no loop body matches the empty string."""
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
        """Returns the anchors under which a nullable ``node`` matches the empty string (``EMPTY`` for always)."""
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
        """Returns whether a repetition's required copies can be empty only at anchors, as in ``(^|a){2}``."""
        return repeat.least > 0 and not shortest(repeat.body) and self._empty(repeat.body) is not EMPTY

    def _count_node(self) -> None:
        self._nodes_left -= 1
        if self._nodes_left < 0:
            raise TooComplex


def _unrolled(repeat: Repeat) -> Node:
    """Returns a repetition with its required copies written out, followed by a repetition of the optional ones."""
    optional = Repeat(repeat.body, 0, None if repeat.most is None else repeat.most - repeat.least)
    return Concat((*[repeat.body] * repeat.least, optional))


def _has_longer_match(automaton: Automaton) -> bool:
    """Returns whether, for some text, the longest match is longer than the match that RE2 chooses.

    When an NFA state accepts, RE2 drops all states of lower preference. This function explores all reachable
    configurations while also following the dropped states. RE2 misses a match if one of those accepts at an offset
    where no surviving state does.
    """
    # A configuration holds the states that RE2 still follows, the dropped states, and the kind of the previous byte.
    stack: list[tuple[States, States, int]] = [((automaton.start,), (), kind) for kind in automaton.kinds]
    seen = set(stack)
    while stack:
        live_before, dropped_before, last_kind = stack.pop()
        for kind in automaton.kinds:
            visited: set[int] = set()
            live = automaton.closure(live_before, last_kind, kind, visited)
            dropped = automaton.closure(dropped_before, last_kind, kind, visited)
            if MATCH in dropped:
                return True
            if MATCH in live:
                dropped += live[live.index(MATCH) :]
                del live[live.index(MATCH) :]
            for members in automaton.classes:
                if members & kind and members != LINE_FEED:
                    still_dropped = tuple(sorted(automaton.advanced(dropped, members)))
                    if (following := (automaton.advanced(live, members), still_dropped, kind)) not in seen:
                        seen.add(following)
                        stack.append(following)
    return False
