"""Fuses the operators between a scan of text and a shuffle into one program. Either all are translated, or none is."""

from __future__ import annotations

import ast
import functools
from types import BuiltinFunctionType, MethodDescriptorType
from typing import Any, cast

from mrcore.engine.functions.builtins import Builtin
from mrcore.engine.operators.user_functions import PythonFunction, unwrap
from mrcore.engine.translation.assembler import LISTS, Label, Register, Static, Untranslatable, kind_of
from mrcore.engine.translation.bindings import PARTITIONER, Bindings
from mrcore.engine.translation.constants import Constant
from mrcore.engine.translation.expressions import Expressions
from mrcore.engine.translation.inlining import Inliner, plain_function
from mrcore.engine.translation.sources import Sources, is_standard
from mrcore.engine.translation.statements import Body, flatten_value

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.operators import Operator
    from mrcore.engine.operators.pairs import GroupPairs
    from mrcore.engine.operators.user_functions import FunctionSource, UserObject
    from mrcore.engine.translation.assembler import Value
    from mrcore.engine.translation.loops import Consumer

_BUILT_IN = (BuiltinFunctionType, MethodDescriptorType, type)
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
        sources: in a task, what the driver's translation has in ``sources.to_send``. None in the driver.
        other_code: the result of :func:`other_code_of` for the stage.
        is_counted: whether the shuffle only counts the pairs of each key, and ignores their values.
        is_alone: whether a single operator is translated in isolation, to test if it is translatable by itself.

    Raises:
        Untranslatable: names the first construct outside the supported subset of Python.
    """

    def __init__(
        self,
        operators: Sequence[Operator],
        sources: Sequence[FunctionSource] | None = None,
        *,
        other_code: str = "",
        is_counted: bool = False,
        is_alone: bool = False,
    ) -> None:
        # The driver never calls setup(), whereas a task has called it by now.
        setups = [unwrap(operator.setup) for operator in operators if isinstance(operator, PythonFunction)]
        jobs = [getattr(setup, "__self__", None) for setup in setups if setup is not None and sources is None]
        self.bindings = Bindings(other_code, jobs)
        self.sources = Sources(sources)
        self._inliner = Inliner(self.bindings, self.sources)
        self.program = self._inliner.program
        self._is_counted = is_counted
        consume: Consumer = (lambda element: None) if is_alone else self._emit
        for operator in reversed(operators):
            consume = functools.partial(self._apply, _checked(operator), consume)
        try:
            consume(self.program.register() if is_alone else self.program.record)
        except RecursionError:
            raise Untranslatable("code that is nested too deeply") from None
        self.program.add("END")

    def _apply(self, operator: PythonFunction | Builtin, consume: Consumer, element: Value) -> None:
        """Emits the code of one operator, and through ``consume`` the code of all later operators."""
        key = element
        if operator.method == "map_values":
            key, element = self._key_and_value(element)

        def take_result(result: Value) -> None:
            # The next operator would read it before this one's list is complete.
            if operator.kind in ("flat_map", "map_record") and _has_kind(result, ("iterator",)):
                raise Untranslatable("an iterator as an element")
            if operator.kind == "key_by":
                consume((result, element))
            else:
                consume((key, result) if operator.method == "map_values" else result)

        if isinstance(operator, Builtin):  # it has no source, so translate an equivalent Python body
            body = _OWN_FUNCTIONS[operator.name].format(*operator.arguments)
            definition = cast("ast.FunctionDef", ast.parse(f"def function(element): {body}").body[0])
            scope = Expressions(self._inliner, None, ("element", "key", "value"), Constant)
            Body(definition, scope, operator.kind, take_result).translate({"element": element}, element)
            return
        try:
            self._call(_function_of(operator), operator.kind, take_result, element)
        except Untranslatable as error:
            error.operator = error.operator or operator
            raise

    def _call(self, called: Any, kind: str, consume: Consumer, element: Value) -> None:
        """Emits the call of an operator's function: the user's, or one such as ``str.split`` or ``json.loads``."""
        program = self.program
        library = self._inliner.library
        arguments = [element, Static("ctx")] if kind == "map_record" else [element]
        if (function := plain_function(called)) is not None and not is_standard(function):
            callee = Constant(called, function.__name__)
            self._inliner.call_of(callee, arguments, {}, None).emit(kind, consume, element)
            return
        if function is None and not issubclass(type(called), _BUILT_IN):
            raise Untranslatable(f"it is an object of type {type(called).__name__}, and not a plain function")
        name = called.__name__
        translation = library.function_of(Constant(called, name))
        if translation is None:
            raise Untranslatable(
                "it is a class" if isinstance(called, type) else "this library function runs in Python"
            )
        result = library.call(translation, name, arguments, {})
        if kind == "filter":
            rejected = Label()
            program.add("IF_FALSE", rejected, result)
            consume(element)
            program.place(rejected)
        elif kind in ("flat_map", "map_record"):
            flatten_value(program, result, consume)
        else:
            consume(result)

    def _emit(self, pair: Value) -> None:
        """Emits the instruction that passes the chain's final (key, value) pair to the shuffle."""
        if isinstance(pair, Static):
            pair = self.program.packed(pair)
        if isinstance(pair, Register) and pair.kind in ("tuple", "other", "none"):
            pair = self._key_and_value(self.program.compute("AS_TUPLE", pair))
        elif isinstance(pair, Register) and pair.kind in LISTS:  # such as the result of split(), with two items
            pair = self._key_and_value(pair)
        if not isinstance(pair, tuple) or len(pair) != 2:
            raise Untranslatable("a result that is not a (key, value) pair")
        key, value = pair
        if self._is_counted:
            value = self.program.constant(1)
        # Emit first, because the instruction limit bounds the tuples that _has_kind() traverses.
        self.program.add("EMIT", None, key, value)
        if _has_kind((key, value), LISTS):
            raise Untranslatable("a list as a key or a value")
        if _has_kind((key, value), ("json",)):
            raise Untranslatable("the whole result of json.loads() as a key or a value")

    def _key_and_value(self, pair: Value) -> tuple[Value, Value]:
        """Returns the two items of a pair, emitting the code to unpack it if necessary."""
        if isinstance(pair, tuple) and len(pair) == 2:
            return pair[0], pair[1]
        program = self.program
        items = program.compute("UNPACK", pair, program.constant(2), program.constant(2))
        return program.compute("ITEM", items, program.constant(0)), program.compute("ITEM", items, program.constant(1))


def other_code_of(reducer: GroupPairs, partitioner: UserObject | None) -> str:
    """Names the user's code that a map task runs besides its mapper. Returns an empty string if there is none."""
    if partitioner is not None:
        return PARTITIONER
    aggregate = reducer.aggregate.function.value if isinstance(reducer.aggregate, PythonFunction) else None
    if reducer.combine is None and (aggregate is None or getattr(aggregate, "native", None)):
        return ""
    from mrcore.engine.aggregates.function_aggregates import Reduce
    from mrcore.engine.python.sum_detection import is_addition, is_group_sum

    if type(aggregate) is Reduce:
        function = aggregate.function
        is_known = function is min or function is max or is_addition(function)
    else:
        is_known = is_group_sum(unwrap(reducer.combine))
    return "" if is_known else "the combiner"


def _checked(operator: Operator) -> PythonFunction | Builtin:
    """Returns the operator. Raises Untranslatable if the machine has no such operator."""
    if isinstance(operator, Builtin) and operator.name in _OWN_FUNCTIONS:
        return operator
    if isinstance(operator, PythonFunction) and operator.kind in _KINDS and operator.called_by in ("", "map_values"):
        return operator
    raise Untranslatable("this kind of step always runs in Python")


def _function_of(operator: PythonFunction) -> Any:
    """Returns the user function of an operator, without the wrapper that ``map_values`` adds."""
    function = operator.function.value
    return function.function if operator.method == "map_values" else function


def _has_kind(value: Value, kinds: Sequence[str]) -> bool:
    """Returns whether a value, or any item nested in it, has one of the given kinds."""
    return any(_has_kind(item, kinds) for item in value) if isinstance(value, tuple) else kind_of(value) in kinds
