"""Pickles the user's code so that it can run again after its source has been edited.

The user's functions, classes and modules are pickled by value, even if they are importable. Classes bypass cloudpickle,
which would load the old methods into the live class if this process had pickled that class.

On loading, a class whose fingerprint is unchanged resolves to the live class instead of a copy. The fingerprint covers
everything that the class references, so a live class never uses the edited version of a copied one. A global that
cannot be copied is resolved in the same way. A pydantic class, a lock or a large array therefore causes an error only
if it has changed.
"""

from __future__ import annotations

import enum
import io
import pickle
import types
import typing
from typing import Any

from mrcore.engine.python.fingerprint import loaded_fingerprint_of
from mrcore.engine.python.local_definitions import RunningCode
from mrcore.engine.running_code import RUNNING
from mrcore.engine.udf.by_value import DEFINITION_TYPES, LimitedFile, ValuePickler, class_parts
from mrcore.engine.udf.canonical import address_of
from mrcore.engine.udf.enum_parts import enum_parts
from mrcore.engine.udf.installed import LibraryModules
from mrcore.engine.udf.user_main import lookup_qualified_name

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.engine.running_code import Copies

_PLAIN_METACLASS_MODULES = ("abc", "builtins", "enum", "typing")


def dump_code(functions: object, bytes_max: int) -> bytes:
    """Returns two pickles that share a memo: the functions, then the copied definitions by name.

    Pickling errors propagate.
    """
    out = LimitedFile(bytes_max)
    pickler = _CodePickler(out)
    pickler.dump(functions)
    pickler.dump(dict(pickler.copies))
    return out.getvalue()


def load_code(pickled: bytes, current_functions: object) -> tuple[Any, Copies]:
    """Loads the functions and the copied definitions from :func:`dump_code`. Unpickling errors propagate."""
    unpickler = pickle.Unpickler(io.BytesIO(pickled))
    with RunningCode(current_functions).running():
        return unpickler.load(), unpickler.load()


class _CodePickler(ValuePickler):
    """Pickles user code by value.

    With ``tried``, it is a trial run that only tests whether that one class or global can be copied, omitting others.
    """

    def __init__(self, out: LimitedFile, tried: object = None) -> None:
        super().__init__(out)
        self._bytes_max = out.bytes_max
        self._tried = tried
        self._libraries = LibraryModules()
        # (module, name) of each global, by the address of its value.
        self._global_names: dict[int, tuple[str, str]] = {}
        self.copies: dict[tuple[str, str], Any] = {}

    def reducer_override(self, value: Any) -> Any:
        """Pickles the user's modules, functions and classes by value, and uncopyable globals by name."""
        if isinstance(value, types.ModuleType) and self._is_users(value.__name__):
            return types.ModuleType, (value.__name__,), self._note_globals(value.__name__, vars(value))
        if isinstance(value, typing.TypeVar):  # cloudpickle would bring its whole module along
            return typing.TypeVar, (value.__name__,)
        if isinstance(value, DEFINITION_TYPES) and self._is_users(value.__module__):
            return self._definition_parts(value)
        name = self._global_names.get(address_of(value))
        if name is not None and not self._is_copied(value):
            return _define, (name, self._fingerprint(value), None, ())
        return super().reducer_override(value)

    def _definition_parts(self, value: Any) -> Any:
        """Returns the reduce tuple for a user's function or class."""
        name = (value.__module__, value.__qualname__)
        if lookup_qualified_name(*name) is value:
            self.copies[name] = value
        if not isinstance(value, type):
            self._note_globals(value.__module__, getattr(value, "__globals__", {}))
            return self.function_parts(value)
        if typing.is_typeddict(value):  # it has no code, and its objects are plain dicts
            return type, ({},)
        modules = [metaclass.__module__ for metaclass in type.mro(type(value))]
        is_plain = all(module in _PLAIN_METACLASS_MODULES or self._is_users(module) for module in modules)
        if not is_plain or not self._is_copied(value):
            return _define, (name, self._fingerprint(value), None, ())
        create, arguments, state, _, _, fill = (enum_parts if isinstance(value, enum.EnumType) else class_parts)(value)
        return _define, (name, self._fingerprint(value), create, arguments), (name, fill, state), None, None, _fill

    def _note_globals(self, module: str, namespace: dict[str, Any]) -> dict[str, Any]:
        """Records the names of a module's globals, other than dunders, and returns those globals."""
        members = {name: value for name, value in list(namespace.items()) if not name.startswith("__")}
        self._global_names |= {address_of(value): (module, name) for name, value in members.items()}
        return members

    def _is_users(self, module: str) -> bool:
        """Whether a module is user code rather than an installed library."""
        return self._libraries.version(module) is None

    def _is_copied(self, value: object) -> bool:
        """Whether a value can be pickled by value within the size limit. A trial run copies only the value on trial."""
        if self._tried is not None:
            return value is self._tried
        try:
            _CodePickler(LimitedFile(self._bytes_max), value).dump(value)
        except Exception:  # pickling runs user code, which may raise anything
            return False
        return True

    def _fingerprint(self, value: object) -> str:
        """Returns a value's fingerprint, or "" in a trial run, which only tests whether pickling succeeds."""
        return loaded_fingerprint_of(value, counts_files=False) if self._tried is None else ""


def _current(name: tuple[str, str]) -> Any:
    """Returns this process's definition of a ``(module, qualified name)``, from its module or the running code."""
    assert RUNNING.code is not None
    in_module = lookup_qualified_name(*name)
    return RUNNING.code.find(*name) if in_module is None else in_module


def _define(name: tuple[str, str], fingerprint: str, make: Callable[..., Any] | None, arguments: Any) -> Any:
    """Unpickles a definition: returns this process's own if its fingerprint still matches, and otherwise a copy."""
    if loaded_fingerprint_of(current := _current(name), counts_files=False) == fingerprint:
        return current
    if make is None:
        raise pickle.UnpicklingError(
            f"cannot unpickle {name[1]}: its definition has changed, and the pickle has no copy of the original"
        )
    return make(*arguments)


def _fill(kind: type, state: tuple[tuple[str, str], Callable[[type, Any], None], Any]) -> None:
    """Sets the attributes of an unpickled copy of a class. An existing class that was reused is left unchanged."""
    name, fill, attributes = state
    if kind is not _current(name):
        fill(kind, attributes)
