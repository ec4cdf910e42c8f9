"""Thompson's automaton of a pattern, and the steps of the subset construction on it.

That construction can take exponential time, so all steps count against a limit.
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
    """The limit of steps is reached."""


class Automaton:
    """Each state has a test, or None, and its successors in order of preference. All methods may raise TooComplex.

    Attributes:
        kinds: the sets of bytes that no anchor of the pattern tells apart. LF stands for the ends of the line.
        classes: the sets of bytes that no test tells apart. The first is LF.
    """

    def __init__(self, node: Node, steps_max: int) -> None:
        self._steps_left = steps_max
        self._states: list[tuple[int | Anchor | None, list[int]]] = [(0, [])]
        self.start = self._add(node, MATCH)
        tests = list(dict.fromkeys([test for test, _ in self._states]))
        anchors = [test for test in tests if isinstance(test, Anchor)]
        self.kinds = divided([ALL], [members for anchor in anchors for pair in anchor.contexts for members in pair])
        leaves = [test for test in tests if isinstance(test, int)]
        self.classes = divided([LINE_FEED, ALL & ~LINE_FEED], [*self.kinds, *leaves])

    def closure(self, states: States, before: int, behind: int, visited: set[int]) -> list[int]:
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

    def advanced(self, states: list[int], members: int) -> States:
        """Returns the states to which those of a closure lead by a byte of a class."""
        self._count_steps(4 + len(states))
        tested = map(self._states.__getitem__, states)
        return tuple([successors[0] for test, successors in tested if isinstance(test, int) and test & members])

    def _add(self, node: Node, successor: int) -> int:
        """Adds the states of a node, and returns the first."""
        self._count_steps(4)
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

    def _count_steps(self, count: int) -> None:
        self._steps_left -= count
        if self._steps_left < 0:
            raise TooComplex


def divided(parts: list[int], sets: Iterable[int]) -> list[int]:
    """Divides sets of bytes until each is inside or outside of each of some others."""
    for members in sets:
        parts = [half for part in parts for half in (part & members, part & ~members) if half]
    return parts
