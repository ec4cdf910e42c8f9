"""A source of messages with their format, as a plan carries it, and a sample of its messages."""

from __future__ import annotations

import contextlib
import time
from typing import Any

from msgspec.structs import replace

from mrcore.connectors.messages.enumerator import call_source, list_partitions
from mrcore.connectors.messages.partition import checked_messages
from mrcore.connectors.outages import FIRST_CONTACT_S, Outages
from mrcore.connectors.source_reader import ReadStatus
from mrcore.errors import AuthenticationError, InputError, Unavailable
from mrcore.formats.message_rules import MessageRules

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.connectors.source_reader import SourcePartition, SourceReader
    from mrcore.connectors.sources import StreamSource
    from mrcore.engine.scan.message_rows import MessageFormat

SAMPLE_MESSAGES = 2000
SAMPLE_BYTES = 1 << 20
SAMPLE_PARTITIONS = 8
_READER_MEMORY = 16 << 20


class MessageInput:
    """What one call of a reader has named. Plans tell two of these apart by their identity."""

    def __init__(self, source: StreamSource, message_format: MessageFormat) -> None:
        self.source = source
        self.format = message_format

    def __setstate__(self, state: dict[str, Any]) -> None:
        vars(self).update(state)
        rules = state["format"].rules
        if isinstance(rules, tuple):  # a service's bundle of mrcore 0.11.0, which had only the metadata there
            self.format = self.format._replace(rules=MessageRules(rules))

    def known_schemas(self, outages: Outages) -> tuple[tuple[str, ...], ...]:
        """Returns the Avro schemas of its subjects and of a sample. Raises InputError if there are none."""
        name = ", ".join(self.source.inputs)
        decoder: Any = self.format.decode
        values = sample_of(self.source)
        schemas = outages.retry(name, lambda: decoder.known_schemas(name, values))
        return tuple(dict.fromkeys([schema.texts for schema in schemas]))

    def rules_at_start(self, outages: Outages) -> MessageRules:
        """Returns the rules with the reader's schemas of Avro, which a table with stated columns has not fetched."""
        rules = self.format.rules
        if rules.resolution == "inferred" and not rules.schemas:
            # A topic may still be empty, and a login may only read schemas by ID. Reading reports any other cause.
            with contextlib.suppress(InputError, AuthenticationError):
                rules = replace(rules, schemas=self.known_schemas(outages))
        return rules


def sample_of(source: StreamSource) -> list[bytes]:
    """Returns the values of some messages: where a new stream would begin, or else the newest ones.

    Raises:
        MrcoreError: the source cannot be read.
    """
    with contextlib.closing(source):
        listed = Outages(FIRST_CONTACT_S).retry(", ".join(source.inputs), lambda: list_partitions(source))
        filled = [one for one in listed.values() if one.end > one.first]
        chosen = filled[:: -(-len(filled) // SAMPLE_PARTITIONS) or 1]
        if not chosen:
            return []
        reader = call_source(source, "open_reader", lambda: source.open_reader(_READER_MEMORY))
        with contextlib.closing(reader):
            values: list[bytes] = call_source(reader, "read", lambda: _sample(reader, chosen))
            return values


def _sample(reader: SourceReader, partitions: list[SourcePartition]) -> list[bytes]:
    count = SAMPLE_MESSAGES // len(partitions)
    offsets = {one.name: max(one.first, min(one.start or one.first, one.end - count)) for one in partitions}
    found: dict[str, list[bytes]] = {name: [] for name in offsets}
    for name, offset in offsets.items():
        reader.assign(name, offset)
    unfinished = list(partitions)
    give_up_s = time.monotonic() + FIRST_CONTACT_S
    while unfinished and time.monotonic() < give_up_s:
        for partition in list(unfinished):
            name = partition.name
            try:
                answer = reader.read(name)
            except Unavailable:
                answer = ReadStatus.PENDING
            if answer is ReadStatus.PENDING:
                time.sleep(0.002)
                continue
            if not isinstance(answer, ReadStatus):
                offsets[name] = checked_messages(reader, answer, offsets[name]).next_offset
                found[name] += [value for value in answer.values if value is not None]
                is_enough = len(found[name]) >= count or sum(map(len, found[name])) >= SAMPLE_BYTES
                if not is_enough and not answer.is_last and offsets[name] < partition.end:
                    continue
            unfinished.remove(partition)
    return [value for values in found.values() for value in _first(values[:count], SAMPLE_BYTES // len(partitions))]


def _first(values: list[bytes], size: int) -> list[bytes]:
    """Returns the values that begin within so many bytes."""
    for count, value in enumerate(values, 1):
        size -= len(value)
        if size <= 0:
            return values[:count]
    return values
