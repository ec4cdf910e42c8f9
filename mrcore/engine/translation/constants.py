"""Resolves the global and closure variables of a function, and checks that their values are constants."""

from __future__ import annotations

import math
from types import ModuleType
from typing import Any, cast

from mrcore.engine.translation.assembler import Untranslatable
from mrcore.engine.udf.function_parts import cell_content

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Collection
    from types import FunctionType

# Each task copies the constants of its program, which must stay small compared with its work and its memory.
VALUES_MAX = 50_000
TEXT_MAX = 1_000_000
DEPTH_MAX = 8

_UNDEFINED = object()


class Constants:
    """The constants of one program. It records their bindings, so that a task can detect a reassignment.

    Attributes:
        names: the global and closure variables that the program reads.
    """

    def __init__(self) -> None:
        self._bindings: list[tuple[Callable[[], object], object]] = []
        self.names: list[str] = []
        self._value_count = 0
        self._text_length = 0

    def look_up(self, function: FunctionType, name: str, variables: Collection[str]) -> object:
        """Returns the value of a name in a function's closure, globals or built-ins.

        Args:
            variables: the names declared ``global`` or ``nonlocal`` in the function's file, which are not constants.
        """
        if name in variables:
            raise Untranslatable(f"{name}, which a function declares global or nonlocal")
        cells = dict(zip(function.__code__.co_freevars, function.__closure__ or (), strict=True))
        if name in cells:
            return self._bind(name, lambda: cell_content(cells[name], _UNDEFINED))
        builtins = cast("Any", function).__builtins__  # which some type stubs lack
        if type(function.__globals__) is not dict or type(builtins) is not dict:
            raise Untranslatable(f"{name}, whose namespace is not a plain dict")
        return self._bind(name, lambda: function.__globals__.get(name, builtins.get(name, _UNDEFINED)))

    def attribute(self, owner: object, name: str) -> object:
        """Returns a global of a module, such as ``string.punctuation``."""
        if type(owner) is not ModuleType:
            raise Untranslatable(f"the attribute {name}")
        return self._bind(name, lambda: vars(owner).get(name, _UNDEFINED))

    def are_unchanged(self) -> bool:
        """Returns whether every name is still bound to the object that it had during translation."""
        return all(read() is value for read, value in self._bindings)

    def check(self, value: object, name: str, depth: int = 0) -> None:
        """Raises Untranslatable if a value is mutable, too large, or of a type that the machine cannot hold.

        Types must match exactly, because a subclass may override any operation.
        """
        self._value_count += 1
        if type(value) is str or type(value) is bytes:
            self._text_length += len(value)
        if self._value_count > VALUES_MAX or self._text_length > TEXT_MAX:
            raise Untranslatable(f"constants of more than {VALUES_MAX:,} values or {TEXT_MAX:,} characters")
        if type(value) is tuple and depth < DEPTH_MAX:
            for item in value:
                self.check(item, name, depth + 1)
        elif fault := _fault_of(value):
            raise Untranslatable(f"{name}, which {'holds' if depth else 'is'} {fault}")

    def _bind(self, name: str, read: Callable[[], object]) -> object:
        """Returns the value that ``read`` gives for a name, and records it for :meth:`are_unchanged`."""
        value = read()
        if value is _UNDEFINED:
            raise Untranslatable(f"{name}, which is not defined")
        if not callable(value):
            self.names.append(name)
        self._bindings.append((read, value))
        return value


def _fault_of(value: object) -> str:
    """Returns a description of a value that the machine cannot hold as a scalar, or an empty string if it can."""
    if type(value) is str:
        has_surrogate = not value.isascii() and value.encode(errors="ignore").decode() != value
        return "text with a lone surrogate" if has_surrogate else ""
    if type(value) is int:
        return "" if -(2**63) <= value < 2**63 else "an int of more than 64 bits"
    if type(value) is float:
        return "NaN" if math.isnan(value) else ""
    if type(value) is set or type(value) is list:
        return f"a mutable {type(value).__name__}: use a {'frozenset' if type(value) is set else 'tuple'}"
    is_scalar = value is None or type(value) is bool or type(value) is bytes
    return "" if is_scalar else f"a value of type {type(value).__name__}"
