"""Parses the condition of ``--where``, a subset of SQL, into an expression. Nothing in it is run as Python.

From the loosest binding to the tightest::

    condition   conjunction {OR conjunction}
    conjunction negation {AND negation}
    negation    NOT negation | predicate
    predicate   sum [COMPARISON sum | IS [NOT] NULL | [NOT] (IN (sum, ...) | LIKE sum | BETWEEN sum AND sum)]
    sum         product {(+ | -) product}
    product     value {(* | / | %) value}
    value       - value | (condition) | FUNCTION(condition) | column | number | 'text' | TRUE | FALSE
"""

from __future__ import annotations

import contextlib
import operator
import re

from mrcore.base.shell import quote_option
from mrcore.base.tuples import NamedTuple
from mrcore.dataflow.expr.expressions import Expr, col, lit
from mrcore.engine.expr.expressions import columns_in
from mrcore.errors import ErrorCode, UsageError, did_you_mean, with_code, with_code_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable, Mapping
    from typing import Any

    from mrcore.engine.expr.expressions import Expression
    from mrcore.plan.nodes import Table

DEPTH_MAX = 50  # the maximum nesting of parentheses and unary operators
QUOTED_MAX = 30  # characters of the condition that an error quotes

_TOKEN = re.compile(
    r"""(?P<time>\d{4}-\d\d-\d\d(?:[T ]\d\d:\d\d[\d:.]*Z?)?(?![\w.]))
    | (?P<number>(?:\d+\.?\d*|\.\d+)(?:[eE][-+]?\d+)?(?![\w.]))
    | (?P<word>(?:[\w.]|[^\x00-\x7f\s])+)
    | (?P<text>'(?>[^']|'')*+') | (?P<quoted>"(?>[^"]|"")*+") | (?P<name>`(?>[^`]|``)*+`)
    | (?P<sign>[<>=!]=|<>|&&|\|\||\S)""",
    re.VERBOSE,
)
_COMPARISONS = {
    "=": operator.eq,
    "==": operator.eq,
    "!=": operator.ne,
    "<>": operator.ne,
    "<": operator.lt,
    "<=": operator.le,
    ">": operator.gt,
    ">=": operator.ge,
}
_SUMS = {"+": operator.add, "-": operator.sub}
_PRODUCTS = {"*": operator.mul, "/": operator.truediv, "%": operator.mod}
FUNCTIONS = ("abs", "length", "lower", "upper", "date", "year", "month", "day", "hour", "minute")
"""Methods of :class:`Expr` without arguments."""
_KEYWORDS = ("and", "or", "not", "is", "in", "like", "ilike", "between", "null")
_OPERATOR_SUGGESTIONS = {
    "&&": "and",
    "&": "and",
    "||": "or",
    "|": "or",
    "!": "not",
    "~": "not, or like",
    "[": "(",
    "]": ")",
}


class _Token(NamedTuple):
    kind: str  # a group of _TOKEN, or "end"
    text: str
    at: int  # the character offset in the condition

    @property
    def content(self) -> str:
        """The text without its quotes."""
        quote = self.text[:1]
        return self.text[1:-1].replace(2 * quote, quote) if self.kind in ("text", "quoted", "name") else self.text


def parse_condition(
    text: str, columns: Collection[str], check: Callable[[Expr], object], *, may_have_more: bool = False
) -> Expr:
    """Parses a ``--where`` condition into an expression.

    Args:
        columns: the column names that the condition may use.
        check: called with each comparison; raises UsageError if its types do not match.
        may_have_more: whether the rows may have JSON keys that schema inference has not seen.

    Raises:
        UsageError: the condition is invalid. The message gives the character position.
    """
    return _Parser(text, columns, check, may_have_more).parse()


def partition_conditions(texts: Iterable[str], partitions: Table) -> list[Expression]:
    """Returns the terms of ``--where`` conditions that use only partition columns, for partition pruning.

    The other columns are not known yet, so every name is assumed to be a column. A term whose meaning depends on the
    schema is therefore left out.
    """
    from mrcore.plan.partition_filter import conditions_on

    terms: list[Expression] = []
    for text in texts:
        tokens = [_Token(str(match.lastgroup), match[0], match.start()) for match in _TOKEN.finditer(text)]
        names = {token.content for token in tokens if token.kind in ("word", "quoted", "name")}
        columns = names - {*_KEYWORDS}
        with contextlib.suppress(UsageError):  # it is reported when the columns are known
            terms += conditions_on(partitions, parse_condition(text, columns, lambda _: None).made)[0]
    return terms


def late_key_remedy(name: str) -> str:
    """Returns advice on declaring a JSON key that schema inference has not seen."""
    return f"if the key first occurs late in the input, state its type, as in {quote_option('--type', f'{name}=int')}"


class _Parser:
    """A recursive descent parser for ``--where``, with one method for each rule of the module's grammar."""

    def __init__(self, text: str, columns: Collection[str], check: Callable[[Expr], object], has_more: bool) -> None:
        self._text = text
        self._columns = columns
        self._check = check
        self._may_have_more = has_more
        tokens = [_Token(str(match.lastgroup), match[0], match.start()) for match in _TOKEN.finditer(text)]
        # A stack of the unconsumed tokens, with the next one on top.
        self._tokens = [_Token("end", "", len(text)), *reversed(tokens)]
        self._depth = 0

    def parse(self) -> Expr:
        """Parses and type-checks the entire condition."""
        first = self._next
        expression = self._condition()
        if self._next.kind != "end":
            raise self._expected("a comparison, 'and', 'or' or the end")
        self._call_with_position(first, self._check, expression)
        return expression

    def _condition(self) -> Expr:
        return self._chain(self._conjunction, {"or": operator.or_})

    def _conjunction(self) -> Expr:
        return self._chain(self._negation, {"and": operator.and_})

    def _negation(self) -> Expr:
        return ~self._nested(self._negation) if self._accept("not") else self._predicate()

    def _predicate(self) -> Expr:
        """Parses a comparison, an IS NULL, IN, LIKE or BETWEEN test, or a bare arithmetic expression."""
        first = self._next
        left = self._sum()
        if self._accept("is"):
            is_negated = self._accept("not")
            self._require("null")
            predicate = left.is_null()
        else:
            is_negated = self._accept("not")
            if not is_negated and (sign := self._accept(*_COMPARISONS)):
                predicate = _COMPARISONS[sign](left, self._operand())
            elif self._accept("in"):
                predicate = self._call_with_position(first, left.is_in, self._list())
            elif self._accept("like"):
                predicate = left.like(self._operand())
            elif self._accept("ilike"):
                predicate = left.lower().like(self._operand().lower())
            elif self._accept("between"):
                lower_bound = self._operand()
                self._require("and")
                predicate = left.between(lower_bound, self._operand())
            elif is_negated:
                raise self._expected("'in', 'like' or 'between'")
            else:
                return left
        if first.kind == "text" and first.content in self._columns and not columns_in(predicate.made):
            raise self._error(first, "text in single quotes is a value: put a column name in double quotes")
        self._call_with_position(first, self._check, predicate)
        return ~predicate if is_negated else predicate

    def _list(self) -> list[Any]:
        """Parses the list after IN. Returns literals as plain values, so that ``is_in`` can build a set."""
        self._require("(")
        values = [self._operand()]
        while self._accept(","):
            values.append(self._operand())
        self._require(")")
        return [getattr(operand.made, "value", operand) for operand in values]

    def _operand(self) -> Expr:
        """Parses the right side of a comparison, where double-quoted text is a string unless it names a column."""
        if self._next.kind == "quoted" and self._next.content not in self._columns:
            return lit(self._tokens.pop().content)
        return self._sum()

    def _sum(self) -> Expr:
        return self._chain(self._product, _SUMS)

    def _product(self) -> Expr:
        return self._chain(self._value, _PRODUCTS)

    def _value(self) -> Expr:
        """Parses a literal, a column, a function call, a unary minus or a parenthesized condition."""
        if self._accept("-"):
            return self._number("-") if self._next.kind == "number" else -self._nested(self._value)
        if self._accept("("):
            expression = self._nested(self._condition)
            self._require(")")
            return expression
        token = self._next
        word = self._next.text.lower()
        if token.kind == "number":
            return self._number("")
        if word == "null" and token.text not in self._columns:
            raise self._error(token, "a comparison with null is never true: write 'is null' or 'is not null'")
        if token.kind in ("sign", "end") or (word in _KEYWORDS and token.text not in self._columns):
            raise self._expected("a column or a value")
        self._tokens.pop()
        if token.kind in ("text", "time"):
            return lit(token.content)
        if token.kind == "word" and self._next.text == "(":
            if word not in FUNCTIONS:
                raise self._error(token, f"unknown function: use one of {', '.join(FUNCTIONS)}")
            call: Expr = getattr(self._value(), word)()
            return call
        if word in ("date", "timestamp") and self._next.kind == "text":  # a comparison converts the text
            return self._value()
        if token.content in self._columns:
            return col(token.content)
        if word in ("true", "false"):
            return lit(word == "true")
        raise self._no_column(token)

    def _number(self, sign: str) -> Expr:
        """Consumes a number token and returns it as a literal. ``sign`` is "-" or ""."""
        token = self._tokens.pop()
        text = sign + token.text
        literal: Expr = self._call_with_position(
            token, lit, int(text) if token.text.isdecimal() and len(text) < 40 else float(text)
        )
        return literal

    def _chain(self, parse_operand: Callable[[], Expr], operators: Mapping[str, Callable[[Expr, Expr], Expr]]) -> Expr:
        """Parses operands joined by left-associative ``operators``."""
        expression = parse_operand()
        while sign := self._accept(*operators):
            expression = operators[sign](expression, parse_operand())
        return expression

    def _nested(self, parse: Callable[[], Expr]) -> Expr:
        """Calls ``parse`` one nesting level deeper, and enforces the depth limit."""
        self._depth += 1
        if self._depth > DEPTH_MAX:
            raise self._error(self._next, f"the condition is nested more than {DEPTH_MAX} levels deep: simplify it")
        expression = parse()
        self._depth -= 1
        return expression

    @property
    def _next(self) -> _Token:
        return self._tokens[-1]

    def _accept(self, *candidates: str) -> str:
        """Consumes and returns the next token if it is one of these keywords or signs; otherwise returns ''."""
        return self._tokens.pop().text.lower() if self._next.text.lower() in candidates else ""

    def _require(self, text: str) -> None:
        """Consumes the keyword or operator ``text``, or raises UsageError if the next token is different."""
        if not self._accept(text):
            raise self._expected(repr(text))

    def _call_with_position(self, token: _Token, function: Callable[[Any], Any], argument: object) -> Any:
        """Returns ``function(argument)``. If that raises UsageError, adds the position of ``token`` to the message."""
        try:
            return function(argument)
        except UsageError as error:
            problem, separator, _ = str(error).partition(": convert ")  # drop the remedy, which names Python methods
            remedy = (
                ": only text and dates belong in single quotes, and --type COLUMN=TYPE changes the type of a column"
            )
            raise with_code_of(error, self._error(token, problem + (remedy if separator else ""))) from None

    def _expected(self, expected: str) -> UsageError:
        """Returns the error for an unexpected next token, with a hint for common mistakes."""
        token = self._next
        if token.text in ("'", '"', "`"):
            return self._error(
                token, "the quote is not closed: add the closing quote, and double any quote inside the text"
            )
        if token.text == "$":  # as in awk and Miller
            return self._error(token, f"expected {expected}: write the name of a column without $")
        suggestion = f": write '{_OPERATOR_SUGGESTIONS[token.text]}'" if token.text in _OPERATOR_SUGGESTIONS else ""
        return self._error(token, f"expected {expected}{suggestion}")

    def _no_column(self, token: _Token) -> UsageError:
        """Returns the error for an unknown column, with a hint on quoting or spelling."""
        name = token.content
        if longer_names := [
            column for column in self._columns if self._text.startswith(column, token.at) and len(column) > len(name)
        ]:
            problem = f'no column {name!r}: put the name in double quotes, as in "{longer_names[0]}"'
            return with_code(self._error(token, problem), ErrorCode.MISSING_COLUMN)
        remedy = f"the columns are {', '.join(self._columns)}" if self._columns else "the input has no rows"
        if self._columns and self._may_have_more:
            remedy += f"; {late_key_remedy(name)}"
        if token.kind == "word" and self._text[: token.at].strip():
            remedy = f"put text in single quotes, as in '{name}'; {remedy}"
        problem = f"no column {name!r}{did_you_mean(name, self._columns, remedy)}"
        return with_code(self._error(token, problem), ErrorCode.MISSING_COLUMN)

    def _error(self, token: _Token, problem: str) -> UsageError:
        """Returns a UsageError that gives the position of ``token`` and quotes the condition from there."""
        rest = self._text[token.at :]
        place = f"character {token.at + 1} ({rest[:QUOTED_MAX]}{'...' if len(rest) > QUOTED_MAX else ''})"
        return UsageError(f"invalid --where at {place if rest else 'the end of the condition'}: {problem}")
