"""Undoes the side effects of a trial call of a user function, such as a model that it loads on first use.

``map_batches`` calls its function with an empty batch in the user's own process. Anything that this call left in
globals, attributes or closures would be pickled for the workers, and would become part of the job's fingerprint.

The restored state is everything that the function can reach through user modules, classes, objects and functions, and
through standard containers and arrays. Library objects are not traversed, because their internals may have to stay
consistent with threads and native code. :mod:`mrcore.engine.python.task_globals` restores the same state after a task.

The call runs neither in a fork, which could deadlock on a library's threads, nor in a worker, which would have to be
started first.
"""

from __future__ import annotations

import array
import collections
import contextlib
import functools
import gc
import operator
import types
from typing import Any

from mrcore.engine.context import Context, RecordInput
from mrcore.engine.udf.canonical import address_of
from mrcore.engine.udf.function_parts import cell_content
from mrcore.engine.udf.installed import LibraryModules

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

_ATOMS = frozenset({int, float, complex, str, bytes, bool, type(None)})
# These library objects keep all their state in their attributes.
_PLAIN_OBJECTS = (types.SimpleNamespace, collections.ChainMap, collections.UserDict, collections.UserList)
_PLAIN_PACKAGES = ("argparse", "sortedcontainers")
_MISSING = object()
_MEMBERS_MAX = 1000  # a larger container is assumed to be data: it is restored, but its members are not traversed
_ARRAY_BYTES_MAX = 64 << 20  # a larger array is assumed to be model weights, and is not copied


@contextlib.contextmanager
def state_restored(function: object) -> Iterator[None]:
    """Restores, after the body, the state that a function can reach. Cost: a shallow copy of each container in it.

    Meanwhile ``mr.context()`` returns a context whose counts are dropped.
    """
    snapshot = Snapshot(function)
    ctx = Context(0, "map", lambda kind, text: None)
    # A path that is a str, so that derived values have the same type as in a task.
    ctx.input = RecordInput(lambda: 0, "")
    try:
        with ctx.as_current():
            yield
    finally:
        snapshot.restore()


class Snapshot:
    """A restorable snapshot of the mutable state that is reachable from a function.

    It traverses the object graph, and saves for each mutable value a call that restores its shallow content.

    Args:
        members_max: the size of the largest container whose members are traversed.
        only_mentioned: whether to restore only the globals that the code names, since other threads may set the rest.

    Attributes:
        names: all global and attribute names that the visited code uses.
    """

    def __init__(self, root: object, members_max: int = _MEMBERS_MAX, *, only_mentioned: bool = False) -> None:
        self._members_max = members_max
        self._libraries = LibraryModules()
        self._restorers: list[functools.partial[None]] = []
        self._visited: dict[int, object] = {}  # keeps the values alive, so that their addresses are not reused
        self._pending: list[object] = [root]
        self.names: set[str] = set()
        self._namespaces: dict[int, dict[str, Any]] = {}  # module globals, of which only ``names`` are followed
        # Iterate to a fixed point: newly visited code may name further globals.
        while self._pending:
            while self._pending:
                value = self._pending.pop()
                if address_of(value) not in self._visited:
                    self._visited[address_of(value)] = value
                    self._visit(value)
            for namespace in self._namespaces.values():
                self._follow([value for name, value in namespace.items() if name in self.names])
        names = self.names if only_mentioned and "globals" not in self.names else None
        for namespace in self._namespaces.values():
            before = {name: value for name, value in namespace.items() if names is None or name in names}
            self._add_restorer(_restore_globals, namespace, names, before)

    def restore(self) -> None:
        """Restores every saved value to its content at the time of the snapshot."""
        for restorer in self._restorers:
            restorer()

    def contents(self) -> dict[tuple[int, str], list[object]]:
        """Returns the saved contents by ``(address, name)``.

        Each global, class attribute and slot has its own entry. Other values have an empty name.
        """
        contents: dict[tuple[int, str], list[object]] = {}
        for restorer in self._restorers:
            holder = restorer.args[0]
            content = restorer.args[-1]
            if restorer.func in (_restore_globals, _restore_class):
                contents |= {(address_of(holder), name): [value] for name, value in content.items()}
            elif restorer.func is _restore_slot:
                contents[address_of(holder), restorer.args[1].__name__] = [content]
            elif restorer.func is not _restore_cache:
                contents[address_of(holder), ""] = content if type(content) is list else [content]
        return contents

    def _follow(self, values: Iterable[object]) -> None:
        """Queues the values for a visit, except for scalars and those already visited."""
        self._pending += [
            value for value in values if type(value) not in _ATOMS and address_of(value) not in self._visited
        ]

    def _add_restorer(self, restorer: Callable[..., None], *arguments: object) -> None:
        """Saves a call that restores one value. The value must be the first argument, and its content the last."""
        self._restorers.append(functools.partial(restorer, *arguments))

    def _is_users(self, module_name: object) -> bool:
        """Whether a module is user code rather than an installed library."""
        # In a worker, __main__ points to a file of mrcore, and so would count as a library.
        return module_name == "__main__" or self._libraries.version(module_name) is None

    def _visit(self, value: Any) -> None:
        """Saves a value's content if it is mutable, and queues the values that it refers to."""
        kind = type(value)  # not isinstance(), which a proxy can fool
        if kind is types.FunctionType:
            self._visit_function(value)
        elif kind is types.CodeType:
            self.names.update(value.co_names)
            self._follow(value.co_consts)
        elif kind is types.CellType:
            content = cell_content(value, _MISSING)
            self._add_restorer(_restore_cell, value, content)
            self._follow([content])
        elif kind is types.MethodType:
            self._follow([value.__func__, value.__self__])
        elif kind is types.BuiltinMethodType:  # such as counts.update
            self._follow([value.__self__])
        elif kind is functools.partial:
            self._follow([value.func, value.args, value.keywords])
        elif kind is functools._lru_cache_wrapper:
            self._visit_cached(value)
        elif kind in (staticmethod, classmethod):
            self._follow([value.__func__])
        elif kind in (functools.cached_property, functools.singledispatchmethod):
            self._follow([value.func])
        elif kind is property:
            self._follow([value.fget, value.fset])
        elif issubclass(kind, types.ModuleType):
            self._visit_globals(vars(value))
        elif issubclass(kind, type):
            self._visit_class(value)
        elif kind in (bytearray, array.array) or (kind.__module__, kind.__name__) == ("numpy", "ndarray"):
            self._visit_array(value)
        else:
            self._visit_container(value)
            is_plain = kind in _PLAIN_OBJECTS or str(kind.__module__).partition(".")[0] in _PLAIN_PACKAGES
            if is_plain or self._is_users(kind.__module__):
                self._visit_object(value)

    def _visit_function(self, function: types.FunctionType) -> None:
        self._follow(function.__closure__ or ())  # even for a library's decorator, which holds the user function
        if self._is_users(function.__globals__.get("__name__")):
            self._visit_globals(function.__globals__)
            self._follow([function.__code__, function.__defaults__, function.__kwdefaults__, vars(function)])

    def _visit_cached(self, wrapper: Any) -> None:
        """Saves the miss count of a user's ``lru_cache`` wrapper, and queues its function and cached results."""
        if self._is_users(wrapper.__module__):
            self._add_restorer(_restore_cache, wrapper, wrapper.cache_info().misses)
            self._follow([wrapper.__wrapped__])
            self._follow_members(_cached_results(wrapper))

    def _visit_globals(self, namespace: dict[str, Any]) -> None:
        if address_of(namespace) not in self._namespaces and self._is_users(namespace.get("__name__")):
            self._namespaces[address_of(namespace)] = namespace

    def _visit_class(self, kind: type) -> None:
        if self._is_users(kind.__module__):
            attributes = dict(vars(kind))
            self._add_restorer(_restore_class, kind, attributes)
            self._follow([*kind.__bases__, type(kind)])
            # These tables belong to the enum module, which adds combinations of flags to them.
            self._follow([value for name, value in attributes.items() if not name.endswith("member_map_")])

    def _follow_members(self, members: list[object]) -> None:
        if len(members) <= self._members_max:
            self._follow(members)

    def _visit_container(self, value: Any) -> None:
        """Saves and traverses a standard container, using base class methods to bypass any overrides."""
        kind = type(value)
        if issubclass(kind, tuple | frozenset):
            self._follow_members([*(tuple.__iter__(value) if issubclass(kind, tuple) else frozenset.__iter__(value))])
            return
        for base in (collections.OrderedDict, dict):
            if issubclass(kind, base):
                keys = list(base.keys(value))
                values = list(base.values(value))
                self._add_restorer(_restore_mapping, value, base, keys, values)
                self._follow_members(values)
                return
        for collection in (list, set, collections.deque):
            if issubclass(kind, collection):
                members = list(collection.__iter__(value))
                self._add_restorer(_restore_collection, value, collection, members)
                self._follow_members(members)

    def _visit_array(self, value: Any) -> None:
        """Saves a copy of a writable array's bytes, unless it is too large or holds Python objects."""
        if getattr(value, "base", None) is not None:  # a NumPy view of other memory, which may be a mapped file
            self._follow([value.base])
            return
        with contextlib.suppress(TypeError, ValueError), memoryview(value) as view:  # some types have no buffer
            if not view.readonly and view.c_contiguous and view.nbytes <= _ARRAY_BYTES_MAX and "O" not in view.format:
                self._add_restorer(_restore_array, value, view.tobytes())

    def _visit_object(self, value: object) -> None:
        """Saves an object's slots, and queues its class and attributes."""
        self._follow([type(value)])
        with contextlib.suppress(AttributeError):  # it has only slots
            self._follow([object.__getattribute__(value, "__dict__")])
        for base in type(value).__mro__:
            for slot in vars(base).values() if "__slots__" in vars(base) else ():
                if type(slot) is types.MemberDescriptorType:
                    content = _slot_content(slot, value)
                    self._add_restorer(_restore_slot, value, slot, content)
                    self._follow([content])


def _cached_results(wrapper: Any) -> list[object]:
    """Returns the results in an ``lru_cache``, which only the garbage collector can list, without its own table."""
    referents = gc.get_referents(wrapper)
    tables = [value for value in referents if type(value) is dict]
    if wrapper.cache_info().maxsize is None:
        return [result for table in tables for result in table.values()]
    # A bounded cache refers to its results directly, and its table holds linked list nodes.
    internal_tables = [
        table for table in tables if all(type(link).__module__ == "functools" for link in table.values())
    ]
    return [value for value in referents if not any(value is table for table in internal_tables)]


def _slot_content(slot: types.MemberDescriptorType, owner: object) -> object:
    try:
        return slot.__get__(owner)
    except AttributeError:
        return _MISSING


def _are_same(now: Iterable[object], before: list[object]) -> bool:
    present = list(now)
    return len(present) == len(before) and all(map(operator.is_, present, before))


def _restore_globals(namespace: dict[str, Any], names: set[str] | None, before: dict[str, Any]) -> None:
    """Resets a module's globals to ``before``, and deletes new ones: those in ``names``, or all if it is None."""
    for name in [name for name in namespace if name not in before and (names is None or name in names)]:
        # Python sets the attribute for a submodule only when it first imports it, so that must stay.
        if not name.startswith("__") and type(namespace[name]) is not types.ModuleType:
            del namespace[name]
    namespace.update(before)


def _restore_class(kind: type, before: dict[str, Any]) -> None:
    for name in vars(kind).keys() - before.keys():
        type.__delattr__(kind, name)
    for name, value in before.items():
        if vars(kind).get(name, _MISSING) is not value:
            type.__setattr__(kind, name, value)


def _restore_cell(cell: types.CellType, content: object) -> None:
    if content is not _MISSING:
        cell.cell_contents = content
    else:
        del cell.cell_contents


def _restore_slot(owner: object, slot: types.MemberDescriptorType, content: object) -> None:
    if content is not _MISSING:
        slot.__set__(owner, content)
    elif _slot_content(slot, owner) is not _MISSING:
        slot.__delete__(owner)


def _restore_array(values: Any, content: bytes) -> None:
    if type(values) is bytearray:
        values[:] = content
    elif type(values) is array.array:
        values[:] = array.array(values.typecode, content)
    elif values.flags.writeable and values.nbytes == len(content):
        import numpy as np

        values[...] = np.frombuffer(content, values.dtype).reshape(values.shape)


def _restore_cache(wrapper: Any, misses: int) -> None:
    """Clears a cache that has new entries, because the cached calls may have set globals that were just restored."""
    if wrapper.cache_info().misses != misses:
        wrapper.cache_clear()


def _restore_mapping(mapping: object, base: Any, keys: list[object], values: list[object]) -> None:
    if not (_are_same(base.keys(mapping), keys) and _are_same(base.values(mapping), values)):
        base.clear(mapping)
        for key, value in zip(keys, values, strict=True):
            base.__setitem__(mapping, key, value)


def _restore_collection(collection: object, base: Any, members: list[object]) -> None:
    if not _are_same(base.__iter__(collection), members):
        base.clear(collection)
        refill: Any = set.update if base is set else base.extend
        refill(collection, members)
