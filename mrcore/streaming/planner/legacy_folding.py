"""Preserves the case folding of streams started by mrcore 0.11.0 or older, whose state has words with U+0130."""

from __future__ import annotations

from typing import TypeVar

from msgspec import UNSET
from msgspec.structs import replace

from mrcore.engine.expr.expressions import Call, Lit
from mrcore.engine.expr.text_operations import TOKENS
from mrcore.plan.nodes import Node, Select, Tokens, rebuild

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.expr.expressions import Expression

NodeT = TypeVar("NodeT", bound=Node)


def with_legacy_folding(plan: NodeT) -> NodeT:
    """Returns the plan of a stream, or of its view's batch job, with the case folding of mrcore 0.11.0."""
    changed = rebuild(plan, _keeping_dotted_i)
    assert isinstance(changed, type(plan))
    return changed


def _keeping_dotted_i(node: Node) -> Node:
    """Returns a plan node whose tokenizer uses the case folding of mrcore 0.11.0, which keeps U+0130."""
    if isinstance(node, Tokens):
        return replace(node, keys=replace(node.keys, folds_dotted_i=UNSET))
    if isinstance(node, Select):
        return replace(node, columns=tuple([(name, _with_simple_folding(value)) for name, value in node.columns]))
    return node


def _with_simple_folding(expression: Expression) -> Expression:
    """Returns a tokenizing call with the case folding of mrcore 0.11.0. Other expressions are unchanged."""
    if not isinstance(expression, Call) or expression.operation != TOKENS:
        return expression
    text, tokenizer, lower, *options = expression.arguments
    assert isinstance(lower, Lit)
    return Call(TOKENS, (text, tokenizer, Lit(bool(lower.value)), *options))
