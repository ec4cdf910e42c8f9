"""Inlines calls: binds the arguments of a user's function, and chooses how its body delivers its result."""

from __future__ import annotations

import ast
import functools
import os
from inspect import CO_ASYNC_GENERATOR, CO_COROUTINE, CO_GENERATOR, CO_VARARGS, CO_VARKEYWORDS
from types import FunctionType, MethodType

from mrcore.engine.translation.assembler import Assembler, Untranslatable, common_kind, kind_of
from mrcore.engine.translation.constants import Constant
from mrcore.engine.translation.expressions import Expressions
from mrcore.engine.translation.library import Library
from mrcore.engine.translation.loops import build_iterator
from mrcore.engine.translation.sources import is_standard
from mrcore.engine.translation.statements import Body
from mrcore.engine.udf.installed import is_installed

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from mrcore.engine.translation.assembler import Kind, Value
    from mrcore.engine.translation.bindings import Bindings
    from mrcore.engine.translation.loops import Consumer
    from mrcore.engine.translation.sources import Definition, Sources

# Calls that emit no instruction are not bounded by the size of the program, and could double at each level.
CALLS_MAX = 1000

_NO_DEFAULT = object()


class Inliner:
    """The state that all functions of one program share."""

    def __init__(self, bindings: Bindings, sources: Sources) -> None:
        self.program = Assembler()
        self.bindings = bindings
        self.sources = sources
        self.library = Library(self.program, bindings)
        self._call_count = 0

    def call_of(
        self, callee: Constant, arguments: Sequence[Value], keywords: Mapping[str, Value], caller: Call | None
    ) -> Call:
        """Returns a call of a function for which :func:`plain_function` is true, ready to be emitted."""
        self._call_count += 1
        if self._call_count > CALLS_MAX:
            raise Untranslatable(f"more than {CALLS_MAX:,} calls")
        return Call(self, callee, arguments, keywords, caller)

    def is_helper(self, callee: object, caller: Call | None) -> bool:
        """Whether a function that the user's code calls is the user's too, rather than a library's.

        The user's own package may be installed, so a function in the caller's package always counts.
        """
        function = plain_function(callee)
        if function is None or is_standard(function):
            return False
        if caller is not None and _package_of(function) == _package_of(caller.function):
            return True
        return not is_installed(function.__code__.co_filename)


class Call:
    """One call of a Python function.

    Args:
        caller: the call in whose body this one is. None for the function of an operator.
    """

    def __init__(
        self,
        inliner: Inliner,
        callee: Constant,
        arguments: Sequence[Value],
        keywords: Mapping[str, Value],
        caller: Call | None,
    ) -> None:
        function = plain_function(callee.value)
        assert function is not None
        self.function: FunctionType = function
        self._inliner = inliner
        self._name = callee.name
        self._callers: tuple[Call, ...] = () if caller is None else (*caller._callers, caller)
        self._code = function.__code__
        inliner.bindings.watch(lambda: function.__code__)
        if any(call._code is self._code for call in self._callers):
            raise Untranslatable(f"a call of {self._name}(), which is recursive")
        if self._code.co_flags & (CO_COROUTINE | CO_ASYNC_GENERATOR):
            raise Untranslatable(f"{self._name}(), which is async")
        if self._code.co_flags & (CO_VARARGS | CO_VARKEYWORDS) and caller is not None:
            raise Untranslatable(f"a call of {self._name}(), which has a parameter such as *args")
        if callee.value is not function:
            arguments = [Constant(callee.value.__self__, "self"), *arguments]
        try:
            self._source, self._definition = inliner.sources.definition_of(function)
        except Untranslatable as error:
            raise Untranslatable(f"a call of {self._name}(): {error}" if caller else str(error)) from None
        self._arguments = self._bound(arguments, keywords)

    def emit(self, kind: str, consume: Consumer, element: Value = ()) -> None:
        """Emits the body for an operator of this kind. For the arguments, see :class:`Body`."""
        inliner = self._inliner
        look_up = functools.partial(inliner.bindings.look_up, self.function, variables=self._source.variables)
        scope = Expressions(inliner, self, (*self._code.co_varnames, *self._code.co_cellvars), look_up)
        body = Body(self._definition, scope, kind, consume, is_generator=bool(self._code.co_flags & CO_GENERATOR))
        try:
            body.translate(self._arguments, element)
        except Untranslatable as error:
            if not error.line and error.operator is None:  # otherwise it belongs to a later operator
                error.line = (scope.line or self._definition.lineno) + self._source.line_offset
                error.function = self._description()
            raise

    def result(self) -> Value:
        """Emits the body as an expression, and returns its value."""
        program = self._inliner.program
        if self._code.co_flags & CO_GENERATOR:
            skipped_before = self._inliner.bindings.skipped_count
            items = build_iterator(program, f"{self._name}()", functools.partial(self.emit, "flat_map"))
            # If the caller drops the generator before its end, CPython runs the handler of GeneratorExit.
            if self._inliner.bindings.skipped_count > skipped_before:
                raise Untranslatable(f"a call of {self._name}(), a generator with try, other than as the result")
            return items
        if _returns_once(self._definition):  # the value can stay as it is, such as an unpacked tuple
            results: list[Value] = []
            self.emit("map", results.append)
            return results[0] if results else program.register()  # the function may always raise
        result = program.register()
        kinds: list[Kind] = []

        def store(value: Value) -> None:
            program.add("MOVE", result, value)
            kinds.append(kind_of(value))

        self.emit("map", store)
        result.kind = common_kind(kinds)
        return result

    def _bound(self, arguments: Sequence[Value], keywords: Mapping[str, Value]) -> dict[str, Value]:
        """Returns the value of each named parameter. Raises Untranslatable if CPython would refuse the arguments."""
        code = self._code
        function = self.function
        names = code.co_varnames[: code.co_argcount + code.co_kwonlyargcount]
        positional_names = names[: code.co_argcount]
        values = dict(zip(positional_names, arguments, strict=False))
        keyword_names = set(names[code.co_posonlyargcount :]) - values.keys()
        if len(arguments) > len(positional_names) or not keywords.keys() <= keyword_names:
            if code.co_flags & CO_VARARGS:
                raise Untranslatable("parameters that do not name each argument, such as *args")
            raise Untranslatable(f"these arguments of {self._name}()")
        values |= keywords
        bindings = self._inliner.bindings
        for name in names:
            if name not in values:
                default = bindings.watch(functools.partial(_default_of, function, name))
                if default is _NO_DEFAULT:
                    raise Untranslatable(f"these arguments of {self._name}()")
                values[name] = bindings.constant(default, name)
        return values

    def _description(self) -> str:
        """Returns how a message names this function beside a line number. It is empty for an operator's function."""
        if not self._callers:
            return ""
        path = self._code.co_filename
        is_elsewhere = path != self._callers[0]._code.co_filename
        return f"{self._name}() of {os.path.basename(path)}" if is_elsewhere else f"{self._name}()"


def plain_function(called: object) -> FunctionType | None:
    """Returns the Python function of a function or a bound method, and None for any other object."""
    function = called.__func__ if type(called) is MethodType else called
    return function if type(function) is FunctionType else None


def _default_of(function: FunctionType, parameter: str) -> object:
    """Returns the default value of a parameter, or ``_NO_DEFAULT``."""
    positional_names = function.__code__.co_varnames[: function.__code__.co_argcount]
    if parameter not in positional_names:
        return (function.__kwdefaults__ or {}).get(parameter, _NO_DEFAULT)
    defaults = dict(zip(reversed(positional_names), reversed(function.__defaults__ or ()), strict=False))
    return defaults.get(parameter, _NO_DEFAULT)


def _package_of(function: FunctionType) -> str:
    return str(function.__globals__.get("__name__")).partition(".")[0]


def _returns_once(definition: Definition) -> bool:
    """Whether the only way out of a function, other than an exception, is its last statement."""
    if isinstance(definition, ast.Lambda):
        return True
    return [node for node in ast.walk(definition) if isinstance(node, ast.Return)] == definition.body[-1:]
