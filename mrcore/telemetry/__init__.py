"""Exports mrcore's telemetry: metrics for Prometheus, and traces for viewers and collectors.

- Metrics: ``metrics``.
- Traces: start with ``trace_files``, which converts a job's record to any of the formats below.
- OpenTelemetry: ``sampling`` selects tasks, ``spans`` builds their spans, and ``otlp_json`` and ``otlp_protobuf``
  encode them.
- Timeline viewers: ``tracks`` lays out attempts, and ``chrome`` and ``perfetto`` encode them.
- ``stamped_log`` writes a mergeable text log, and ``protobuf`` is a minimal encoder.

The events themselves are recorded by :mod:`mrcore.storage.job_history`. Workers do not import this package.
"""
