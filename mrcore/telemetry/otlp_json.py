"""Writes spans as an ``ExportTraceServiceRequest`` of OpenTelemetry's protocol in JSON ("OTLP Specification", 1.x).

Unlike the standard JSON mapping of Protocol Buffers, it has hexadecimal IDs. 64-bit numbers are strings. The text has
no line breaks, so with a trailing newline it also has the format of OpenTelemetry's file exporter.
"""

from __future__ import annotations

import msgspec

from mrcore.version import __version__

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from mrcore.telemetry.spans import Attributes, Origin, Span

CACHED_ATTRIBUTES_MAX = 4096


class _AttributeCache(dict[tuple[str, str | int], str]):
    """Caches the JSON of attributes. Most recur in many spans, and a lookup is faster than encoding."""

    def __missing__(self, attribute: tuple[str, str | int]) -> str:
        key, value = attribute
        if type(value) is int:
            text = f'{{"key":"{key}","value":{{"intValue":"{value}"}}}}'
        else:
            kind = "boolValue" if type(value) is bool else "stringValue"
            text = msgspec.json.encode({"key": key, "value": {kind: value}}).decode()
        if len(self) >= CACHED_ATTRIBUTES_MAX:
            self.clear()
        self[attribute] = text
        return text


class JsonRequests:
    """Encodes the spans of one job as OTLP/JSON export requests.

    Attributes:
        head, tail: the JSON before and after the spans of a request.
    """

    content_type = "application/json"
    tail = b"]}]}]}"

    def __init__(self, origin: Origin) -> None:
        self._trace = origin.trace
        self._unix_ns = origin.unix_ns
        self._attribute_cache = _AttributeCache()
        self.head = (
            f'{{"resourceSpans":[{{"resource":{{"attributes":[{self._attributes(origin.resource)}]}},'
            f'"scopeSpans":[{{"scope":{{"name":"mrcore","version":"{__version__}"}},"spans":['
        ).encode()

    def encode(self, spans: Sequence[Span]) -> bytes:
        """Returns a complete export request for the spans."""
        return self.head + self.encode_spans(spans) + self.tail

    def encode_spans(self, spans: Iterable[Span]) -> bytes:
        """Returns the spans as comma-separated JSON objects."""
        trace = self._trace
        unix_ns = self._unix_ns
        return ",".join(
            [
                f'{{"traceId":"{trace}","spanId":"{span_id}","parentSpanId":"{parent}","name":"{name}","kind":1,'
                f'"startTimeUnixNano":"{unix_ns + start_ns}","endTimeUnixNano":"{unix_ns + end_ns}",'
                f'"attributes":[{self._attributes(attributes) if attributes else ""}]'
                f"{self._optional_fields(error, links, notes) if error or links or notes else ''}}}"
                for name, span_id, parent, start_ns, end_ns, attributes, error, links, notes in spans
            ]
        ).encode()

    def _attributes(self, attributes: Attributes) -> str:
        return ",".join(map(self._attribute_cache.__getitem__, attributes.items()))

    def _optional_fields(self, error: str, links: Sequence[str], notes: Sequence[tuple[int, str, str]]) -> str:
        """Returns a span's non-empty status, links and events as JSON members, with a leading comma."""
        fields: dict[str, object] = {
            "status": {"code": 2, "message": error} if error else {},
            "links": [{"traceId": self._trace, "spanId": link} for link in links],
            "events": [
                {
                    "timeUnixNano": str(self._unix_ns + t_ns),
                    "name": f"mrcore.{kind}",
                    "attributes": [{"key": "mrcore.text", "value": {"stringValue": text}}],
                }
                for t_ns, kind, text in notes
            ],
        }
        return "," + msgspec.json.encode({key: value for key, value in fields.items() if value}).decode()[1:-1]
