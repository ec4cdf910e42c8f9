"""Chooses the physical operator of a logical node that works on one element at a time."""

from __future__ import annotations

from typing import Any

from mrcore.engine.operators import row_spec
from mrcore.engine.operators.user_functions import MapRowBatches, PythonFunction, UserObject, wrap
from mrcore.plan import nodes

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.operators import Operator


def operator_of(node: nodes.Node) -> Operator | None:
    """Returns the operator of a node, or None for scans, shuffles, sinks and other nodes that delimit stages."""
    match node:
        case nodes.Where():
            return row_spec.Where(node.condition)
        case nodes.SelectWithKeys():
            from mrcore.engine.operators.row_conversions import SelectWithOtherKeys

            return SelectWithOtherKeys(row_spec.Select(node.columns), node.known)
        case nodes.Select():
            return row_spec.Select(node.columns, node.keeps)
        case nodes.Explode() | nodes.Clocked() | nodes.InWindows() | nodes.LateForDays():
            return node.step
        case nodes.Operate():
            return node.operator
        case nodes.RowBatches():
            return MapRowBatches(UserObject(node.code), node.code.made)
        case nodes.Batches():
            return operator_for("batches", node.code, node.hooks)
        case nodes.Apply():
            return operator_for(node.kind, node.code, node.hooks)
    return None


def operator_for(kind: str, function: Any, hooks: nodes.Hooks = nodes.Hooks()) -> Operator:  # noqa: B008
    """Returns the operator of a function or an aggregate in a logical plan.

    The API also puts built-in functions into plans, and these are mapped to dedicated operators here. They must remain
    functions in the logical plan, because service bundles contain pickled plans.
    """
    called_by = ""
    if str(getattr(function, "__module__", "")).startswith("mrcore."):
        if (operator := _builtin_operator(kind, function)) is not None:
            return operator
        called_by = function.step if getattr(function, "calls_users", False) else ""
    return PythonFunction(kind, UserObject(function), wrap(hooks.setup), wrap(hooks.teardown), called_by)


def _builtin_operator(kind: str, function: Any) -> Operator | None:
    """Returns the dedicated operator for one of mrcore's own functions, or None if it has none."""
    from mrcore.engine.functions.builtins import builtin_for

    if (builtin := builtin_for(kind, function)) is not None or kind == "aggregate":
        return builtin
    from mrcore.engine.functions.elements import TokensOf
    from mrcore.engine.functions.known_columns import KnownColumns
    from mrcore.engine.functions.other_keys import CarriedKeys, KeysAlsoAsText, KeysAsText, MatchedKeys, RestoredKeys
    from mrcore.engine.functions.row_functions import ColumnOf
    from mrcore.engine.operators import row_conversions
    from mrcore.engine.operators.text import Tokenize

    match function:
        case TokensOf():
            return Tokenize(function.keys)
        case ColumnOf():
            return row_conversions.ColumnValues(function.name)
        case KnownColumns():
            return row_conversions.DropOtherKeys(function.columns)
        case KeysAsText():
            is_reversible = isinstance(function, CarriedKeys)
            return row_conversions.PackOtherKeys(function.columns, is_reversible, isinstance(function, KeysAlsoAsText))
        case RestoredKeys():
            return row_conversions.RestoreOtherKeys(function.columns)
        case MatchedKeys():
            return row_conversions.MatchOtherKeys(function.columns, function.ignored, function.refused)
    return None
