"""Values that are known during translation, and the check that the register machine can hold them."""

from __future__ import annotations

import math
from typing import Any

from mrcore.engine.translation.assembler import Static, Untranslatable, kind_of_constant

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.translation.assembler import Assembler, Register, Value

DEPTH_MAX = 8  # of nested tuples
COLLECTIONS = (tuple, list, set, frozenset)

SET_UP_LATER = object()
"""In the driver, stands for an attribute that a job's ``setup`` will assign. The driver assumes that it is suitable."""


class Constant(Static):
    """A literal, or any object that a function reads from outside. It is checked only if the machine needs it."""

    def __init__(self, value: Any, name: str = "a literal") -> None:
        super().__init__(name)
        self.value = value
        self.kind = kind_of_constant(value)

    def load(self, program: Assembler) -> Register:
        """Returns a register with the value. Raises Untranslatable if it is too large, or of an unsupported type."""
        if self.value is SET_UP_LATER:
            return program.register()
        if type(self.value) is set or type(self.value) is frozenset:
            return self.load_as_set(program)
        self._check(program, self.value, 0)
        return program.constant(self.value)

    def load_as_set(self, program: Assembler) -> Register:
        """Returns a register with the items of a collection as a hash set, which all its uses share."""
        for members, register in program.sets:
            if members is self.value:
                return register
        for member in self.value:
            self._check(program, member, DEPTH_MAX)  # at the maximum depth, only scalars are accepted
        register = program.constant(frozenset(self.value))
        program.sets.append((self.value, register))
        return register

    def _check(self, program: Assembler, value: Any, depth: int) -> None:
        """Raises Untranslatable unless the machine can hold the value, or an item of it that is ``depth`` levels deep.

        Types must match exactly, because a subclass may override any operation.
        """
        program.count_constants(1, len(value) if type(value) is str or type(value) is bytes else 0)
        if (type(value) is tuple and depth < DEPTH_MAX) or (type(value) is list and not depth):
            for item in value:
                self._check(program, item, depth + 1)
        elif fault := _fault_of(value):
            raise Untranslatable(f"{self.name}, which {'holds' if depth else 'is'} {fault}")


def known_value(value: Value, purpose: str) -> Any:
    """Returns the object of a constant. Raises Untranslatable for a value that is computed for each record."""
    if not isinstance(value, Constant):
        raise Untranslatable(f"a value that is not constant as {purpose}")
    return value.value


def _fault_of(value: object) -> str:
    """Returns a description of a value that the machine cannot hold as a scalar, or an empty string if it can."""
    if type(value) is str:
        has_surrogate = not value.isascii() and value.encode(errors="ignore").decode() != value
        return "text with a lone surrogate" if has_surrogate else ""
    if type(value) is int:
        return "" if -(2**63) <= value < 2**63 else "an int of more than 64 bits"
    if type(value) is float:
        return "NaN" if math.isnan(value) else ""
    is_scalar = value is None or type(value) is bool or type(value) is bytes
    return "" if is_scalar else f"a value of type {type(value).__name__}"
