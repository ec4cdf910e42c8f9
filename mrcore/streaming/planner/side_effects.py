"""Analyses bytecode to find functions that modify a variable which outlives their call.

Each worker process has a copy of such a variable, so a counter would repeat its numbers and the program's own list
would stay empty. This is a heuristic: it follows globals, closures, defaults and ``self`` through attributes, items,
local aliases and calls of the user's functions, and does not look into libraries or cached functions.
"""

from __future__ import annotations

import builtins
import contextlib
import dis
import functools
import gc
import inspect
import sys
from collections import defaultdict
from types import BuiltinMethodType, CodeType, FunctionType, MethodType, MethodWrapperType, ModuleType
from typing import Any, NamedTuple

from mrcore.engine.udf.installed import LibraryModules

_MUTATORS = frozenset(
    "add append appendleft ask_to_end cancel clear discard extend insert learn_one partial_fit pop popitem popleft put "  # noqa: SIM905
    "put_nowait remove set setdefault subtract update write writerow __next__ __setitem__".split()
)
_MUTATING_FUNCTIONS = ("heappush", "heappop", "heappushpop", "heapreplace", "insort_right", "setattr", "setitem")
_IMPLICIT_METHODS = ("__call__", "__getitem__", "__missing__", "on_row", "on_timer")
_STORE_TARGETS = {"STORE_ATTR": -1, "DELETE_ATTR": -1, "STORE_SUBSCR": -2, "DELETE_SUBSCR": -2, "STORE_SLICE": -3}
_ITEMS_MAX = 100  # a larger container is assumed to hold data, not functions
_UNKNOWN = object()


class _Variable(NamedTuple):
    """A value that outlives the call, and the name through which the code reaches it."""

    name: str
    value: Any = _UNKNOWN


_SLICE = _Variable("a slice")


def _is_constant(factory: object) -> bool:
    """Whether the factory of a ``defaultdict`` visibly returns the same value each time."""
    if isinstance(factory, FunctionType):
        return not (factory.__code__.co_names or factory.__closure__)
    return factory is None or isinstance(factory, type)


class SideEffects:
    """The side effects of a function and of all user functions that it reaches.

    Attributes:
        changed: the names of the variables that they modify.
        module_globals: the globals of user modules that they use, as (module, name) pairs.
    """

    def __init__(self, function: object) -> None:
        self.changed: list[str] = []
        self.module_globals: dict[tuple[str, str], None] = {}
        self._libraries = LibraryModules()
        self._visited: dict[tuple[int, ...], object] = {}  # keeps the objects alive, so that no id is reused
        self._visit(_Variable(getattr(function, "__name__", "its object"), function))

    def _visit(self, variable: _Variable, arguments: tuple[_Variable | None, ...] = ()) -> None:
        """Records the side effects of using a value or calling it with ``arguments``, and visits its parts."""
        name, value = variable
        key = (id(value), *[id(argument.value) if argument else 0 for argument in arguments])
        if key in self._visited:
            return
        self._visited[key] = value, arguments
        parts: list[Any] = []
        if isinstance(value, FunctionType):
            self._visit_function(value, arguments)
        elif isinstance(value, MethodType):
            self._visit(_Variable(name, value.__func__), (_Variable(name, value.__self__), *arguments))
        elif isinstance(value, functools.partial):
            bound = [_Variable(name, argument) for argument in value.args]
            if isinstance(value.func, FunctionType):
                self._visit_function(value.func, tuple(bound), value.keywords)
        elif isinstance(value, BuiltinMethodType | MethodWrapperType):
            if value.__name__ in _MUTATORS and not isinstance(value.__self__, ModuleType):
                self.changed.append(name)
            elif value.__name__ in _MUTATING_FUNCTIONS and arguments and arguments[0]:
                self.changed.append(arguments[0].name)
            elif value.__name__ == "__getitem__":
                parts = [value.__self__]
        elif isinstance(value, defaultdict) and not _is_constant(value.default_factory):
            self.changed.append(name)  # a lookup stores a value that may depend on earlier lookups
        elif any(hasattr(type(value), method) for method in ("__next__", "getrandbits", "standard_normal")):
            self.changed.append(name)  # iterators and random generators change whenever they are used
        elif isinstance(value, dict | list | tuple):
            parts = gc.get_referents(value) if len(value) <= _ITEMS_MAX else []
        elif type(value).__module__.startswith("mrcore."):  # a wrapper of the user's function
            parts = gc.get_referents(value)
        if self._libraries.version(type(value).__module__) is None:
            parts += [self._attribute(variable, method).value for method in _IMPLICIT_METHODS]
        for part in parts:
            self._visit(_Variable(name, part))

    def _visit_function(
        self, function: FunctionType, arguments: tuple[_Variable | None, ...], keywords: dict[str, Any] | None = None
    ) -> None:
        """Binds a function's defaults, closure and arguments, and scans its bytecode unless it is library code."""
        code = function.__code__
        parameters = code.co_varnames[: code.co_argcount]
        values = dict(zip(parameters[::-1], (function.__defaults__ or ())[::-1], strict=False))
        values |= (function.__kwdefaults__ or {}) | (keywords or {})
        for name, cell in zip(code.co_freevars, function.__closure__ or (), strict=True):
            values[name] = _UNKNOWN
            with contextlib.suppress(ValueError):  # the cell is empty
                values[name] = cell.cell_contents
        values |= {name: argument.value for name, argument in zip(parameters, arguments, strict=False) if argument}
        if self._libraries.version(function.__globals__.get("__name__")) is None:
            self._note_global(function, "__name__")
            self._scan(code, function, {name: _Variable(name, value) for name, value in values.items()})
        elif hasattr(function, "__wrapped__"):
            self._visit(_Variable(function.__name__, function.__wrapped__), arguments)

    def _scan(self, code: CodeType, function: FunctionType, variables: dict[str, _Variable | None]) -> None:
        """Simulates a code object's operand stack, on which None represents a value that is local to the call."""
        # Extra entries for exception handlers to pop.
        padding: list[_Variable | None] = [None] * (code.co_stacksize + 3)
        stack = list(padding)
        stacks_at_jump_targets: dict[int, list[_Variable | None]] = {}
        for instruction in dis.get_instructions(code):
            stack = (padding + stacks_at_jump_targets.pop(instruction.offset, stack))[-len(padding) :]
            if instruction.opcode in dis.hasjrel:
                growth = dis.stack_effect(instruction.opcode, instruction.arg, jump=True)
                stacks_at_jump_targets[instruction.argval] = (stack + padding)[: len(stack) + growth]
            size = len(stack) + dis.stack_effect(instruction.opcode, instruction.arg, jump=False)
            results = self._execute(instruction, stack, size, function, variables)
            stack = (stack + padding)[: size - len(results)] + results
            for result in filter(None, results):
                self._visit(result)
        for inner in code.co_consts:
            if isinstance(inner, CodeType):
                self._scan(inner, function, {name: variables.get(name) for name in inner.co_freevars})

    def _execute(
        self,
        instruction: dis.Instruction,
        stack: list[_Variable | None],
        size: int,
        function: FunctionType,
        variables: dict[str, _Variable | None],
    ) -> list[_Variable | None]:
        """Records an instruction's side effects.

        Returns the new top entries of the stack, whose depth becomes ``size``.
        """
        operation = instruction.opname
        name = instruction.argval
        names = name if isinstance(name, tuple) else (name,)  # since Python 3.13, one instruction may name two
        if operation == "STORE_GLOBAL" or (operation == "STORE_DEREF" and name in function.__code__.co_freevars):
            self.changed.append(name)
        elif operation in _STORE_TARGETS and (target := stack[_STORE_TARGETS[operation]]):
            self.changed.append(target.name)
        elif operation.startswith(("STORE_FAST", "STORE_DEREF")):
            variables[names[0]] = stack[-1]
            return [variables.get(names[1])] if "LOAD" in operation else []
        elif operation.startswith(("LOAD_FAST", "LOAD_DEREF")):
            return [*map(variables.get, names)]
        elif operation == "LOAD_GLOBAL":
            self._note_global(function, name)
            return [_Variable(name, function.__globals__.get(name, getattr(builtins, name, _UNKNOWN)))]
        elif operation in ("LOAD_ATTR", "LOAD_METHOD") and stack[-1]:
            return [None] * (size - len(stack)) + [self._attribute(stack[-1], name)]
        elif operation == "BINARY_SUBSCR" or (operation == "BINARY_OP" and instruction.argrepr == "[]"):
            is_copy = stack[-1] is _SLICE
            return [_Variable(stack[-2].name) if stack[-2] and not is_copy else None]
        elif operation == "BUILD_SLICE" or isinstance(name, slice):
            return [_SLICE]
        elif operation == "COPY":
            return [stack[-name]]
        elif operation == "SWAP":
            return [stack[-1], *stack[1 - name : -1], stack[-name]]
        elif operation == ("PRECALL" if sys.version_info < (3, 12) else "CALL"):
            if callee := stack[-name - 1] or stack[-name - 2]:
                self._visit(callee, tuple(stack[len(stack) - name :]))
            return [_Variable(callee.name.removesuffix(".get")) if callee and callee.name.endswith(".get") else None]
        elif operation == "CALL":  # in Python 3.11, where PRECALL has left the result
            return [stack[-1]]
        elif operation.startswith(("CALL", "BUILD_", "BINARY_", "UNARY_", "COMPARE_", "UNPACK_")):
            return [None] * max(1, 1 + size - len(stack))
        return []

    def _attribute(self, owner: _Variable, name: str) -> _Variable:
        """Looks up an attribute without running user code, recording uses of mutating methods and module globals."""
        value = inspect.getattr_static(owner.value, name, _UNKNOWN)
        if isinstance(owner.value, ModuleType):
            if self._libraries.version(owner.value.__name__) is None:
                self.module_globals[owner.value.__name__, name] = None
            elif not callable(value):  # such as sys.stderr, which is meant to be per process
                return owner
        elif isinstance(value, staticmethod | classmethod):
            value = getattr(owner.value, name)
        elif isinstance(value, FunctionType) and self._libraries.version(value.__module__) is None:
            method = MethodType(value, owner.value)
            if getattr(type(owner.value), name, None) is value:
                value = method
        elif name in _MUTATORS:
            self.changed.append(owner.name)
        return _Variable(f"{owner.name}.{name}", value)

    def _note_global(self, function: FunctionType, name: str) -> None:
        module = function.__globals__.get("__name__", "")
        # Lambdas and inner functions are pickled with their globals.
        if "<" not in function.__qualname__ and module in sys.modules:
            self.module_globals[module, name] = None
