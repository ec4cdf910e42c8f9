"""Reads a job's trace context: the parent span, and OpenTelemetry's environment variables.

Every job imports this module, so it has no dependencies. In particular it never imports OpenTelemetry, which takes
longer than a small job. It uses that library only if the user's program has already imported it.
"""

from __future__ import annotations

import os
import sys

Parent = tuple[str, str, bool]
"""A parent span: its trace ID and span ID in hexadecimal, and whether it is sampled."""

ENDPOINTS = ("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "OTEL_EXPORTER_OTLP_ENDPOINT")


def current_parent() -> Parent | None:
    """Returns the current span of this thread, else the one that ``TRACEPARENT`` names; None if there is neither."""
    # Another thread may be in the midst of importing the module.
    if (get_current_span := getattr(sys.modules.get("opentelemetry.trace"), "get_current_span", None)) is not None:
        span_context = get_current_span().get_span_context()
        if span_context.is_valid:
            return f"{span_context.trace_id:032x}", f"{span_context.span_id:016x}", bool(span_context.trace_flags & 1)
    return parse_traceparent(os.environ.get("TRACEPARENT", ""))


def parse_traceparent(text: str) -> Parent | None:
    """Parses a ``traceparent`` value; returns None if it is invalid (W3C Trace Context, section 3.2)."""
    fields = text.strip().split("-")
    if list(map(len, fields[:4])) != [2, 32, 16, 2] or any(field.strip("0123456789abcdef") for field in fields[:4]):
        return None
    version, trace, span, flags = fields[:4]
    if version == "ff" or (version == "00" and fields[4:]) or not trace.strip("0") or not span.strip("0"):
        return None
    return trace, span, bool(int(flags, 16) & 1)


def is_collector_configured() -> bool:
    """Whether the environment variables enable the export of spans to an OTLP collector."""
    get = os.environ.get
    if not any(get(name, "").strip() for name in ENDPOINTS) or get("OTEL_SDK_DISABLED", "").strip().lower() == "true":
        return False
    return "otlp" in (get("OTEL_TRACES_EXPORTER") or "otlp").lower().replace(" ", "").split(",")


def is_sampled(trace: str, parent: Parent | None) -> bool:
    """Whether ``OTEL_TRACES_SAMPLER`` samples a job's trace. By default it does, unless the parent is unsampled."""
    sampler = os.environ.get("OTEL_TRACES_SAMPLER", "").strip().lower()
    if parent is not None and sampler not in ("always_on", "always_off", "traceidratio"):
        return parent[2]
    if not sampler.endswith("traceidratio"):
        return not sampler.endswith("always_off")
    try:
        return int(trace[16:], 16) < float(os.environ.get("OTEL_TRACES_SAMPLER_ARG", "1")) * (1 << 64)
    except ValueError:
        return True


def resource_attributes_from_env() -> dict[str, str]:
    """Returns the resource attributes set by ``OTEL_RESOURCE_ATTRIBUTES`` and ``OTEL_SERVICE_NAME``."""
    attributes = dict(parse_pairs(os.environ.get("OTEL_RESOURCE_ATTRIBUTES", "")))
    service = os.environ.get("OTEL_SERVICE_NAME", "").strip()
    return attributes | {"service.name": service} if service else attributes


def parse_pairs(text: str) -> list[tuple[str, str]]:
    """Parses percent-encoded ``key=value,key=value`` pairs, ignoring malformed entries."""
    parts = [part.partition("=") for part in text.split(",")]
    pairs = [(key.strip(), value.strip()) for key, mark, value in parts if mark and key.strip()]
    if "%" not in text:
        return pairs
    from urllib.parse import unquote

    return [(unquote(key), unquote(value)) for key, value in pairs]
