"""Sends the large values in a step's task specs once per step instead of once per task.

The N tasks of a step often contain the same M items: the run files of an earlier step, the column files of a broadcast
join, or the splitters of a sort. In the driver they share one tuple, but encoding each spec separately would take N * M
bytes. Every long tuple or byte string is therefore moved to the step's context (:mod:`mrcore.distributed.sent_tasks`),
and the spec holds only its index::

    reference := a msgpack extension of type 1, whose data is the index as a little-endian u32

The encoding does not depend on field names, so adding a field to a spec requires no change here.

Letting a task ask for "all outputs of the previous stage" instead would not help with other large values, and would
make the task fetch empty files too.
"""

from __future__ import annotations

import msgspec

from mrcore.engine.spec import decode_spec

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.spec import TaskSpec

ITEMS_MAX = 8  # the longest tuple that stays inline in a spec
_BYTES_MAX = 512  # the longest byte string that stays inline
_DEPTH_MAX = 8  # only expressions are nested deeper, and they may be too deep for recursion
_REFERENCE = 1
_INDEX_BYTES = 4


def encode_specs(specs: Sequence[TaskSpec]) -> tuple[list[bytes], tuple[bytes, ...]]:
    """Returns the msgpack-encoded specs, and the distinct large values that they refer to, also in msgpack.

    An object that several specs share is visited only once.
    """
    table = _ValueTable()
    encoded = [msgspec.msgpack.encode(table.with_references(spec, 0)) for spec in specs]
    return encoded, tuple(table.indexes)


def decode_with_values(spec: bytes, values: Sequence[bytes]) -> TaskSpec:
    """Decodes a task spec, replacing its references with the large values that the step's tasks share.

    Raises:
        msgspec.DecodeError, IndexError: the bytes are not a spec, or the spec belongs to another step.
    """

    def resolve(code: int, index: memoryview) -> msgspec.Raw:
        return msgspec.Raw(values[int.from_bytes(index, "little")])

    # A typed decoder accepts no extension in place of a value, so the references are resolved first.
    return decode_spec(msgspec.msgpack.encode(msgspec.msgpack.decode(spec, ext_hook=resolve)))


class _ValueTable:
    """Assigns indexes to the large values in specs. It caches by ``id``, so the specs must outlive the table."""

    def __init__(self) -> None:
        self.indexes: dict[bytes, int] = {}  # by encoded value
        self._replacements: dict[int, object] = {}

    def with_references(self, value: object, depth: int) -> object:
        """Returns ``value`` with each long tuple or byte string in it replaced by a reference into this table."""
        if not isinstance(value, tuple | bytes | msgspec.Struct) or depth > _DEPTH_MAX:
            return value
        if id(value) not in self._replacements:
            self._replacements[id(value)] = self._replace(value, depth)
        return self._replacements[id(value)]

    def _replace(self, value: tuple[object, ...] | bytes | msgspec.Struct, depth: int) -> object:
        """Returns a table reference for a long tuple or byte string. Recurses into structs and short tuples."""
        if isinstance(value, msgspec.Struct):
            fields = {name: self.with_references(getattr(value, name), depth + 1) for name in value.__struct_fields__}
            return msgspec.structs.replace(value, **fields)
        if isinstance(value, bytes) and len(value) <= _BYTES_MAX:
            return value
        if isinstance(value, tuple) and len(value) <= ITEMS_MAX:
            return tuple([self.with_references(item, depth + 1) for item in value])
        index = self.indexes.setdefault(msgspec.msgpack.encode(value), len(self.indexes))
        return msgspec.msgpack.Ext(_REFERENCE, index.to_bytes(_INDEX_BYTES, "little"))
