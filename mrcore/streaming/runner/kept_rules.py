"""Stores each message source's decoding rules in the state, so that restarts and replays produce the same rows."""

from __future__ import annotations

import copy

from msgspec.structs import replace

from mrcore.base.notes import note
from mrcore.connectors.kafka.source import KafkaSource
from mrcore.connectors.outages import FIRST_CONTACT_S, Outages
from mrcore.errors import Unavailable, UsageError
from mrcore.formats.message_rules import HEADER, MessageRules
from mrcore.streaming.planner.legacy_behaviors import LATEST_IS_HIGH_WATERMARK
from mrcore.streaming.runner.state_folder import read_stored_identity
from mrcore.streaming.worker.worker_sources import ReadSource

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.connectors.messages.message_input import MessageInput
    from mrcore.streaming.runner.run import StreamPlan
    from mrcore.streaming.runner.state_folder import Identity, StateFolder

SCHEMAS_MAX = 200


def with_rules(plan: StreamPlan, wanted: Identity) -> Identity:
    """Returns ``wanted`` with the current decoding rules of its message sources filled in.

    This applies to a first start or an upgrade. On a plain restart, ``wanted`` is returned unchanged.
    """
    stored_identity = read_stored_identity(plan.state)
    if stored_identity is not None and not plan.settings.upgrade:
        return wanted
    sources = list(wanted.sources)
    for index, source in enumerate(sources):
        messages = plan.code.sources[source.number].messages
        if messages is None or source.schema is None:
            continue
        try:
            rules = messages.rules_at_start(Outages(FIRST_CONTACT_S))
        except Unavailable as error:  # the stream waits for the server once it runs
            note(
                "the defaults and aliases of the newest Avro schema apply only after a start with upgrade=True: "
                f"{error}"
            )
            rules = messages.format.rules
        stored_rules = None if stored_identity is None else _stored_rules(stored_identity, source.number)
        # Old columns keep their defaults.
        if stored_rules is not None and stored_rules.resolution == rules.resolution == "inferred":
            rules = replace(rules, schemas=tuple(dict.fromkeys([*rules.schemas, *stored_rules.schemas]))[:SCHEMAS_MAX])
        sources[index] = replace(source, schema=replace(source.schema, rules=rules))
    return replace(wanted, sources=tuple(sources))


def source_with_stored_rules(messages: MessageInput, state: StateFolder, number: int) -> ReadSource:
    """Returns a message source that decodes by the stored rules, ignoring the reader's current arguments."""
    current_rules = messages.format.rules
    metadata = tuple([(name, field) for name, field in current_rules.metadata if not field.startswith(HEADER)])
    rules = _stored_rules(state.identity, number) or MessageRules(metadata)
    if state.program.sources != state.identity.program.sources:  # a new program rebuilds the state, with its columns
        rules = replace(current_rules, resolution=rules.resolution, schemas=rules.schemas, revision=rules.revision)
    if rules.key_format == "avro" and messages.format.decode_key is None:
        raise UsageError(
            "the stored stream decodes Avro keys, but the new reader does not: start the old program once more, "
            "stop it, and then upgrade"
        )
    source = messages.source
    if isinstance(source, KafkaSource):
        source = copy.copy(source)
        source.fetched = rules.fetched
        if source.start == "latest" and LATEST_IS_HIGH_WATERMARK.applies_to(state.identity):
            source.start = "high_watermark"
    return ReadSource(source, messages.format._replace(rules=rules))


def _stored_rules(identity: Identity, number: int) -> MessageRules | None:
    """Returns the decoding rules stored for source ``number``, or None if there are none."""
    return next((source.schema.rules for source in identity.sources if source.number == number and source.schema), None)
