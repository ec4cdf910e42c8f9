"""Fingerprints of users' functions: equal as long as the functions do the same, in whatever process.

The hash of a pickle would not serve, because a pickle holds sets in the order of the process's hash seed, line numbers,
file names, and names that were drawn at random. Instead a walk (:mod:`mrcore.engine.udf.canonical`) hashes everything
that the functions reach:

- functions: bytecode, constants, names, defaults, closure, attributes, and the globals that the code, or code nested in
  it, names. If the code names a module of the user's, the hash covers what it may take from the module, because the
  names of attributes are in the code as well. It does not cover file names, line numbers and annotations.
- classes: name, bases, and attributes sorted by name; annotations too, because dataclasses depend on them. Of an enum
  also the values and attributes of its members.
- members of an installed library: module, name and version (:mod:`mrcore.engine.udf.installed`).
- other objects: what a pickle would hold of them. Objects that cannot be pickled, such as a ``struct.Struct``, count by
  their type, and by the bytes of all files with modules of the user's. Locks count by their type alone.

The hash does not cover modules of the user's that are first imported when a function runs, nor what is reached by names
that are made up at run time. If a program puts the members of a set into a list or a dict, the hash depends on their
order there, as the program's results may.
"""

from __future__ import annotations

import abc
import copyreg
import dis
import enum
import functools
import inspect
import itertools
import os
import sys
import threading
import types
import typing
import weakref
from typing import Any

from xxhash import xxh3_128_hexdigest

from mrcore.base.tuples import NamedTuple
from mrcore.engine.flag_pickles import repair_flag_pickles
from mrcore.engine.udf.annotations import annotations_of
from mrcore.engine.udf.canonical import CanonicalHasher, SetTooLargeError, address_of
from mrcore.engine.udf.enum_parts import unpickled_member_state
from mrcore.engine.udf.installed import LibraryModules
from mrcore.engine.udf.interpreter_settings import DecimalSettings, decimal_settings
from mrcore.engine.udf.module_files import checks_of_modules
from mrcore.errors import InputError
from mrcore.storage.inputs.source_file import read_source

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping

    from mrcore.engine.operators.program import Program

OBJECTS_MAX = 20_000_000  # objects that are examined at most, because the pickle of one may have ever new ones

_MODULE_NAMES = {  # where a module is and what it is called
    "__builtins__", "__cached__", "__doc__", "__file__", "__loader__", "__name__", "__package__", "__path__",
    "__spec__",
}  # fmt: skip
_CLASS_NAMES = {  # line numbers, names of modules, and what classes keep of earlier calls
    "__annotate__", "__annotate_func__", "__annotations__", "__annotations_cache__", "__classdictcell__", "__dict__",
    "__doc__", "__firstlineno__", "__module__", "__msgspec_cache__", "__slotnames__", "__static_attributes__",
    "__weakref__", "_hashable_values_", "_unhashable_values_", "_unhashable_values_map_", "_value2member_map_",
}  # fmt: skip
_CACHES = {"cache_token", "dispatch_cache"}  # the variables in which functools.singledispatch keeps earlier calls
_BY_ADDRESS = ("_weakrefset", "weakref")  # modules of containers whose order and content depend on the process


def fingerprint(program: Program) -> str:
    """Returns the XXH3-128 of all that makes up the functions of a stage, as 32 hexadecimal digits.

    The decimal context counts. ``verify`` does not, because it does not change the output. An ordinary job takes a few
    milliseconds; arrays and long byte strings that the functions hold are hashed at the speed of memory.
    """
    # The further parts count only where they apply, so that the fingerprints of earlier releases stay valid.
    further: list[object] = []
    if (decimal := decimal_settings()) != DecimalSettings():
        further.append(tuple(decimal))
    if _may_return_pair(program):
        further.append("a returned pair is one element")  # mrcore 0.10.0 made two of it
    program = program._replace(verify=False)
    return fingerprint_of((program, *further) if further else program)


def _may_return_pair(program: Program) -> bool:
    """Whether a function whose elements need not be pairs returns them, instead of yielding them."""
    functions = [getattr(program.shuffle, "reduce", None), program.teardown, program.batches]
    return any(callable(function) and _returns_value(function) for function in functions)


def _returns_value(function: object) -> bool:
    code = getattr(function, "__code__", None)
    return code is None or not code.co_flags & inspect.CO_GENERATOR


def fingerprint_of(value: object, *, counts_files: bool = True) -> str:
    """Returns the XXH3-128 of a value, as 32 hexadecimal digits. Raises nothing but MemoryError."""
    found, walk = _walk(value)
    if walk.opaque and counts_files:  # a part of it cannot be compared, so the users' files count instead
        checks = sorted(checks_of_modules().values())
        found = xxh3_128_hexdigest("".join([found, *checks, _check_of_main()]).encode())
    return found


def opaque_type(program: Program) -> str:
    """Returns the type of an object for which the bytes of files count, or an empty text if all can be compared."""
    return _walk(program._replace(verify=False))[1].opaque


def definitions_in(value: object) -> list[Any]:
    """Returns the user's classes and functions that a value reaches, even if it cannot be pickled."""
    # The __main__ of a worker has a file of mrcore, but the definitions of the user's script.
    return list(_walk(value, ("__main__",))[1].definitions.values())


def _walk(value: object, own_modules: tuple[str, ...] = ()) -> tuple[str, _ObjectWalk]:
    """Returns the hash of a value, and the finished walk."""
    repair_flag_pickles()  # the hash must not depend on whether anything was pickled before
    walk = _ObjectWalk(own_modules)
    try:
        return walk.walk(value), walk
    except SetTooLargeError:
        walk = _ObjectWalk(own_modules, members_by_type=True)
        return walk.walk(value), walk


def _check_of_main() -> str:
    """Returns the checksum of the program's own file; empty if it has none, as in an interactive session."""
    path = getattr(sys.modules["__main__"], "__file__", None)
    try:
        return xxh3_128_hexdigest(read_source(os.fsencode(path))) if isinstance(path, str) else ""
    except InputError:
        return ""


class _ModuleUse(NamedTuple):
    """A module of the user's, and the names that some code may take from it."""

    module: types.ModuleType
    names: tuple[str, ...]


class _ObjectWalk(CanonicalHasher):
    def __init__(self, own_modules: tuple[str, ...] = (), *, members_by_type: bool = False) -> None:
        super().__init__(members_by_type=members_by_type)
        self._installed = LibraryModules(own_modules)
        self.opaque = ""  # the type of an object that cannot be compared
        self.definitions: dict[int, object] = {}  # the user's classes and functions, by their addresses

    def other(self, value: Any) -> None:
        kind = type(value)
        if issubclass(kind, type):
            self._class(value)
        elif issubclass(kind, types.ModuleType):
            name = vars(value).get("__name__")
            self.head("module", str(name), self._installed.version(name) or "")
        elif kind is getattr(sys.modules.get("numpy"), "ndarray", None):
            self._array(value)
        elif issubclass(kind, property | staticmethod | classmethod):
            self._descriptor(value)
        elif sys.version_info >= (3, 14) and kind is typing.ForwardRef:  # it may hold all globals of its module
            self.head("forward reference", value.__forward_arg__)
        elif not self.is_met(value):
            self._object(value)

    def _is_library(self, value: Any) -> bool:
        """Whether a value belongs to a library, or was written before; if so, writes it by its name."""
        if self.is_written(value):
            return True
        place = self._installed.place(value)
        if place is not None:
            self.keep_head(value, "library", *place)
        else:
            self.definitions[address_of(value)] = value
        return place is not None

    # ---- functions -----------------------------------------------------------------------------

    def _function(self, function: types.FunctionType) -> None:
        if self._is_library(function) or self.is_apart(function) or self.is_met(function):
            return
        code = function.__code__
        known = function.__globals__
        names = _names(code)
        is_dispatch = known.get("__name__") == "functools"
        cells = {
            name: cell
            for name, cell in zip(code.co_freevars, function.__closure__ or (), strict=True)
            if not (is_dispatch and name in _CACHES)
        }
        found = {name: known[name] for name in names if name in known and name not in _MODULE_NAMES}
        found |= {name: sys.modules[name] for name in names if name not in known and self._is_own_module(name)}
        attributes = _by_name(vars(function))
        self.head("function", function.__qualname__, len(cells), len(found), len(attributes))
        self.push(
            [
                code,
                function.__defaults__,
                function.__kwdefaults__,
                *(self._used(_content(cell), names) for cell in cells.values()),
                *_flattened({name: self._used(value, names) for name, value in found.items()}),
                *_flattened(attributes),
            ]
        )

    def _is_own_module(self, name: str) -> bool:
        """Whether this is the name of a user's module that was imported before, which the code may import by itself."""
        return name in sys.modules and self._installed.version(name) is None

    def _used(self, value: Any, names: tuple[str, ...]) -> Any:
        if type(value) is getattr(types, "LazyImportType", None):  # Python 3.15
            value = _imported(value)
        is_own = type(value) is types.ModuleType and self._installed.version(vars(value).get("__name__")) is None
        return _ModuleUse(value, names) if is_own else value

    def _module_use(self, use: _ModuleUse) -> None:
        known = vars(use.module)
        if self.is_met(use, (known.get("__name__"), use.names)):
            return
        found = {name: self._used(known[name], use.names) for name in use.names if name in known}
        found = {name: value for name, value in found.items() if name not in _MODULE_NAMES}
        self.head("module of the user's", len(found))
        self.push(_flattened(found))

    def _code(self, code: types.CodeType) -> None:
        if self.is_written(code):
            return
        steps, constants = _without_lines(code)
        self.begin(code)
        self.head(
            "code",
            code.co_name,
            code.co_argcount,
            code.co_posonlyargcount,
            code.co_kwonlyargcount,
            code.co_flags,
            steps,
            code.co_exceptiontable,
            code.co_names,
            code.co_varnames,
            code.co_freevars,
            code.co_cellvars,
        )
        self.push([constants])

    def _method(self, method: types.MethodType) -> None:
        self.head("method")
        self.push([method.__func__, method.__self__])

    def _descriptor(self, descriptor: Any) -> None:
        self.head(type(descriptor).__name__)
        names = ("fget", "fset", "fdel") if isinstance(descriptor, property) else ("__func__",)
        self.push([getattr(descriptor, name) for name in names])

    def _cell(self, cell: types.CellType) -> None:
        if not self.is_met(cell):
            self.head("cell")
            self.push([_content(cell)])

    def _cached(self, wrapper: Any) -> None:
        if not self.is_met(wrapper):
            parts = {name: getattr(wrapper, name, None) for name in ("__wrapped__", "cache_parameters")}
            self.head("cached")
            self.push([parts["__wrapped__"], parts["cache_parameters"] and sorted(parts["cache_parameters"]().items())])

    # ---- classes and objects ---------------------------------------------------------------------

    def _class(self, kind: Any) -> None:
        if self._is_library(kind) or self.is_apart(kind) or self.is_met(kind):
            return
        inside = {name: value for name, value in vars(kind).items() if name not in _CLASS_NAMES}
        if annotations := annotations_of(kind):
            inside["__annotations__"] = annotations
        if isinstance(kind, enum.EnumType) and (member_state := unpickled_member_state(kind)):
            inside["state of members"] = member_state  # only if there is any, so that stored fingerprints stay valid
        inside = _by_name(inside)
        self.head("class", kind.__qualname__, len(inside))
        self.push([type(kind), kind.__bases__, *_flattened(inside)])

    def _object(self, value: Any) -> None:
        """Writes what a pickle would hold; if there can be no pickle, the type and the attributes."""
        kind = type(value)
        is_open = self.met < OBJECTS_MAX and kind.__module__ not in _BY_ADDRESS
        made = _reduced(value) if is_open else None
        if isinstance(made, str):
            module = str(getattr(value, "__module__", ""))
            self.head("named", module, made)
            self.push([kind])
            # A library's class brings its version, unless the library has it under no name. A class from elsewhere,
            # such as that of Cython's functions, stays without it, because states of streams hold such fingerprints.
            is_of_same_library = module.partition(".")[0] == str(kind.__module__).partition(".")[0]
            if is_of_same_library and not self._installed.place(kind) and (version := self._installed.version(module)):
                self.push([version])
        elif made is None:
            attributes = _attributes(value) if is_open else {}
            if kind not in _PLAIN and kind.__module__ not in _BY_ADDRESS:
                self.opaque = self.opaque or kind.__qualname__
            self.head("object", len(attributes))
            self.push([kind, *_flattened(attributes)])
        else:
            function, arguments, state, items, pairs, setter = made
            if issubclass(kind, set | frozenset):  # a pickle has its members in the order of the hash seed
                arguments = (frozenset(value),)
                function = kind
            self.head("made", len(arguments), len(items), len(pairs))
            self.push([function, *arguments, _State(state), *items, *pairs, setter])

    def _state(self, state: _State) -> None:
        """Writes attributes sorted by name, not in the order in which they were set. With slots there are two dicts."""
        parts = state.value if isinstance(state.value, tuple) and len(state.value) == 2 else (state.value,)
        if all(_is_attributes(part) for part in parts):
            self.head("attributes", *(len(part or ()) for part in parts))
            self.push([one for part in parts for one in _flattened(_by_name(part or {}))])
        else:
            self.head("state")
            self.push([state.value])

    def _mapping(self, mapping: Any) -> None:
        if not self.is_met(mapping):
            self.head("mapping")
            self.push([dict(mapping)])

    def _view(self, view: Any) -> None:
        if not self.is_met(view):
            self.head(type(view).__name__)
            self.push([list(view)])

    def _bytes(self, value: bytearray | memoryview) -> None:
        if not self.is_met(value):
            data = bytes(value) if isinstance(value, memoryview) else value
            self.head(type(value).__name__, len(data))
            self.raw(data)

    def _array(self, array: Any) -> None:
        if self.is_met(array):
            return
        dtype = array.dtype
        if dtype.hasobject:
            self.head("objects", array.shape)
            self.push([dtype.str, array.ravel().tolist()])
        elif dtype.names:  # field by field, because the bytes between fields are undefined
            self.head("fields", array.shape, dtype.names)
            self.push([array[name] for name in dtype.names])
        else:
            import numpy

            self.head("array", dtype.str, array.shape)
            if array.nbytes:
                self.raw(numpy.ascontiguousarray(array).reshape(-1).view(numpy.uint8))


_PLAIN = (
    type(threading.Lock()),
    type(threading.RLock()),
    weakref.ref,
    types.MemberDescriptorType,
    types.GetSetDescriptorType,
    type(vars(abc.ABC)["_abc_impl"]),
)
"""Types that cannot be pickled, and whose objects hold no values: locks, weak references, parts of classes."""


class _State(NamedTuple):
    """The state that a pickle holds in addition to the arguments."""

    value: Any


_ObjectWalk.handlers = {
    **CanonicalHasher.handlers,
    types.FunctionType: _ObjectWalk._function,
    types.CodeType: _ObjectWalk._code,
    types.MethodType: _ObjectWalk._method,
    types.CellType: _ObjectWalk._cell,
    _ModuleUse: _ObjectWalk._module_use,
    functools._lru_cache_wrapper: _ObjectWalk._cached,
    type: _ObjectWalk._class,
    _State: _ObjectWalk._state,
    types.MappingProxyType: _ObjectWalk._mapping,
    type({}.keys()): _ObjectWalk._view,
    type({}.values()): _ObjectWalk._view,
    type({}.items()): _ObjectWalk._view,
    bytearray: _ObjectWalk._bytes,
    memoryview: _ObjectWalk._bytes,
}


def _flattened(parts: dict[str, Any]) -> list[Any]:
    return [one for pair in parts.items() for one in pair]


def _by_name(parts: Mapping[str, Any]) -> dict[str, Any]:
    return {name: parts[name] for name in sorted(name for name in parts if type(name) is str)}


def _imported(lazy: Any) -> Any:
    """Returns what a ``lazy import`` stands for, so that it does not matter whether the program has used it yet."""
    try:
        return lazy.resolve()
    except Exception:  # the import is the user's code; pickling reports it
        return None


def _content(cell: types.CellType) -> Any:
    try:
        return cell.cell_contents
    except ValueError:
        return _Empty


class _Empty:
    """Stands for the content of a cell that is not filled yet."""


def _names(code: types.CodeType) -> tuple[str, ...]:
    """Returns the names of globals, attributes and modules in some code and in the code nested in it, sorted."""
    all_names = set(code.co_names)
    left = [code]
    while left:
        inner = [constant for constant in left.pop().co_consts if isinstance(constant, types.CodeType)]
        all_names.update(*(one.co_names for one in inner))
        left += inner
    return tuple(sorted(all_names))


def _without_lines(code: types.CodeType) -> tuple[bytes, tuple[Any, ...]]:
    """Returns bytecode and constants, without what may differ for equal classes.

    Since Python 3.13 the body of a class sets its line number, and a tuple in the order of a set.
    """
    if "__firstlineno__" not in code.co_names:
        return code.co_code, code.co_consts
    steps = [one for one in dis.get_instructions(code) if one.opname != "EXTENDED_ARG"]
    varying = [
        one
        for one, then in itertools.pairwise(steps)
        if then.opname == "STORE_NAME" and then.argval in ("__firstlineno__", "__static_attributes__")
    ]
    if "LOAD_SMALL_INT" not in dis.opmap:  # Python 3.13
        blanked = {one.arg for one in varying}
        return code.co_code, tuple(None if at in blanked else one for at, one in enumerate(code.co_consts))
    # Only a line number above 255 is a constant, and it moves all others. So they count in the order of their use.
    steps = [one for one in steps if one not in varying]
    text = repr([(one.opname, None if one.opcode in dis.hasconst else one.arg) for one in steps])
    return text.encode(), tuple(one.argval for one in steps if one.opcode in dis.hasconst)


def _reduced(value: Any) -> Any:
    """Returns how a value is pickled: a name or a tuple; None if it cannot be pickled.

    The tuple has function, arguments, state, items, keys and values, and setter.
    """
    kind: Any = type(value)
    try:
        reducer = copyreg.dispatch_table.get(kind)
        made: Any = reducer(value) if reducer is not None else kind.__reduce_ex__(value, 4)
        if isinstance(made, str):
            return made
        parts: tuple[Any, ...] = (*made, None, None, None, None)
        function, arguments, state, items, pairs, setter = parts[:6]
        flattened = [one for key, part in pairs or () for one in (key, part)]
        return function, tuple(arguments), state, list(items or ()), flattened, setter
    except Exception:  # an error in the user's own methods, or it cannot be pickled, which is reported elsewhere
        return None


def _attributes(value: Any) -> dict[str, Any]:
    """Returns the attributes, sorted by name, of an object that cannot be pickled."""
    try:
        found = object.__getattribute__(value, "__dict__")  # a proxy would return another object's
    except Exception:  # it has none, or a property of the user's in its place
        return {}
    return _by_name(found) if _is_attributes(found) else {}


def _is_attributes(state: Any) -> bool:
    return state is None or (type(state) is dict and all(type(name) is str for name in state))
