"""Derives from a pattern the sequences of byte sets that the literal searches can find.

A sequence holds one set for the byte before a match, one for each byte of the match, and one for the byte after it
(``csrc/text/mr_sequences.h``). An anchor is therefore a sequence of two sets, and concatenating two sequences
intersects the two sets in which they overlap. A list of sequences represents their alternation.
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
# The maximum copies of a repetition that extend an adjacent sequence; more would add little selectivity.
_EDGE_COPIES = 16
_MERGED_LENGTHS = 8  # the distinct lengths that merged() keeps: one per group of a SequenceFinder
_ALPHABET = 40  # ordinary text is about as varied as random text over this many characters


def trimmed(node: Node, *, at_start: bool = True, at_end: bool = True) -> Node:
    """Returns a pattern that selects the same lines, without the optional repetitions at its ends.

    For example, ``.*error [0-9]+`` becomes ``error [0-9]``, which is a fixed sequence of byte sets.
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
    for index, may_trim in (0, at_start), (-1, at_end):
        while may_trim and items:
            items[index] = trimmed(items[index], at_start=index == 0, at_end=index == -1)
            if items[index] is not EMPTY:
                break
            del items[index]
    return Concat(tuple(items)) if items else EMPTY


class Expander:
    """Expands patterns into at most ``count_max`` sequences, each of at most ``length_max`` byte sets."""

    def __init__(self, count_max: int, length_max: int) -> None:
        self._count_max = count_max
        self._length_max = length_max

    def exact(self, node: Node) -> list[ByteSets] | None:
        """Expands a pattern into equivalent alternatives, each a fixed sequence of byte sets; None if over a limit."""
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
        """Returns prefilters for a pattern, the most selective first.

        Each prefilter is a list of sequences, at least one of which occurs in every matching line. The list for an
        alternation may exceed the count limit.
        """
        if isinstance(node, Choice):
            # An alternation needs a prefilter for every branch, and uses the union of the best ones.
            rarest = [self.required(branch)[:1] for branch in node.branches]
            lists = [[sequence for best in rarest for sequence in best[0]]] if all(rarest) else []
        else:
            lists = list(self._runs(node))
        return sorted([sequences for sequences in lists if _frequency(sequences) < 1], key=_frequency)

    def _runs(self, node: Node) -> Iterator[list[ByteSets]]:
        """Yields the byte set sequences for each longest run of a pattern's items that expands within the limits.

        For an item that cannot be expanded, yields the prefilters found inside that item.
        """
        run = [_ANYWHERE]
        for item in _flattened(node):
            sequences = self.exact(item)
            if (joined := self._joined(run, sequences)) is not None:
                run = joined
                continue
            if sequences is None and isinstance(item, Repeat) and item.least:
                # The repetition's first copies end this run, and its last copies begin the next.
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
        """Expands a repetition into byte set sequences for every allowed count. Returns None if over a limit."""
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
        """Returns every head concatenated with every tail, or None if an input is None or a limit is exceeded.

        Heads and tails are sequences of byte sets, whose first and last set constrain the bytes just before and after
        the match. These overlap the other sequence's sets, and are intersected with them. Sequences with an empty set
        are dropped.
        """
        # Allow twice the limit, because \b eliminates half of the pairs.
        if heads is None or tails is None or len(heads) * len(tails) > 2 * self._count_max:
            return None
        joined = [(*head[:-2], head[-2] & tail[0], head[-1] & tail[1], *tail[2:]) for head in heads for tail in tails]
        return self._limited([sequence for sequence in joined if all(sequence)])

    def _limited(self, sequences: list[ByteSets]) -> list[ByteSets] | None:
        """Returns the distinct sequences, or None if they are too many or too long."""
        distinct = list(dict.fromkeys(sequences))
        fits = len(distinct) <= self._count_max and max(map(len, distinct), default=0) <= self._length_max
        return distinct if fits else None


def required_parts(node: Node, count_max: int, length_max: int) -> list[list[ByteSets]]:
    """Returns prefilters for a pattern, the most promising first.

    Each prefilter is a list of sequences, at least one of which occurs in every matching line. The most selective is
    not always the fastest: the ten sequences of ``a.{0,9}error`` have no position in common. Single-sequence prefilters
    are therefore interleaved with the others.
    """
    by_limit = [Expander(limit, length_max).required(node) for limit in (1, count_max)]
    interleaved: list[tuple[ByteSets, ...]] = []
    for pair in itertools.zip_longest(*by_limit):
        interleaved += [tuple(prefilter) for prefilter in pair if prefilter is not None]
    return [list(sequences) for sequences in dict.fromkeys(interleaved)]


def merged(sequences: list[ByteSets], length_max: int) -> list[ByteSets]:
    """Merges many sequences of byte sets into one per length, by taking the union at each position.

    The result matches wherever any input sequence begins. It is a good prefilter if the sequences have a common format,
    as a list of addresses does.
    """
    longest = min(length_max, min(map(len, sequences)) + _MERGED_LENGTHS - 1)
    unions: dict[int, ByteSets] = {}
    for sequence in sequences:
        prefix = sequence[:longest]
        unions[len(prefix)] = tuple(map(operator.or_, unions.get(len(prefix), prefix), prefix))
    return list(unions.values())


def _flattened(node: Node) -> Iterator[Node]:
    """Yields the items of nested concatenations in order."""
    if isinstance(node, Concat):
        for item in node.items:
            yield from _flattened(item)
    else:
        yield node


def _frequency(sequences: list[ByteSets]) -> float:
    """Returns the expected number of sequences that match at a random offset of ordinary text."""
    return sum([math.prod([min(1, members.bit_count() / _ALPHABET) for members in sets]) for sets in sequences])


class Spelling:
    """Converts between literals and sequences of byte sets, optionally ignoring ASCII case."""

    def __init__(self, *, ignores_case: bool) -> None:
        self._sets = [in_any_case(1 << byte) if ignores_case else 1 << byte for byte in range(256)]
        self._bytes = {members: byte for byte, members in enumerate(self._sets)}

    def sets_of(self, literal: bytes) -> ByteSets:
        """Returns the set for each byte of a literal."""
        return tuple([self._sets[byte] for byte in literal])

    def longest_literal(self, sequence: ByteSets) -> bytes:
        """Returns the longest literal that is a part of every match of a sequence of byte sets."""
        # LF, which no match contains, stands in for each set that is not a single character.
        spelled = bytes([self._bytes.get(members, ord("\n")) for members in sequence[1:-1]])
        return max(spelled.split(b"\n"), key=len)
