"""The result of :func:`mrcore.duration`: an expression, as in Polars, and a ``timedelta``, as in earlier releases."""

from __future__ import annotations

import datetime
from typing import Any

from mrcore.dataflow.expr.expressions import Expr, lit


def _keeping_class(operator: Any) -> Any:
    """Wraps a ``timedelta`` operator to return a :class:`Duration`, so that ``(2 * duration).alias("x")`` works."""

    def method(self: Duration, *operands: Any) -> Any:
        result = operator(self, *operands)
        is_timedelta = type(result) is datetime.timedelta
        return Duration(result.days, result.seconds, result.microseconds) if is_timedelta else result

    return method


class Duration(datetime.timedelta):
    """A ``timedelta`` that also has the methods of a literal expression. It prints and pickles as a ``timedelta``."""

    __slots__ = ()
    # Lets keys and outputs treat it as a timedelta; other subclasses might lose data that way.
    _is_plain_timedelta = True

    __add__ = _keeping_class(datetime.timedelta.__add__)
    __sub__ = _keeping_class(datetime.timedelta.__sub__)
    __mul__ = _keeping_class(datetime.timedelta.__mul__)
    __rmul__ = _keeping_class(datetime.timedelta.__rmul__)
    __truediv__ = _keeping_class(datetime.timedelta.__truediv__)
    __neg__ = _keeping_class(datetime.timedelta.__neg__)

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):
            raise AttributeError(f"a duration has no attribute {name!r}")
        constant = lit(self).alias("duration")
        constant._written = lit, (self,), {}
        return getattr(constant, name)

    def cast(self, kind: Any, *, strict: bool = False, narrow: bool = False) -> Expr:
        """Casts as Polars does: a duration type changes nothing, and a numeric type gives the microseconds."""
        name = getattr(kind, "__name__", str(kind)).lower()
        if name.startswith(("duration", "timedelta")):
            return lit(self).alias("duration")
        value: Expr = self.dt.total_microseconds() if "int" in name or "float" in name else self.alias("duration")
        return value.cast(kind, strict=strict, narrow=narrow)

    def __reduce__(self) -> tuple[Any, ...]:
        return datetime.timedelta, (self.days, self.seconds, self.microseconds)

    def __repr__(self) -> str:
        return repr(datetime.timedelta(self.days, self.seconds, self.microseconds))
