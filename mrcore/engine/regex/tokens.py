r"""Chooses the fastest way to find the tokens of a pattern, as :mod:`mrcore.engine.text.regex` defines them.

1. A run of one character class, such as ``[a-z']+`` or ``\b\w\w+\b``, uses the SIMD kernel of the Unicode tokenizer.
2. Other patterns use the native backtracker.
3. Patterns that the backtracker does not support, such as look-around and backreferences, fall back to ``re``.

All three produce the same tokens, because the kernels classify each new character with ``re`` and ``str.lower``.
"""

from __future__ import annotations

import contextlib
import functools
import re
import sys
import warnings
from typing import Any, NamedTuple

from mrcore.engine.regex.syntax import Anchor, Group, Invalid, Leaf, Node, Pattern, Repeat, python_pattern, shortest
from mrcore.kernels.expr.pattern_tokens import MEMBER, REJECTS, MatchFinder, NotRuns, RunFinder, find_with_re

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

_BOUNDARY = Anchor(r"\b")
_FLAGS = {"a": re.ASCII, "i": re.IGNORECASE, "s": re.DOTALL, "x": re.VERBOSE}  # those that can affect a run


class TokenFinder:
    """Finds the tokens of a bytes or str pattern. It is not thread-safe."""

    def __init__(self, compiled: re.Pattern[Any], lower: int, mark_lines: bool) -> None:
        self._findall = compiled.findall
        self._options = (lower, mark_lines, isinstance(compiled.pattern, str))
        self._pattern = _parse(compiled.pattern)
        try:
            self._find: Callable[[bytes], bytes] = _run_finder(self._pattern, *self._options).find
        except NotRuns:
            self._find = self._match_finder()

    def find(self, text: bytes) -> bytes:
        """Returns the tokens in a text of complete lines. Each token is followed by LF."""
        try:
            return self._find(text)
        except NotRuns:  # a non-ASCII character that no earlier text contained rules out the run finder
            self._find = self._match_finder()
        return self._find(text)

    def _match_finder(self) -> Callable[[bytes], bytes]:
        """Returns a function that finds tokens with the native backtracker if possible, and otherwise with ``re``."""
        if self._pattern is not None and not _repeats_capture(self._pattern.tree):
            from mrcore.engine.regex.search import Search

            search = Search(self._pattern, groups=tuple(range(1, len(self._pattern.names))), limit=-1)
            if search.program():
                return MatchFinder(search, self._findall, *self._options).find
        return functools.partial(find_with_re, self._findall, *self._options)


class CharacterClass(NamedTuple):
    """A pattern that consists of one character class, for the mapper machine.

    Attributes:
        finder: its rule, of which LF is never a member.
        has_newline: whether the class contains LF.
        is_repeated: whether a match is a whole run of members, and not a single one.
    """

    finder: RunFinder
    has_newline: bool
    is_repeated: bool = True


def class_for_findall(compiled: re.Pattern[Any]) -> CharacterClass | None:
    """Returns a class whose finder gives the result of ``compiled.findall``, or None if there is none.

    The finder fails with ``NotRuns`` at a non-ASCII character that shows the matches to be other than runs.
    """
    pattern = _parse_with_flags(compiled)
    if pattern is None or compiled.groups > 1 or not shortest(pattern.tree):  # findall() also returns empty matches
        return None
    try:
        finder = _run_finder(pattern, 0, False, isinstance(compiled.pattern, str))
    except NotRuns:
        return None
    return CharacterClass(finder, bool(pattern.sets[0]("\n")))


def class_for_split(compiled: re.Pattern[Any]) -> CharacterClass | None:
    r"""Returns the class of a pattern such as ``[,;]`` or ``\W+``, or None for any other kind of pattern."""
    pattern = _parse_with_flags(compiled)
    if pattern is None or compiled.groups:
        return None
    match _unwrap(pattern.tree):
        case [Leaf() | Repeat(Leaf(), 1, None, False) as node], False:
            finder = class_finder(pattern.sets[0], matches_str=isinstance(compiled.pattern, str))
            return CharacterClass(finder, bool(pattern.sets[0]("\n")), isinstance(node, Repeat))
    return None


def class_finder(is_member: Callable[[str], object], *, matches_str: bool) -> RunFinder:
    """Returns a finder of the runs of the characters for which a function is true."""
    return RunFinder(lambda character: MEMBER if is_member(character) else 0, 0, False, matches_str)


def _parse_with_flags(compiled: re.Pattern[Any]) -> Pattern | None:
    """Like :func:`_parse`, but also applies the flags that were given to ``re.compile``."""
    letters = "".join([letter for letter, flag in _FLAGS.items() if compiled.flags & flag])
    flags = f"(?{letters})" if letters else ""
    if compiled.flags & re.LOCALE:
        return None
    return _parse((flags if isinstance(compiled.pattern, str) else flags.encode()) + compiled.pattern)


def _run_finder(pattern: Pattern | None, lower: int, mark_lines: bool, matches_str: bool) -> RunFinder:
    """Returns a finder of the runs that a pattern matches. Raises ``NotRuns`` if it matches anything else."""
    if pattern is None or len(pattern.sets) != 1:
        raise NotRuns
    is_member = pattern.sets[0]
    is_word = pattern.is_word
    nodes, has_boundaries = _unwrap(pattern.tree)
    length_min, length_max = _run_lengths(nodes)
    if length_max < sys.maxsize and not has_boundaries:  # a longer run has several matches
        raise NotRuns

    def classify(character: str) -> int:
        if not has_boundaries:
            return MEMBER if is_member(character) else 0
        # Between word boundaries, the class matches exactly the words that consist only of its members.
        if is_word(character):
            return MEMBER if is_member(character) else MEMBER | REJECTS
        if is_member(character):
            raise NotRuns
        return 0

    lengths = (length_min, length_max) if has_boundaries or length_min > 1 else None
    return RunFinder(classify, lower, mark_lines, matches_str, lengths)


def _parse(source: str | bytes) -> Pattern | None:
    """Parses a bytes or str pattern. Returns None if only ``re`` can match it."""
    if isinstance(source, bytes):
        source = "(?a)" + source.decode("latin-1")
    elif (max(source, default="") > "\uffff" or r"\U" in source or r"\N" in source) and re.search(r"\(\?\w*i", source):
        # Some releases of ``re`` ignore the case of a letter above U+FFFF on its own, but not in an alternation.
        return None
    # The warnings are about syntax whose meaning may change in a later Python version.
    with contextlib.suppress(Invalid), warnings.catch_warnings(action="ignore"):
        return python_pattern(source)
    return None


def _unwrap(tree: Group) -> tuple[list[Node], bool]:
    """Strips the groups and word boundaries that enclose a whole pattern.

    Returns:
        The remaining nodes, and whether word boundaries were stripped.
    """
    nodes: list[Node] = [tree]
    has_boundaries = False
    while len(nodes) == 1 and isinstance(nodes[0], Group) and len(nodes[0].branches) == 1:
        nodes = nodes[0].branches[0]
        if len(nodes) > 2 and nodes[0] == nodes[-1] == _BOUNDARY:
            nodes = nodes[1:-1]
            has_boundaries = True
    return nodes, has_boundaries


def _run_lengths(nodes: list[Node]) -> tuple[int, int]:
    """Returns the minimum and maximum length of a token that matches a sequence of nodes.

    Raises:
        NotRuns: a node is neither a single character nor a greedy repetition of one.
    """
    length_min = 0
    length_max = 0
    for node in nodes:
        repeat = node if isinstance(node, Repeat) else Repeat(node, 1, 1, is_lazy=False)
        if repeat.is_lazy or not isinstance(repeat.body, Leaf):
            raise NotRuns
        length_min += repeat.least
        length_max += sys.maxsize if repeat.most is None else repeat.most
    return max(length_min, 1), min(length_max, sys.maxsize)


def _repeats_capture(node: Node, *, is_repeated: bool = False) -> bool:
    """Returns whether a capturing group is inside a loop, where ``re`` may keep a capture from a failed iteration."""
    if isinstance(node, Repeat):
        return _repeats_capture(node.body, is_repeated=is_repeated or node.most != 1)
    if not isinstance(node, Group):
        return False
    if node.number > 0:
        return is_repeated
    return any(_repeats_capture(part, is_repeated=is_repeated) for branch in node.branches for part in branch)
