"""Sends the long values in the specs of a step once, instead of once for each task.

The N tasks of a step often have the same M items: the run files of an earlier step, the column files of a broadcast
join, or the splitters of a sort. In the driver they share one tuple. Encoded one by one, they would take N * M bytes.
So every long tuple or byte string goes on the step's context (:mod:`mrcore.distributed.sent_tasks`), and a spec has
only its index::

    reference := a msgpack extension of type 1, whose data is the index as a little-endian u32

This depends on no field's name, so a new field of a spec needs nothing here.
"""

from __future__ import annotations

import msgspec

from mrcore.engine.spec import decode_spec

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.spec import TaskSpec

ITEMS_MAX = 8  # of a tuple that stays in its spec
_BYTES_MAX = 512  # of a byte string that stays
_DEPTH_MAX = 8  # only expressions are nested deeper, and they may be too deep for recursion
_REFERENCE = 1
_INDEX_BYTES = 4


def encode_specs(specs: Sequence[TaskSpec]) -> tuple[list[bytes], tuple[bytes, ...]]:
    """Returns each spec in msgpack, and the long values to which they refer, each once and also in msgpack.

    Cost: an object that several specs share is visited once.
    """
    table = _ValueTable()
    encoded = [msgspec.msgpack.encode(table.with_references(spec, 0)) for spec in specs]
    return encoded, tuple(table.indexes)


def decode_with_values(spec: bytes, values: Sequence[bytes]) -> TaskSpec:
    """Returns a spec that :func:`encode_specs` has encoded.

    Raises:
        msgspec.DecodeError, IndexError: the bytes are no spec, or one of another step.
    """

    def resolve(code: int, index: memoryview) -> msgspec.Raw:
        return msgspec.Raw(values[int.from_bytes(index, "little")])

    # A typed decoder accepts no extension in place of a value, so the references are resolved first.
    return decode_spec(msgspec.msgpack.encode(msgspec.msgpack.decode(spec, ext_hook=resolve)))


class _ValueTable:
    """Numbers the long values of some specs. These must outlive it, because it knows their objects by ``id``."""

    def __init__(self) -> None:
        self.indexes: dict[bytes, int] = {}  # by encoded value
        self._replacements: dict[int, object] = {}

    def with_references(self, value: object, depth: int) -> object:
        """Returns what to encode in place of a value."""
        if not isinstance(value, tuple | bytes | msgspec.Struct) or depth > _DEPTH_MAX:
            return value
        if id(value) not in self._replacements:
            self._replacements[id(value)] = self._replace(value, depth)
        return self._replacements[id(value)]

    def _replace(self, value: tuple[object, ...] | bytes | msgspec.Struct, depth: int) -> object:
        if isinstance(value, msgspec.Struct):
            fields = {name: self.with_references(getattr(value, name), depth + 1) for name in value.__struct_fields__}
            return msgspec.structs.replace(value, **fields)
        if isinstance(value, bytes) and len(value) <= _BYTES_MAX:
            return value
        if isinstance(value, tuple) and len(value) <= ITEMS_MAX:
            return tuple([self.with_references(item, depth + 1) for item in value])
        index = self.indexes.setdefault(msgspec.msgpack.encode(value), len(self.indexes))
        return msgspec.msgpack.Ext(_REFERENCE, index.to_bytes(_INDEX_BYTES, "little"))
