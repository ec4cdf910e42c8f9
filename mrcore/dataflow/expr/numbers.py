"""The math and type conversion methods of expressions. Their names match Polars."""

from __future__ import annotations

import math
from typing import Any

from mrcore.dataflow.arguments import explains_methods
from mrcore.dataflow.expr.operands import Operand, call
from mrcore.engine.expr.expressions import INT_MAX, SAME_WIDTH, Col
from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.dataflow.expr.expressions import Expr

_TYPES = {
    "to_int": "int integer long bigint int8 int16 int32 int64 uint8 uint16 uint32 uint64",
    "to_float": "float double float32 float64",
    "to_text": "str string utf8 categorical",
    "to_binary": "bytes binary",
    "math.to_bool": "bool boolean",
    "to_date": "date",
    "to_timestamp": "datetime timestamp",
}
_CASTS = {name: operation for operation, names in _TYPES.items() for name in names.split()}
_INT_RANGES = {
    **{f"int{bits}": (-(1 << bits - 1), (1 << bits - 1) - 1) for bits in (8, 16, 32)},
    **{f"uint{bits}": (0, min((1 << bits) - 1, INT_MAX)) for bits in (8, 16, 32, 64)},
}


@explains_methods
class NumberMethods(Operand):
    """The numeric methods of :class:`mrcore.dataflow.expr.expressions.Expr`. A ``str`` argument names a column."""

    __slots__ = ()

    def __pow__(self, exponent: Any) -> Expr:
        return self.pow(exponent)

    def __rpow__(self, base: Any) -> Expr:
        return call("math.pow", base, self)

    def pow(self, exponent: Any) -> Expr:
        """The value raised to a power, like ``**``. Two ints give an int, unless the exponent is a negative literal.

        An int result fails the job if it exceeds 64 bits, or if the exponent is a negative value from a column. The
        last digit of a float depends on the C library, as it does for :meth:`exp` and logarithms.

        Example:
            >>> rows = mr.from_dict({"x": [2, 4]})
            >>> rows.with_columns(cube=mr.col("x").pow(3), inverse=mr.col("x").pow(-1)).show()
            x    cube  inverse
            int  int   float
            2    8     0.5
            4    64    0.25
        """
        is_negative = type(exponent) is int and exponent < 0
        return call("math.pow", self, float(exponent) if is_negative else value_or_column(exponent))

    def sqrt(self) -> Expr:
        """The square root; NaN for a negative number.

        Example:
            >>> rows = mr.from_dict({"x": [9, -1]})
            >>> rows.with_columns(root=mr.col("x").sqrt()).show()
            x    root
            int  float
            9    3.0
            -1   nan
        """
        return call("math.sqrt", self)

    def exp(self) -> Expr:
        """e to the power of the value.

        Example:
            >>> rows = mr.from_dict({"x": [0, 1]})
            >>> rows.with_columns(exp=mr.col("x").exp().round(3)).show()
            x    exp
            int  float
            0    1.0
            1    2.718
        """
        return call("math.exp", self)

    def log(self, base: Any = math.e) -> Expr:
        """The logarithm, by default the natural one; minus infinity for 0, and NaN for a negative number.

        Example:
            >>> rows = mr.from_dict({"x": [8, 0]})
            >>> rows.with_columns(bits=mr.col("x").log(2)).show()
            x    bits
            int  float
            8    3.0
            0    -inf
        """
        return call("math.log", self, value_or_column(base))

    def log10(self) -> Expr:
        """The logarithm to base 10, which is exact for powers of 10.

        Example:
            >>> rows = mr.from_dict({"x": [1000.0, 0.01]})
            >>> rows.with_columns(magnitude=mr.col("x").log10()).show()
            x       magnitude
            float   float
            1000.0  3.0
            0.01    -2.0
        """
        return call("math.log10", self)

    def log1p(self) -> Expr:
        """The natural logarithm of 1 plus the value.

        Example:
            >>> rows = mr.from_dict({"x": [0, 1]})
            >>> rows.with_columns(log=mr.col("x").log1p().round(3)).show()
            x    log
            int  float
            0    0.0
            1    0.693
        """
        return call("math.log1p", self)

    def floor(self) -> Expr:
        """Rounds down to a whole number, and keeps the type.

        Example:
            >>> rows = mr.from_dict({"x": [2.7, -2.7]})
            >>> rows.with_columns(floor=mr.col("x").floor()).show()
            x      floor
            float  float
            2.7    2.0
            -2.7   -3.0
        """
        return call("math.floor", self)

    def ceil(self) -> Expr:
        """Rounds up to a whole number, and keeps the type.

        Example:
            >>> rows = mr.from_dict({"x": [2.7, -2.7]})
            >>> rows.with_columns(ceil=mr.col("x").ceil()).show()
            x      ceil
            float  float
            2.7    3.0
            -2.7   -2.0
        """
        return call("math.ceil", self)

    def sign(self) -> Expr:
        """The sign of the number: -1, 0 or 1, with the same type as the input. NaN stays NaN.

        Example:
            >>> rows = mr.from_dict({"x": [-5, 0, 12]})
            >>> rows.with_columns(sign=mr.col("x").sign()).show()
            x    sign
            int  int
            -5   -1
            0    0
            12   1
        """
        return call("math.sign", self)

    def clip(self, lower_bound: Any = None, upper_bound: Any = None) -> Expr:
        """Limits the value to a range. A bound that is null does not apply, and NaN stays NaN.

        Ints become floats when they are mixed with floats.

        Example:
            >>> rows = mr.from_dict({"x": [-5, 0, 12]})
            >>> rows.with_columns(clipped=mr.col("x").clip(0, 10)).show()
            x    clipped
            int  int
            -5   0
            0    0
            12   10
        """
        return call("math.clip", self, value_or_column(lower_bound), value_or_column(upper_bound))

    def is_nan(self) -> Expr:
        """Whether the number is NaN. A null input gives null.

        Example:
            >>> rows = mr.from_dict({"x": [1.5, float("nan"), float("inf")]})
            >>> rows.with_columns(is_nan=mr.col("x").is_nan()).show()
            x      is_nan
            float  bool
            1.5    False
            nan    True
            inf    False
        """
        return call("math.is_nan", self)

    def is_not_nan(self) -> Expr:
        """Whether the number is not NaN. A null input gives null.

        Example:
            >>> rows = mr.from_dict({"x": [1.5, float("nan"), float("inf")]})
            >>> rows.filter(mr.col("x").is_not_nan()).collect()
            [{'x': 1.5}, {'x': inf}]
        """
        return ~self.is_nan()

    def is_finite(self) -> Expr:
        """Whether the number is neither infinite nor NaN.

        Example:
            >>> rows = mr.from_dict({"x": [1.5, float("nan"), float("inf")]})
            >>> rows.filter(mr.col("x").is_finite()).collect()
            [{'x': 1.5}]
        """
        return call("math.is_finite", self)

    def is_infinite(self) -> Expr:
        """Whether the number is plus or minus infinity.

        Example:
            >>> rows = mr.from_dict({"x": [1.5, float("nan"), float("inf")]})
            >>> rows.with_columns(is_infinite=mr.col("x").is_infinite()).show()
            x      is_infinite
            float  bool
            1.5    False
            nan    False
            inf    True
        """
        return call("math.is_infinite", self)

    def fill_nan(self, value: Any) -> Expr:
        """Replaces NaN by a number, or by null if ``value`` is None.

        Example:
            >>> rows = mr.from_dict({"x": [1.5, float("nan"), float("inf")]})
            >>> rows.select(mr.col("x").fill_nan(None)).collect()
            [{'x': 1.5}, {'x': None}, {'x': inf}]
        """
        return call("choose", self.is_nan(), value, self)

    def hash(self, seed: int = 0) -> Expr:
        """Hashes the value, even null, to an int from 0 to ``2**63 - 1``, for sampling or splitting by a key.

        The hash is the same on every machine and in every release, but differs from the hash in Polars. Equal numbers
        have the same hash, whatever their types. It is not cryptographic.

        It is the upper 63 bits of XXH3-64 for strings and bytes, and of SplitMix64 for other values.

        Example:
            >>> rows = mr.from_dict({"user": ["ann", "bob", "ann"]})
            >>> rows.with_columns(bucket=mr.col("user").hash() % 10).show()
            user    bucket
            string  int
            ann     4
            bob     8
            ann     4
        """
        if type(seed) is not int or not 0 <= seed <= INT_MAX:
            raise UsageError(f"hash({seed!r}): the seed must be an int from 0 to 2**63 - 1")
        return call("math.hash", self, seed)

    def cast(self, kind: Any, *, strict: bool = False, narrow: bool = False) -> Expr:
        """Converts the value to ``int`` (dropping the fraction), ``float``, ``str``, ``bool``, ``bytes`` or a time.

        In a cast to ``int``, NaN gives null, a value beyond 64 bits fails, and booleans become 1 and 0. A cast to
        ``str`` gives the text that ``write_csv`` writes, and a cast to ``bytes`` encodes text as UTF-8. A cast to
        ``mr.Datetime("ms")`` truncates to milliseconds; other time units and precisions are ignored.

        Args:
            kind: the target type: ``int``, ``float``, ``str``, ``bool``, ``bytes``, ``datetime.date``,
                ``datetime.datetime``, a Polars type such as ``pl.Int64``, or a name such as ``"int64"``. List types
                such as ``list[int]`` convert the elements of lists, and always fail on an element that cannot be
                converted.
            strict: fail on a value that cannot be converted, such as a string that is not a number, or bytes that are
                not UTF-8. By default, and unlike in Polars, the value becomes null and a note is printed. With
                ``strict``, an int outside the range of a type such as ``mr.Int8`` also fails. Without it, that int is
                kept, and a note is printed.
            narrow: store the column in Parquet and Arrow output with the width of the target type, such as ``mr.Int8``
                or ``mr.Float32``, instead of 64 bits. Floats are rounded to that width, and ints outside its range
                count as values that cannot be converted.

        Example:
            >>> rows = mr.from_dict({"text": ["12", "n/a"], "price": [9.99, -1.5]})
            >>> rows.select(mr.col("text").cast(int), mr.col("price").cast(int)).collect()
            [{'text': 12, 'price': 9}, {'text': None, 'price': -1}]
        """
        if _family_of(kind) == "list":
            from mrcore.dataflow.namespaces.lists import cast_elements

            if narrow:
                raise UsageError("cast(narrow=True) does not take lists: explode() them first, or remove narrow=")
            return cast_elements(self, kind)
        converted = call(cast_operation(kind), self)
        if getattr(kind, "time_unit", "") == "ms":
            converted = converted.dt.truncate("1ms")
        if strict:
            converted = call("math.required", converted, self)
        if type_name(kind).lower() == "float32" and not narrow:
            return call(SAME_WIDTH, converted, self)
        return with_width(converted, kind, strict=strict, narrow=narrow)


def with_width(numbers: Expr, kind: Any, *, strict: bool, narrow: bool = False) -> Expr:
    """Applies the range or precision of a narrow type, such as ``mr.Int8``, to 64-bit numbers; see ``cast``."""
    name = type_name(kind).lower()
    is_float32 = name == "float32" or (name == "float" and hasattr(kind, "bit_width"))  # pyarrow calls it "float"
    if narrow and is_float32:
        return call("math.float32", numbers)
    if name not in _INT_RANGES:
        return numbers
    minimum, maximum = _INT_RANGES[name]
    if strict:
        numbers = call("math.check_range", numbers, minimum, maximum)
    if narrow:
        return call("math.narrow", numbers, minimum, maximum)
    if strict:
        return numbers
    # in_range() counts the out-of-range values and makes them null. greatest() then restores the original values.
    return call("math.greatest", call("math.in_range", numbers, minimum, maximum), numbers)


def type_name(kind: Any) -> str:
    """Returns the name of a Python, mrcore, Polars, NumPy or Arrow type."""
    return str(getattr(kind, "width", "") or getattr(kind, "__name__", "") or kind)


def _family_of(kind: Any) -> str:
    """Returns the name of a type without its parameters, in lower case."""
    return str(getattr(kind, "family", "") or getattr(kind, "__name__", type(kind).__name__)).lower()


def cast_operation(kind: Any) -> str:
    """Returns the operation that casts to a type. Polars, NumPy and Arrow types are recognized by name."""
    name = type_name(kind)
    if hasattr(kind, "time_unit") and getattr(kind, "time_zone", "") in (None, "UTC"):
        name = "datetime"
    if name.lower() not in _CASTS:
        remedy = "use int, float, str, bool or bytes; for times use date() or timestamp()"
        if name.lower().startswith("decimal"):
            remedy = (
                "expressions cannot cast to decimals: read the column with types={'column': 'decimal(2)'}, or use float"
            )
        raise UsageError(f"cast({name}): {remedy}")
    return _CASTS[name.lower()]


def value_or_column(argument: Any) -> Any:
    """Returns the column that a ``str`` argument names. Other arguments are returned unchanged."""
    return Col(argument) if isinstance(argument, str) else argument
