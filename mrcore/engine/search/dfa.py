"""Compiles a pattern into the tables of ``csrc/text/mr_dfa.h``, if they are small.

Most handwritten patterns have a few dozen states. A table then tests a short line in a tenth of the time of an RE2
call, and avoids importing pyarrow. Larger patterns fall back to RE2, which builds states lazily.
"""

from __future__ import annotations

from mrcore.engine.search.automaton import MATCH, Automaton, States, TooComplex
from mrcore.engine.search.tree import LINE_FEED, Anchor, Choice, Concat, Repeat
from mrcore.kernels.text.finders import Dfa, DfaFinder

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.search.tree import Node

STEPS_MAX = 250_000  # the step limit per table: about half the time of importing pyarrow, and at most 250 KB

_DEAD = 0


def dfa_finder(for_lines: Node, for_matches: Node | None) -> DfaFinder | None:
    """Returns a DFA finder for a pattern, or None if building it would take too long.

    One DFA tests whether a line matches. To locate matches, a reverse DFA finds their starts and an anchored DFA their
    ends.

    Args:
        for_lines: the pattern that selects lines.
        for_matches: a pattern that selects the same lines and defines the matches, or None if they are not needed.
    """
    try:
        lines = _build_dfa(Automaton(for_lines, STEPS_MAX), is_anchored=False, stops_at_match=True)
        if for_matches is None:
            return DfaFinder(lines)
        starts = _build_dfa(Automaton(_reversed(for_matches), STEPS_MAX), is_anchored=False)
        return DfaFinder(lines, starts, _build_dfa(Automaton(for_matches, STEPS_MAX), is_anchored=True))
    except TooComplex:
        return None


def _reversed(node: Node) -> Node:
    """Returns a pattern that matches the reverse of each string that ``node`` matches."""
    if isinstance(node, Concat):
        return Concat(tuple(map(_reversed, reversed(node.items))))
    if isinstance(node, Choice):
        return Choice(tuple(map(_reversed, node.branches)))
    if isinstance(node, Repeat):
        return node._replace(body=_reversed(node.body))
    return Anchor(tuple([(after, before) for before, after in node.contexts])) if isinstance(node, Anchor) else node


def _build_dfa(automaton: Automaton, *, is_anchored: bool, stops_at_match: bool = False) -> Dfa:
    """Builds a DFA from an NFA by the subset construction.

    Each row of the table has, for each byte class, the next state and whether a match ends before that byte.

    Args:
        is_anchored: whether matches must begin where the DFA starts, rather than at any later offset.
        stops_at_match: whether the DFA enters the dead state at the first match.
    """
    kind_of = {members: kind for members in automaton.classes for kind in automaton.kinds if members & kind}
    restart = () if is_anchored else (automaton.start,)
    # A DFA state is a set of NFA states and the kind of the previous byte. State numbers start after _DEAD.
    states: list[tuple[States, int]] = [((automaton.start,), kind) for kind in automaton.kinds]
    numbers = {state: number for number, state in enumerate(states, 1)}
    rows = [[(_DEAD, False)] * len(automaton.classes)]
    for current, last_kind in states:  # a worklist: the loop appends each new state
        closures = {kind: automaton.closure(current, last_kind, kind, set()) for kind in automaton.kinds}
        rows.append([])
        for members, kind in kind_of.items():
            accepts = MATCH in closures[kind]
            following = tuple(sorted({*automaton.advanced(closures[kind], members), *restart}))
            if members == LINE_FEED or not following or (accepts and stops_at_match):
                rows[-1].append((_DEAD, accepts))
                continue
            if (following, kind) not in numbers:
                states.append((following, kind))
                numbers[following, kind] = len(states)
            rows[-1].append((numbers[following, kind], accepts))
    alive = _able_to_accept(rows)
    rows = [[(target if target in alive else _DEAD, accepts) for target, accepts in row] for row in rows]
    starts = [numbers[(automaton.start,), kind] for kind in kind_of.values()]
    return Dfa(automaton.classes, starts, rows)


def _able_to_accept(rows: list[list[tuple[int, bool]]]) -> set[int]:
    """Returns the DFA states from which a match is reachable, by searching backward from the accepting states.

    The other states become the dead state, so that ``^a`` reads only one byte of each line.
    """
    predecessors: list[list[int]] = [[] for _ in rows]
    for state, row in enumerate(rows):
        for target, _ in row:
            predecessors[target].append(state)
    stack = [state for state, row in enumerate(rows) if any(accepts for _, accepts in row)]
    alive = set(stack)
    while stack:
        for predecessor in predecessors[stack.pop()]:
            if predecessor not in alive:
                alive.add(predecessor)
                stack.append(predecessor)
    return alive
