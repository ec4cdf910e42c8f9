"""The arguments of a reader that decide which row a message gives. A stream keeps them in its state."""

from __future__ import annotations

from typing import Literal

import msgspec

HEADER = "header:"
"""Precedes the name of a Kafka header among the metadata of messages."""
ALL_HEADERS = HEADER + "*"


class MessageRules(msgspec.Struct, frozen=True, omit_defaults=True):
    """The defaults are the rules of mrcore 0.11.0.

    Attributes:
        metadata: pairs of a column's name and the source's name for its values.
        key_columns, key_format: the columns that come from the key, which is ``json``, ``text`` or ``avro``.
        tombstones: the column that marks them; empty: they are skipped.
        revision: of added columns. In 0, a field of the same name is a duplicate key, text is no number beside JSON,
            and binary values are base64 beside CSV.
        resolution: of Avro; see :mod:`mrcore.connectors.kafka.avro_resolution`.
        schemas: the reader's schemas, newest first. Each is its text, followed by those to which it refers.
    """

    metadata: tuple[tuple[str, str], ...] = ()
    key_columns: tuple[str, ...] = ()
    key_format: str = ""
    tombstones: str = ""
    revision: int = 0
    resolution: Literal["writer", "inferred", "stated"] = "writer"
    schemas: tuple[tuple[str, ...], ...] = ()

    @property
    def added(self) -> list[str]:
        """The columns that do not come from a message's value. In CSV, they are the last fields."""
        return [*[name for name, _ in self.metadata], *self.key_columns, *filter(None, [self.tombstones])]

    @property
    def fetched(self) -> tuple[str, ...]:
        """The metadata that the source has to deliver."""
        names = tuple(dict(self.metadata).values())
        return (*names, "key") if self.key_columns else names
