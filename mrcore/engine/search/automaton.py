"""Builds the Thompson NFA of a pattern, and provides the steps of the subset construction on it.

The subset construction can take exponential time, so all work counts against a step limit.
"""

from __future__ import annotations

from mrcore.engine.search.tree import ALL, LINE_FEED, Anchor, Choice, Concat, Repeat

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    from mrcore.engine.search.tree import Node

States = tuple[int, ...]

MATCH = 0
"""The state in which the automaton accepts."""


class TooComplex(Exception):
    """The construction has exceeded its step limit."""


class Automaton:
    """A Thompson NFA over bytes. All methods may raise TooComplex.

    Each state has a test and a list of successors in order of preference. The test is a set of bytes (a 256-bit mask),
    an anchor, or None for an epsilon transition.

    Attributes:
        kinds: the sets of bytes that the pattern's anchors treat alike. LF represents the start and end of the line.
        classes: the sets of bytes that all tests treat alike. The first contains only LF.
    """

    def __init__(self, node: Node, steps_max: int) -> None:
        self._steps_left = steps_max
        self._states: list[tuple[int | Anchor | None, list[int]]] = [(0, [])]
        self.start = self._add(node, MATCH)
        tests = list(dict.fromkeys([test for test, _ in self._states]))
        anchors = [test for test in tests if isinstance(test, Anchor)]
        self.kinds = refine_byte_classes(
            [ALL], [members for anchor in anchors for pair in anchor.contexts for members in pair]
        )
        leaves = [test for test in tests if isinstance(test, int)]
        self.classes = refine_byte_classes([LINE_FEED, ALL & ~LINE_FEED], [*self.kinds, *leaves])

    def closure(self, states: States, before: int, after: int, visited: set[int]) -> list[int]:
        """Returns the states in the epsilon closure of ``states`` that consume a byte or accept, by preference.

        Args:
            before, after: the byte sets of the previous and the next byte, which decide whether anchors match.
            visited: the states to exclude. The states visited by this call are added to it.
        """
        reached = []
        stack = list(reversed(states))
        while stack:
            if (state := stack.pop()) in visited:
                continue
            visited.add(state)
            test, successors = self._states[state]
            if isinstance(test, int):
                reached.append(state)
            elif test is None or any(first & before and second & after for first, second in test.contexts):
                stack += reversed(successors)
        self._count_steps(len(visited))
        return reached

    def advanced(self, states: list[int], members: int) -> States:
        """Returns the successors of the states in a closure after consuming a byte of the class ``members``."""
        self._count_steps(4 + len(states))
        transitions = map(self._states.__getitem__, states)
        return tuple([successors[0] for test, successors in transitions if isinstance(test, int) and test & members])

    def _add(self, node: Node, successor: int) -> int:
        """Adds the states that match ``node`` and then continue at ``successor``. Returns the entry state."""
        self._count_steps(4)
        if isinstance(node, Concat):
            for item in reversed(node.items):
                successor = self._add(item, successor)
            return successor
        if isinstance(node, Choice):
            return self._new_state(None, [self._add(branch, successor) for branch in node.branches])
        if not isinstance(node, Repeat):
            return self._new_state(node, [successor])
        # A repetition is built back to front: the loop or the optional copies, and then the required copies.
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

    def _count_steps(self, count: int) -> None:
        self._steps_left -= count
        if self._steps_left < 0:
            raise TooComplex


def refine_byte_classes(parts: list[int], sets: Iterable[int]) -> list[int]:
    """Splits the byte sets in ``parts`` until each is entirely inside or outside every set in ``sets``."""
    for members in sets:
        parts = [half for part in parts for half in (part & members, part & ~members) if half]
    return parts
