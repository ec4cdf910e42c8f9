"""Compiles a pattern into the tables of ``csrc/text/mr_dfa.h``, if they are small.

Most patterns that people type have a few dozen states. A table then decides a short line in a tenth of the time that
a call of RE2 takes, and saves the import of pyarrow. RE2 builds states only as the text needs them, so it gets the
rest.
"""

from __future__ import annotations

from mrcore.engine.search.automaton import MATCH, Automaton, States, TooComplex
from mrcore.engine.search.tree import LINE_FEED, Anchor, Choice, Concat, Repeat
from mrcore.kernels.text.finders import Dfa, DfaFinder

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.search.tree import Node

STEPS_MAX = 250_000  # for each table: about half the time of importing pyarrow, and at most 250 KB

_DEAD = 0


def dfa_finder(for_lines: Node, for_matches: Node | None) -> DfaFinder | None:
    """Returns the finder of a pattern; None if it would take too long to build.

    Args:
        for_matches: a pattern that matches in the same lines, if its matches are needed.
    """
    try:
        lines = _table(Automaton(for_lines, STEPS_MAX), is_anchored=False, stops_at_match=True)
        if for_matches is None:
            return DfaFinder(lines)
        starts = _table(Automaton(_reversed(for_matches), STEPS_MAX), is_anchored=False)
        return DfaFinder(lines, starts, _table(Automaton(for_matches, STEPS_MAX), is_anchored=True))
    except TooComplex:
        return None


def _reversed(node: Node) -> Node:
    if isinstance(node, Concat):
        return Concat(tuple(map(_reversed, reversed(node.items))))
    if isinstance(node, Choice):
        return Choice(tuple(map(_reversed, node.branches)))
    if isinstance(node, Repeat):
        return node._replace(body=_reversed(node.body))
    return Anchor(tuple([(behind, before) for before, behind in node.contexts])) if isinstance(node, Anchor) else node


def _table(automaton: Automaton, *, is_anchored: bool, stops_at_match: bool = False) -> Dfa:
    """Returns the DFA for matches that begin where it starts or, unless ``is_anchored``, anywhere behind."""
    kind_of = {members: kind for members in automaton.classes for kind in automaton.kinds if members & kind}
    restart = () if is_anchored else (automaton.start,)
    # A state is a set of the automaton's states and the kind of the last byte. Their numbers begin behind _DEAD.
    states: list[tuple[States, int]] = [((automaton.start,), kind) for kind in automaton.kinds]
    numbers = {state: number for number, state in enumerate(states, 1)}
    rows = [[(_DEAD, False)] * len(automaton.classes)]
    for current, last_kind in states:  # which grows meanwhile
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
    """Returns the states from which a match can be reached. Without the others, ``^a`` looks at one byte of a line."""
    sources: list[list[int]] = [[] for _ in rows]
    for state, row in enumerate(rows):
        for target, _ in row:
            sources[target].append(state)
    waiting = [state for state, row in enumerate(rows) if any(accepts for _, accepts in row)]
    alive = set(waiting)
    while waiting:
        for source in sources[waiting.pop()]:
            if source not in alive:
                alive.add(source)
                waiting.append(source)
    return alive
