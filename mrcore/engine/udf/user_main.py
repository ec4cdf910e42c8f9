"""Stands in for the program's ``__main__`` in a worker, and has the program's classes and functions under their names.

A worker never runs the program's file. The classes and functions of ``__main__`` that a job's functions and items use
travel by value as the job's definitions (:mod:`mrcore.engine.udf.definitions`), and the worker's ``__main__`` gets them
as they load. So pickled values can refer to their classes by name, in each worker and in the program itself. In the
program the name means its own class: values that come back are of that class, a member of an enum is the same member,
and loading does not change the class.
"""

from __future__ import annotations

import builtins
import pickle
import secrets
import sys
import types
from typing import Any
from weakref import WeakKeyDictionary, WeakValueDictionary

from mrcore.engine.running_code import RUNNING

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

_OWN: WeakKeyDictionary[type, str] = WeakKeyDictionary()
"""Tokens of classes that this process defined and sent by value. A class that is defined anew gets a new token."""
_MADE: WeakKeyDictionary[type, str] = WeakKeyDictionary()
"""Tokens of classes that this process received by value."""
_CLASSES: WeakValueDictionary[str, type] = WeakValueDictionary()
"""The classes of both tables, by their tokens."""
_BARE: WeakKeyDictionary[type, frozenset[str]] = WeakKeyDictionary()
"""The names of the attributes that each received class had before it was filled."""


class WorkerMain(types.ModuleType):
    """The module that replaces a worker's own ``__main__``."""

    def __init__(self, own: types.ModuleType, spare: Mapping[str, bytes]) -> None:
        super().__init__("__main__")
        self.__spec__ = own.__spec__
        self.__file__ = getattr(own, "__file__", None)
        self.mrcore_own = own  # kept, because a module is cleared with the last reference to it
        self.mrcore_names: set[str] = set()  # of what the job has put here
        self.mrcore_classes: set[type] = set()  # that were filled for the job
        self.mrcore_is_kept = False  # whether the job's definitions are loaded
        self.mrcore_spare = dict(spare)  # see stand_in()

    def __getattr__(self, name: str) -> Any:
        if name not in self.mrcore_spare:
            raise AttributeError(f"module '__main__' has no attribute {name!r}")
        setattr(self, name, pickle.loads(self.mrcore_spare.pop(name)))
        return getattr(self, name)


def stand_in(spare: Mapping[str, bytes] | None = None) -> None:
    """Replaces this worker's ``__main__`` with a :class:`WorkerMain`; a second call does nothing.

    Args:
        spare: pickles of further classes by their names, which are loaded if they are asked for.
    """
    own = sys.modules["__main__"]
    if not isinstance(own, WorkerMain):
        sys.modules["__main__"] = WorkerMain(own, spare or {})


def keep_main() -> None:
    """Keeps the classes and functions that a worker has now, although values bring further copies of them."""
    if isinstance(main := sys.modules["__main__"], WorkerMain):
        main.mrcore_is_kept = True


def forget_main() -> None:
    """Removes from a worker's ``__main__`` what a job has put there."""
    if isinstance(main := sys.modules["__main__"], WorkerMain):
        for name in main.mrcore_names:
            vars(main).pop(name, None)
        main.mrcore_names.clear()
        main.mrcore_classes.clear()
        main.mrcore_is_kept = False


def found(module: str | None, name: str) -> Any:
    """Returns what a loaded module has under a qualified name, or None."""
    at: Any = sys.modules.get(module or "")
    for part in name.split("."):
        try:
            at = getattr(at, part, None)
        except Exception:  # a property of a metaclass may raise anything
            return None
    return at


def is_of_main(value: Any) -> bool:
    """Whether ``__main__`` has this class or function under its own name."""
    return getattr(value, "__module__", None) == "__main__" and found("__main__", value.__qualname__) is value


def token_of(kind: type) -> str:
    """Returns the token that identifies a class sent by value, in this process and in those that receive it."""
    token = _MADE.get(kind)
    if token is None:
        token = _OWN.setdefault(kind, secrets.token_hex(16))
        _CLASSES[token] = kind
    return token


def define_class(token: str, make: Callable[..., type], arguments: tuple[Any, ...], qualname: str = "") -> type:
    """Returns the class of a token, and makes it if this process does not have it yet."""
    known = _CLASSES.get(token)
    if not qualname and RUNNING.code is not None:  # a state of 0.11.0 has a copy where it means the program's class
        known = RUNNING.code.find_class(arguments[1]) or known
    if known is None:
        known = make(*arguments)
        if known not in _OWN:  # cloudpickle, which has tokens of its own, may return one of these
            known.__qualname__ = qualname or known.__qualname__  # which cloudpickle loses
            _MADE[known] = token
            _BARE.setdefault(known, frozenset(vars(known)))
            _CLASSES[token] = known
    return known


def fill_class(kind: type, state: tuple[str, Callable[[type, Any], None], Any, type]) -> None:
    """Sets the attributes of a class from :func:`define_class`, unless this process defined the class.

    Args:
        kind: the class.
        state: its name in ``__main__``, or an empty one; a function that sets the attributes; the attributes; the
            outermost class in which it is defined.
    """
    name, fill, inside, _ = state
    if kind not in _MADE:
        return
    if isinstance(main := sys.modules["__main__"], WorkerMain):
        if not main.mrcore_is_kept:
            main.mrcore_classes.add(kind)
            for added in vars(kind).keys() - _BARE[kind]:  # by an earlier job, or by its functions
                type.__delattr__(kind, added)
        elif kind in main.mrcore_classes:
            return
    fill(kind, inside)
    _put(name, kind)


def fill_function(function: Any, state: tuple[str, Callable[[Any, Any], None] | None, Any]) -> None:
    """Sets what a function has in addition to its code; a worker also adds a function of ``__main__`` to its own."""
    name, fill, inside = state
    if fill is not None:
        fill(function, inside)
    elif inside:
        vars(function).update(inside)
    _put(name, function)


def define_sentinel(name: str) -> object:
    """Returns the ``sentinel(name)`` of ``__main__`` (Python 3.15), and makes it in a worker that has none yet."""
    known = found("__main__", name)
    if known is None:
        known = vars(builtins)["sentinel"](name)
        known.__module__ = "__main__"
        _put(name, known)
    return known


def _put(name: str, value: object) -> None:
    main = sys.modules["__main__"]
    if not isinstance(main, WorkerMain) or not name or "." in name:  # with a dot, its class has it, which came with it
        return
    if RUNNING.code is not None:  # a copy in a state gets no name, because the next worker would not find it by that
        return
    if not (main.mrcore_is_kept and name in main.mrcore_names):
        setattr(main, name, value)
        main.mrcore_names.add(name)
