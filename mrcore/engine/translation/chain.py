"""Fuses the operators between a scan of text and a shuffle into one program. Either all are translated, or none is."""

from __future__ import annotations

import ast
import functools
from inspect import CO_GENERATOR
from types import FunctionType, MethodDescriptorType, MethodType
from typing import Any, cast

from mrcore.engine.functions.builtins import Builtin
from mrcore.engine.operators.user_functions import PythonFunction
from mrcore.engine.translation.assembler import Assembler, Register, Untranslatable
from mrcore.engine.translation.constants import Constants
from mrcore.engine.translation.expressions import Expressions, builtin_operation
from mrcore.engine.translation.sources import find_source, verified_definition
from mrcore.engine.translation.statements import Body

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.operators import Operator
    from mrcore.engine.operators.user_functions import FunctionSource
    from mrcore.engine.translation.assembler import Value
    from mrcore.engine.translation.statements import Consumer

_KINDS = ("map", "filter", "flat_map", "key_by", "map_record")
# The bodies of mrcore's own functions that count(), keys(), join() and others put before a shuffle. A field in braces
# is an argument of the operator.
_OWN_FUNCTIONS = {
    "same": "return element",
    "nothing": "return 0",
    "nothing_of": "return 0, 0",
    "alone": "return element, 0",
    "checked_key": "key, value = element; return key",
    "checked_value": "key, value = element; return value",
    "tagged": "key, value = element; return key, ({1:d}, value)",
}


class Translation:
    """Compiles a chain of operators into one register machine program.

    Each operator's code is generated with a callback that emits the rest of the chain, so later operators are inlined
    wherever an earlier one produces an element.

    Args:
        sources: the result of :func:`source_of` in the driver, for each operator.
        is_counted: whether the shuffle only counts the pairs of each key, and ignores their values.
        is_alone: whether a single operator is translated in isolation, to test if it is translatable by itself.

    Raises:
        Untranslatable: names the first construct outside the supported subset of Python.
    """

    def __init__(
        self,
        operators: Sequence[Operator],
        sources: Sequence[FunctionSource | None],
        *,
        is_counted: bool = False,
        is_alone: bool = False,
    ) -> None:
        self.program = Assembler()
        self.constants = Constants()
        self._is_counted = is_counted
        consume: Consumer = (lambda element: None) if is_alone else self._emit
        for operator, source in reversed(list(zip(operators, sources, strict=True))):
            consume = functools.partial(self._apply, operator, source, consume)
        try:
            consume(self.program.register() if is_alone else self.program.record)
        except RecursionError:
            raise Untranslatable("code that is nested too deeply") from None
        self.program.add("END")

    def _apply(self, operator: Operator, source: FunctionSource | None, consume: Consumer, element: Value) -> None:
        """Emits the code of one operator, and through ``consume`` the code of all later operators."""
        assert isinstance(operator, PythonFunction | Builtin)
        key = element
        if operator.method == "map_values":
            key, element = self._key_and_value(element)

        def take_result(result: Value) -> None:
            if operator.kind == "key_by":
                consume((result, element))
            else:
                consume((key, result) if operator.method == "map_values" else result)

        if source is not None:
            self._call(_function_of(operator), source, operator.kind, take_result, element)
            return
        # A built-in function has no source, so translate an equivalent Python body.
        definition = ast.parse(f"def function(element): {_equivalent_of(operator)}").body[0]
        assert isinstance(definition, ast.FunctionDef)
        scope = Expressions(self.program, self.constants, ("element", "key", "value"), lambda _: _function_of(operator))
        Body(definition, scope, operator.kind, take_result).translate("element", element)

    def _call(self, called: object, source: FunctionSource, kind: str, consume: Consumer, element: Value) -> None:
        """Emits the inlined body of the user function ``called``, with ``element`` as its argument.

        Parameters other than ``self``, the element and ``ctx`` must have defaults, which become constants.
        """
        function = _plain_function(called)
        code = function.__code__
        definition = verified_definition(source, code)
        look_up = functools.partial(self.constants.look_up, function, variables=source.variables)
        scope = Expressions(self.program, self.constants, (*code.co_varnames, *code.co_cellvars), look_up)

        # The arguments are `self` if it is a method, the element, and `ctx` if it is the map of a class.
        parameters = code.co_varnames[: code.co_argcount]
        element_index = 0 if called is function else 1
        passed_count = element_index + (2 if kind == "map_record" else 1)
        defaults = dict(zip(reversed(parameters[passed_count:]), reversed(function.__defaults__ or ()), strict=False))
        keyword_names = code.co_varnames[code.co_argcount :][: code.co_kwonlyargcount]
        defaults |= {name: value for name, value in (function.__kwdefaults__ or {}).items() if name in keyword_names}
        if len(parameters) + len(keyword_names) != passed_count + len(defaults):
            raise Untranslatable("parameters that do not name each argument, such as *args")
        scope.hidden = [*parameters[:element_index], *parameters[element_index + 1 : passed_count]]
        scope.defaults = defaults
        body = Body(definition, scope, kind, consume, is_generator=bool(code.co_flags & CO_GENERATOR))
        try:
            body.translate(parameters[element_index], element)
        except Untranslatable as error:
            error.line = error.line or (scope.line or definition.lineno) + source.line_offset
            raise

    def _emit(self, pair: Value) -> None:
        """Emits the instruction that passes the chain's final (key, value) pair to the shuffle."""
        if isinstance(pair, Register) and pair.kind in ("tuple", "other", "none"):
            pair = self._key_and_value(self.program.compute("AS_TUPLE", pair))
        elif isinstance(pair, Register) and pair.kind == "list":  # the result of split(), which may have two items
            pair = self._key_and_value(pair)
        if not isinstance(pair, tuple) or len(pair) != 2:
            raise Untranslatable("a result that is not a (key, value) pair")
        key, value = pair
        if self._is_counted:
            value = self.program.constant(1)
        # Emit first, because the instruction limit bounds the tuples that _has_kind() traverses.
        self.program.add("EMIT", None, key, value)
        if _has_kind(key, "list") or _has_kind(value, "list"):
            raise Untranslatable("a list as a key or a value")
        if _has_kind(key, "none"):
            raise Untranslatable("None as a key")

    def _key_and_value(self, pair: Value) -> tuple[Value, Value]:
        """Returns the two items of a pair, emitting the code to unpack it if necessary."""
        if isinstance(pair, tuple) and len(pair) == 2:
            return pair[0], pair[1]
        program = self.program
        items = program.compute("UNPACK", pair, program.constant(2), program.constant(2))
        return program.compute("ITEM", items, program.constant(0)), program.compute("ITEM", items, program.constant(1))


def source_of(operator: Operator) -> FunctionSource | None:
    """Returns the source of an operator's function, or None for a built-in function, which needs none.

    Raises:
        Untranslatable: the machine has no such operator, or the function has no source.
    """
    if isinstance(operator, Builtin) and operator.name in _OWN_FUNCTIONS:
        return None
    if not isinstance(operator, PythonFunction) or operator.kind not in _KINDS:
        raise Untranslatable("this kind of step always runs in Python")
    if operator.called_by not in ("", "map_values"):
        raise Untranslatable("this kind of step always runs in Python")
    return None if _equivalent_of(operator) else find_source(_plain_function(_function_of(operator)))


def _function_of(operator: Operator) -> Any:
    """Returns the user function of an operator, without the wrapper that ``map_values`` adds."""
    function = cast("PythonFunction", operator).function.value
    return function.function if operator.method == "map_values" else function


def _plain_function(called: object) -> FunctionType:
    """Returns the Python function of a function or bound method. Raises Untranslatable for other callables."""
    function = called.__func__ if type(called) is MethodType else called
    if type(function) is not FunctionType:
        raise Untranslatable(f"it is a {type(function).__name__} object, and not a plain function")
    return function


def _equivalent_of(operator: PythonFunction | Builtin) -> str:
    """Returns a translatable body that is equivalent to a built-in such as ``str.split``, or an empty string."""
    if isinstance(operator, Builtin):
        return _OWN_FUNCTIONS[operator.name].format(*operator.arguments)
    function = _function_of(operator)
    if operator.kind == "map_record":
        return ""
    if builtin_operation(function):
        return f"return {function.__name__}(element)"
    if type(function) is MethodDescriptorType and function.__objclass__ in (str, bytes):
        # The startswith() call is a type check: it falls back to CPython unless the element has the method's type.
        return f"element.startswith({function.__objclass__()!r}); return element.{function.__name__}()"
    return ""


def _has_kind(value: Value, kind: str) -> bool:
    """Returns whether a value, or any item nested in it, is a register of the given kind."""
    return any(_has_kind(item, kind) for item in value) if isinstance(value, tuple) else value.kind == kind
