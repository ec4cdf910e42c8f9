"""Emits loops over lists and iterators, and the code that builds a list."""

from __future__ import annotations

import sys

from mrcore.engine.translation.assembler import LISTS, Label, Register, Static, Untranslatable, common_kind, kind_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import TypeAlias

    from mrcore.engine.translation.assembler import Assembler, Kind, Value

    Consumer: TypeAlias = Callable[[Value], None]
    """A callback that emits the code to process one element."""


class ListIterator(Static):
    """An iterator whose items are all computed in advance, such as a CSV reader or the call of a generator.

    Computing more items than CPython would is harmless, because an error only makes the record fall back.
    """

    kind = "iterator"

    def __init__(self, name: str, rest: Register, item_kind: Kind | None = None) -> None:
        super().__init__(f"{name} other than by a loop, next() or list()")
        self._rest = rest
        self.item_kind = item_kind or item_kind_of(rest)

    def rest(self, program: Assembler) -> Register:
        """Returns the list of the remaining items. Reading removes an item, so all aliases advance together."""
        program.advanced.append(self._rest)
        return self._rest


class Range(Static):
    """A ``range``, as the list of its numbers. It can only be iterated, because it is not a list in other respects."""

    def __init__(self, numbers: Register) -> None:
        super().__init__("range() other than by a loop or list()")
        self.numbers = numbers


def item_kind_of(items: Value) -> Kind:
    """Returns the kind of the items of a list or an iterator."""
    if isinstance(items, ListIterator):
        return items.item_kind
    return "text" if kind_of(items) == "texts" else "other"


def as_list(program: Assembler, items: Value) -> Register:
    """Emits ``list(items)`` for a list, a tuple, a range or an iterator, and returns the result."""
    if isinstance(items, ListIterator):
        rest = items.rest(program)
        result = as_list(program, rest)
        program.add("MOVE", rest, program.constant([]))
        return result
    if isinstance(items, Range):
        return items.numbers
    sequence = program.packed(items)
    if sequence.kind == "text":
        raise Untranslatable("a loop over the characters of a text")
    if any(sequence is register for _, register in program.sets):
        raise Untranslatable("a loop over a set")
    kind = sequence.kind if sequence.kind in LISTS else "list"
    return program.compute("UNPACK", sequence, program.constant(0), program.constant(sys.maxsize), kind=kind)


def write_loop(
    program: Assembler, items: Value, item: Register, write_body: Callable[[Label], object], *, is_item_kept: bool
) -> None:
    """Emits a loop with its test at the bottom, so that each iteration has one instruction of overhead.

    Args:
        items: an iterator, or a value for which the record falls back unless it is a list.
        write_body: emits the body, given the target of ``continue``.
        is_item_kept: the code after the loop may read the last item.
    """
    start = program.position
    body = Label(is_used=True)
    test = Label()
    rest = items.rest(program) if isinstance(items, ListIterator) else program.compute("MOVE", items)
    program.add("JUMP", test)
    program.place(body)
    item.kind = item_kind_of(items)
    write_body(test)
    program.place(test)
    program.add("NEXT", body, rest, item)
    if not is_item_kept:
        program.fuse_loop(start)


def iterable(program: Assembler, items: Value) -> Value:
    """Returns what :func:`write_loop` needs to iterate over a value as a ``for`` statement does."""
    return items if isinstance(items, ListIterator) or kind_of(items) in LISTS else as_list(program, items)


def build_iterator(program: Assembler, name: str, produce: Callable[[Consumer], None]) -> ListIterator:
    """Emits code that runs a generator to its end, and returns an iterator over its elements.

    In CPython, the generator would advance other iterators only as far as it is read. A record therefore falls back if
    it uses one of them again.
    """
    first_new = len(program.initial_values)
    advanced_before = len(program.advanced)
    items = build_list(program, produce)
    for rest in program.advanced[advanced_before:]:
        if rest.number < first_new:
            program.add("MOVE", rest, program.constant(None))
    return ListIterator(name, items)


def build_list(program: Assembler, produce: Callable[[Consumer], None]) -> Register:
    """Emits code that builds a list of the elements which ``produce`` passes to its consumer."""
    kinds: list[Kind] = []

    def append(element: Value) -> None:
        program.add("PUSH", None, element)
        kinds.append(kind_of(element))

    mark = program.compute("MARK")
    produce(append)
    return program.compute("COLLECT", mark, kind="texts" if common_kind(kinds) == "text" else "list")
