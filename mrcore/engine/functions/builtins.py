"""The operator that calls mrcore's built-in Python functions, which have no kernel and are opaque to the planner."""

from __future__ import annotations

import functools
import importlib
from types import FunctionType
from typing import Any

import msgspec

from mrcore.base.tuples import NamedTuple
from mrcore.engine.operators import Operator
from mrcore.engine.operators.row_spec import RowAggregate, Sampling
from mrcore.formats.row_form import Column
from mrcore.formats.text.line_order import LineOrder

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.operators import Step

_Names = tuple[str, ...]
_Columns = tuple[Column, ...]


class Definition(NamedTuple):
    """A built-in function, or a class whose instances are functions or aggregates.

    Attributes:
        module: the name of the module that defines it.
        parameters: names and types. For a class, its constructor arguments, which instances keep as attributes of the
            same names. For a function, the arguments before the element, or None if it takes only the element.
        method: see :attr:`Operator.method`.
        is_shown: whether ``explain()`` prints it: an instance by its repr, a function by its method.
    """

    module: str
    parameters: dict[str, Any] | None = None
    method: str = ""
    is_shown: bool = False


ELEMENTS = "mrcore.engine.functions.elements"
AGGREGATES = "mrcore.engine.aggregates"
_PAIR_JOINS = "mrcore.kernels.python.pair_joins"
_PAIRS = "mrcore.engine.functions.pair_functions"
_DECODED = "mrcore.engine.functions.decoded"
_ROWS = "mrcore.engine.functions.row_functions"
_OTHER_KEYS = "mrcore.engine.functions.other_keys"
_KNOWN = "mrcore.engine.functions.known_columns"
_MAKERS = "mrcore.engine.functions.row_makers"
_IMPLIED = "mrcore.engine.functions.implied_rows"
_ANALYTIC = "mrcore.engine.analytic.python_values"
_SAMPLES = "mrcore.engine.functions.sampled"
_WINDOWS = "mrcore.engine.functions.window_functions"
_SESSIONS = {"gap": int, "grace": int, "close_delay": int, "names": _Names}
_ENCODINGS = {"encodings": tuple[tuple[str, str, str, str], ...]}
_GROUPS = {"by": _Names, "aggregates": tuple[RowAggregate, ...], "shown": _Names, "wide": _Names}

BUILTINS: dict[str, Definition] = {
    # Text and pairs, where the kernels cannot count or sort them.
    "same": Definition(ELEMENTS),
    "nothing": Definition(ELEMENTS),
    "nothing_of": Definition(ELEMENTS),
    "alone": Definition(ELEMENTS),
    "listed": Definition(ELEMENTS),
    "key_of": Definition(ELEMENTS),
    "value_of": Definition(ELEMENTS),
    "with_file": Definition(ELEMENTS),
    "KeyOfLine": Definition(ELEMENTS, {"order": LineOrder}),
    "AtLeast": Definition(ELEMENTS, {"least": int}, "filter", is_shown=True),
    "Count": Definition(AGGREGATES, {}, "count", is_shown=True),
    "First": Definition(AGGREGATES, {}, "distinct", is_shown=True),
    "Largest": Definition(ELEMENTS, {"limit": int}, "top", is_shown=True),
    "MostFrequent": Definition(ELEMENTS, {"limit": int}, "top", is_shown=True),
    "Files": Definition(ELEMENTS, {"counts": bool}, "index", is_shown=True),
    "Estimate": Definition(ELEMENTS, {}, "distinct", is_shown=True),
    # Sorts and joins of any elements.
    "sorted_element": Definition(ELEMENTS, None, "sort"),
    "row_of_element": Definition(ELEMENTS),
    "indexed_element": Definition(ELEMENTS, None, "with_index", is_shown=True),
    "checked_key": Definition(_PAIRS, None, "keys", is_shown=True),
    "checked_value": Definition(_PAIRS, None, "values", is_shown=True),
    "tagged": Definition(_PAIR_JOINS, {"method": str, "side": int}),
    "cogrouped": Definition(_PAIR_JOINS, {"sides": int}, "cogroup", is_shown=True),
    "JoinedPairs": Definition(_PAIRS, {"how": str}, "join", is_shown=True),
    # The elements of readers.
    "Record": Definition(_DECODED, {"encoding": str | None, "errors": str}),
    "FileContent": Definition(_DECODED, {"encoding": str | None, "errors": str}, is_shown=True),
    # Samples of elements that are not the rows of a file.
    "ByPlace": Definition(_SAMPLES, {"sample": Sampling}, "sample", is_shown=True),
    "ByContent": Definition(_SAMPLES, {"sample": Sampling, "by_key": bool}, "sample", is_shown=True),
    "Apart": Definition(_SAMPLES, {}),
    # Conversions between rows and other elements.
    "Named": Definition(_MAKERS, {"columns": _Columns}, "named", is_shown=True),
    "Extracted": Definition(_MAKERS, {"pattern": str, "types": dict[str, str]}, "extract", is_shown=True),
    "CountRow": Definition("mrcore.engine.functions.count_rows", {"key": str}, "named", is_shown=True),
    "TextRow": Definition(_IMPLIED, {"parts": _Columns, "is_typed": bool}, is_shown=True),
    "PostingRows": Definition(_IMPLIED, {"parts": _Columns, "is_typed": bool}, is_shown=True),
    "TextOfRow": Definition(_IMPLIED, {"names": _Names, "is_bytes": bool}, is_shown=True),
    "PairOf": Definition(_ROWS, {"name": str, "number": str}),
    "WithoutColumns": Definition(_KNOWN, {"columns": _Columns, "inner": _Columns, "dropped": _Names}, is_shown=True),
    "KeysOfText": Definition(_OTHER_KEYS, {"columns": _Columns, "name": str}, is_shown=True),
    "LateFields": Definition(_OTHER_KEYS, {"columns": _Columns, "objects": tuple[tuple[str, _Names], ...]}),
    # Rows with values that the kernels do not support.
    "KeyOfRow": Definition(_ROWS, {"by": _Names, "apart": bool}),
    "RowOfGroup": Definition(_ROWS, _GROUPS, "group_by", is_shown=True),
    "TopN": Definition("mrcore.engine.functions.operator_functions", {"limit": int}, "top", is_shown=True),
    "PickleRow": Definition(_ROWS, {"column": str}),
    "UnpickleRow": Definition(_ROWS, {"column": str, "index": str}),
    # Elements of any type, as the documents of corpus steps.
    "line_of": Definition("mrcore.engine.functions.document_lines"),
    "element_of": Definition("mrcore.engine.functions.document_lines"),
    # Values that the window function kernels do not support.
    "EncodeValues": Definition(_ANALYTIC, _ENCODINGS),
    "DecodeValues": Definition(_ANALYTIC, _ENCODINGS),
    # Session windows.
    "visible": Definition(_WINDOWS),
    "SessionPair": Definition(_WINDOWS, {"by": _Names, "names": _Names}),
    "RowsInSessions": Definition(_WINDOWS, _SESSIONS, "window"),
    "RowsTooLate": Definition(_WINDOWS, _SESSIONS),
}


class Builtin(Operator, msgspec.Struct, frozen=True, array_like=True, tag="builtin"):
    """Calls one of :data:`BUILTINS`.

    Attributes:
        kind: see :class:`~mrcore.engine.operators.user_functions.PythonFunction`.
        arguments: a value for each parameter of its definition.
    """

    kind: str
    name: str
    arguments: tuple[Any, ...] = ()

    @property
    def definition(self) -> Definition:
        """The function's entry in :data:`BUILTINS`."""
        return BUILTINS[self.name]

    @property
    def method(self) -> str:
        return self.definition.method

    def describe(self) -> str:
        if not self.definition.is_shown:
            return ""
        function = self.python_step()[1]
        return f"{self.method}()" if isinstance(function, functools.partial | FunctionType) else repr(function)

    def python_step(self) -> Step:
        """Returns its Python implementation."""
        module, parameters, *_ = self.definition
        target = getattr(importlib.import_module(module), self.name)
        if parameters is None:
            return self.kind, target
        # MessagePack has turned the structs among the arguments into lists and dicts.
        arguments = map(msgspec.convert, self.arguments, parameters.values())
        return self.kind, target(*arguments) if isinstance(target, type) else functools.partial(target, *arguments)


def builtin_for(kind: str, function: Any) -> Builtin | None:
    """Returns the operator for a function in a logical plan, or None if the function is not in :data:`BUILTINS`."""
    target = function if hasattr(function, "__name__") else type(function)
    definition = BUILTINS.get(target.__name__) if isinstance(target.__name__, str) else None
    if definition is None or definition.module != getattr(target, "__module__", None):
        return None
    if (definition.parameters is None) != (target is function):  # a user has passed the class itself
        return None
    return Builtin(kind, target.__name__, tuple([getattr(function, name) for name in definition.parameters or ()]))
