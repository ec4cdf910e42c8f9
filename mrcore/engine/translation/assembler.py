"""Assembles a program for the register machine, whose instructions ``csrc/mapper/mr_mapper.h`` defines."""

from __future__ import annotations

from typing import Literal, TypeAlias

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

# Later functions are inlined at each `yield` of an earlier one, so a program could grow exponentially.
INSTRUCTIONS_MAX = 2000
REGISTERS_MAX = 4096  # the register machine's limit
# Each task copies the constants of its program, which must stay small compared with its work and its memory.
VALUES_MAX = 50_000
TEXT_MAX = 1_000_000

Kind: TypeAlias = Literal["text", "texts", "list", "tuple", "iterator", "json", "none", "other"]
"""``texts`` is a list of text, as ``split()`` returns it, and ``json`` is the whole result of ``json.loads()``."""
LISTS = ("texts", "list")
Instruction: TypeAlias = tuple[str, int, int, int, int]


class Untranslatable(Exception):
    """A function cannot be translated, and must run in CPython.

    The message names the unsupported construct, but never a value, which may be a secret.

    Attributes:
        line: the construct's line number in its file, or 0 if it has none.
        function: the function that has this line, if the operator's function calls it. Otherwise it is empty.
        operator: that operator, if the construct belongs to one.
    """

    line = 0
    function = ""
    operator: object = None


class OtherArguments(Exception):
    """A supported function is called with arguments that are not supported. The caller knows the function's name."""


def too_many_constants() -> Untranslatable:
    """Returns the error for constants that exceed ``VALUES_MAX`` or ``TEXT_MAX``."""
    return Untranslatable(f"constants of more than {VALUES_MAX:,} values or {TEXT_MAX:,} characters")


class Register:
    """A register of the machine.

    Attributes:
        kind: a guess at the type of its value, used to reject functions for which every record would fall back to
            CPython. Results never depend on the guess, because the machine checks types at run time.
    """

    def __init__(self, number: int, kind: Kind) -> None:
        self.number = number
        self.kind = kind


class Static:
    """A value that the translator tracks itself, such as ``ctx`` or an iterator. A register cannot hold it.

    Attributes:
        name: what a message calls it.
    """

    kind: Kind = "other"

    def __init__(self, name: str) -> None:
        self.name = name

    def load(self, program: Assembler) -> Register:
        """Returns a register with this value, in subclasses whose values the machine can hold."""
        raise Untranslatable(f"a use of {self.name}")


Value: TypeAlias = "Register | Static | tuple[Value, ...]"
"""The result of an expression. Tuples stay unpacked until a register is needed, so a yielded pair is never built."""


def kind_of(value: Value) -> Kind:
    """Returns the guess at the type of any value."""
    return "tuple" if isinstance(value, tuple) else value.kind


def kind_of_constant(value: object) -> Kind:
    """Returns the kind of a Python object."""
    kinds: dict[type, Kind] = {str: "text", bytes: "text", tuple: "tuple", list: "list", type(None): "none"}
    return kinds.get(type(value), "other")


def common_kind(kinds: Iterable[Kind]) -> Kind:
    """Returns the kind of a value that comes from one of several branches. A branch with None does not count."""
    distinct_kinds = set(kinds) - {"none"}
    return distinct_kinds.pop() if len(distinct_kinds) == 1 else "other"


class Label:
    """The target of jumps."""

    def __init__(self, *, is_used: bool = False) -> None:
        self.is_used = is_used


class Assembler:
    """A program under construction. Registers are never reused, so inlined functions cannot interfere.

    Attributes:
        initial_values: the initial value of each register.
        record: the register that receives each input record.
        sets: the collections that are loaded as hash sets, each with its register.
        advanced: the register of the iterator that each loop, ``next()`` or ``list()`` so far has read from.
    """

    def __init__(self) -> None:
        self._code: list[Label | tuple[str, int | Label, int, int, int]] = []
        self.initial_values: list[object] = []
        self.record = self.register("text")
        self.sets: list[tuple[object, Register]] = []
        self.advanced: list[Register] = []
        self._value_count = 0
        self._text_length = 0

    def instructions(self) -> list[Instruction]:
        """Returns the instructions, with indices in place of labels."""
        indices: dict[Label, int] = {}
        unresolved: list[tuple[str, int | Label, int, int, int]] = []
        for entry in self._code:
            if isinstance(entry, Label):
                indices[entry] = len(unresolved)
            else:
                unresolved.append(entry)
        return [
            (operation, indices[target] if isinstance(target, Label) else target, a, b, c)
            for operation, target, a, b, c in unresolved
        ]

    def register(self, kind: Kind = "other", initial_value: object = None) -> Register:
        """Returns a new register."""
        if len(self.initial_values) == REGISTERS_MAX:
            raise Untranslatable(f"more than {REGISTERS_MAX:,} values")
        self.initial_values.append(initial_value)
        return Register(len(self.initial_values) - 1, kind)

    def constant(self, value: object) -> Register:
        """Returns a register that holds a constant."""
        return self.register(kind_of_constant(value), value)

    def count_constants(self, value_count: int, text_length: int = 0) -> None:
        """Adds to the size of the user's constants, and raises Untranslatable if it exceeds the limits."""
        self._value_count += value_count
        self._text_length += text_length
        if self._value_count > VALUES_MAX or self._text_length > TEXT_MAX:
            raise too_many_constants()

    def add(self, operation: str, target: Register | Label | None = None, *operands: Value) -> None:
        """Appends an instruction. ``target`` is its result register or jump label, and it has up to three operands."""
        numbers = [self.packed(operand).number for operand in operands]
        a, b, c = [*numbers, 0, 0, 0][:3]
        if len(self._code) >= INSTRUCTIONS_MAX:
            raise Untranslatable(f"more than {INSTRUCTIONS_MAX:,} instructions")
        if isinstance(target, Label):
            target.is_used = True
        self._code.append((operation, target.number if isinstance(target, Register) else target or 0, a, b, c))

    def compute(self, operation: str, *operands: Value, kind: Kind = "other") -> Register:
        """Appends an instruction, and returns the new register of its result."""
        result = self.register(kind)
        self.add(operation, result, *operands)
        return result

    def packed(self, value: Value) -> Register:
        """Returns a single register that holds a value, emitting the code to build it if it is a tuple."""
        if isinstance(value, Register):
            return value
        if isinstance(value, Static):
            return value.load(self)
        if not value:
            return self.constant(())
        items = [self.packed(item) for item in value]
        # PACK needs its items in consecutive registers.
        if any(item.number != items[0].number + index for index, item in enumerate(items)):
            items = [self.compute("MOVE", item) for item in items]
        return self.compute("PACK", items[0], items[-1], kind="tuple")

    def place(self, label: Label) -> None:
        """Binds a label to the next instruction, and removes a directly preceding jump to it."""
        if self._code and self._code[-1] == ("JUMP", label, 0, 0, 0):
            self._code.pop()
        if label.is_used:
            self._code.append(label)

    def move_last_result(self, target: Register, source: Register) -> None:
        """Moves the temporary ``source``, which nothing else reads, to ``target``.

        If the last instruction computed it, that instruction is retargeted instead of emitting a MOVE.
        """
        last = self._code[-1] if self._code else None
        if isinstance(last, tuple) and last[1] == source.number:
            self._code[-1] = (last[0], target.number, *last[2:])
        else:
            self.add("MOVE", target, source)

    @property
    def position(self) -> int:
        """The position of the next instruction, for :meth:`fuse_loop`."""
        return len(self._code)

    def fuse_loop(self, start: int) -> None:
        """Replaces the loop at ``start`` with one EMIT_EACH, if it only emits each item as a key with a fixed value."""
        match [entry for entry in self._code[start:] if not isinstance(entry, Label)]:
            case [("MOVE", _, items, *_), ("JUMP", *_), ("EMIT", _, key, value, _), ("NEXT", _, _, item, _)]:
                if key == item != value:
                    self._code[start:] = [("EMIT_EACH", 0, items, value, 0)]
