"""Writes spans as an ``ExportTraceServiceRequest`` of OpenTelemetry's protocol in Protocol Buffers.

The numbers of the fields are those of ``opentelemetry/proto/trace/v1/trace.proto`` and ``common/v1/common.proto``.
"""

from __future__ import annotations

from mrcore.telemetry.protobuf import bytes_field, fixed_field, number_field, text_field
from mrcore.version import __version__

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.telemetry.spans import Attributes, Origin, Span

# SPAN_KIND_INTERNAL and STATUS_CODE_ERROR
_INTERNAL = 1
_ERROR = 2


class ProtobufRequests:
    """Encodes the spans of one job as OTLP/protobuf export requests."""

    content_type = "application/x-protobuf"

    def __init__(self, origin: Origin) -> None:
        self._origin = origin
        self._trace = bytes_field(1, bytes.fromhex(origin.trace))

    def encode(self, spans: Sequence[Span]) -> bytes:
        """Returns a complete export request for the spans."""
        resource = bytes_field(1, _attributes(1, self._origin.resource))
        scope = bytes_field(1, text_field(1, "mrcore") + text_field(2, __version__))
        scope_spans = scope + b"".join([bytes_field(2, self._span(span)) for span in spans])
        return bytes_field(1, resource + bytes_field(2, scope_spans))

    def _span(self, span: Span) -> bytes:
        """Encodes a span as an OTLP ``Span`` message. The field numbers come from ``trace.proto``."""
        unix_ns = self._origin.unix_ns
        fields = [
            self._trace,
            bytes_field(2, bytes.fromhex(span.id)),
            bytes_field(4, bytes.fromhex(span.parent)),
            text_field(5, span.name),
            number_field(6, _INTERNAL),
            fixed_field(7, unix_ns + span.start_ns),
            fixed_field(8, unix_ns + span.end_ns),
            _attributes(9, span.attributes),
        ]
        for t_ns, kind, text in span.notes:
            note = fixed_field(1, unix_ns + t_ns) + text_field(2, f"mrcore.{kind}")
            fields.append(bytes_field(11, note + _attributes(3, {"mrcore.text": text})))
        fields += [bytes_field(13, self._trace + bytes_field(2, bytes.fromhex(link))) for link in span.links]
        if span.error:
            fields.append(bytes_field(15, text_field(2, span.error) + number_field(3, _ERROR)))
        return b"".join(fields)


def _attributes(field: int, attributes: Attributes) -> bytes:
    """Encodes attributes as repeated OTLP ``KeyValue`` messages with the given field number."""
    pairs = [text_field(1, key) + bytes_field(2, _value(value)) for key, value in attributes.items()]
    return b"".join([bytes_field(field, pair) for pair in pairs])


def _value(value: str | int) -> bytes:
    """Encodes an ``AnyValue``: a string is field 1, a bool field 2, and an int field 3."""
    return text_field(1, value) if isinstance(value, str) else number_field(2 if isinstance(value, bool) else 3, value)
