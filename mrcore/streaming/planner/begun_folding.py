"""Keeps the case folding of a stream that mrcore 0.11.0 or older began, whose state has words with U+0130."""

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
    from mrcore.streaming.runner.state_folder import Identity

NodeT = TypeVar("NodeT", bound=Node)

_FOLDS_DOTTED_I_SINCE = 7  # the version of the state


def with_begun_folding(plan: NodeT, begun: Identity) -> NodeT:
    """Returns the plan of a stream, or of the batch part of its view, with the folding that the stream began with."""
    if (begun.began or begun.version) >= _FOLDS_DOTTED_I_SINCE:
        return plan
    changed = rebuild(plan, _keeping_dotted_i)
    assert isinstance(changed, type(plan))
    return changed


def _keeping_dotted_i(node: Node) -> Node:
    if isinstance(node, Tokens):
        return replace(node, keys=replace(node.keys, folds_dotted_i=UNSET))
    if isinstance(node, Select):
        return replace(node, columns=tuple([(name, _with_simple_folding(value)) for name, value in node.columns]))
    return node


def _with_simple_folding(expression: Expression) -> Expression:
    if not isinstance(expression, Call) or expression.operation != TOKENS:
        return expression
    text, tokenizer, lower, *options = expression.arguments
    assert isinstance(lower, Lit)
    return Call(TOKENS, (text, tokenizer, Lit(bool(lower.value)), *options))
