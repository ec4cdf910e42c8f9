"""Reads a pattern into a tree whose leaves are sets of characters.

There are two dialects. :func:`polars_pattern` reads that of Polars, which is that of Rust's crate ``regex``.
:func:`python_pattern` reads those patterns of ``re`` that an automaton matches in the same way, and asks ``re`` itself
which characters each leaf has.
"""

from __future__ import annotations

import functools
import re
from typing import NamedTuple

from mrcore.engine.regex import characters
from mrcore.engine.regex.characters import Test

DEPTH_MAX = 50  # of groups, classes and repetitions inside each other
COUNT_MAX = 100_000  # of a repetition


class Leaf(NamedTuple):
    """One character of a set. ``literal`` is its only member, if the pattern spells that out."""

    set: int
    literal: str = ""


class Anchor(NamedTuple):
    """A position: ``\\A``, ``\\z``, ``\\b``, ``\\B``, ``(?m:^)``, ``(?m:$)``, or the ``$`` of ``re``."""

    kind: str


class Group(NamedTuple):
    """Alternatives, each a sequence. ``number`` is -1 if the group captures nothing, and 0 for the whole pattern."""

    branches: list[list[Node]]
    number: int


class Repeat(NamedTuple):
    """A repetition. ``most`` is None if it has no limit."""

    body: Node
    least: int
    most: int | None
    is_lazy: bool


Node = Leaf | Anchor | Group | Repeat


class Pattern(NamedTuple):
    """A regular expression.

    Attributes:
        sets: of its leaves.
        names: of its groups, by number; empty for one without a name.
        anchors: the kinds that it has.
        is_word: the characters that ``\\b`` tells from the others.
        repeats_nothing: it repeats something that can match the empty text. Libraries agree whether such a pattern
            matches, but not on what.
    """

    tree: Group
    sets: list[Test]
    names: list[str]
    anchors: set[str]
    is_word: Test
    repeats_nothing: bool


class Invalid(Exception):
    """The pattern breaks the rules of its dialect."""


class Unsupported(Exception):
    """The pattern has something that RE2 lacks."""


def shortest(node: Node) -> int:
    """Returns how many characters a match has at least."""
    if isinstance(node, Group):
        return min(sum(map(shortest, branch)) for branch in node.branches)
    return node.least * shortest(node.body) if isinstance(node, Repeat) else int(isinstance(node, Leaf))


@functools.lru_cache(256)
def polars_pattern(text: str) -> Pattern:
    """Reads a pattern of Polars.

    Raises:
        Invalid, Unsupported: the message says what is wrong.
    """
    return _PolarsParser(text).pattern(characters.is_word)


@functools.lru_cache(256)
def python_pattern(text: str) -> Pattern | None:
    """Reads a valid pattern of ``re``. Returns None if only ``re`` can match it."""
    parser = _PythonParser(text)
    try:
        found = parser.pattern(re.compile(r"\w", parser.ascii).match)
    except Unsupported:
        return None
    return None if found.repeats_nothing else found


def escaped(text: str) -> str:
    """Returns the pattern of Polars that matches a text."""
    return re.sub(r"[\\.+*?()|\[\]{}^$]", r"\\\g<0>", text)


class _Parser:
    """What both dialects share."""

    COUNT: str  # the braces of a repetition, with groups for the least, the comma, and the most
    FLAGS: str  # that a group may set

    def __init__(self, text: str) -> None:
        self.text = text
        self.at = 0
        self.flags = frozenset[str]()
        self._sets: dict[tuple[str, frozenset[str]], tuple[int, Test]] = {}
        self._names = [""]
        self._anchors = set[str]()
        self._repeats_nothing = False
        self._depth = 0

    def pattern(self, is_word: Test) -> Pattern:
        tree = self._group(0)
        if self.at < len(self.text):
            raise Invalid("a ) without a (")
        sets = [test for _, test in self._sets.values()]
        return Pattern(tree, sets, self._names, self._anchors, is_word, self._repeats_nothing)

    def take(self, form: str) -> re.Match[str] | None:
        """Reads what comes next, if it has this form."""
        found = re.compile(form, re.DOTALL).match(self.text, self.at)
        self.at = found.end() if found else self.at
        return found

    def skip_blanks(self) -> None:
        raise NotImplementedError

    def single(self) -> Leaf | Anchor:
        """Reads a character, a class, or an anchor."""
        raise NotImplementedError

    def repeat_again(self) -> None:
        """Is called for a repetition of a repetition."""

    def leaf(self, start: int, test: Test, literal: str = "") -> Leaf:
        """Returns the leaf that was read from ``start`` on."""
        number = self._sets.setdefault((self.text[start : self.at], self.flags), (len(self._sets), test))[0]
        return Leaf(number, "" if "i" in self.flags and not literal.isdigit() else literal)

    def descend(self, levels: int) -> None:
        self._depth += levels
        if self._depth > DEPTH_MAX:
            raise Unsupported(f"nesting deeper than {DEPTH_MAX} levels is not supported")

    def _group(self, number: int) -> Group:
        branches: list[list[Node]] = [[]]
        self.descend(1)
        while True:
            self.skip_blanks()
            if self.at == len(self.text) or self.text[self.at] == ")":
                self.descend(-1)
                return Group(branches, number)
            if self.take(r"\|"):
                branches.append([])
            elif node := self._item():
                branches[-1].append(self._repeated(node))

    def _item(self) -> Node | None:
        """Reads what a repetition may follow. Returns None behind flags."""
        if not self.take(r"\("):
            found = self.single()
            if isinstance(found, Anchor):
                self._anchors.add(found.kind)
            return found
        number = len(self._names)
        outer = self.flags
        if self.take(r"\?(?:<?[=!]|P=|\()"):
            raise Unsupported("look-around and backreferences are not supported")
        if named := self.take(r"\?P?<([^\W\d][\w.\[\]]*)>"):
            if named[1] in self._names:
                raise Invalid(f"two groups are named {named[1]}")
            self._names.append(named[1])
        elif flags := self.take(rf"\?(?![-)]\)|\))([{self.FLAGS}]*)(?:-([imsxU]+))?([:)])"):
            number = -1
            self.flags = (outer | set(flags[1])) - set(flags[2] or "")
            if flags[3] == ")":
                return None
        elif other := self.take(r"\?[^):]*"):
            raise Unsupported(f"({other[0][:12]}...) is not supported")
        else:
            self._names.append("")
        group = self._group(number)
        if not self.take(r"\)"):
            raise Invalid("a ( without a )")
        self.flags = outer
        return group

    def _repeated(self, node: Node) -> Node:
        depth = self._depth
        while True:
            self.skip_blanks()
            if sign := self.take("[*+?]"):
                least, most = {"*": (0, None), "+": (1, None), "?": (0, 1)}[sign[0]]
            elif count := self.take(self.COUNT):
                least = int(count[1] or 0)
                most = int(count[3]) if count[3] else None if count[2] else least
            else:
                self._depth = depth
                return node
            if most is not None and most < least:
                raise Invalid(f"a repetition from {least} down to {most}")
            if (most or least) > COUNT_MAX:
                raise Unsupported(f"repetitions of more than {COUNT_MAX:,} are not supported")
            if isinstance(node, Repeat):
                self.repeat_again()
                self.descend(1)
            self._repeats_nothing |= most not in (0, 1) and not shortest(node)
            node = Repeat(node, least, most, bool(self.take(r"\?")) != ("U" in self.flags))


class _PythonParser(_Parser):
    COUNT = r"\{(?!\})([0-9]*)(,?)([0-9]*)\}"
    FLAGS = "imsx"

    def __init__(self, text: str) -> None:
        super().__init__(text)
        flags = self.take(r"(?:\(\?[aimsux]+\))*")
        self.flags = frozenset(flags[0] if flags else "") & set("imsx")
        self.ascii = re.ASCII if flags and "a" in flags[0] else re.NOFLAG

    def skip_blanks(self) -> None:
        if "x" in self.flags:
            self.take(r"(?:[ \t-\r]|#[^\n\\]*(?:\n|\Z))*")
            if self.take("#"):
                raise Unsupported  # a backslash in a comment may escape the end of its line

    def repeat_again(self) -> None:
        raise Unsupported  # a possessive one

    def single(self) -> Leaf | Anchor:
        start = self.at
        if self.take(r"\\[0-9B]"):  # \B does not match an empty text before Python 3.14
            raise Unsupported
        if found := self.take(r"[$^]|\\[AZbz]"):
            if "m" in self.flags and len(found[0]) == 1:
                return Anchor(f"(?m:{found[0]})")
            return Anchor({"^": r"\A", r"\Z": r"\z"}.get(found[0], found[0]))
        self.take(r"\[\^?+\]?+(?:\\.|[^\]\\])*\]|\\(?:x..|u.{4}|U.{8}|N\{[^}]*\}|.)|.")
        source = self.text[start : self.at]
        is_plain = source != "." if len(source) == 1 else len(source) == 2 and not source[1].isalnum()
        flags = self.ascii | (re.IGNORECASE if "i" in self.flags else 0) | (re.DOTALL if "s" in self.flags else 0)
        return self.leaf(start, re.compile(source, flags).match, source[-1] if is_plain else "")


class _PolarsParser(_Parser):
    COUNT = r"\{\s*([0-9]{1,10})\s*(?:(,)\s*([0-9]{0,10})\s*)?\}"
    FLAGS = "imsuxU"

    def skip_blanks(self) -> None:
        if "x" in self.flags:
            self.take(r"(?:[^\S\x1c-\x1f]|#[^\n]*)*")

    def single(self) -> Leaf | Anchor:
        start = self.at
        if found := self.take(r"[*+?{]"):
            raise Invalid(f"a {found[0]} that repeats nothing: write \\{found[0]} for the character")
        if found := self.take(r"\\[<>]|\\b\{[a-z-]+\}"):
            raise Unsupported(f"{found[0]} is not supported, but \\b is")
        if found := self.take(r"[$^]|\\[AzbB]"):
            if "m" in self.flags and len(found[0]) == 1:
                return Anchor(f"(?m:{found[0]})")
            return Anchor({"^": r"\A", "$": r"\z"}.get(found[0], found[0]))
        if self.take(r"\."):
            return self.leaf(start, ("" if "s" in self.flags else "\n").__ne__)
        member = self._class() if self.take(r"\[") else self._member()
        if isinstance(member, str):
            return self.leaf(start, self._cased(member.__eq__), member)
        return self.leaf(start, member)

    def _cased(self, test: Test, *, is_negated: bool = False) -> Test:
        cased = characters.in_any_case(test) if "i" in self.flags else test
        return (lambda character: not cased(character)) if is_negated else cased

    def _member(self) -> str | Test:
        """Reads a character or an escape."""
        if found := self.take(r"[^\\]|\\[^0-9A-Za-z\x80-\U0010ffff]"):
            return found[0][-1]
        if found := self.take(r"\\([afnrtv])"):
            return "\a\f\n\r\t\v"["afnrtv".index(found[1])]
        if found := self.take(r"(?a)\\(?:[xuU]\{(\w+)\}|x(\w\w)|u(\w{4})|U(\w{8}))".replace(r"\w", "[0-9a-fA-F]")):
            point = int(found[found.lastindex or 0], 16)
            if point > 0x10FFFF or 0xD800 <= point <= 0xDFFF:
                raise Invalid(f"{found[0]} is no character")
            return chr(point)
        if found := self.take(r"\\([dswDSW])"):
            test = characters.PERL[found[1].lower()]
            return (lambda character: not test(character)) if found[1].isupper() else test
        if found := self.take(r"\\([pP])(?:\{([^}]*)\}|(\w))"):
            if (members := characters.of_property(found[2] or found[3] or "")) is None:
                raise Unsupported(f"{found[0]} is not supported, but categories (\\p{{Lu}}) and scripts are")
            return self._cased(members, is_negated=found[1] == "P")
        if self.take(r"\\[1-9]"):
            raise Unsupported("look-around and backreferences are not supported")
        written = self.text[self.at : self.at + 2]
        raise Invalid(f"an unknown escape, {written}" + (": write \\z" if written == r"\Z" else ""))

    def _class(self) -> Test:
        """Reads a class behind its bracket."""
        self.descend(1)
        self.skip_blanks()
        is_negated = bool(self.take(r"\^"))
        self.skip_blanks()
        leading = self.take(r"-+|\]")
        parts: list[tuple[str, list[Test]]]  # each with the operator before it
        parts = [("", [leading[0][0].__eq__] if leading else [])]
        while self.skip_blanks() or not self.take(r"\]"):  # type: ignore[func-returns-value]
            if self.at == len(self.text):
                raise Invalid("a [ without a ]")
            if operator := self.take("&&|--|~~"):
                parts.append((operator[0], []))
            else:
                parts[-1][1].append(self._range())
        self.descend(-1)

        def test(character: str) -> bool:
            before = False
            for sign, members in parts:
                now = any(member(character) for member in members)
                before = before and now if sign == "&&" else before and not now if sign == "--" else before != now
            return before != is_negated

        return test

    def _range(self) -> Test:
        """Reads an item of a class."""
        if found := self.take(rf"\[:(\^?)({'|'.join(characters.POSIX)}):\]"):
            return self._cased(characters.POSIX[found[2]], is_negated=bool(found[1]))
        if self.take(r"\["):
            return self._class()
        first = self._member()
        last = first
        self.skip_blanks()
        if self.take(r"-(?!\s*[-\]]|\Z)" if "x" in self.flags else r"-(?![-\]]|\Z)"):
            self.skip_blanks()
            last = self._member()
        elif not isinstance(first, str):
            return first
        if not isinstance(first, str) or not isinstance(last, str) or first > last:
            raise Invalid("a range that does not go from one character up to another: write \\- for a hyphen")
        return self._cased(lambda character: first <= character <= last)
