"""Parses the Polars-compatible parameters of types such as ``mr.Datetime("us")`` and ``mr.Decimal(10, 2)``."""

from __future__ import annotations

from typing import Any

from mrcore.base.tuples import NamedTuple
from mrcore.dataflow.arguments import explains_calls, whole_number
from mrcore.dataflow.diagnostics.guesses import CallError
from mrcore.errors import UsageError
from mrcore.kernels.values.value import DECIMALS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

_TIME_UNITS = ("ms", "us", "ns")


class TypeParameters(NamedTuple):
    """A type's name in mrcore, with the parameters that affect its behavior; see :class:`mrcore.DataType`."""

    name: str
    time_unit: str = "us"
    inner: object = None


def parameters_of(name: str, family: str, arguments: tuple[Any, ...], keywords: Mapping[str, Any]) -> TypeParameters:
    """Validates the arguments of a call such as ``mr.Decimal(10, 2)``, and returns the resulting type.

    Raises:
        UsageError: the type has no such parameters, or mrcore has no type with these values.
    """
    constructor = _CONSTRUCTORS.get(family)
    if constructor is not None:
        return constructor(*arguments, **keywords)
    if arguments or keywords:
        raise CallError(f"the type {name!r} has no parameters: leave out the parentheses")
    return TypeParameters(name)


@explains_calls()
def Datetime(time_unit: str = "us", time_zone: object = None) -> TypeParameters:  # noqa: N802  # errors show the name
    """Returns the type of timestamps. These are always stored in microseconds; a cast to ``ms`` truncates them."""
    if time_unit not in _TIME_UNITS:
        raise UsageError(f"Datetime({time_unit!r}): the time unit must be 'ms', 'us' or 'ns'")
    if time_zone is not None and str(time_zone) != "UTC":
        raise UsageError(
            f"Datetime({time_unit!r}, {time_zone!r}): timestamps are in UTC and have no zone: leave out the zone, and "
            f"call dt.convert_time_zone({str(time_zone)!r}) before dt.hour() and the like"
        )
    return TypeParameters("timestamp", time_unit)


@explains_calls()
def Decimal(precision: int | None = None, scale: int = 0) -> TypeParameters:  # noqa: N802
    """Returns the type of decimals with ``scale`` places. They have 64 bits, whatever the precision is."""
    if precision is not None:
        whole_number(precision, 1, "the precision of Decimal()")
    if whole_number(scale, 0, "the scale of Decimal()") >= len(DECIMALS):
        raise UsageError(
            f"Decimal({precision}, {scale}): at most {len(DECIMALS) - 1} decimal places are supported: use mr.Float64"
        )
    return TypeParameters(DECIMALS[scale])


@explains_calls()
def List(inner: object) -> TypeParameters:  # noqa: N802
    """Returns the type of lists, which are JSON values. ``cast()`` converts their elements to ``inner``."""
    return TypeParameters("json", inner=inner)


@explains_calls()
def Struct(fields: object) -> TypeParameters:  # noqa: N802
    """Returns the type of objects, which are JSON values. Their fields keep the types that the input gives them."""
    return TypeParameters("json")


_CONSTRUCTORS: dict[str, Callable[..., TypeParameters]] = {
    "Datetime": Datetime,
    "Decimal": Decimal,
    "List": List,
    "Struct": Struct,
}
