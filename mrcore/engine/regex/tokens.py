r"""Chooses the fastest way to find the tokens of a pattern, as :mod:`mrcore.engine.text.regex` defines them.

1. A run of one class, such as ``[a-z']+`` or ``\b\w\w+\b``, takes the vector kernel of the Unicode tokenizer.
2. Other patterns take the backtracker.
3. ``re`` keeps what that lacks, such as look-around and backreferences.

All three give the same tokens, because the kernels ask ``re`` and ``str.lower`` about each character that they meet.
"""

from __future__ import annotations

import contextlib
import functools
import re
import sys
import warnings
from typing import Any

from mrcore.engine.regex.syntax import Anchor, Group, Invalid, Leaf, Node, Pattern, Repeat, python_pattern
from mrcore.kernels.expr.pattern_tokens import MEMBER, REJECTS, MatchFinder, RunFinder, find_with_re

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

_BOUNDARY = Anchor(r"\b")


class _NotRuns(Exception):
    """The tokens are not the maximal runs of a class."""


class TokenFinder:
    """Finds the tokens of a pattern for bytes or for str. One thread at a time may use it."""

    def __init__(self, compiled: re.Pattern[Any], lower: int, mark_lines: bool) -> None:
        self._findall = compiled.findall
        self._options = (lower, mark_lines, isinstance(compiled.pattern, str))
        self._pattern = _parse(compiled.pattern)
        try:
            self._find = self._run_finder()
        except _NotRuns:
            self._find = self._match_finder()

    def find(self, text: bytes) -> bytes:
        """Returns the tokens of whole lines, each followed by LF."""
        try:
            return self._find(text)
        except _NotRuns:  # a character beyond ASCII has shown it; earlier texts had none such
            self._find = self._match_finder()
        return self._find(text)

    def _run_finder(self) -> Callable[[bytes], bytes]:
        if self._pattern is None or len(self._pattern.sets) != 1:
            raise _NotRuns
        is_member = self._pattern.sets[0]
        is_word = self._pattern.is_word
        nodes, has_boundaries = _unwrap(self._pattern.tree)
        length_min, length_max = _run_lengths(nodes)
        if length_max < sys.maxsize and not has_boundaries:  # a longer run has several matches
            raise _NotRuns

        def classify(character: str) -> int:
            if not has_boundaries:
                return MEMBER if is_member(character) else 0
            # Between boundaries, a class of word characters matches those whole words that have no other character.
            if is_word(character):
                return MEMBER if is_member(character) else MEMBER | REJECTS
            if is_member(character):
                raise _NotRuns
            return 0

        lengths = (length_min, length_max) if has_boundaries or length_min > 1 else None
        return RunFinder(classify, *self._options, lengths).find

    def _match_finder(self) -> Callable[[bytes], bytes]:
        if self._pattern is not None and not _repeats_capture(self._pattern.tree):
            from mrcore.engine.regex.search import Search

            search = Search(self._pattern, groups=tuple(range(1, len(self._pattern.names))), limit=-1)
            if search.program():
                return MatchFinder(search, self._findall, *self._options).find
        return functools.partial(find_with_re, self._findall, *self._options)


def _parse(source: str | bytes) -> Pattern | None:
    """Returns None if only ``re`` can match the pattern."""
    if isinstance(source, bytes):
        source = "(?a)" + source.decode("latin-1")
    elif (max(source, default="") > "\uffff" or r"\U" in source or r"\N" in source) and re.search(r"\(\?\w*i", source):
        return None  # some releases of ``re`` ignore the case of such a letter alone, but not among alternatives
    # The warnings are about syntax that a later Python may read in another way.
    with contextlib.suppress(Invalid), warnings.catch_warnings(action="ignore"):
        return python_pattern(source)
    return None


def _unwrap(tree: Group) -> tuple[list[Node], bool]:
    """Returns a pattern without the groups and word boundaries around all of it, and whether it had boundaries."""
    nodes: list[Node] = [tree]
    has_boundaries = False
    while len(nodes) == 1 and isinstance(nodes[0], Group) and len(nodes[0].branches) == 1:
        nodes = nodes[0].branches[0]
        if len(nodes) > 2 and nodes[0] == nodes[-1] == _BOUNDARY:
            nodes = nodes[1:-1]
            has_boundaries = True
    return nodes, has_boundaries


def _run_lengths(nodes: list[Node]) -> tuple[int, int]:
    """Returns the least and the greatest length of a token of single characters and their greedy repetitions."""
    length_min = 0
    length_max = 0
    for node in nodes:
        repeat = node if isinstance(node, Repeat) else Repeat(node, 1, 1, is_lazy=False)
        if repeat.is_lazy or not isinstance(repeat.body, Leaf):
            raise _NotRuns
        length_min += repeat.least
        length_max += sys.maxsize if repeat.most is None else repeat.most
    return max(length_min, 1), min(length_max, sys.maxsize)


def _repeats_capture(node: Node, *, is_repeated: bool = False) -> bool:
    """Whether the capturing group is in a loop. There ``re`` may keep what it matched in a round that failed."""
    if isinstance(node, Repeat):
        return _repeats_capture(node.body, is_repeated=is_repeated or node.most != 1)
    if not isinstance(node, Group):
        return False
    if node.number > 0:
        return is_repeated
    return any(_repeats_capture(part, is_repeated=is_repeated) for branch in node.branches for part in branch)
