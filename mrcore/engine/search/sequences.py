"""Derives from a pattern what the literal searches can look for: sequences of byte sets.

A sequence has the set of the byte before a match, a set for each byte of the match, and that of the byte behind it
(``csrc/text/mr_sequences.h``). So an anchor is a sequence of two sets, and joining two sequences intersects the sets in
which they overlap. A list of sequences stands for their alternatives.
"""

from __future__ import annotations

import itertools
import math
import operator

from mrcore.engine.search.tree import ALL, EMPTY, Anchor, Choice, Concat, Repeat, in_any_case

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.engine.search.tree import Node

ByteSets = tuple[int, ...]

_ANYWHERE: ByteSets = (ALL, ALL)
_EDGE_COPIES = 16  # of a repetition, that count toward the sequences next to it; more would hardly be rarer
_MERGED_LENGTHS = 8  # the groups of a SequenceFinder
_ALPHABET = 40  # ordinary text is about as varied as random text of so many characters


def trimmed(node: Node, *, at_start: bool = True, at_end: bool = True) -> Node:
    """Returns a pattern that matches in the same lines, without the optional repetitions at its ends.

    So ``.*error [0-9]+`` becomes ``error [0-9]``, which is a sequence.
    """
    if isinstance(node, Choice):
        return Choice(tuple([trimmed(branch, at_start=at_start, at_end=at_end) for branch in node.branches]))
    if isinstance(node, Repeat):
        if node.least == 1:
            return trimmed(node.body, at_start=at_start, at_end=at_end)
        return node._replace(most=node.least) if node.least else EMPTY
    if not isinstance(node, Concat):
        return node
    items = list(node.items)
    for index, is_open in (0, at_start), (-1, at_end):
        while is_open and items:
            items[index] = trimmed(items[index], at_start=index == 0, at_end=index == -1)
            if items[index] is not EMPTY:
                break
            del items[index]
    return Concat(tuple(items)) if items else EMPTY


class Expander:
    """Lists the sequences of patterns, as long as there are at most ``count_max``, of at most ``length_max`` sets."""

    def __init__(self, count_max: int, length_max: int) -> None:
        self._count_max = count_max
        self._length_max = length_max

    def exact(self, node: Node) -> list[ByteSets] | None:
        """Returns the sequences that match what the pattern does; None if they exceed a limit."""
        if isinstance(node, int):
            return [(ALL, node, ALL)] if node else []
        if isinstance(node, Anchor):
            return list(node.contexts)
        if isinstance(node, Repeat):
            return self._repeated(node)
        if isinstance(node, Choice):
            alternatives: list[ByteSets] = []
            for branch in node.branches:
                if (sequences := self.exact(branch)) is None:
                    return None
                alternatives += sequences
            return self._limited(alternatives)
        joined: list[ByteSets] | None = [_ANYWHERE]
        for are_leaves, items in itertools.groupby(node.items, lambda item: isinstance(item, int)):
            if are_leaves:  # joining them one by one would take quadratic time
                joined = self._joined(joined, [(ALL, *[leaf for leaf in items if isinstance(leaf, int)], ALL)])
            else:
                for item in items:
                    joined = joined and self._joined(joined, self.exact(item))
        return joined

    def required(self, node: Node) -> list[list[ByteSets]]:
        """Returns lists of sequences, the rarest first. A line with a match has one sequence of each list.

        The list of a choice may have more sequences than the limit.
        """
        if isinstance(node, Choice):
            rarest = [self.required(branch)[:1] for branch in node.branches]
            lists = [[sequence for first in rarest for sequence in first[0]]] if all(rarest) else []
        else:
            lists = list(self._runs(node))
        return sorted([sequences for sequences in lists if _frequency(sequences) < 1], key=_frequency)

    def _runs(self, node: Node) -> Iterator[list[ByteSets]]:
        run = [_ANYWHERE]
        for item in _flattened(node):
            sequences = self.exact(item)
            if (joined := self._joined(run, sequences)) is not None:
                run = joined
                continue
            if sequences is None and isinstance(item, Repeat) and item.least:
                # Its first copies end one run, and its last ones begin the next.
                copies = min(item.least, _EDGE_COPIES)
                sequences = self.exact(Repeat(item.body, copies, copies))
                run = self._joined(run, sequences) or run
                if sequences is None:
                    yield from self.required(item.body)
            elif sequences is None and isinstance(item, Choice):
                yield from self.required(item)
            yield run
            run = [_ANYWHERE] if sequences is None else sequences
        yield run

    def _repeated(self, repeat: Repeat) -> list[ByteSets] | None:
        if repeat.most is None or repeat.most > self._length_max:
            return None
        body = self.exact(repeat.body)
        copies: list[ByteSets] | None = [_ANYWHERE]
        alternatives = [] if repeat.least else [_ANYWHERE]
        for count in range(1, repeat.most + 1):
            if (copies := self._joined(copies, body)) is None or len(alternatives) > self._count_max:
                return None
            if count >= repeat.least:
                alternatives += copies
        return self._limited(alternatives)

    def _joined(self, heads: list[ByteSets] | None, tails: list[ByteSets] | None) -> list[ByteSets] | None:
        if heads is None or tails is None or len(heads) * len(tails) > 2 * self._count_max:  # of \b, half drop out
            return None
        joined = [(*head[:-2], head[-2] & tail[0], head[-1] & tail[1], *tail[2:]) for head in heads for tail in tails]
        return self._limited([sequence for sequence in joined if all(sequence)])

    def _limited(self, sequences: list[ByteSets]) -> list[ByteSets] | None:
        distinct = list(dict.fromkeys(sequences))
        fits = len(distinct) <= self._count_max and max(map(len, distinct), default=0) <= self._length_max
        return distinct if fits else None


def required_parts(node: Node, count_max: int, length_max: int) -> list[list[ByteSets]]:
    """Returns lists of sequences, the most promising first. A line with a match has one sequence of each list.

    The rarest list is not always the fastest: of ``a.{0,9}error``, the ten sequences have no position in common. So
    the lists of single sequences take turns with the others.
    """
    by_limit = [Expander(limit, length_max).required(node) for limit in (1, count_max)]
    in_turns = [tuple(one) for pair in itertools.zip_longest(*by_limit) for one in pair if one is not None]
    return [list(sequences) for sequences in dict.fromkeys(in_turns)]


def merged(sequences: list[ByteSets], length_max: int) -> list[ByteSets]:
    """Returns a few sequences that match wherever one of many begins: for each length, the unions of their sets.

    That is a good filter if they have one form, as a list of addresses does.
    """
    longest = min(length_max, min(map(len, sequences)) + _MERGED_LENGTHS - 1)
    unions: dict[int, ByteSets] = {}
    for sequence in sequences:
        start = sequence[:longest]
        unions[len(start)] = tuple(map(operator.or_, unions.get(len(start), start), start))
    return list(unions.values())


def _flattened(node: Node) -> Iterator[Node]:
    if isinstance(node, Concat):
        for item in node.items:
            yield from _flattened(item)
    else:
        yield node


def _frequency(sequences: list[ByteSets]) -> float:
    """Estimates how many of the sequences match at an offset."""
    return sum([math.prod([min(1, members.bit_count() / _ALPHABET) for members in sets]) for sets in sequences])


class Spelling:
    """Converts between literals and sets."""

    def __init__(self, *, ignores_case: bool) -> None:
        self._sets = [in_any_case(1 << byte) if ignores_case else 1 << byte for byte in range(256)]
        self._bytes = {members: byte for byte, members in enumerate(self._sets)}

    def sets_of(self, literal: bytes) -> ByteSets:
        """Returns the set for each byte of a literal."""
        return tuple([self._sets[byte] for byte in literal])

    def longest_literal(self, sequence: ByteSets) -> bytes:
        """Returns the longest literal that is a part of every match of a sequence."""
        return max(bytes([self._bytes.get(members, ord("\n")) for members in sequence[1:-1]]).split(b"\n"), key=len)
