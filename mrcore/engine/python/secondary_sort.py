"""Secondary sort grouping outside the reducer: for the trial calls of ``verify``, and for sampled keys.

A group is defined by a prefix of the key. A grouping function would cost a call per pair, and would store the group
twice.
"""

from __future__ import annotations

from typing import Any

from mrcore.base.tuples import NamedTuple
from mrcore.errors import CorruptionError
from mrcore.kernels.python.codec import KeyCodec
from mrcore.kernels.python.key_groups import group_of
from mrcore.kernels.python.pairs import PREFIX_BYTES

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from mrcore.engine.context import Context
    from mrcore.engine.operators.pairs import KeyOrder
    from mrcore.engine.spec import KeySample


class OfOneKey(NamedTuple):
    """Calls a secondary sort's ``reduce`` with the values of one full key, as if it were the only key of its group."""

    reduce: Callable[..., Any]
    fields: int

    def __call__(self, key: Any, values: Iterable[Any], ctx: Context) -> Any:
        return self.reduce(group_of(key, self.fields), _ValuesOfKey(key, values), ctx)


class _ValuesOfKey:
    """Has the interface of :class:`mrcore.kernels.python.reduce.GroupValues`."""

    def __init__(self, key: Any, values: Iterable[Any]) -> None:
        self._key = key
        self._values = iter(values)

    def __iter__(self) -> Iterator[Any]:
        return self._values

    def __next__(self) -> Any:
        return next(self._values)

    def items(self) -> Iterator[tuple[Any, Any]]:
        return ((self._key, value) for value in self._values)


def group_samples(samples: Iterable[KeySample], order: KeyOrder, key_type: str) -> list[KeySample]:
    """Cuts each sampled key to its group prefix, so that as a splitter it never divides a group.

    Samples whose keys were truncated for length are dropped.
    """
    codec = KeyCodec(key_type, order.descending)
    groups = []
    for partition, data, weight in samples:
        try:
            key = codec.key_of(data[PREFIX_BYTES:])
        except CorruptionError:
            continue
        group = data[:PREFIX_BYTES] + _encoded_prefix(key[: order.grouping_fields], order.descending)
        assert data.startswith(group), key
        groups.append((partition, group, weight))
    return groups


def _encoded_prefix(fields: tuple[Any, ...], descending: tuple[bool, ...]) -> bytes:
    """Returns the encoded prefix of all keys that start with these fields."""
    if not any(descending):
        return KeyCodec().bytes_of(fields)
    # Any descending field changes the encoding of all fields. So append a dummy descending field, then cut it off.
    flags = [index < len(descending) and descending[index] for index in range(len(fields))]
    last_size = len(KeyCodec("", (True,)).bytes_of((False,)))
    return KeyCodec("", (*flags, True)).bytes_of((*fields, False))[:-last_size]
