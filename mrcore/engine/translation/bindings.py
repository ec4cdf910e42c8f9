"""Resolves the globals, closure variables and attributes that a mapper reads, and notices if they change.

The translator treats them all as constants. Translated code cannot change them, but three kinds of Python code could:

- A partitioner or a combiner runs while the machine's pairs are written, when later records have already been mapped.
  What it could change is refused, except for globals that no function declares ``global``, beside a combiner.
- Code that the translator skips, such as an ``except`` block, runs when a record falls back. Everything is then
  compared before the machine continues.
- Another thread can run at any time. A quick comparison at each step of a task's progress notices most such changes.
"""

from __future__ import annotations

import operator
import re
from types import BuiltinFunctionType, FunctionType, MemberDescriptorType, MethodType, ModuleType, SimpleNamespace
from typing import Any, cast

from mrcore.engine.translation.assembler import VALUES_MAX, Untranslatable, too_many_constants
from mrcore.engine.translation.constants import SET_UP_LATER, Constant
from mrcore.engine.translation.sources import declared_variables, is_standard
from mrcore.engine.udf.function_parts import cell_content

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Collection

PARTITIONER = "the partitioner"
# The time of a comparison, as the bytes of input that a Python mapper processes meanwhile.
_BYTES_PER_BINDING = 8
_MEMBERS_PER_BYTE = 2

_UNDEFINED = object()
_PLAIN_LOOKUPS: tuple[object, ...] = (object.__getattribute__, type.__getattribute__, SimpleNamespace.__getattribute__)


class Bindings:
    """All that one program reads from outside its functions.

    Args:
        other_code: names the user's code that runs between the records of a task, such as ``the combiner``. It is empty
            if there is none.
        jobs_to_set_up: in the driver, the jobs whose ``setup`` the tasks will call.

    Attributes:
        set_up_later: the attributes that only these calls assign.
        skipped_count: the number of places with code that was not translated, and that may have side effects.
        has_update: whether there is an assignment such as ``+=``, which changes a list or a set in place in CPython.
    """

    def __init__(self, other_code: str = "", jobs_to_set_up: Collection[object] = ()) -> None:
        self._other_code = other_code
        self._jobs_to_set_up = jobs_to_set_up
        self._bindings: list[tuple[Callable[[], object], object]] = []
        self._collections: list[tuple[Any, int]] = []  # each list or set, and its length
        self.set_up_later: list[str] = []
        self.skipped_count = 0
        self.has_update = False

    # ---- resolving

    def look_up(self, function: FunctionType, name: str, variables: Collection[str]) -> Constant:
        """Returns the value of a name in a function's closure, globals or built-ins.

        Args:
            variables: the names declared ``global`` or ``nonlocal`` in the function's file, which are not constants.
        """
        if name in variables:
            raise _declared(name)
        cells = dict(zip(function.__code__.co_freevars, function.__closure__ or (), strict=True))
        if name in cells:
            return self._variable(name, lambda: cell_content(cells[name], _UNDEFINED))
        builtins = cast("Any", function).__builtins__  # which some type stubs lack
        if type(function.__globals__) is not dict or type(builtins) is not dict:
            raise Untranslatable(f"{name}, whose namespace is not a plain dict")
        return self._variable(name, lambda: function.__globals__.get(name, builtins.get(name, _UNDEFINED)))

    def attribute(self, owner: Constant, attribute: str) -> Constant:
        """Returns an attribute of a module, a class or an object, without running any code of the user's."""
        holder = owner.value
        name = f"{owner.name}.{attribute}"
        if holder is SET_UP_LATER:
            return Constant(SET_UP_LATER, name)
        if type(holder) is ModuleType:
            if self._other_code and attribute in declared_variables(holder):
                raise _declared(name)
            return self._variable(name, lambda: vars(holder).get(attribute, _UNDEFINED))
        if type(holder) is re.Pattern or holder is str or holder is bytes:  # these cannot change
            return Constant(self._defined(name, getattr(holder, attribute, _UNDEFINED)), name)
        if type(holder).__getattribute__ not in _PLAIN_LOOKUPS:
            raise Untranslatable(f"{name}, an attribute of an object of type {type(holder).__name__}")
        if self._other_code == PARTITIONER:
            raise _changed_by_partitioner(name)
        if self._other_code:
            raise Untranslatable(f"{name}, which {self._other_code} could change: use a global constant or function")
        stored = self.watch(lambda: _stored_attribute(holder, attribute)[0])
        is_in_class = _stored_attribute(holder, attribute)[1]
        value = _bound(holder, stored, name) if is_in_class else stored
        if (value is _UNDEFINED or value is None) and any(holder is job for job in self._jobs_to_set_up):
            self.set_up_later.append(name)
            return Constant(SET_UP_LATER, name)
        return self.constant(self._defined(name, value), name)

    def constant(self, value: object, name: str) -> Constant:
        """Returns an object from outside as a constant, and notes it if it is a list or a set."""
        if (type(value) is set or type(value) is list) and not any(value is items for items, _ in self._collections):
            if self._other_code:
                remedy = f"use a {'frozenset' if type(value) is set else 'tuple'}"
                raise Untranslatable(f"{name}, a {type(value).__name__} that {self._other_code} could change: {remedy}")
            if len(value) > VALUES_MAX:
                raise too_many_constants()
            self._collections.append((value, len(value)))
        return Constant(value, name)

    def watch(self, read: Callable[[], object]) -> object:
        """Returns the object that ``read`` gives. The program is valid only as long as it gives this same object."""
        value = read()
        self._bindings.append((read, value))
        return value

    def _variable(self, name: str, read: Callable[[], object]) -> Constant:
        value = self._defined(name, self.watch(read))
        # A combiner could rebind a variable only through globals() or setattr(), and how often it runs is not promised.
        if self._other_code == PARTITIONER and not _is_library_name(value):
            raise _changed_by_partitioner(name)
        return self.constant(value, name)

    def _defined(self, name: str, value: object) -> object:
        if value is _UNDEFINED:
            raise Untranslatable(f"{name}, which is not defined")
        return value

    # ---- comparing

    def are_unchanged(self) -> bool:
        """Returns whether every name is still bound to the same object, and every list or set has the same length."""
        for read, value in self._bindings:
            if read() is not value:
                return False
        return not self._collections or all(len(items) == length for items, length in self._collections)

    def complete_comparison(self) -> tuple[Callable[[], bool] | None, int]:
        """Returns a function like :meth:`are_unchanged` that also compares the items of collections, and its cost.

        The function is None if no record that runs in CPython can change what the program reads. The cost is the bytes
        of input that a Python mapper processes in the time of one call.
        """
        if not self.skipped_count and not (self.has_update and self._collections):
            return None, 0
        copies = [(items, items.copy()) for items, _ in self._collections]

        def is_same() -> bool:
            # Equal lists may differ, as [1] and [1.0] do. Equal sets give the same results for `in`.
            return self.are_unchanged() and all(
                items == copy if type(items) is set else all(map(operator.is_, items, copy)) for items, copy in copies
            )

        member_count = sum([length for _, length in self._collections])
        return is_same, len(self._bindings) * _BYTES_PER_BINDING + member_count // _MEMBERS_PER_BYTE


def _declared(name: str) -> Untranslatable:
    return Untranslatable(f"{name}, which a function declares global or nonlocal")


def _changed_by_partitioner(name: str) -> Untranslatable:
    return Untranslatable(f"{name}, which the partitioner could change between two pairs")


def _is_library_name(value: object) -> bool:
    """Whether a value is a module, a class, or a function that is not the user's, such as ``len`` or ``json.loads``."""
    if type(value) is FunctionType:
        return is_standard(value)
    return type(value) in (ModuleType, type, BuiltinFunctionType)


def _stored_attribute(holder: object, attribute: str) -> tuple[object, bool]:
    """Returns the object that an attribute lookup finds, and whether it is in a class, where it may be a descriptor."""
    inherited = _class_attribute(type(holder), attribute)
    if type(inherited) is MemberDescriptorType:  # a slot
        try:
            return inherited.__get__(holder), False
        except AttributeError:
            return _UNDEFINED, False
    if hasattr(type(inherited), "__set__") or hasattr(type(inherited), "__delete__"):
        return inherited, True
    if issubclass(type(holder), type):
        return _class_attribute(cast("type", holder), attribute), True
    own = vars(holder).get(attribute, _UNDEFINED) if type(holder).__dictoffset__ else _UNDEFINED
    return (inherited, True) if own is _UNDEFINED else (own, False)


def _class_attribute(kind: type, attribute: str) -> object:
    for base in kind.__mro__:
        if attribute in base.__dict__:
            return base.__dict__[attribute]
    return _UNDEFINED


def _bound(holder: object, stored: Any, name: str) -> object:
    """Returns what an attribute in a class gives for ``holder``. Raises Untranslatable if that needs a call."""
    is_class = issubclass(type(holder), type)
    if type(stored) is FunctionType:
        return stored if is_class else MethodType(stored, holder)
    if type(stored) is staticmethod:
        return stored.__func__
    if type(stored) is classmethod:
        return MethodType(stored.__func__, holder if is_class else type(holder))
    if hasattr(type(stored), "__get__") and type(stored) is not MethodType:
        raise Untranslatable(f"a call of {name}()" if callable(stored) else f"{name}, which is a property")
    return stored
