"""Takes predicates apart and combines them, for the optimizer and the scan.

All laws that are used here hold in three-valued logic. An expression that is too large for a tree (see
:data:`mrcore.engine.expr.expressions.LET`) counts as a single term.
"""

from __future__ import annotations

import functools

from mrcore.engine.expr.expressions import IS_IN, Call, Col, Expression, compact, fold

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Container, Iterable

_COMPARING = ("less", "equal", IS_IN, "is_null", "and", "or", "not")


def conjuncts(predicate: Expression) -> list[Expression]:
    """Returns the terms of ``a & b & ...``, or the predicate itself."""
    return _operands("and", predicate)


def conjunction(terms: Iterable[Expression]) -> Expression:
    """Returns ``a & b & ...`` of one or more terms."""
    return _combined("and", terms)


def disjunction(terms: Iterable[Expression]) -> Expression:
    """Returns ``a | b | ...`` of one or more terms."""
    return _combined("or", terms)


def factored(predicate: Expression) -> list[Expression]:
    """Factors out the terms common to all branches: ``(c & a) | (c & b)`` gives the conjuncts ``c`` and ``a | b``."""
    # Terms are compared by repr, because the literals 1, 1.0 and True are equal in Python.
    branches = [{repr(term): term for term in conjuncts(branch)} for branch in _operands("or", predicate)]
    common = {text: term for text, term in branches[0].items() if all(text in branch for branch in branches)}
    if not common:
        return [predicate]
    remainders = [[term for text, term in branch.items() if text not in common] for branch in branches]
    if not all(remainders):  # c | (c & b) is c
        return list(common.values())
    return [*common.values(), disjunction(map(conjunction, remainders))]


def implied(predicate: Expression, translate: Callable[[Expression], Expression | None]) -> Expression | None:
    """Returns a weaker predicate built only from the terms that ``translate`` accepts, or None if there is none.

    The result is true wherever ``predicate`` is. If only ``a1`` and ``a2`` can be translated, ``(a1 & b1) | (a2 & b2)``
    gives ``a1 | a2``.
    """

    def of_call(call: Call, results: list[Expression | None]) -> Expression | None:
        if not _is_connective(call):
            return None
        operands = [
            result if _is_connective(argument) else translate(compact(argument))
            for argument, result in zip(call.arguments, results, strict=True)
        ]
        translated = [operand for operand in operands if operand is not None]
        if len(translated) == len(operands):
            return Call(call.operation, tuple(translated))
        return translated[0] if translated and call.operation == "and" else None

    weaker = fold(predicate, lambda leaf: None, of_call)
    return None if weaker is None else compact(weaker)


def only_compares(predicate: Expression, names: Container[str]) -> bool:
    """Whether a predicate only compares the named columns, and so cannot distinguish 0.0 from -0.0 in them."""

    def of_call(call: Call, results: list[bool]) -> bool:
        reads_column = any(isinstance(argument, Col) and argument.name in names for argument in call.arguments)
        return all(results) and (call.operation in _COMPARING or not reads_column)

    return fold(predicate, lambda leaf: True, of_call)


def count_calls(expression: Expression) -> int:
    """Returns the number of calls in an expression, counting a common subexpression wherever it occurs."""
    return fold(expression, lambda leaf: 0, lambda call, counts: 1 + sum(counts))


def _is_connective(expression: Expression) -> bool:
    return isinstance(expression, Call) and expression.operation in ("and", "or")


def _operands(operation: str, expression: Expression) -> list[Expression]:
    """Flattens nested calls of one operation, such as ``and``, into the list of their operands."""
    if not isinstance(expression, Call) or expression.operation != operation:
        return [expression]
    return [operand for argument in expression.arguments for operand in _operands(operation, argument)]


def _combined(operation: str, terms: Iterable[Expression]) -> Expression:
    return compact(functools.reduce(lambda a, b: Call(operation, (a, b)), terms))
