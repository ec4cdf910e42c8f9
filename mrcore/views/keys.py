"""The bytes of the keys of a view, which sort as the keys do (``csrc/values/mr_ordered.h``), and ranges of them."""

from __future__ import annotations

import contextlib
import datetime
import re
from decimal import Context, Decimal, InvalidOperation
from types import NoneType
from typing import Any, Protocol

from mrcore.errors import UsageError
from mrcore.kernels.values.columns import encode_key
from mrcore.kernels.values.value import DECIMALS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.views.form import Form

_CLASSES = {
    "int": int,
    "float": float,
    "string": str,
    "bool": bool,
    "binary": bytes,
    "date": datetime.date,
    "timestamp": datetime.datetime,
    **dict.fromkeys(DECIMALS, Decimal),
}
_EXACT = Context(prec=40, traps=[InvalidOperation])  # that of the asking thread may have too few digits
_TEXT = re.compile(rb"\x41(?:[^\0]|\0\xff)*\0")
_FLOAT = 0x30
_ZERO = 0x18
_NULL = 0x01


class Keys(Protocol):
    """Makes bytes of what users ask for. All methods raise UsageError for what is no key of the view."""

    def whole(self, key: Any) -> bytes:
        """Returns the bytes of a key."""

    def bound(self, key: Any) -> bytes:
        """Returns bytes behind all smaller keys and not behind this one, of which the first columns are enough."""

    def prefix(self, key: Any) -> bytes:
        """Returns what all keys begin with that have these first columns; if the last one is text, it may go on."""


def keys_of(form: Form) -> Keys:
    """Returns what knows the keys of such a view."""
    return WordKeys() if form.kind == "counts" else PairKeys() if form.kind == "pairs" else RowKeys(form)


def behind(prefix: bytes) -> bytes | None:
    """Returns the least key behind all that begin with a prefix; None: there is none."""
    kept = prefix.rstrip(b"\xff")
    return kept[:-1] + bytes([kept[-1] + 1]) if kept else None


class WordKeys:
    """Words are their own bytes; see :class:`Keys`."""

    def whole(self, key: Any) -> bytes:
        if type(key) is bytes:
            return key
        try:
            return str.encode(key)
        except (TypeError, UnicodeEncodeError):
            raise UsageError(f"invalid word: {key!r}: use bytes or str") from None

    bound = whole
    prefix = whole


class PairKeys:
    """Keys that functions made; see :class:`Keys`. Text is the same key as its bytes, and tuples are taken apart.

    None comes first, as in the keys of rows.

    Attributes:
        types: of the values in a key, once :meth:`learn` knows them. Then 1 is the same key as 1.0, as in a dict.
    """

    types: tuple[type, ...] = ()

    def learn(self, key: bytes) -> None:
        """Takes the bytes of a key of the view. All keys of a job have the same types, where they are not None."""
        types = list[type]()
        at = 0
        while at < len(key):
            if key[at] == _NULL:
                types.append(self.types[len(types)] if len(types) < len(self.types) else NoneType)
                at += 1
                continue
            text = _TEXT.match(key, at)
            types.append(bytes if text else float if key[at] == _FLOAT else int)
            at = text.end() if text else at + 1 + (8 if key[at] == _FLOAT else abs(key[at] - _ZERO))
        self.types = (*types, *self.types[len(types) :])

    def whole(self, key: Any) -> bytes:
        return _ended(self._typed(key), key)

    bound = whole

    def stored(self, key: Any) -> bytes:
        """Does :meth:`whole` for a key that is being written. Its bytes would not say how many places a Decimal has."""
        values = self._values(key)
        for value in values:
            if type(value) in (Decimal, datetime.time, datetime.timedelta):
                raise UsageError(
                    f"a view in a directory cannot have a {type(value).__name__} in its keys: {key!r}: "
                    "write str(x) for it"
                )
        # Otherwise ((None, None), None) would have the bytes of (None, (None, None)).
        if None in values and isinstance(key, tuple) and values.count(None) > key.count(None):
            what = "a view in a directory cannot have None inside an inner tuple of its keys"
            raise UsageError(f"{what}: {key!r}: make the key one flat tuple")
        return _ended(values, key)

    def prefix(self, key: Any) -> bytes:
        values = self._typed(key)
        return _ended(values, key)[: -1 if values and type(values[-1]) is bytes else None]

    def _typed(self, key: Any) -> list[Any]:
        """Returns the values in a key, with numbers as the view has them: ints and floats do not sort together."""
        values = self._values(key)
        for at, (kind, value) in enumerate(zip(self.types, values, strict=False)):
            if type(value) is not kind and kind in (int, float) and type(value) in (int, float):
                with contextlib.suppress(OverflowError, ValueError):
                    values[at] = kind(value)
                if type(values[at]) is not kind or values[at] != value:
                    raise UsageError(f"invalid key: {key!r}: use a value of type {kind.__name__} for {value!r}")
        return values

    def _values(self, key: Any) -> list[Any]:
        if isinstance(key, tuple):
            return [value for one in key for value in self._values(one)]
        if type(key) is datetime.datetime and key.utcoffset() is not None:
            return [key.astimezone(datetime.UTC).replace(tzinfo=None)]
        return [key.encode("utf-8", "surrogatepass") if type(key) is str else key]


class RowKeys:
    """The values of some columns; see :class:`Keys`. A key of one column need not be a tuple."""

    def __init__(self, form: Form) -> None:
        self._names = form.key
        self._types = [dict(form.columns)[name] for name in form.key]
        self._classes = [_CLASSES.get(kind) for kind in self._types]

    def whole(self, key: Any) -> bytes:
        values = self._values(key)
        if len(values) < len(self._names):
            raise UsageError(f"incomplete key: {key!r}: give {', '.join(self._names)}, or query by prefix")
        return _encoded(values, key)

    def bound(self, key: Any) -> bytes:
        values = self._values(key)
        return _encoded(values, key) if len(values) == len(self._names) else _ended(values, key)

    def prefix(self, key: Any) -> bytes:
        values = self._values(key)
        is_open = 0 < len(values) < len(self._names) and type(values[-1]) in (str, bytes)
        return self.bound(key)[: -1 if is_open else None]

    def _values(self, key: Any) -> list[Any]:
        values = list(key) if type(key) is tuple else [key]
        if len(values) > len(self._names):
            names = ", ".join(self._names) or "none"
            raise UsageError(f"key has {len(values)} values: {key!r}: the key columns are {names}")
        for at, value in enumerate(values):
            if value is not None and (type(value) is not self._classes[at] or type(value) is Decimal):
                values[at] = self._converted(at, value)
        return values

    def _converted(self, at: int, value: Any) -> Any:
        """Returns a value as the rows have it in a column."""
        kind = self._types[at]
        try:
            if kind == "float" and type(value) is int:
                return float(value)
            if kind in DECIMALS and type(value) in (int, Decimal):
                made = Decimal(value).quantize(_EXACT.scaleb(1, -DECIMALS.index(kind)), context=_EXACT)
                if made == value:
                    return _EXACT.plus(made)  # which has no -0
        except (OverflowError, InvalidOperation):
            pass
        if kind == "json":
            return value
        raise UsageError(f"invalid key: {value!r}: use a value of type {kind} for {self._names[at]}")


def _encoded(values: list[Any], key: Any) -> bytes:
    try:
        return encode_key(values)
    except (TypeError, OverflowError, UnicodeEncodeError) as error:
        raise UsageError(f"invalid key: {key!r}: {error}") from error


def _ended(values: list[Any], key: Any) -> bytes:
    """Returns the bytes of some columns, with which the bytes of more columns begin."""
    return _encoded([*values, None], key)[:-1]
