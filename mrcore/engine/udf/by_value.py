"""Pickles by value, with cloudpickle's pickler and with code of its own for what must be reliable.

This module is used when a pickle by name is not possible; importing it loads cloudpickle. What cloudpickle writes for
the following differs between its releases, is wrong, or is missing, so this module writes it:

- code objects: release 3.1.3 leaves out the file's name, so tracebacks show no source.
- functions defined inside those of JOB.py: their globals must be its module, which each worker has, and not a copy.
- enums: aliases of members, names for several bits, and what a member's ``__init__`` set.
- functions under ``functools.lru_cache`` and ``singledispatch``, and ``functools.cached_property``: each is made anew,
  with an empty cache.
- annotations, which are lazy from Python 3.14 on: cloudpickle fails at an undefined name, and drops those of classes.
- open files: they are refused, because cloudpickle would send their content.
"""

from __future__ import annotations

import builtins
import contextlib
import dataclasses
import enum
import functools
import io
import marshal
import pickle
import sys
import types
from typing import Any

import cloudpickle

from mrcore.engine.flag_pickles import intern_flag
from mrcore.engine.running_code import RUNNING, LocalDefinitions, local_definition, named_definition
from mrcore.engine.udf.annotations import LAZY_TYPES, annotations_of, lazy_type_parts
from mrcore.engine.udf.enum_parts import enum_parts
from mrcore.engine.udf.job_file import job_modules
from mrcore.engine.udf.user_main import (
    define_class,
    define_sentinel,
    fill_class,
    fill_function,
    found,
    is_of_main,
    token_of,
)

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from typing_extensions import Buffer

SPARE_CLASS_BYTES_MAX = 256 << 10
SPARE_BYTES_MAX = 1 << 20  # of all classes, which each worker gets in its first message

# Every function that singledispatch makes has this code.
_DISPATCH_CODE = getattr(functools.singledispatch(len), "__code__")  # noqa: B009
DEFINITION_TYPES = (type, types.FunctionType, functools._lru_cache_wrapper)
_SENTINELS = {name: getattr(dataclasses, name) for name in ("MISSING", "KW_ONLY")}
_LAZY_ANNOTATIONS = sys.version_info >= (3, 14)
# Python 3.15
_LAZY_IMPORT = getattr(types, "LazyImportType", None)
_SENTINEL = getattr(builtins, "sentinel", None)


def dump_by_value(value: object, sent: dict[str, Any] | None = None) -> bytes:
    """Returns the pickle of a value, with the code of what other processes cannot import. Raises what pickling raises.

    Args:
        value: anything.
        sent: the classes and functions of ``__main__`` that the value uses are added, by their qualified names.
    """
    out = io.BytesIO()
    ValuePickler(out, sent).dump(value)
    return out.getvalue()


def dump_with_names(value: object, sent: dict[str, Any]) -> bytes:
    """Returns the pickle of a value, with classes and functions of ``__main__`` by name, and adds these to ``sent``.

    Raises what pickling raises, also for a class or function that has no name.
    """
    out = io.BytesIO()
    _NamePickler(out, sent).dump(value)
    return out.getvalue()


def dump_state(value: object, code: LocalDefinitions) -> bytes:
    """Returns a pickle that refers to the definitions of the running code, and has all others by value."""
    out = io.BytesIO()
    _StatePickler(out, code).dump(value)
    return out.getvalue()


def dump_script_classes() -> dict[str, bytes]:
    """Returns a pickle of each small class of ``__main__``: a state may hold one that no function names any more."""
    pickles: dict[str, bytes] = {}
    for name, value in list(vars(sys.modules["__main__"]).items()):
        if isinstance(value, type) and sum(map(len, pickles.values())) < SPARE_BYTES_MAX:
            with contextlib.suppress(Exception):  # it runs the user's code, and most classes are never needed
                ValuePickler(out := LimitedFile(SPARE_CLASS_BYTES_MAX)).dump(value)
                pickles[name] = out.getvalue()
    return pickles


class LimitedFile(io.BytesIO):
    """Stops a pickler whose output grows too large."""

    def __init__(self, bytes_max: int) -> None:
        super().__init__()
        self.bytes_max = bytes_max

    def write(self, data: Buffer, /) -> int:
        """Appends bytes, or raises PicklingError."""
        if self.tell() + memoryview(data).nbytes > self.bytes_max:
            raise pickle.PicklingError(f"the pickle has more than {self.bytes_max:,} bytes")
        return super().write(data)


class _NamePickler(pickle.Pickler):
    def __init__(self, out: io.BytesIO, sent: dict[str, Any]) -> None:
        super().__init__(out, 5)
        self._sent = sent

    def reducer_override(self, value: Any) -> Any:
        if isinstance(value, DEFINITION_TYPES):
            if is_of_main(value):
                self._sent[value.__qualname__] = value
            elif not is_importable(value):
                raise pickle.PicklingError(f"it has no name: {value!r}")
        return NotImplemented


class ValuePickler(cloudpickle.Pickler):  # type: ignore[misc]  # it has no types
    """Pickles by value what other processes cannot import; ``sent`` is that of :func:`dump_by_value`."""

    def __init__(self, out: Any, sent: dict[str, Any] | None = None) -> None:
        super().__init__(out, 5)
        self._sent = {} if sent is None else sent
        self._jobs = job_modules()

    def reducer_override(self, value: Any) -> Any:
        kind = type(value)
        if kind is types.CodeType:
            return _code_parts(value)
        if kind is types.CellType:
            return _cell_parts(value)
        if isinstance(value, io.IOBase):
            return _file_parts(value)
        if kind is functools.cached_property:
            return _make_cached_property, (value.func, value.attrname)
        for name, sentinel in _SENTINELS.items():
            if value is sentinel:
                return name
        if kind is _SENTINEL and value.__module__ == "__main__":
            return define_sentinel, (value.__name__,)
        if kind in LAZY_TYPES and (parts := lazy_type_parts(value)):
            return parts
        if kind is _LAZY_IMPORT:
            return _itself, (value.resolve(),)
        if isinstance(value, DEFINITION_TYPES):
            return self._named_parts(value)
        if isinstance(value, enum.Enum) and not is_importable(kind):
            return _member_parts(value)
        return super().reducer_override(value)

    def _named_parts(self, value: Any) -> Any:
        """Returns how a class or function is pickled: by name if another process can import it, else by value."""
        if is_importable(value):
            return NotImplemented
        if isinstance(value, type):
            parts = enum_parts(value) if isinstance(value, enum.EnumType) else super().reducer_override(value)
        elif type(value) is not types.FunctionType:
            parts = _cached_parts(value)
        elif value.__code__ is _DISPATCH_CODE:
            parts = _dispatch_parts(value)
        elif jobs := [module.__name__ for module in self._jobs if vars(module) is value.__globals__]:
            parts = _function_parts(value, jobs[0])
        else:
            parts = super().reducer_override(_with_evaluated_annotations(value) if _LAZY_ANNOTATIONS else value)
        if not isinstance(parts, tuple) or len(parts) != 6:
            return parts  # one of Python's own types that have no name
        name = value.__qualname__ if is_of_main(value) else ""
        if name:
            self._sent[name] = value
        make, arguments, state, _, _, fill = parts
        if not isinstance(value, type):
            return make, arguments, (name, fill, state), None, None, fill_function
        if "__slots__" in vars(value) and not isinstance(value, enum.EnumType):
            make = _make_slotted
            arguments = _slotted(value)
        if _LAZY_ANNOTATIONS and (annotations := annotations_of(value)):
            state = (fill, state, annotations)
            fill = _fill_annotated_class
        owner = found("__main__", name.partition(".")[0]) if name else None
        definition = (token_of(value), make, arguments, value.__qualname__)
        return define_class, definition, (name, fill, state, owner), None, None, fill_class

    def function_parts(self, function: Any) -> Any:
        """Returns how a function is pickled with a copy of its globals, even if it can be imported."""
        if type(function) is not types.FunctionType:
            return _cached_parts(function)
        if function.__code__ is _DISPATCH_CODE:
            return _dispatch_parts(function)
        return self._dynamic_function_reduce(_with_evaluated_annotations(function) if _LAZY_ANNOTATIONS else function)


class _StatePickler(ValuePickler):
    def __init__(self, out: io.BytesIO, code: LocalDefinitions) -> None:
        super().__init__(out)
        self._code = code

    def _named_parts(self, value: Any) -> Any:
        name = (value.__module__, value.__qualname__)
        if is_importable(value) or is_of_main(value):
            return NotImplemented
        if RUNNING.copies and RUNNING.copies.get(name) is value:
            return named_definition, name
        # After an edit, a lambda's name may be that of quite another one.
        if value.__name__ == "<lambda>" or self._code.find(*name) is not value:
            return super()._named_parts(value)
        if value not in self._code.pickles:
            self._code.pickles[value] = dump_by_value(value)
        return local_definition, (*name, self._code.pickles[value])


def is_importable(value: Any) -> bool:
    """Whether other processes can import a class or function by its name, as this one can."""
    module = getattr(value, "__module__", None)
    if not isinstance(module, str) or module == "__main__" or module in cloudpickle.list_registry_pickle_by_value():
        return False
    return found(module, value.__qualname__) is value


# ---- code and functions ------------------------------------------------------------------------


def _code_parts(code: types.CodeType) -> Any:
    """Pickles all of a code object, in Python's own format, which only the same release of Python reads."""
    try:
        return marshal.loads, (marshal.dumps(code),)
    except ValueError:  # it has a constant that no compiler makes
        return NotImplemented


def _cell_parts(cell: types.CellType) -> Any:
    """Pickles a cell in two steps, because it may hold the function that it belongs to, and may belong to several."""
    try:
        return _make_cell, (), (cell.cell_contents,), None, None, _fill_cell  # a state of None would be ignored
    except ValueError:  # it is empty
        return _make_cell, ()


def _make_cell() -> types.CellType:
    return types.CellType()


def _fill_cell(cell: types.CellType, content: tuple[object]) -> None:
    (cell.cell_contents,) = content


def _function_parts(function: types.FunctionType, module: str) -> Any:
    made = function.__code__, module, function.__name__, function.__closure__
    return _make_function, made, function_state(function), None, None, fill_function_state


def function_state(function: types.FunctionType) -> tuple[dict[str, Any], dict[str, Any]]:
    """Returns what a function has besides its code, globals and closure."""
    names = ("__defaults__", "__kwdefaults__", "__qualname__", "__doc__", "__module__")
    return vars(function), {name: getattr(function, name) for name in names} | {
        "__annotations__": annotations_of(function)
    }


def _with_evaluated_annotations(function: types.FunctionType) -> types.FunctionType:
    """Returns a copy of a function whose ``__annotations__`` can be read without an error."""
    copy = types.FunctionType(function.__code__, function.__globals__, function.__name__, None, function.__closure__)
    fill_function_state(copy, function_state(function))
    return copy


def _fill_annotated_class(kind: type, state: tuple[Callable[[type, Any], None], Any, dict[str, Any]]) -> None:
    fill, inside, annotations = state
    fill(kind, inside)
    kind.__annotations__ = annotations


def _itself(value: object) -> object:
    return value


def _make_function(code: types.CodeType, module: str, name: str, cells: Any) -> types.FunctionType:
    namespace = vars(sys.modules[module])
    if RUNNING.copies:  # a lambda in a state must use the same classes as the code that replays
        namespace = namespace | {key[1]: copy for key, copy in RUNNING.copies.items() if key[0] == module}
    return types.FunctionType(code, namespace, name, None, cells)


def fill_function_state(function: types.FunctionType, state: tuple[dict[str, Any], dict[str, Any]]) -> None:
    """Sets what :func:`function_state` has returned."""
    vars(function).update(state[0])
    for name, value in state[1].items():
        setattr(function, name, value)


def _cached_parts(wrapper: Any) -> Any:
    parameters = wrapper.cache_parameters()
    made = wrapper.__wrapped__, parameters["maxsize"], parameters["typed"]
    return _make_cached, made, _attributes(wrapper), None, None, None


def _make_cached(function: Callable[..., Any], maxsize: int | None, typed: bool) -> Any:
    return functools.lru_cache(maxsize, typed)(function)


def _make_cached_property(function: Callable[[Any], Any], name: str | None) -> Any:
    made = functools.cached_property(function)
    made.attrname = name
    return made


def _dispatch_parts(function: Any) -> Any:
    kinds = dict(function.registry)
    return _make_dispatch, (kinds.pop(object),), kinds, None, None, _fill_dispatch


def _make_dispatch(function: Callable[..., Any]) -> Any:
    return functools.singledispatch(function)


def _fill_dispatch(function: Any, kinds: dict[type, Callable[..., Any]]) -> None:
    for kind, implementation in kinds.items():
        function.register(kind, implementation)


def _attributes(wrapper: Any) -> dict[str, Any]:
    made_anew = ("__annotate__", "__wrapped__", "cache_parameters")
    return {name: value for name, value in vars(wrapper).items() if name not in made_anew}


def class_parts(kind: type) -> Any:
    """Returns how a class is pickled so that each load makes a new one, even if it can be imported."""
    made_anew = ("__annotate_func__", "__classdictcell__", "_abc_impl")
    attributes = {
        name: value
        for name, value in vars(kind).items()
        if name not in made_anew and not isinstance(value, types.MemberDescriptorType | types.GetSetDescriptorType)
    }
    attributes["__qualname__"] = kind.__qualname__
    return _make_slotted, _slotted(kind), attributes, None, None, _set_attributes


def _set_attributes(kind: type, attributes: dict[str, Any]) -> None:
    for name, value in attributes.items():
        type.__setattr__(kind, name, value)


def _slotted(kind: type) -> tuple[Any, ...]:
    """Returns the arguments of :func:`_make_slotted`; cloudpickle would give the class a ``__dict__`` and no slots."""
    names = ("__module__", "__orig_bases__", "__qualname__", "__slots__")
    return type(kind), kind.__name__, kind.__bases__, {name: vars(kind)[name] for name in names if name in vars(kind)}


def _make_slotted(metaclass: Any, name: str, bases: tuple[Any, ...], inside: dict[str, Any]) -> type:
    return types.new_class(name, bases, {"metaclass": metaclass}, lambda namespace: namespace.update(inside))


def _member_parts(member: enum.Enum) -> Any:
    name = member._name_
    if name is not None and type(member).__members__.get(name) is member:
        return getattr, (type(member), name)
    if isinstance(member, enum.Flag):
        intern_flag(member)  # so that it is this object when it comes back
    return type(member), (member._value_,)


# ---- files ---------------------------------------------------------------------------------------


def _file_parts(file: io.IOBase) -> Any:
    """Pickles in-memory files, and the three standard streams by name; refuses files that the system has open."""
    for name in ("stdin", "stdout", "stderr"):
        if file is getattr(sys, name) or file is getattr(sys, f"__{name}__"):
            return getattr, (sys, name)
    if isinstance(file, io.StringIO | io.BytesIO):
        return NotImplemented
    raise pickle.PicklingError("an open file cannot be sent to a worker")


_fill_function = fill_function_state
"""The name under which stored pickles of earlier releases have this function."""
