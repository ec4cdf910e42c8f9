"""Analyzes a pattern for :mod:`mrcore.kernels.expr.matcher`, and implements that kernel's callbacks.

Characters that belong to exactly the same character sets of a pattern form an equivalence class, which is represented
by one *symbol*. The kernel translates text into symbols. RE2 or ``re`` then matches them against the pattern as
:meth:`Search.symbol_pattern` rewrites it over symbols. The meaning of ``\\w`` or ``(?i)`` therefore depends only on the
pattern's dialect, not on the library that does the matching.
"""

from __future__ import annotations

import functools
import itertools
import re
import threading
from typing import NamedTuple

from mrcore.engine.regex.program import WORD_SET, Instruction, program_of
from mrcore.engine.regex.syntax import (
    Anchor,
    Group,
    Leaf,
    Node,
    Pattern,
    Repeat,
    polars_pattern,
    python_pattern,
    shortest,
)
from mrcore.errors import UsageError
from mrcore.formats.arrow import arrow_regex
from mrcore.kernels.expr.matcher import BEGINS, ENDS, MARK, RUNS, Matcher

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from mrcore.kernels.expr.matcher import Answer

STEPS_MAX = 1 << 20  # ``re`` may replace RE2 only if its worst case on a text is at most this many backtracking steps
RE_TEXTS_PER_CALL_MAX = 16  # ``re`` matches this many texts in the time of one pyarrow call
RE_TEXTS_TOTAL_MAX = 20_000  # ``re`` matches this many texts in the time that importing pyarrow takes
MISSES_MAX = 200  # the number of misses after which the kernel checks whether its shape cache pays off
RE_TEXT_LENGTH_MAX = 1000  # the longest text, in symbols, in which ``re`` may search for multiple matches
# The code points used as symbols once ASCII is exhausted. In ``re``, \w matches the first range but not the second.
_WIDE_WORDS = range(0x4E00, 0xA000)
_WIDE_OTHERS = range(0xE000, 0xF900)
_IN_PYTHON = {r"\z": r"\Z", r"\B": r"(?!\b)"}


def matcher_of(text: str, groups: Sequence[int], limit: int = 1, *, is_python: bool = False) -> Matcher:
    """Returns a matcher of a pattern that is known to be supported.

    Args:
        text: the pattern.
        groups: the numbers of the groups to capture, ascending. They must include 0 unless ``limit`` is 1.
        limit: the maximum number of matches per text, or -1 for no limit.
        is_python: whether the pattern is in the dialect of ``re`` rather than Polars.
    """
    pattern = python_pattern(text) if is_python else polars_pattern(text)
    assert pattern is not None
    return Matcher(Search(pattern, tuple(groups), limit))


def spans_in(value: str, text: str, groups: tuple[int, ...], limit: int = 1) -> tuple[bytes, list[list[slice | None]]]:
    """Searches ``value`` for the Polars pattern ``text``.

    Returns:
        The value in UTF-8, and for each match the byte spans of ``groups``.
    """
    data = value.encode(errors="surrogatepass")
    return data, _cached_matcher(threading.get_ident(), text, groups, limit).spans(data)


@functools.lru_cache(256)
def _cached_matcher(thread: int, text: str, groups: tuple[int, ...], limit: int) -> Matcher:
    """Returns a cached matcher. ``thread`` is only part of the cache key, so that threads do not share matchers."""
    return matcher_of(text, groups, limit)


class _Edges(NamedTuple):
    """The indices of the character sets with which a match of a node can begin and end."""

    first: frozenset[int] = frozenset()
    last: frozenset[int] = frozenset()


class Search:
    """The analysis and symbol table of one pattern, as the matcher kernel needs them.

    For ``groups`` and ``limit``, see :func:`matcher_of`.

    Attributes:
        required: a literal that every match contains, in UTF-8. It may be empty.
        is_prefix: whether every match begins with ``required``.
        is_literal: whether ``required`` is the whole pattern.
        is_anchored: whether a match must begin at the start of the text.
        has_context: whether the pattern has anchors, so that the characters next to a match matter.
        shortest: the minimum length of a match, in characters.
        misses_max: the number of misses after which the kernel checks whether its shape cache pays off.
    """

    def __init__(self, pattern: Pattern, groups: tuple[int, ...], limit: int) -> None:
        self._pattern = pattern
        self.groups = groups
        self.limit = limit
        parts = list(_sequence(pattern.tree))
        self.shortest = min(shortest(pattern.tree), 1 << 30)
        # The required literal is the longest run of literal characters in the top-level concatenation.
        literals = [part.literal if isinstance(part, Leaf) else "" for part in parts if not isinstance(part, Anchor)]
        runs = ["".join(run) for _, run in itertools.groupby(literals, bool)]
        required = max(runs, key=len, default="")
        self.is_prefix = bool(required) and runs[0] == required
        self.required = required.encode(errors="surrogatepass")
        self.is_literal = 0 < len(required) == len(parts) and not any(groups)
        self.is_anchored = parts[:1] == [Anchor(r"\A")]
        self.has_context = bool(pattern.anchors)
        self._has_words = not pattern.anchors.isdisjoint((r"\b", r"\B"))
        self._has_lines = not pattern.anchors.isdisjoint(("$", "(?m:^)", "(?m:$)"))
        # Pairs (before, after): a character of a set in ``after`` may directly follow one of a set in ``before``.
        self._follow_pairs: list[tuple[frozenset[int], frozenset[int]]] = []
        # The sets that occur anywhere other than directly under * or +, and the sets directly under *? or +?.
        self._counted = set[int]()
        self._lazy = set[int]()
        # The number of paths through alternatives, and of unbounded loops. _is_cheap() bounds backtracking with them.
        self._ways = 1
        self._loops = 0
        self._edges = self._analyze(pattern.tree)
        self._classes: dict[tuple[frozenset[int], bool, bool], tuple[int, int]] = {}
        self._members: list[list[int]] = [[] for _ in pattern.sets]  # the symbols of each set
        self._free = set(range(128)) - {ord("\n")} if self._has_lines else set(range(128))
        self._wide = {True: iter(_WIDE_WORDS), False: iter(_WIDE_OTHERS)}
        self._has_wide = False
        self._texts_searched = 0
        self._sets: dict[int, int] = {}  # for each symbol, a bit mask of the sets that contain it
        self.misses_max = MISSES_MAX
        self._symbol_patterns: dict[tuple[bool, bool], str] = {}

    # ---- symbols ------------------------------------------------------------------------------------

    def _analyze(self, node: Node) -> _Edges:
        """Returns the character sets that can begin and end a match of a node, as for a Glushkov automaton.

        Also records which sets may follow each other, and counts the alternatives and loops.
        """
        if isinstance(node, Anchor):
            return _Edges()
        if isinstance(node, Leaf):
            self._counted.add(node.set)
            return _Edges(frozenset([node.set]), frozenset([node.set]))
        if isinstance(node, Repeat):
            return self._analyze_repeat(node)
        self._ways *= len(node.branches)
        first = set[int]()
        last = set[int]()
        for branch in node.branches:
            # The sets with which the branch may end so far, and whether it may still be empty.
            before = frozenset[int]()
            may_begin = True
            for child in branch:
                edges = self._analyze(child)
                may_be_empty = not shortest(child)
                self._follow_pairs.append((before, edges.first))
                if may_begin:
                    first |= edges.first
                before = before | edges.last if may_be_empty else edges.last
                may_begin = may_begin and may_be_empty
            last |= before
        return _Edges(frozenset(first), frozenset(last))

    def _analyze_repeat(self, node: Repeat) -> _Edges:
        """Returns the character sets that can begin and end a repetition, and updates the bound on backtracking."""
        if isinstance(node.body, Leaf) and node.least <= 1 and node.most is None:
            self._loops += 1
            self._lazy |= {node.body.set} if node.is_lazy else set()
            return _Edges(frozenset([node.body.set]), frozenset([node.body.set]))
        edges = self._analyze(node.body)
        if node.most not in (0, 1):
            self._follow_pairs.append((edges.last, edges.first))
        if node.most is None and isinstance(node.body, Leaf):
            self._loops += 1
        elif node.most is not None and (node.most <= 1 or isinstance(node.body, Leaf)):
            self._ways *= node.most - node.least + 1
        else:
            # A repeated group may take exponential time, so it never counts as cheap.
            self._ways *= STEPS_MAX + 1
        return edges

    def classify(self, point: int) -> tuple[int, int]:
        """Returns the symbol and flags of a code point (see ``csrc/expr/mr_shapes.h``).

        Characters that the pattern does not distinguish share one symbol, which is allocated on first use.
        """
        character = chr(point)
        leaves = frozenset([number for number, test in enumerate(self._pattern.sets) if test(character)])
        is_word = self._has_words and bool(self._pattern.is_word(character))
        is_line_end = self._has_lines and character == "\n"
        if (key := (leaves, is_word, is_line_end)) not in self._classes:
            symbol = point if is_line_end else self._new_symbol(is_word=is_word)
            self._classes[key] = symbol, self._flags(leaves, is_line_end=is_line_end)
            self._symbol_patterns.clear()
            self._sets[symbol] = sum([1 << number for number in sorted(leaves) if number < WORD_SET])
            self._sets[symbol] |= is_word << WORD_SET
            for number in sorted(leaves):
                self._members[number].append(symbol)
        return self._classes[key]

    def sets_of(self, symbol: int) -> int:
        """Returns a bit mask of the character sets that contain a symbol; see ``csrc/expr/mr_backtrack.h``."""
        return self._sets[symbol]

    def program(self) -> list[Instruction]:
        """Returns the backtracking program, or an empty list if the backtracker does not support the pattern."""
        return program_of(self._pattern, self.groups) or []

    def _new_symbol(self, *, is_word: bool) -> int:
        """Allocates an unused symbol: a code point that stands for characters that the pattern treats alike.

        ASCII characters are classified first, so they all get ASCII symbols. If the pattern has word boundaries, the
        symbol is a word character exactly if ``is_word`` is set.
        """
        for symbol in sorted(self._free):
            if not self._has_words or is_word == (chr(symbol).isalnum() or symbol == ord("_")):
                self._free.remove(symbol)
                return symbol
        self._has_wide = True
        if (wide := next(self._wide[is_word or not self._has_words], None)) is None:
            raise UsageError("a regular expression distinguishes too many characters: use is_in() or a join instead")
        return wide

    def _flags(self, leaves: frozenset[int], *, is_line_end: bool) -> int:
        """Returns the prefilter flags of the characters that belong to exactly the sets in ``leaves``.

        BEGINS means that a match may begin with such a character, ENDS that no match contains it, and RUNS that a run
        of such characters can be collapsed into one symbol.
        """
        # The length of a run is irrelevant if only * and + consume its characters, and no loop stops inside the run.
        can_collapse = not (
            is_line_end
            or r"\B" in self._pattern.anchors
            or (not self.shortest and self.limit != 1)
            or leaves & self._counted
            or leaves & self._lazy & self._edges.last
            or any(leaves & before and leaves & after for before, after in self._follow_pairs)
        )
        if not self.shortest:  # the pattern matches the empty string, so a match may begin anywhere
            return BEGINS | (RUNS if can_collapse else 0)
        # An LF must not end the candidate if the pattern has ``$``, which depends on whether more text follows.
        ends = not leaves and not (is_line_end and "$" in self._pattern.anchors)
        return (BEGINS if leaves & self._edges.first else 0) | (ENDS if ends else 0) | (RUNS if can_collapse else 0)

    def symbol_pattern(self, *, for_re: bool, is_resumed: bool = False) -> str:
        """Returns the pattern with each character set replaced by the symbols allocated for it so far.

        Args:
            for_re: whether to use the syntax of ``re`` rather than RE2.
            is_resumed: whether the search continues after an earlier match. The pattern then skips the first symbol,
                which is only context.
        """

        def write(node: Node) -> str:
            if isinstance(node, Leaf):
                members = [f"\\x{symbol:02x}" if symbol < 128 else chr(symbol) for symbol in self._members[node.set]]
                # U+F0000 is never used as a symbol, so it matches nothing.
                return f"[{''.join(members)}]" if members else "\U000f0000"
            if isinstance(node, Anchor):
                return _IN_PYTHON.get(node.kind, node.kind) if for_re else node.kind
            if isinstance(node, Repeat):
                body = write(node.body) if isinstance(node.body, Leaf | Group) else f"(?:{write(node.body)})"
                count_max = "" if node.most is None else node.most
                lazy_suffix = "?" if node.is_lazy else ""
                return f"{body}{{{node.least},{count_max}}}{lazy_suffix}"
            name = f"P<g{node.number}>" if node.number in self.groups else ":"
            return f"(?{name}{'|'.join([''.join(map(write, branch)) for branch in node.branches])})"

        if (for_re, is_resumed) not in self._symbol_patterns:
            self._symbol_patterns[for_re, is_resumed] = ("(?s:.)" if is_resumed else "") + write(self._pattern.tree)
        return self._symbol_patterns[for_re, is_resumed]

    # ---- libraries ----------------------------------------------------------------------------------

    def wants_re(self, count: int, longest: int, ends_line: bool) -> bool:
        """Returns whether to match a batch of strings with ``re`` rather than RE2.

        ``re`` is used if RE2 is unavailable or cannot match the strings, or if ``re`` is faster and cannot backtrack
        excessively.

        Args:
            count: the number of strings.
            longest: the length of the longest string.
            ends_line: whether any string ends with LF.
        """
        if (ends_line and "$" in self._pattern.anchors) or (self._has_wide and self._has_words):
            return True
        self._texts_searched += count
        if self.limit != 1 and longest > RE_TEXT_LENGTH_MAX:  # each match would take a call of ``re``
            return not arrow_regex.is_installed()
        are_few = count <= RE_TEXTS_PER_CALL_MAX or (
            self._texts_searched <= RE_TEXTS_TOTAL_MAX and not arrow_regex.is_loaded()
        )
        return (are_few and self._is_cheap(longest)) or not arrow_regex.is_installed()

    def _is_cheap(self, size: int) -> bool:
        """Returns whether backtracking on a text of length ``size`` takes at most ``STEPS_MAX`` steps.

        In the worst case it tries every start, every path through the alternatives, and every length of every loop.
        """
        return bool(self._ways * (size + 1) ** (min(self._loops, 32) + 1) <= STEPS_MAX)

    def by_re2(self, data: bytes, bounds: bytes, is_resumed: bool) -> Answer | None:
        """Returns RE2's first match in each symbol string; see :func:`mrcore.formats.arrow.arrow_regex.search`."""
        pattern = self.symbol_pattern(for_re=False, is_resumed=is_resumed)
        return arrow_regex.search(pattern, data, bounds, has_groups=bool(self.groups))

    def mark_by_re2(self, data: bytes, bounds: bytes) -> tuple[memoryview | None, memoryview | None] | None:
        """Returns the bounds and data of the symbol strings with ``MARK`` on both sides of each RE2 match.

        See :func:`mrcore.formats.arrow.arrow_regex.mark_matches`.
        """
        return arrow_regex.mark_matches(self.symbol_pattern(for_re=False), data, bounds, MARK)

    def by_re(self, text: str, start: int) -> list[int] | None:
        """Finds the pattern's first match with Python's ``re``, from the byte offset ``start``.

        The caller has already translated ``text``: characters that the pattern treats alike are all replaced by one
        representative character, called a symbol. The pattern is rewritten to match these symbols.

        Returns:
            The start and end byte offsets of each group in the first match (-1 for a group that did not participate),
            or None if there is no match.
        """
        is_ascii = text.isascii()
        start = start if is_ascii else len(text.encode()[:start].decode())
        match = re.compile(self.symbol_pattern(for_re=True)).search(text, start)
        if match is None:
            return None
        offsets = [offset for group in range(len(self.groups)) for offset in match.span(group + 1)]
        if is_ascii:
            return offsets
        return [offset if offset < 0 else len(text[:offset].encode()) for offset in offsets]


def _sequence(node: Node) -> Iterator[Node]:
    """Yields the nodes of a pattern's top-level concatenation in order, flattening groups without alternatives."""
    if isinstance(node, Group) and len(node.branches) == 1:
        for child in node.branches[0]:
            yield from _sequence(child)
    else:
        yield node
