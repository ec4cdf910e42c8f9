"""Prepares a pattern for :mod:`mrcore.kernels.expr.matcher`, and answers that kernel's questions.

Characters that no leaf of a pattern tells apart get the same *symbol*. The kernel turns text into symbols, and a
library matches these against the pattern as :meth:`Search.written` writes it. So the meaning of ``\\w`` or ``(?i)`` is
that of the pattern's dialect, whichever library runs.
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

STEPS_MAX = 1 << 20  # that backtracking may take on a text in the worst case, for ``re`` to get it instead of RE2
FEW = 16  # texts that ``re`` matches in the time that a call of pyarrow takes
FEW_IN_ALL = 20_000  # and in the time that its import takes
MISSES_MAX = 200  # new shapes after which the kernel asks itself whether its cache pays
SHORT = 1000  # symbols of a text in which ``re`` may search for several matches
# symbols after ASCII; \w of re has the first
_WIDE_WORDS = range(0x4E00, 0xA000)
_WIDE_OTHERS = range(0xE000, 0xF900)
_IN_PYTHON = {r"\z": r"\Z", r"\B": r"(?!\b)"}


def matcher_of(text: str, groups: Sequence[int], limit: int = 1, *, is_python: bool = False) -> Matcher:
    """Returns a matcher of a pattern that is known to be supported.

    Args:
        groups: the numbers of those whose spans are wanted, ascending; they include 0 unless ``limit`` is 1.
        limit: of matches in a text; -1: none.
        is_python: the dialect is that of ``re``, and not that of Polars.
    """
    pattern = python_pattern(text) if is_python else polars_pattern(text)
    assert pattern is not None
    return Matcher(Search(pattern, tuple(groups), limit))


def spans_in(value: str, text: str, groups: tuple[int, ...], limit: int = 1) -> tuple[bytes, list[list[slice | None]]]:
    """Returns a value in UTF-8, and for each match of a pattern of Polars, where the groups are in that."""
    data = value.encode(errors="surrogatepass")
    return data, _kept_matcher(threading.get_ident(), text, groups, limit).spans(data)


@functools.lru_cache(256)
def _kept_matcher(thread: int, text: str, groups: tuple[int, ...], limit: int) -> Matcher:
    return matcher_of(text, groups, limit)


class _Edges(NamedTuple):
    """The sets with which a match of a node can begin and end."""

    first: frozenset[int] = frozenset()
    last: frozenset[int] = frozenset()


class Search:
    """A search for a pattern; the arguments are those of :func:`matcher_of`.

    Attributes:
        required: a text that each match has.
        is_prefix: each match begins with it.
        is_literal: it is the whole pattern.
        is_anchored: a match begins where the text does.
        has_context: the characters next to a match matter.
        shortest: the length of the shortest match.
        misses_max: see ``MISSES_MAX``.
    """

    def __init__(self, pattern: Pattern, groups: tuple[int, ...], limit: int) -> None:
        self._pattern = pattern
        self.groups = groups
        self.limit = limit
        parts = list(_sequence(pattern.tree))
        self.shortest = min(shortest(pattern.tree), 1 << 30)
        literals = [one.literal if isinstance(one, Leaf) else "" for one in parts if not isinstance(one, Anchor)]
        runs = ["".join(run) for _, run in itertools.groupby(literals, bool)]
        required = max(runs, key=len, default="")
        self.is_prefix = bool(required) and runs[0] == required
        self.required = required.encode(errors="surrogatepass")
        self.is_literal = 0 < len(required) == len(parts) and not any(groups)
        self.is_anchored = parts[:1] == [Anchor(r"\A")]
        self.has_context = bool(pattern.anchors)
        self._has_words = not pattern.anchors.isdisjoint((r"\b", r"\B"))
        self._has_lines = not pattern.anchors.isdisjoint(("$", "(?m:^)", "(?m:$)"))
        self._next: list[tuple[frozenset[int], frozenset[int]]] = []  # one of the second sets may follow a first one
        # sets in leaves without * or +, and with lazy ones
        self._counted = set[int]()
        self._lazy = set[int]()
        # bound the steps of backtracking; see _is_cheap()
        self._ways = 1
        self._loops = 0
        self._edges = self._analyze(pattern.tree)
        self._classes: dict[tuple[frozenset[int], bool, bool], tuple[int, int]] = {}
        self._members: list[list[int]] = [[] for _ in pattern.sets]  # the symbols of each set
        self._free = set(range(128)) - {ord("\n")} if self._has_lines else set(range(128))
        self._wide = {True: iter(_WIDE_WORDS), False: iter(_WIDE_OTHERS)}
        self._has_wide = False
        self._asked = 0
        self._sets: dict[int, int] = {}  # of each symbol, as bits
        self.misses_max = MISSES_MAX
        self._written: dict[tuple[bool, bool], str] = {}

    # ---- symbols ------------------------------------------------------------------------------------

    def _analyze(self, node: Node) -> _Edges:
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
            before = frozenset[int]()
            may_begin = True
            for one in branch:
                edges = self._analyze(one)
                may_lack = not shortest(one)
                self._next.append((before, edges.first))
                first |= edges.first if may_begin else set()
                before = before | edges.last if may_lack else edges.last
                may_begin = may_begin and may_lack
            last |= before
        return _Edges(frozenset(first), frozenset(last))

    def _analyze_repeat(self, node: Repeat) -> _Edges:
        if isinstance(node.body, Leaf) and node.least <= 1 and node.most is None:
            self._loops += 1
            self._lazy |= {node.body.set} if node.is_lazy else set()
            return _Edges(frozenset([node.body.set]), frozenset([node.body.set]))
        edges = self._analyze(node.body)
        if node.most not in (0, 1):
            self._next.append((edges.last, edges.first))
        if node.most is None and isinstance(node.body, Leaf):
            self._loops += 1
        elif node.most is not None and (node.most <= 1 or isinstance(node.body, Leaf)):
            self._ways *= node.most - node.least + 1
        else:
            self._ways *= STEPS_MAX + 1
        return edges

    def classify(self, point: int) -> tuple[int, int]:
        """Returns the symbol of a code point, and its flags; see ``csrc/expr/mr_shapes.h``."""
        character = chr(point)
        leaves = frozenset([number for number, test in enumerate(self._pattern.sets) if test(character)])
        is_word = self._has_words and bool(self._pattern.is_word(character))
        is_line_end = self._has_lines and character == "\n"
        if (key := (leaves, is_word, is_line_end)) not in self._classes:
            symbol = point if is_line_end else self._new_symbol(is_word=is_word)
            self._classes[key] = symbol, self._flags(leaves, is_line_end=is_line_end)
            self._written.clear()
            self._sets[symbol] = sum([1 << number for number in sorted(leaves) if number < WORD_SET])
            self._sets[symbol] |= is_word << WORD_SET
            for number in sorted(leaves):
                self._members[number].append(symbol)
        return self._classes[key]

    def sets_of(self, symbol: int) -> int:
        """Returns a bit for each set that has a symbol; see ``csrc/expr/mr_backtrack.h``."""
        return self._sets[symbol]

    def program(self) -> list[Instruction]:
        """Returns the instructions for backtracking; none if the pattern is not fit for that."""
        return program_of(self._pattern, self.groups) or []

    def _new_symbol(self, *, is_word: bool) -> int:
        """ASCII characters come first, and there are enough symbols in ASCII for all of them."""
        for symbol in sorted(self._free):
            if not self._has_words or is_word == (chr(symbol).isalnum() or symbol == ord("_")):
                self._free.remove(symbol)
                return symbol
        self._has_wide = True
        if (wide := next(self._wide[is_word or not self._has_words], None)) is None:
            raise UsageError("a regular expression tells too many characters apart: use is_in() or a join instead")
        return wide

    def _flags(self, leaves: frozenset[int], *, is_line_end: bool) -> int:
        # The length of a run is irrelevant if only * and + take its characters, and none of them stops inside it.
        runs = not (
            is_line_end
            or r"\B" in self._pattern.anchors
            or (not self.shortest and self.limit != 1)
            or leaves & self._counted
            or leaves & self._lazy & self._edges.last
            or any(leaves & before and leaves & after for before, after in self._next)
        )
        if not self.shortest:  # it matches anywhere
            return BEGINS | (RUNS if runs else 0)
        ends = not leaves and not (is_line_end and "$" in self._pattern.anchors)  # which must see if more text follows
        return (BEGINS if leaves & self._edges.first else 0) | (ENDS if ends else 0) | (RUNS if runs else 0)

    def written(self, *, for_re: bool, is_resumed: bool = False) -> str:
        """Returns the pattern for the symbols so far. A resumed search skips one symbol, which is only context."""

        def write(node: Node) -> str:
            if isinstance(node, Leaf):
                members = [f"\\x{one:02x}" if one < 128 else chr(one) for one in self._members[node.set]]
                return f"[{''.join(members)}]" if members else "\U000f0000"  # which is no symbol
            if isinstance(node, Anchor):
                return _IN_PYTHON.get(node.kind, node.kind) if for_re else node.kind
            if isinstance(node, Repeat):
                body = write(node.body) if isinstance(node.body, Leaf | Group) else f"(?:{write(node.body)})"
                return f"{body}{{{node.least},{'' if node.most is None else node.most}}}{'?' if node.is_lazy else ''}"
            name = f"P<g{node.number}>" if node.number in self.groups else ":"
            return f"(?{name}{'|'.join([''.join(map(write, branch)) for branch in node.branches])})"

        if (for_re, is_resumed) not in self._written:
            self._written[for_re, is_resumed] = ("(?s:.)" if is_resumed else "") + write(self._pattern.tree)
        return self._written[for_re, is_resumed]

    # ---- libraries ----------------------------------------------------------------------------------

    def wants_re(self, count: int, longest: int, ends_line: bool) -> bool:
        """Whether ``re`` gets some texts of symbols: if RE2 cannot match them, or is slower and has nothing to prevent.

        Args:
            ends_line: one of them ends with LF.
        """
        if (ends_line and "$" in self._pattern.anchors) or (self._has_wide and self._has_words):
            return True
        self._asked += count
        if self.limit != 1 and longest > SHORT:  # each match would take a call of ``re``
            return not arrow_regex.is_installed()
        are_few = count <= FEW or (self._asked <= FEW_IN_ALL and not arrow_regex.is_loaded())
        return (are_few and self._is_cheap(longest)) or not arrow_regex.is_installed()

    def _is_cheap(self, size: int) -> bool:
        """Backtracking tries each start, each way through the alternatives, and each length of each loop."""
        return bool(self._ways * (size + 1) ** (min(self._loops, 32) + 1) <= STEPS_MAX)

    def by_re2(self, data: bytes, bounds: bytes, is_resumed: bool) -> Answer | None:
        """See :func:`mrcore.formats.arrow.arrow_regex.search`."""
        written = self.written(for_re=False, is_resumed=is_resumed)
        return arrow_regex.search(written, data, bounds, has_groups=bool(self.groups))

    def mark_by_re2(self, data: bytes, bounds: bytes) -> tuple[memoryview | None, memoryview | None] | None:
        """See :func:`mrcore.formats.arrow.arrow_regex.mark_matches`."""
        return arrow_regex.mark_matches(self.written(for_re=False), data, bounds, MARK)

    def by_re(self, text: str, start: int) -> list[int] | None:
        """Returns the start and end of each group in the first match from a byte on; -1 if it has no part in it."""
        is_plain = text.isascii()
        start = start if is_plain else len(text.encode()[:start].decode())
        found = re.compile(self.written(for_re=True)).search(text, start)
        if found is None:
            return None
        places = [place for group in range(len(self.groups)) for place in found.span(group + 1)]
        return places if is_plain else [place if place < 0 else len(text[:place].encode()) for place in places]


def _sequence(node: Node) -> Iterator[Node]:
    """Yields the parts of a pattern that each match has, in their order."""
    if isinstance(node, Group) and len(node.branches) == 1:
        for one in node.branches[0]:
            yield from _sequence(one)
    else:
        yield node
