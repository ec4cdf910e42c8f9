"""Syntax trees that match Unicode characters instead of bytes: bit c of a leaf represents code point c.

RE2 matches these trees. The literal searches and the longest-match check for ``-o`` work on bytes, so byte trees are
derived for them. Character classes and case folding follow GNU grep with ``LC_ALL=C.UTF-8``.
"""

from __future__ import annotations

import functools

from mrcore.engine.search import longest, tree
from mrcore.engine.search.automaton import TooComplex, refine_byte_classes
from mrcore.engine.search.tree import EMPTY, LINE_FEED, Anchor, Choice, Concat, Repeat, byte_range
from mrcore.errors import UsageError
from mrcore.kernels.text.characters import class_bits
from mrcore.kernels.text.unicode import change_case

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.engine.search.tree import Node

ALL = byte_range(0, 0xD7FF) | byte_range(0xE000, 0x10FFFF)  # surrogates are not characters

_ASCII = byte_range(0, 0x7F)
_ANY_MULTIBYTE = Concat((byte_range(0xC2, 0xF4), Repeat(byte_range(0x80, 0xBF), 1, 3)))
_CASED_END = 0x1F000  # no higher code point has a case mapping
_LISTED_MAX = 256  # a prefilter treats a set with more characters than this as any multibyte character


@functools.cache
def class_of(name: bytes) -> int:
    """Returns the characters of a class such as ``alpha``, or raises UsageError."""
    if (bits := class_bits(name)) is None:
        raise UsageError("Unicode classes and word boundaries need the locale C.UTF-8: install it, or remove --unicode")
    return int.from_bytes(bits, "little") & ALL


def word_characters() -> int:
    """Returns the characters of ``\\w``."""
    return class_of(b"alnum") | tree.WORD


@functools.cache
def in_any_case(members: int) -> int:
    """Returns a character set extended with every character that has the same uppercase form as a member."""
    return functools.reduce(int.__or__, [group for group in _case_groups() if group & members], members)


@functools.cache
def _case_groups() -> list[int]:
    """Returns the sets of characters that share an uppercase form, as bit masks."""
    letters = "".join(map(chr, (*range(0xD800), *range(0xE000, _CASED_END))))
    groups: dict[str, int] = {}
    for letter, capital in zip(letters, change_case(letters, True), strict=True):
        if letter != capital:
            groups[capital] = groups.get(capital, 1 << ord(capital)) | 1 << ord(letter)
    return list(groups.values())


def is_ascii(node: Node) -> bool:
    """Returns whether a Unicode pattern has only ASCII sets and line anchors, and so can be matched as bytes."""
    return all(
        leaf <= _ASCII if isinstance(leaf, int) else leaf in (tree.LINE_START, tree.LINE_END)
        for leaf in tree.leaves(node)
    )


def prefilter_of(node: Node) -> Node:
    """Returns a small byte pattern that matches wherever a Unicode pattern does, and possibly elsewhere."""
    return tree.with_leaves(node, _bytes_of)


@functools.cache
def _bytes_of(leaf: int | Anchor) -> Node:
    """Returns a byte tree that matches at least the UTF-8 encodings of a character set. Word anchors are dropped."""
    if isinstance(leaf, Anchor):
        return leaf if is_ascii(leaf) else EMPTY
    if leaf.bit_count() > _LISTED_MAX:
        return Choice((leaf & _ASCII, _ANY_MULTIBYTE))
    by_length: dict[int, list[bytes]] = {}
    for first, last in tree.ranges_of(leaf):
        for point in range(first, last + 1):
            encoded = chr(point).encode()
            by_length.setdefault(len(encoded), []).append(encoded)
    # Each encoded length becomes one branch, which allows at each position the bytes that any character has there.
    branches: list[Concat] = []
    for characters in by_length.values():
        byte_sets: list[int] = []
        for position in zip(*characters, strict=True):
            distinct_bytes = sorted({*position})
            byte_sets.append(sum([1 << byte for byte in distinct_bytes]))
        branches.append(Concat(tuple(byte_sets)))
    return branches[0] if len(branches) == 1 else Choice(tuple(branches))


def first_is_longest(node: Node, fit: Callable[[Node], Node]) -> Node | None:
    """Reorders a character tree so that RE2's first match is the longest one. Returns None if no order works.

    Each class of characters that the pattern does not distinguish is replaced by one stand-in byte.
    :func:`mrcore.engine.search.longest.first_is_longest` reorders that byte tree, and the result is mapped back.
    """
    if (ordered := longest.by_fixed_length(node)) is not None:
        return fit(ordered)
    leaves = list(dict.fromkeys(tree.leaves(node)))
    words = word_characters()
    classes = [words, ALL & ~words]
    free_bytes = [1 << byte for byte in range(256) if 1 << byte != LINE_FEED]
    for leaf in leaves:
        if isinstance(leaf, int) and len(classes := refine_byte_classes(classes, [leaf])) > len(free_bytes):
            raise TooComplex

    def bytes_of(members: int) -> int:
        return sum([byte for byte, characters in zip(free_bytes, classes, strict=False) if characters & members])

    anchor_sets = {tree.WORD: bytes_of(words), tree.NOT_WORD: tree.ALL & ~bytes_of(words)}

    def stand_in_for(leaf: int | Anchor) -> int | Anchor:
        if isinstance(leaf, int):
            return bytes_of(leaf)
        return Anchor(
            tuple([(anchor_sets.get(before, before), anchor_sets.get(after, after)) for before, after in leaf.contexts])
        )

    stand_ins = {leaf: stand_in_for(leaf) for leaf in leaves}
    originals = {stand_in: leaf for leaf, stand_in in stand_ins.items()}
    ordered = longest.first_is_longest(tree.with_leaves(node, stand_ins.__getitem__), fit)
    return None if ordered is None else tree.with_leaves(ordered, originals.__getitem__)
