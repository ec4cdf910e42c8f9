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

COUNT_MAX = 32767  # of a repetition: RE_DUP_MAX of the GNU C library
DEPTH_MAX = 50  # of groups and repetitions inside each other, since the tree is processed by recursion
_SHOWN_BYTES = 80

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
    """Returns a pattern for a message."""
    return f"'{shown(pattern[:_SHOWN_BYTES])}{'...' if len(pattern) > _SHOWN_BYTES else ''}'"


def literal_of(pattern: bytes, *, is_extended: bool) -> bytes | None:
    """Returns the text of a pattern whose special characters are all escaped; None for others.

    This saves the time to parse each of a long list of words.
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
    """Returns the tree of a pattern without LF. ``warn`` hears of valid syntax that is probably a mistake.

    With ``is_unicode``, it is a tree of :mod:`mrcore.engine.search.characters`.

    Raises:
        UsageError: the pattern is not valid, or has a back-reference.
    """
    parser = _CharacterParser if is_unicode else _Parser
    return parser(pattern, is_extended, ignores_case, warn).alternatives(0)[0]


class _Parser:
    def __init__(self, pattern: bytes, is_extended: bool, ignores_case: bool, warn: Callable[[str], None]) -> None:
        self._pattern = pattern
        self._is_extended = is_extended
        self._ignores_case = ignores_case
        self._warn = warn
        self._escape = b"" if is_extended else b"\\"  # what makes ( ) | { } + ? special
        self._at = 0

    def alternatives(self, depth: int) -> tuple[Node, int]:
        """Reads up to the end of a group, which is inside ``depth - 1`` others. Returns its node and its height."""
        self._check_depth(depth)
        branches = [self._branch(depth)]
        while self._take(self._escape + b"|"):
            branches.append(self._branch(depth))
        if len(branches) == 1:
            return branches[0]
        return Choice(tuple([node for node, _ in branches])), max([height for _, height in branches])

    def _branch(self, depth: int) -> tuple[Node, int]:
        start = self._at
        items: list[Node] = []
        height = 0
        last_height = 0
        has_operand = False  # anchors do not count as one
        while self._at < len(self._pattern) and not self._is_branch_end(depth):
            counts = self._repetition(has_operand) if has_operand or self._is_extended else None
            if counts is not None:
                if not has_operand:
                    self._warn(f"{show_pattern(self._pattern)} has a repetition of nothing, which has no effect")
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
                items.append(self._single(is_first=self._at == start))
                last_height = 0
                has_operand |= isinstance(items[-1], int)
            height = max(height, last_height)
            self._check_depth(height)
        return items[0] if len(items) == 1 else Concat(tuple(items)), height

    def _is_branch_end(self, depth: int) -> bool:
        if not self._pattern.startswith(self._escape + b")", self._at):
            return self._pattern.startswith(self._escape + b"|", self._at)
        if not depth and not self._is_extended:
            raise self._unmatched(")")
        return depth > 0

    def _repetition(self, has_operand: bool) -> tuple[int, int | None] | None:
        """Reads the least and the most count, if a repetition comes next."""
        if self._take(b"*"):
            return 0, None
        if self._take(self._escape + b"+"):
            return 1, None
        if self._take(self._escape + b"?"):
            return 0, 1
        if not self._pattern.startswith(self._escape + b"{", self._at):
            return None
        start = self._at + len(self._escape) + 1
        end = self._pattern.find(self._escape + b"}", start)
        counts = self._pattern[start:end].split(b",")
        is_numeric = end >= 0 and all(count.isdigit() or not count for count in counts)
        if is_numeric and counts != [b""] and len(counts) <= 2:
            least = _count_of(counts[0])
            most = _count_of(counts[-1]) if counts[-1] else None
            if max(least, most or 0) > COUNT_MAX:
                raise self._invalid(f"a repetition of more than {COUNT_MAX}", "use a smaller count")
            if most is None or least <= most:
                self._at = end + len(self._escape) + 1
                return least, most
        if self._is_extended and not (is_numeric and has_operand):
            return None  # the brace is an ordinary character
        form = "{2}, {2,} or {2,5}" if self._is_extended else r"\{2\}, \{2,\} or \{2,5\}"
        raise self._invalid("invalid count of a repetition", f"write it as {form}, or [{{] for the character")

    def _single(self, *, is_first: bool) -> Node:
        """Reads a set of bytes or an anchor."""
        character = self._next()
        if character == b"^" and (self._is_extended or is_first):
            return tree.LINE_START
        is_last = self._at == len(self._pattern) or self._pattern.startswith((b"\\)", b"\\|"), self._at)
        if character == b"$" and (self._is_extended or is_last):
            return tree.LINE_END
        if character == b".":
            return self._all() & ~LINE_FEED
        if character == b"[":
            return self._bracket() & ~LINE_FEED
        return self._escaped() if character == b"\\" else self._cased(1 << _code_of(character))

    def _escaped(self) -> Node:
        character = self._next()
        if not character:
            raise self._invalid("trailing backslash", r"write \\ for the character")
        if character in _ESCAPED_ANCHORS:
            return _ESCAPED_ANCHORS[character]
        if character in b"wWsS":
            members = self._class(b"alnum") | WORD if character in b"wW" else self._class(b"space")
            return (members if character.islower() else self._all() & ~members) & ~LINE_FEED
        if character in b"123456789":
            what = f"back-references are not supported: \\{character.decode()} in {show_pattern(self._pattern)}"
            raise UsageError(f"{what}: write the group again instead, and pipe the output through GNU grep")
        if character.isalpha():
            letter = character.decode()
            remedy = _PERL_ESCAPES.get(character, f"{letter} without the backslash")
            self._warn(f"\\{letter} matches the letter {letter}, in {show_pattern(self._pattern)}: write {remedy}")
        return self._cased(1 << _code_of(character))

    def _bracket(self) -> int:
        """Reads a bracket expression behind its ``[``."""
        is_negated = self._take(b"^")
        start = self._at
        members = 0
        is_plain = True  # it only lists characters
        while self._at == start or not self._take(b"]"):
            element_start = self._at
            element, first = self._element()
            if self._pattern.startswith(b"-", self._at) and not self._pattern.startswith(b"-]", self._at):
                self._at += 1
                last = self._element()[1]
                is_chained = self._pattern.startswith(b"-", self._at) and not self._pattern.startswith(b"-]", self._at)
                if first is None or last is None or first > last or is_chained:
                    raise self._invalid(
                        "invalid range", "write it from the lower character to the higher, and a hyphen last"
                    )
                element = byte_range(first, last) & self._all()
            members |= element
            is_plain &= self._at == element_start + 1
        listed = self._pattern[start : self._at - 1]
        if is_plain and listed.startswith(b":") and listed.endswith(b":") and listed.strip(b":"):
            raise self._invalid("a class outside brackets", f"write [[{shown(listed)}]]")
        return self._all() & ~self._cased(members) if is_negated else self._cased(members)

    def _element(self) -> tuple[int, int | None]:
        """Reads an element of a bracket expression. Returns its set, and its byte if it can be the end of a range."""
        if not self._pattern.startswith((b"[:", b"[.", b"[="), self._at):
            if not (character := self._next()):
                raise self._invalid("unmatched [", r"close it with ], or write \[ for the character")
            return 1 << _code_of(character), _code_of(character)
        sign = self._pattern[self._at + 1 : self._at + 2]
        end = self._pattern.find(sign + b"]", self._at + 2)
        if end < 0:
            raise self._invalid(f"unmatched [{sign.decode()}", f"close it with {sign.decode()}], or list [ last")
        name = self._pattern[self._at + 2 : end]
        self._at = end + 2
        if sign == b":":
            if name not in _CLASSES:
                raise self._invalid(f"unknown class [:{shown(name)}:]", f"use one of {b', '.join(_CLASSES).decode()}")
            return self._class(name), None
        if len(name) != 1:
            raise self._invalid(f"invalid collating element '{shown(name)}'", "write one character")
        return 1 << name[0], name[0] if sign == b"." else None

    def _all(self) -> int:
        return ALL

    def _class(self, name: bytes) -> int:
        return _CLASSES[name]

    def _cased(self, members: int) -> int:
        return tree.in_any_case(members) if self._ignores_case else members

    def _next(self) -> bytes:
        """Reads a byte; none at the end."""
        character = self._pattern[self._at : self._at + 1]
        self._at += len(character)
        return character

    def _take(self, text: bytes) -> bool:
        """Reads a text if it comes next."""
        if is_next := self._pattern.startswith(text, self._at):
            self._at += len(text)
        return is_next

    def _check_depth(self, depth: int) -> None:
        if depth > DEPTH_MAX:
            raise self._invalid(
                f"more than {DEPTH_MAX} groups and repetitions inside each other", "simplify the pattern"
            )

    def _unmatched(self, parenthesis: str) -> UsageError:
        return self._invalid(
            f"unmatched {self._escape.decode()}{parenthesis}", f"write [{parenthesis}] for the character"
        )

    def _invalid(self, what: str, remedy: str) -> UsageError:
        return UsageError(f"invalid pattern: {what}: {show_pattern(self._pattern)}: {remedy}; -F takes plain text")


class _CharacterParser(_Parser):
    """Reads characters of UTF-8 in place of bytes."""

    def __init__(self, pattern: bytes, is_extended: bool, ignores_case: bool, warn: Callable[[str], None]) -> None:
        from mrcore.engine.search import characters  # a search for bytes starts faster without it

        super().__init__(pattern, is_extended, ignores_case, warn)
        self._characters = characters
        if not is_utf8(pattern):
            raise UsageError(f"the pattern is not UTF-8: {show_pattern(pattern)}: convert it with iconv")

    def _single(self, *, is_first: bool) -> Node:
        return _interned(super()._single(is_first=is_first))

    def _all(self) -> int:
        return self._characters.ALL

    def _class(self, name: bytes) -> int:
        # As in GNU grep, -i adds the letters without a case to those of one case.
        return self._characters.class_of(b"alpha" if self._ignores_case and name in (b"lower", b"upper") else name)

    def _cased(self, members: int) -> int:
        return self._characters.in_any_case(members) if self._ignores_case else members

    def _next(self) -> bytes:
        character = self._pattern[self._at : self._at + 4].decode(errors="ignore")[:1].encode()
        self._at += len(character)
        return character


def is_utf8(pattern: bytes) -> bool:
    """Whether a pattern consists of characters."""
    return pattern.decode(errors="ignore").encode() == pattern


@functools.cache
def _interned(leaf: Node) -> Node:
    """Returns one object for equal leaves. A set of characters takes up to 136 KiB."""
    return leaf


def _code_of(character: bytes) -> int:
    return character[0] if len(character) == 1 else ord(character.decode())


def _count_of(digits: bytes) -> int:
    """Returns a count, or some number that is too large if it is. Python refuses to convert very many digits."""
    return int(digits.lstrip(b"0")[:9] or b"0")
