"""Replaces ``__main__`` in a worker with a module that holds the classes and functions of the driver's script.

A worker never runs the script. The classes and functions of ``__main__`` that a job's functions and items use are
pickled by value as the job's definitions (:mod:`mrcore.engine.udf.definitions`), and loading them adds them to the
worker's ``__main__``. Pickled values can therefore refer to their classes by name, both in workers and in the driver.
In the driver, the name resolves to the original class: returned values are instances of that class, enum members keep
their identity, and unpickling does not modify the class.
"""

from __future__ import annotations

import builtins
import os
import pickle
import sys
import types
from typing import Any
from weakref import WeakKeyDictionary, WeakValueDictionary

from mrcore.engine.running_code import RUNNING

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

_DEFINED_CLASS_TOKENS: WeakKeyDictionary[type, str] = WeakKeyDictionary()
"""Tokens of classes that this process defined and sent by value. A redefined class gets a new token."""
_RECEIVED_CLASS_TOKENS: WeakKeyDictionary[type, str] = WeakKeyDictionary()
"""Tokens of classes that this process received by value."""
_CLASSES: WeakValueDictionary[str, type] = WeakValueDictionary()
"""All defined and received classes, by token."""
_SKELETON_ATTRIBUTES: WeakKeyDictionary[type, frozenset[str]] = WeakKeyDictionary()
"""The attribute names that each received class had before :func:`fill_class` ran."""


class WorkerMain(types.ModuleType):
    """The module that replaces a worker's own ``__main__``."""

    def __init__(self, original_main: types.ModuleType, spare: Mapping[str, bytes]) -> None:
        super().__init__("__main__")
        self.__spec__ = original_main.__spec__
        self.__file__ = getattr(original_main, "__file__", None)
        # Keeps the module alive: it would be cleared when its last reference is dropped.
        self.mrcore_own = original_main
        self.mrcore_names: set[str] = set()  # the names that the current job has added to this module
        self.mrcore_classes: set[type] = set()  # the classes that fill_class() has filled for the current job
        self.mrcore_is_kept = False  # whether the job's definitions are loaded
        self.mrcore_spare = dict(spare)  # pickled classes by name, loaded on first access

    def __getattr__(self, name: str) -> Any:
        if name not in self.mrcore_spare:
            raise AttributeError(f"module '__main__' has no attribute {name!r}")
        setattr(self, name, pickle.loads(self.mrcore_spare.pop(name)))
        return getattr(self, name)


def install_worker_main(lazy_classes: Mapping[str, bytes] | None = None) -> None:
    """Replaces this worker's ``__main__`` with a :class:`WorkerMain`; a second call does nothing.

    Args:
        lazy_classes: additional pickled classes by name, each of which is loaded on first access.
    """
    main = sys.modules["__main__"]
    if not isinstance(main, WorkerMain):
        sys.modules["__main__"] = WorkerMain(main, lazy_classes or {})


def freeze_main_definitions() -> None:
    """Freezes the classes and functions in a worker's ``__main__``, so that later pickles do not overwrite them."""
    if isinstance(main := sys.modules["__main__"], WorkerMain):
        main.mrcore_is_kept = True


def forget_main() -> None:
    """Removes the current job's classes and functions from a worker's ``__main__``."""
    if isinstance(main := sys.modules["__main__"], WorkerMain):
        for name in main.mrcore_names:
            vars(main).pop(name, None)
        main.mrcore_names.clear()
        main.mrcore_classes.clear()
        main.mrcore_is_kept = False


def lookup_qualified_name(module: str | None, name: str) -> Any:
    """Returns the object with a qualified name in an already imported module, or None if there is no such object."""
    value: Any = sys.modules.get(module or "")
    for part in name.split("."):
        try:
            value = getattr(value, part, None)
        except Exception:  # a property of a metaclass may raise anything
            return None
    return value


def is_of_main(value: Any) -> bool:
    """Returns whether a class or function belongs to ``__main__`` and can be found there by its qualified name."""
    return (
        getattr(value, "__module__", None) == "__main__"
        and lookup_qualified_name("__main__", value.__qualname__) is value
    )


def token_of(cls: type) -> str:
    """Returns the token that identifies a class pickled by value, in both the sending and the receiving processes."""
    token = _RECEIVED_CLASS_TOKENS.get(cls)
    if token is None:
        token = _DEFINED_CLASS_TOKENS.setdefault(cls, os.urandom(16).hex())
        _CLASSES[token] = cls
    return token


def define_class(token: str, create_class: Callable[..., type], arguments: tuple[Any, ...], qualname: str = "") -> type:
    """Returns the class with the unique id ``token``. Calls ``create_class(*arguments)`` if this process lacks it."""
    cls = _CLASSES.get(token)
    # Stream state written by 0.11.0 contains a copy of the class, but needs the running code's class.
    if not qualname and RUNNING.code is not None:
        cls = RUNNING.code.find_class(arguments[1]) or cls
    if cls is None:
        cls = create_class(*arguments)
        # Cloudpickle tracks classes too, and may return one that this process defined.
        if cls not in _DEFINED_CLASS_TOKENS:
            cls.__qualname__ = qualname or cls.__qualname__  # cloudpickle loses the qualified name
            _RECEIVED_CLASS_TOKENS[cls] = token
            _SKELETON_ATTRIBUTES.setdefault(cls, frozenset(vars(cls)))
            _CLASSES[token] = cls
    return cls


def fill_class(cls: type, state: tuple[str, Callable[[type, Any], None], Any, type]) -> None:
    """Sets the attributes of a class from :func:`define_class`, unless this process defined the class.

    Args:
        cls: the class.
        state: a tuple of the class's name in ``__main__`` (or ``""``), a function that sets the attributes, the
            attributes, and the outermost class that encloses its definition.
    """
    name, set_attributes, attributes, _ = state
    if cls not in _RECEIVED_CLASS_TOKENS:
        return
    if isinstance(main := sys.modules["__main__"], WorkerMain):
        if not main.mrcore_is_kept:
            main.mrcore_classes.add(cls)
            for stale_name in vars(cls).keys() - _SKELETON_ATTRIBUTES[cls]:  # added by an earlier job or its functions
                type.__delattr__(cls, stale_name)
        elif cls in main.mrcore_classes:
            return
    set_attributes(cls, attributes)
    _add_to_worker_main(name, cls)


def fill_function(function: Any, state: tuple[str, Callable[[Any, Any], None] | None, Any]) -> None:
    """Restores the attributes of an unpickled function. In a worker, also adds a script's function to ``__main__``."""
    name, set_attributes, attributes = state
    if set_attributes is not None:
        set_attributes(function, attributes)
    elif attributes:
        vars(function).update(attributes)
    _add_to_worker_main(name, function)


def define_sentinel(name: str) -> object:
    """Returns the ``sentinel(name)`` of ``__main__`` (Python 3.15), creating it if this worker does not have it yet."""
    marker = lookup_qualified_name("__main__", name)
    if marker is None:
        marker = vars(builtins)["sentinel"](name)
        marker.__module__ = "__main__"
        _add_to_worker_main(name, marker)
    return marker


def _add_to_worker_main(name: str, value: object) -> None:
    """Binds a name in a worker's ``__main__``, unless it is already bound to a frozen definition of the job."""
    main = sys.modules["__main__"]
    # A dotted name is an attribute of its enclosing class, which was pickled with it.
    if not isinstance(main, WorkerMain) or not name or "." in name:
        return
    # A copy loaded from stream state gets no name, because the next worker could not resolve that name.
    if RUNNING.code is not None:
        return
    if not (main.mrcore_is_kept and name in main.mrcore_names):
        setattr(main, name, value)
        main.mrcore_names.add(name)
