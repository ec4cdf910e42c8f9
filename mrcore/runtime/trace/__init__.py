"""Exports the trace of a running job to an OpenTelemetry collector. Workers import none of this package.

Start with ``export``, the thread that batches and sends spans. ``context`` finds the parent span and reads the
environment variables. ``collector``, ``request`` and ``answer`` are the OTLP/HTTP client. The spans themselves are
built and encoded in :mod:`mrcore.telemetry`.
"""
