"""Decides how patterns are matched.

Literals, and patterns that expand to a few sequences of byte sets, need only a literal search. For other patterns, a
literal search is the prefilter: it finds the lines that contain a part required by every match. A DFA confirms these
lines if it is small, and otherwise RE2 does. Unicode patterns use RE2, unless matching them as bytes is equivalent.
"""

from __future__ import annotations

import functools
import re

from mrcore.base.tuples import NamedTuple
from mrcore.engine.search import tree
from mrcore.engine.search.posix import is_utf8, literal_of, parse, show_pattern
from mrcore.engine.search.sequences import ByteSets, Expander, Spelling, merged, required_parts, trimmed
from mrcore.engine.search.tree import ALL, LINE_FEED, NOT_WORD, Choice, Concat
from mrcore.errors import BudgetError
from mrcore.kernels.text.finders import (
    POSITIONS_MAX,
    SEQUENCES_MAX,
    TRIE_BYTES_MAX,
    Finder,
    LiteralFinder,
    SequenceFinder,
    TrieFinder,
    trie_bytes,
)

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from typing import Literal

    from mrcore.engine.search.line_regex import LineRegex
    from mrcore.engine.search.tree import Node

PREFILTERS_MAX = 4  # the maximum number of required parts that are tried as prefilters
_TRIE_FROM = 9  # with this many literals or more, a trie can be faster than the eight groups of a SequenceFinder


class Query(NamedTuple):
    """The patterns of a search, and how to interpret them.

    Attributes:
        patterns: a line matches if any of them does. They must not contain LF.
        extent: whether a match is any ``part`` of a line, whole ``words``, or the whole ``line``.
        wants_matches: whether the matches are needed, and not only the lines.
        is_unicode: whether patterns match UTF-8 characters rather than bytes.
    """

    patterns: Sequence[bytes]
    syntax: Literal["basic", "extended", "fixed"] = "basic"
    ignores_case: bool = False
    extent: Literal["part", "words", "line"] = "part"
    wants_matches: bool = False
    is_unicode: bool = False


class Matcher(NamedTuple):
    """A compiled query, which threads share.

    Attributes:
        finders: factories of interchangeable per-thread finders. Which one is fastest depends on the text.
        exact: a factory of the finder that confirms their candidate lines. It can also search alone.
        regex: confirms the candidates instead of ``exact``. If both are None, the finders need no confirmation.
        memory_bytes: the size of the tables that all threads share.
    """

    finders: list[Callable[[], Finder]]
    memory_bytes: int
    exact: Callable[[], Finder] | None = None
    regex: LineRegex | None = None


def compile_query(query: Query, memory_bytes_max: int, warn: Callable[[str], None]) -> Matcher:
    """Compiles a query into the cheapest matcher. ``warn`` is called for valid syntax that is probably a mistake.

    Raises:
        UsageError: a pattern is invalid or not supported, or needs a library that is missing.
        BudgetError: the tables for the patterns are too large.
    """
    finders = _Finders(query.ignores_case, memory_bytes_max)
    is_extended = query.syntax == "extended"
    patterns = list(dict.fromkeys(query.patterns))
    literals = [text if query.syntax == "fixed" else literal_of(text, is_extended=is_extended) for text in patterns]
    # If all patterns are literals, they need no parsing.
    if None not in literals and not (query.is_unicode and (query.ignores_case or query.extent == "words")):
        neighbor_bytes = {"part": ALL, "words": NOT_WORD, "line": LINE_FEED}[query.extent]
        finders.add_literals([literal for literal in literals if literal is not None], neighbor_bytes, neighbor_bytes)
        return Matcher(finders.factories, finders.memory_bytes)

    # Sort, because RE2 only merges the common prefixes of adjacent alternatives, which a long list depends on.
    if query.is_unicode:
        patterns.sort(key=lambda pattern: pattern.decode(errors="replace").lower())
    if query.syntax == "fixed":
        patterns = [re.sub(rb"[.[*^$\\]", rb"\\\g<0>", pattern) for pattern in patterns]
    trees = [
        parse(pattern, is_extended=is_extended, ignores_case=query.ignores_case, warn=warn, is_unicode=query.is_unicode)
        for pattern in patterns
    ]
    if query.extent == "words":
        trees = [Concat((tree.NO_WORD_BEFORE, pattern, tree.NO_WORD_AFTER)) for pattern in trees]
    elif query.extent == "line":
        trees = [Concat((tree.LINE_START, pattern, tree.LINE_END)) for pattern in trees]
    for_lines = [trimmed(pattern) for pattern in trees]
    any_line = _any_of(for_lines)
    matches = _any_of(trees) if query.wants_matches else None
    if query.is_unicode and (matcher := _character_matcher(patterns, for_lines, matches, memory_bytes_max)):
        return matcher
    # Try to expand the patterns into sequences of byte sets. The limits admit any list of literals, but not the product
    # of several lists.
    alternative_count = sum([pattern.count(b"|") + 1 for pattern in patterns])
    expander = Expander(max(SEQUENCES_MAX, alternative_count), max(POSITIONS_MAX, max(map(len, patterns)) + 2))
    sequences = expander.exact(any_line if matches is None else matches)
    if sequences is not None and finders.add_exact(sequences):
        if len(finders.factories) > 1 or not 1 < len(sequences) <= SEQUENCES_MAX:
            return Matcher(finders.factories, finders.memory_bytes)
        # This finder is slow if each sequence has its rare bytes at a different position, so add prefilters.
        exact = finders.factories.pop()
        for required in Expander(1, POSITIONS_MAX).required(any_line)[:PREFILTERS_MAX]:
            finders.add_prefilter(required)
        return Matcher(finders.factories, finders.memory_bytes, exact)

    # Otherwise prefilter on the required parts, and confirm with a DFA, or with RE2 if the DFA is too large.
    prefilters = [sequences] if sequences else required_parts(any_line, SEQUENCES_MAX, POSITIONS_MAX)
    for required in prefilters[:PREFILTERS_MAX]:
        finders.add_prefilter(required)
    matcher = Matcher(finders.factories, finders.memory_bytes)

    from mrcore.engine.search.dfa import dfa_finder

    if (dfa := dfa_finder(any_line, matches)) is not None:
        return matcher._replace(exact=lambda: dfa)

    from mrcore.engine.search.line_regex import LineRegex

    without_dots = (literal_of(pattern.replace(b".", b"x"), is_extended=is_extended) for pattern in patterns)
    if len(patterns) > SEQUENCES_MAX and None not in without_dots:
        warn(
            "each dot in the patterns matches any character, which is slow with this many patterns: add -F if they "
            "are plain text"
        )
    pattern_label = show_pattern(patterns[literals.index(None)]) + (" and others" if len(patterns) > 1 else "")
    return matcher._replace(regex=LineRegex(for_lines, matches, pattern_label, is_unicode=False))


def _character_matcher(
    patterns: list[bytes], for_lines: list[Node], matches: Node | None, memory_bytes_max: int
) -> Matcher | None:
    """Returns an RE2 matcher for Unicode patterns, or None if matching them as bytes is equivalent."""
    from mrcore.engine.search import characters
    from mrcore.engine.search.line_regex import LineRegex

    any_line = _any_of(for_lines)
    if characters.is_ascii(any_line if matches is None else matches):
        return None
    finders = _Finders(False, memory_bytes_max)  # the sets already contain all case variants
    for required in required_parts(characters.prefilter_of(any_line), SEQUENCES_MAX, POSITIONS_MAX)[:PREFILTERS_MAX]:
        finders.add_prefilter(required)
    pattern_label = show_pattern(patterns[0]) + (" and others" if len(patterns) > 1 else "")
    return Matcher(
        finders.factories, finders.memory_bytes, regex=LineRegex(for_lines, matches, pattern_label, is_unicode=True)
    )


def differing_as_unicode(query: Query) -> bytes | None:
    """Returns the first non-ASCII pattern that may match differently with ``is_unicode``, or None."""
    # Matches a set, a class, a word boundary, or a quantifier that would apply only to a character's last byte.
    needs_characters = rb"[.[]|\\[wWsSbB<>]|[\x80-\xff]\\?[*+?{]"
    for pattern in query.patterns:
        if pattern.isascii() or not is_utf8(pattern):
            continue
        letters = re.sub(rb"[\0-\x7f]", b"", pattern).decode()
        if query.extent == "words" or (query.ignores_case and letters.lower() != letters.upper()):
            return pattern
        is_literal = query.syntax == "fixed" or literal_of(pattern, is_extended=query.syntax == "extended") is not None
        if not is_literal and re.search(needs_characters, pattern):
            return pattern
    return None


def _any_of(patterns: list[Node]) -> Node:
    return patterns[0] if len(patterns) == 1 else Choice(tuple(patterns))


class _Finders:
    """Collects factories of the literal-search finders that are suitable for given literals or sequences."""

    def __init__(self, ignores_case: bool, memory_bytes_max: int) -> None:
        self._ignores_case = ignores_case
        self._memory_bytes_max = memory_bytes_max
        self._spelling = Spelling(ignores_case=ignores_case)
        self.factories: list[Callable[[], Finder]] = []
        self.memory_bytes = 0

    def add_literals(self, literals: list[bytes], before: int, after: int) -> None:
        """Adds finders for literals that are preceded by a byte in ``before`` and followed by a byte in ``after``."""
        are_few = 0 < len(literals) <= SEQUENCES_MAX and max(map(len, literals)) + 2 <= POSITIONS_MAX
        is_single = len(literals) == 1 and literals != [b""] and before == after == ALL and not self._ignores_case
        if is_single:
            self.factories.append(functools.partial(LiteralFinder, literals[0]))
        if are_few:
            self._add_sequences([(before, *self._spelling.sets_of(literal), after) for literal in literals])
        if len(literals) >= _TRIE_FROM or not (are_few or is_single):
            self._add_trie(b"\n".join([*literals, b""]), before, after)

    def add_exact(self, sequences: list[ByteSets]) -> bool:
        """Adds finders that match exactly the given sequences of byte sets. Returns False if none supports them."""
        literals = list(map(self._spelling.longest_literal, sequences))
        before, *_, after = sequences[0] if sequences else (ALL, ALL)
        pairs = zip(sequences, literals, strict=True)
        # Sequences that are plain literals with a common context can use the literal finders.
        if all((sets[0], sets[-1], len(sets)) == (before, after, len(literal) + 2) for sets, literal in pairs):
            self.add_literals(literals, before, after)
            return True
        if fits := len(sequences) <= SEQUENCES_MAX and max(map(len, sequences)) <= POSITIONS_MAX:
            self._add_sequences(sequences)
        return fits

    def add_prefilter(self, sequences: list[ByteSets]) -> None:
        """Adds finders that find every line with one of the sequences of byte sets, and possibly other lines."""
        if self.add_exact(sequences):
            return
        self._add_sequences(merged(sequences, POSITIONS_MAX))
        if all(literals := list(dict.fromkeys(map(self._spelling.longest_literal, sequences)))):
            self.add_literals(literals, ALL, ALL)

    def _add_sequences(self, sequences: list[ByteSets]) -> None:
        self.factories.append(functools.partial(SequenceFinder, sorted(sequences)))

    def _add_trie(self, literals: bytes, before: int, after: int) -> None:
        """Adds a trie of LF-terminated literals, which threads share. Raises BudgetError if it is too large."""
        self.memory_bytes += trie_bytes(literals)
        if len(literals) > TRIE_BYTES_MAX or self.memory_bytes > self._memory_bytes_max:
            from mrcore.base.config import show_size

            problem = f"not enough memory: the tables for the patterns take {show_size(self.memory_bytes)}"
            raise BudgetError(f"{problem}: raise --memory to twice that, or search for fewer patterns at a time")
        trie = TrieFinder(literals, before, after, self._ignores_case)
        self.factories.append(lambda: trie)
