"""The reader arguments that control how a message is converted to a row. A stream stores them in its state."""

from __future__ import annotations

from typing import Literal

import msgspec

HEADER = "header:"
"""The prefix that marks a metadata name as the name of a Kafka header."""
ALL_HEADERS = HEADER + "*"


class MessageRules(msgspec.Struct, frozen=True, omit_defaults=True):
    """The rules for converting a message to a row. The defaults give the behaviour of mrcore 0.11.0.

    Attributes:
        metadata: pairs of a column name and the name of the message metadata that fills the column.
        key_columns: the columns that are parsed from the message key.
        key_format: the format of the key: ``json``, ``text`` or ``avro``.
        tombstones: the name of the column that marks tombstones. If empty, tombstones are skipped.
        revision: the version of the rules for added columns. In revision 0, a field with the name of an added column is
            a duplicate key, text is not parsed as a number in JSON rows, and binary values are base64 in CSV rows.
        resolution: the mode of Avro schema resolution; see :mod:`mrcore.connectors.kafka.avro_resolution`.
        schemas: the reader's schemas, newest first. Each entry is the text of a schema, followed by the texts of the
            schemas that it references.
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
