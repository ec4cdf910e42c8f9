"""A message source with its format, as stored in a plan, and the sampling of its messages."""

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
    """The source and message format from one call such as ``read_kafka()``. Plans compare instances by identity."""

    def __init__(self, source: StreamSource, message_format: MessageFormat) -> None:
        self.source = source
        self.format = message_format

    def __setstate__(self, state: dict[str, Any]) -> None:
        vars(self).update(state)
        rules = state["format"].rules
        if isinstance(rules, tuple):  # pickled by mrcore 0.11.0 in a service's bundle: only the metadata columns
            self.format = self.format._replace(rules=MessageRules(rules))

    def known_schemas(self, outages: Outages) -> tuple[tuple[str, ...], ...]:
        """Returns the Avro schemas of the source's subjects and sampled messages.

        Raises InputError if there are none.
        """
        name = ", ".join(self.source.inputs)
        decoder: Any = self.format.decode
        values = sample_of(self.source)
        schemas = outages.retry(name, lambda: decoder.known_schemas(name, values))
        return tuple(dict.fromkeys([schema.texts for schema in schemas]))

    def rules_at_start(self, outages: Outages) -> MessageRules:
        """Returns the rules for parsing messages, first fetching the Avro reader's schemas if they are missing.

        They are missing if the user stated the columns, because no schema inference has run then.
        """
        rules = self.format.rules
        if rules.resolution == "inferred" and not rules.schemas:
            # A topic may still be empty, and a login may only read schemas by ID. Reading reports any other cause.
            with contextlib.suppress(InputError, AuthenticationError):
                rules = replace(rules, schemas=self.known_schemas(outages))
        return rules


def sample_of(source: StreamSource) -> list[bytes]:
    """Returns a sample of message values, from where a new stream would start or else from the newest messages.

    Raises:
        MrcoreError: the source cannot be read.
    """
    with contextlib.closing(source):
        listed = Outages(FIRST_CONTACT_S).retry(", ".join(source.inputs), lambda: list_partitions(source))
        non_empty = [partition for partition in listed.values() if partition.end > partition.first]
        sampled_partitions = non_empty[:: -(-len(non_empty) // SAMPLE_PARTITIONS) or 1]
        if not sampled_partitions:
            return []
        reader = call_source(source, "open_reader", lambda: source.open_reader(_READER_MEMORY))
        with contextlib.closing(reader):
            values: list[bytes] = call_source(reader, "read", lambda: _sample(reader, sampled_partitions))
            return values


def _sample(reader: SourceReader, partitions: list[SourcePartition]) -> list[bytes]:
    """Reads an equal share of sample values from each partition, within limits on count, size and time."""
    count = SAMPLE_MESSAGES // len(partitions)
    offsets = {part.name: max(part.first, min(part.start or part.first, part.end - count)) for part in partitions}
    samples: dict[str, list[bytes]] = {name: [] for name in offsets}
    for name, offset in offsets.items():
        reader.assign(name, offset)
    unfinished = list(partitions)
    deadline_s = time.monotonic() + FIRST_CONTACT_S
    while unfinished and time.monotonic() < deadline_s:
        for partition in list(unfinished):
            name = partition.name
            try:
                result = reader.read(name)
            except Unavailable:
                result = ReadStatus.PENDING
            if result is ReadStatus.PENDING:
                time.sleep(0.002)
                continue
            if not isinstance(result, ReadStatus):
                offsets[name] = checked_messages(reader, result, offsets[name]).next_offset
                samples[name] += [value for value in result.values if value is not None]
                is_enough = len(samples[name]) >= count or sum(map(len, samples[name])) >= SAMPLE_BYTES
                if not is_enough and not result.is_last and offsets[name] < partition.end:
                    continue
            unfinished.remove(partition)
    return [value for values in samples.values() for value in _first(values[:count], SAMPLE_BYTES // len(partitions))]


def _first(values: list[bytes], size: int) -> list[bytes]:
    """Returns the leading values, up to and including the value that reaches a total of ``size`` bytes."""
    for count, value in enumerate(values, 1):
        size -= len(value)
        if size <= 0:
            return values[:count]
    return values
