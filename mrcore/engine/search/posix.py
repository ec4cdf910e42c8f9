"""Parses POSIX's basic and extended regular expressions, with GNU's extensions, in the locale C or C.UTF-8.

The grammar is that of POSIX.1-2017, Base Definitions, chapter 9. Where that leaves the meaning open, as for ``*`` at
the start or ``{`` without a count, the parser does what GNU grep 3.8 was observed to do.
"""

from __future__ import annotations

import functools
import re

from mrcore.engine.search import tree
from mrcore.engine.search.tree import ALL, DIGITS, LINE_FEED, LOWER, UPPER, WORD, Choice, Concat, Repeat, byte_range
from mrcore.errors import UsageError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.engine.search.tree import Node

COUNT_MAX = 32767  # the largest count of a repetition: RE_DUP_MAX of the GNU C library
DEPTH_MAX = 50  # the maximum nesting of groups and repetitions, because the tree is processed recursively
_SHOWN_BYTES = 80  # the maximum bytes of a pattern quoted in an error message

_SPACE = byte_range(9, 13) | 1 << 32
_GRAPH = byte_range(33, 126)
_CLASSES = {
    b"alnum": UPPER | LOWER | DIGITS,
    b"alpha": UPPER | LOWER,
    b"blank": 1 << 9 | 1 << 32,
    b"cntrl": byte_range(0, 31) | 1 << 127,
    b"digit": DIGITS,
    b"graph": _GRAPH,
    b"lower": LOWER,
    b"print": _GRAPH | 1 << 32,
    b"punct": _GRAPH & ~(UPPER | LOWER | DIGITS),
    b"space": _SPACE,
    b"upper": UPPER,
    b"xdigit": DIGITS | tree.in_any_case(byte_range(ord("a"), ord("f"))),
}
_ESCAPED_ANCHORS = {
    b"<": tree.WORD_START,
    b">": tree.WORD_END,
    b"b": tree.BOUNDARY,
    b"B": tree.NO_BOUNDARY,
    b"`": tree.LINE_START,
    b"'": tree.LINE_END,
}
_PERL_ESCAPES = {b"d": "[0-9]", b"D": "[^0-9]", b"t": "a tab itself, or [[:blank:]]"}


def show_pattern(pattern: bytes) -> str:
    """Returns a pattern quoted and shortened for an error message."""
    return f"'{shown(pattern[:_SHOWN_BYTES])}{'...' if len(pattern) > _SHOWN_BYTES else ''}'"


def literal_of(pattern: bytes, *, is_extended: bool) -> bytes | None:
    """Returns the literal that a pattern matches, or None if it has an unescaped special character.

    This avoids parsing every pattern of a long word list.
    """
    special = b".[*^$\\+?|(){" if is_extended else b".[*^$\\"
    if len(pattern.translate(None, special)) == len(pattern):
        return pattern
    members = re.escape(special)
    if re.fullmatch(rb"(?>[^%s]++|\\[%s])*+" % (members, members), pattern) is None:
        return None
    return b"".join(re.split(rb"\\(.)", pattern))


def parse(
    pattern: bytes, *, is_extended: bool, ignores_case: bool, warn: Callable[[str], None], is_unicode: bool = False
) -> Node:
    """Parses a pattern, which must not contain LF. ``warn`` is called for valid syntax that is probably a mistake.

    With ``is_unicode``, the result is a character tree (:mod:`mrcore.engine.search.characters`).

    Raises:
        UsageError: the pattern is not valid, or has a back-reference.
    """
    parser = _CharacterParser if is_unicode else _Parser
    return parser(pattern, is_extended, ignores_case, warn).alternatives(0)[0]


class _Parser:
    """A recursive-descent parser for POSIX regular expressions over bytes."""

    def __init__(self, pattern: bytes, is_extended: bool, ignores_case: bool, warn: Callable[[str], None]) -> None:
        self._pattern = pattern
        self._is_extended = is_extended
        self._ignores_case = ignores_case
        self._warn = warn
        self._escape = b"" if is_extended else b"\\"  # the prefix that makes ( ) | { } + ? operators
        self._position = 0

    def alternatives(self, depth: int) -> tuple[Node, int]:
        """Parses alternatives up to the end of a group at nesting ``depth``, or of the pattern if that is 0.

        Returns:
            The node, and its height: how deeply groups and repetitions nest inside it.
        """
        self._check_depth(depth)
        branches = [self._branch(depth)]
        while self._take(self._escape + b"|"):
            branches.append(self._branch(depth))
        if len(branches) == 1:
            return branches[0]
        return Choice(tuple([node for node, _ in branches])), max([height for _, height in branches])

    def _branch(self, depth: int) -> tuple[Node, int]:
        """Parses one alternative, a concatenation of items. Returns its node and its nesting height."""
        start = self._position
        items: list[Node] = []
        height = 0
        last_height = 0
        has_operand = False  # whether a quantifier would have something to repeat; anchors do not count
        while self._position < len(self._pattern) and not self._is_branch_end(depth):
            counts = self._repetition(has_operand) if has_operand or self._is_extended else None
            if counts is not None:
                if not has_operand:
                    self._warn(
                        f"{show_pattern(self._pattern)} has a repetition operator with nothing to repeat, which has "
                        "no effect"
                    )
                if items:
                    items[-1] = Repeat(items[-1], *counts)
                    last_height += 1
            elif self._take(self._escape + b"("):
                group, last_height = self.alternatives(depth + 1)
                if not self._take(self._escape + b")"):
                    raise self._unmatched("(")
                items.append(group)
                last_height += 1
                has_operand = True
            else:
                items.append(self._single(is_first=self._position == start))
                last_height = 0
                has_operand |= isinstance(items[-1], int)
            height = max(height, last_height)
            self._check_depth(height)
        return items[0] if len(items) == 1 else Concat(tuple(items)), height

    def _is_branch_end(self, depth: int) -> bool:
        """Returns whether ``|`` or the end of a group comes next.

        In extended syntax, an unmatched ``)`` is a literal.
        """
        if not self._pattern.startswith(self._escape + b")", self._position):
            return self._pattern.startswith(self._escape + b"|", self._position)
        if not depth and not self._is_extended:
            raise self._unmatched(")")
        return depth > 0

    def _repetition(self, has_operand: bool) -> tuple[int, int | None] | None:
        """Parses a quantifier if one comes next, and returns its minimum and maximum count. Otherwise returns None."""
        if self._take(b"*"):
            return 0, None
        if self._take(self._escape + b"+"):
            return 1, None
        if self._take(self._escape + b"?"):
            return 0, 1
        if not self._pattern.startswith(self._escape + b"{", self._position):
            return None
        start = self._position + len(self._escape) + 1
        end = self._pattern.find(self._escape + b"}", start)
        counts = self._pattern[start:end].split(b",")
        is_numeric = end >= 0 and all(count.isdigit() or not count for count in counts)
        if is_numeric and counts != [b""] and len(counts) <= 2:
            count_min = _count_of(counts[0])
            count_max = _count_of(counts[-1]) if counts[-1] else None
            if max(count_min, count_max or 0) > COUNT_MAX:
                raise self._invalid(f"a repetition count exceeds {COUNT_MAX}", "use a smaller count")
            if count_max is None or count_min <= count_max:
                self._position = end + len(self._escape) + 1
                return count_min, count_max
        if self._is_extended and not (is_numeric and has_operand):
            return None  # the brace is an ordinary character
        valid_forms = "{2}, {2,} or {2,5}" if self._is_extended else r"\{2\}, \{2,\} or \{2,5\}"
        raise self._invalid("invalid repetition count", f"write it as {valid_forms}, or [{{] for the character")

    def _single(self, *, is_first: bool) -> Node:
        """Parses an atom, and returns its byte set or anchor. ``is_first`` means that it starts an alternative."""
        character = self._next()
        if character == b"^" and (self._is_extended or is_first):
            return tree.LINE_START
        is_last = self._position == len(self._pattern) or self._pattern.startswith((b"\\)", b"\\|"), self._position)
        if character == b"$" and (self._is_extended or is_last):
            return tree.LINE_END
        if character == b".":
            return self._all() & ~LINE_FEED
        if character == b"[":
            return self._bracket() & ~LINE_FEED
        return self._escaped() if character == b"\\" else self._cased(1 << _code_of(character))

    def _escaped(self) -> Node:
        """Parses an escape sequence whose backslash has been consumed, and returns its byte set or anchor."""
        character = self._next()
        if not character:
            raise self._invalid("trailing backslash", r"write \\ for the character")
        if character in _ESCAPED_ANCHORS:
            return _ESCAPED_ANCHORS[character]
        if character in b"wWsS":
            members = self._class(b"alnum") | WORD if character in b"wW" else self._class(b"space")
            return (members if character.islower() else self._all() & ~members) & ~LINE_FEED
        if character in b"123456789":
            problem = f"back-references are not supported: \\{character.decode()} in {show_pattern(self._pattern)}"
            raise UsageError(f"{problem}: write the group again instead, and pipe the output through GNU grep")
        if character.isalpha():
            letter = character.decode()
            remedy = _PERL_ESCAPES.get(character, f"{letter} without the backslash")
            self._warn(f"\\{letter} matches the letter {letter}, in {show_pattern(self._pattern)}: write {remedy}")
        return self._cased(1 << _code_of(character))

    def _bracket(self) -> int:
        """Parses a bracket expression whose ``[`` has been consumed, and returns its set."""
        is_negated = self._take(b"^")
        start = self._position
        members = 0
        is_plain = True  # whether it only lists single characters
        # A ] in the first position is a literal.
        while self._position == start or not self._take(b"]"):
            element_start = self._position
            element, first = self._element()
            if self._pattern.startswith(b"-", self._position) and not self._pattern.startswith(b"-]", self._position):
                self._position += 1
                last = self._element()[1]
                is_chained = self._pattern.startswith(b"-", self._position) and not self._pattern.startswith(
                    b"-]", self._position
                )
                if first is None or last is None or first > last or is_chained:
                    raise self._invalid(
                        "invalid range",
                        "write it from the lower character to the higher, and put a literal hyphen last",
                    )
                element = byte_range(first, last) & self._all()
            members |= element
            is_plain &= self._position == element_start + 1
        contents = self._pattern[start : self._position - 1]
        # Reject [:alpha:], which is a mistake for [[:alpha:]].
        if is_plain and contents.startswith(b":") and contents.endswith(b":") and contents.strip(b":"):
            raise self._invalid("a character class must be inside a bracket expression", f"write [[{shown(contents)}]]")
        return self._all() & ~self._cased(members) if is_negated else self._cased(members)

    def _element(self) -> tuple[int, int | None]:
        """Parses one element of a bracket expression.

        Returns:
            Its set, and its character code if it can be an endpoint of a range (otherwise None).
        """
        if not self._pattern.startswith((b"[:", b"[.", b"[="), self._position):
            if not (character := self._next()):
                raise self._invalid("unmatched [", r"close it with ], or write \[ for the character")
            return 1 << _code_of(character), _code_of(character)
        delimiter = self._pattern[self._position + 1 : self._position + 2]
        end = self._pattern.find(delimiter + b"]", self._position + 2)
        if end < 0:
            raise self._invalid(
                f"unmatched [{delimiter.decode()}", f"close it with {delimiter.decode()}], or list [ last"
            )
        name = self._pattern[self._position + 2 : end]
        self._position = end + 2
        if delimiter == b":":
            if name not in _CLASSES:
                raise self._invalid(f"unknown class [:{shown(name)}:]", f"use one of {b', '.join(_CLASSES).decode()}")
            return self._class(name), None
        if len(name) != 1:
            raise self._invalid(f"invalid collating element '{shown(name)}'", "write one character")
        return 1 << name[0], name[0] if delimiter == b"." else None

    def _all(self) -> int:
        return ALL

    def _class(self, name: bytes) -> int:
        return _CLASSES[name]

    def _cased(self, members: int) -> int:
        """Returns a set with its other-case letters added, if the pattern ignores case."""
        return tree.in_any_case(members) if self._ignores_case else members

    def _next(self) -> bytes:
        """Consumes and returns the next byte, or returns empty bytes at the end."""
        character = self._pattern[self._position : self._position + 1]
        self._position += len(character)
        return character

    def _take(self, text: bytes) -> bool:
        """Consumes ``text`` if it comes next, and returns whether it did."""
        if is_next := self._pattern.startswith(text, self._position):
            self._position += len(text)
        return is_next

    def _check_depth(self, depth: int) -> None:
        if depth > DEPTH_MAX:
            raise self._invalid(f"groups and repetitions are nested more than {DEPTH_MAX} deep", "simplify the pattern")

    def _unmatched(self, parenthesis: str) -> UsageError:
        return self._invalid(
            f"unmatched {self._escape.decode()}{parenthesis}", f"write [{parenthesis}] for the character"
        )

    def _invalid(self, problem: str, remedy: str) -> UsageError:
        return UsageError(f"invalid pattern: {problem}: {show_pattern(self._pattern)}: {remedy}; -F takes plain text")


class _CharacterParser(_Parser):
    """Parses a pattern as UTF-8 characters instead of bytes."""

    def __init__(self, pattern: bytes, is_extended: bool, ignores_case: bool, warn: Callable[[str], None]) -> None:
        from mrcore.engine.search import characters  # imported late, so that a byte search starts faster

        super().__init__(pattern, is_extended, ignores_case, warn)
        self._characters = characters
        if not is_utf8(pattern):
            raise UsageError(f"the pattern is not UTF-8: {show_pattern(pattern)}: convert it with iconv")

    def _single(self, *, is_first: bool) -> Node:
        return _interned(super()._single(is_first=is_first))

    def _all(self) -> int:
        return self._characters.ALL

    def _class(self, name: bytes) -> int:
        # As in GNU grep, -i makes [:lower:] and [:upper:] match all letters, even those without case.
        return self._characters.class_of(b"alpha" if self._ignores_case and name in (b"lower", b"upper") else name)

    def _cased(self, members: int) -> int:
        return self._characters.in_any_case(members) if self._ignores_case else members

    def _next(self) -> bytes:
        character = self._pattern[self._position : self._position + 4].decode(errors="ignore")[:1].encode()
        self._position += len(character)
        return character


def is_utf8(pattern: bytes) -> bool:
    """Returns whether a pattern is valid UTF-8."""
    return pattern.decode(errors="ignore").encode() == pattern


@functools.cache
def _interned(leaf: Node) -> Node:
    """Returns a shared object for equal leaves, because a character set takes up to 136 KiB."""
    return leaf


def _code_of(character: bytes) -> int:
    return character[0] if len(character) == 1 else ord(character.decode())


def _count_of(digits: bytes) -> int:
    """Parses a repetition count from at most nine significant digits, because Python rejects very long numbers.

    A count that is truncated in this way still exceeds ``COUNT_MAX``.
    """
    return int(digits.lstrip(b"0")[:9] or b"0")
