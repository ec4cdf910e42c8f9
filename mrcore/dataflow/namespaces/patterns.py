"""The methods of ``.str`` that take regular expressions."""

from __future__ import annotations

import warnings

from mrcore.dataflow.expr.operands import Operand
from mrcore.dataflow.namespaces import Namespace
from mrcore.engine.regex.syntax import Invalid, Unsupported, escaped, polars_pattern
from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.dataflow.expr.expressions import Expr

_SHOWN_MAX = 80  # the most characters of a pattern that a message quotes


def checked_pattern(method: str, pattern: object, *, literal: bool = False) -> str:
    """Validates the pattern of ``str.METHOD()``, and returns it for a ``regex.*`` operation, escaped if ``literal``.

    Raises:
        UsageError: the pattern is not a constant str, or is invalid or unsupported.
    """
    if not isinstance(pattern, str):
        remedy = "write the pattern as a str, or use a function in with_columns()"
        if isinstance(pattern, Operand) and method in ("contains", "replace_all"):
            remedy = f"to search for another column's value as plain text, add literal=True; otherwise {remedy}"
        raise UsageError(f"str.{method}(): the pattern must be a constant str, not {type(pattern).__name__}: {remedy}")
    call_text = f"str.{method}({pattern[:_SHOWN_MAX]!r})"
    try:
        pattern.encode()
        if literal:
            return escaped(pattern)
        parsed = polars_pattern(pattern)
    except UnicodeEncodeError:
        raise UsageError(
            f"{call_text}: the pattern has a lone surrogate, which is not valid in UTF-8: remove that character"
        ) from None
    except Invalid as error:
        literal_hint = "" if method.startswith("extract") else "; or add literal=True to search for the text itself"
        raise UsageError(f"{call_text}: invalid regular expression: {error}{literal_hint}") from error
    except Unsupported as error:
        raise UsageError(
            f"{call_text}: {error}. col(...).extract(pattern) takes the syntax of Python's re, and "
            "col(...).extract(pattern, 0).is_not_null() tests for a match"
        ) from None
    if parsed.repeats_nothing and method != "contains":
        raise UsageError(
            f"{call_text}: the pattern repeats a part that can match the empty string, and regex libraries disagree "
            "on the result: make the repeated part match at least one character, as in (a+)* instead of (a*)*"
        )
    return pattern


class PatternMethods(Namespace):
    """The ``.str`` methods for regular expressions. The syntax is that of Polars: ``\\w`` and the like are Unicode."""

    __slots__ = ()

    def contains(self, pattern: str | Expr, *, literal: bool = False, strict: bool = True) -> Expr:
        r"""Whether a regular expression matches anywhere in the string.

        Args:
            literal: the pattern is plain text, and may be an expression.
            strict: if false, an invalid pattern gives null instead of an error.

        Example:
            >>> rows = mr.from_dict({"line": ["error 404", "ok."]})
            >>> rows.with_columns(
            ...     number=mr.col("line").str.contains(r"\d+"),
            ...     dot=mr.col("line").str.contains(".", literal=True),
            ... ).show()
            line       number  dot
            string     bool    bool
            error 404  True    False
            ok.        False   True
        """
        if literal:
            return self._call("contains", pattern)
        return self._search("contains", pattern, literal=False, strict=strict)

    def find(self, pattern: str, *, literal: bool = False, strict: bool = True) -> Expr:
        r"""The offset of the first match in characters, from 0, or null. The options are those of :meth:`contains`.

        Example:
            >>> rows = mr.from_dict({"line": ["error 404", "ok."]})
            >>> rows.select(offset=mr.col("line").str.find(r"\d")).collect()
            [{'offset': 6}, {'offset': None}]
        """
        return self._search("find", pattern, literal=literal, strict=strict)

    def count_matches(self, pattern: str, *, literal: bool = False) -> Expr:
        r"""The number of matches that do not overlap.

        Example:
            >>> rows = mr.from_dict({"text": ["3 apples, 12 pears", "none"]})
            >>> rows.with_columns(numbers=mr.col("text").str.count_matches(r"\d+")).show()
            text                numbers
            string              int
            3 apples, 12 pears  2
            none                0
        """
        return self._call("regex.count_matches", checked_pattern("count_matches", pattern, literal=literal))

    def extract(self, pattern: str, group_index: int = 1) -> Expr:
        r"""The text that a group captured in the first match, or null. Group 0 is the whole match.

        Example:
            >>> rows = mr.from_dict({"text": ["3 apples, 12 pears", "none"]})
            >>> rows.select(pears=mr.col("text").str.extract(r"(\d+) pears")).collect()
            [{'pears': '12'}, {'pears': None}]
        """
        names = polars_pattern(checked_pattern("extract", pattern)).names
        if type(group_index) is not int or group_index < 0:
            number = names.index(str(group_index)) if str(group_index) in filter(None, names) else 1
            raise UsageError(f"str.extract(): group_index must be a number, such as {number}, not {group_index!r}")
        if group_index < len(names):
            return self._call("regex.extract", pattern, group_index)
        warnings.warn(
            f"str.extract({pattern[:_SHOWN_MAX]!r}) is always null, because the pattern has no group {group_index}: "
            "add parentheses, or group_index=0 for the whole match",
            stacklevel=3,
        )
        return self._nulls()

    def extract_all(self, pattern: str) -> Expr:
        r"""The list of all matches that do not overlap.

        Example:
            >>> rows = mr.from_dict({"text": ["3 apples, 12 pears", "none"]})
            >>> rows.with_columns(numbers=mr.col("text").str.extract_all(r"\d+")).show()
            text                numbers
            string              json
            3 apples, 12 pears  ['3', '12']
            none                []
        """
        return self._call("regex.extract_all", checked_pattern("extract_all", pattern))

    def extract_groups(self, pattern: str) -> Expr:
        r"""An object that holds the groups of the first match, keyed by group name or number.

        To get one group as a column, use :meth:`extract`.

        Example:
            >>> rows = mr.from_dict({"email": ["ann@example.com"]})
            >>> rows.select(parts=mr.col("email").str.extract_groups(r"(?P<user>\w+)@(?P<host>.+)")).collect()
            [{'parts': {'user': 'ann', 'host': 'example.com'}}]
        """
        if len(polars_pattern(checked_pattern("extract_groups", pattern)).names) == 1:
            raise UsageError(
                f"str.extract_groups({pattern[:_SHOWN_MAX]!r}): the pattern has no group: write (?P<name>...)"
            )
        return self._call("regex.extract_groups", pattern)

    def replace(self, pattern: str, value: str, *, literal: bool = False, n: int = 1) -> Expr:
        r"""Replaces the first ``n`` matches; all if ``n`` is negative.

        Args:
            value: the replacement, in which ``$1`` and ``${name}`` stand for groups, and ``$$`` for a dollar sign.
            literal: the pattern and the value are plain text.

        Example:
            >>> rows = mr.from_dict({"name": ["Lovelace, Ada"]})
            >>> rows.with_columns(swapped=mr.col("name").str.replace(r"(\w+), (\w+)", "$2 $1")).show()
            name           swapped
            string         string
            Lovelace, Ada  Ada Lovelace
        """
        if type(n) is not int:
            raise UsageError(f"str.replace(): n must be an integer, such as 1, not {n!r}")
        return self._replace("replace", pattern, value, max(-1, min(n, 1 << 31)), literal=literal)

    def replace_all(self, pattern: str | Expr, value: str | Expr, *, literal: bool = False) -> Expr:
        r"""Replaces all matches; see :meth:`replace`. With ``literal``, pattern and value may be expressions.

        Example:
            >>> rows = mr.from_dict({"phone": ["+49 (30) 123-456"]})
            >>> rows.with_columns(digits=mr.col("phone").str.replace_all(r"\D", "")).show()
            phone             digits
            string            string
            +49 (30) 123-456  4930123456
        """
        if literal and (isinstance(pattern, Operand) or isinstance(value, Operand)):
            return self._call("replace", pattern, value)
        return self._replace("replace_all", pattern, value, -1, literal=literal)

    def _replace(self, method: str, pattern: object, value: object, limit: int, *, literal: bool) -> Expr:
        """Returns the expression that replaces the first ``limit`` matches, or all matches if ``limit`` is -1."""
        regex = checked_pattern(method, pattern, literal=literal)
        if not isinstance(value, str):
            raise UsageError(
                f"str.{method}(): the replacement value must be a constant str, not {type(value).__name__}. To "
                "remove the match, pass ''. To take the replacement from a column, use replace_all(..., "
                "literal=True), which treats the pattern as plain text"
            )
        if value != value.encode(errors="ignore").decode():
            raise UsageError(
                f"str.{method}(): the replacement value has a lone surrogate, which is not valid in UTF-8: remove "
                "that character"
            )
        return self._call("regex.replace", regex, value.replace("$", "$$") if literal else value, limit)

    def _search(self, method: str, pattern: object, *, literal: bool, strict: bool) -> Expr:
        """Returns the ``contains`` or ``find`` expression. Unless ``strict``, an invalid pattern gives null."""
        try:
            return self._call(f"regex.{method}", checked_pattern(method, pattern, literal=literal))
        except UsageError as error:
            if strict or not isinstance(error.__cause__, Invalid):
                raise
            return PatternMethods(self._nulls())._call(f"regex.{method}", "")

    def _nulls(self) -> Expr:
        """Returns a string expression that is always null. Unlike a literal, it keeps the name of the column."""
        return self._call("regex.extract", "|()", 1)
