"""Benchmarks of whole processes: ``mrcore bench``, and the measuring code of the scripts in ``benchmarks/``.

A *peer* is another program that does the same job, for comparison. Start with ``sweep``, which runs a benchmark;
``function`` is its entry point for a Python job.

- Input: ``options``, ``corpus``, ``uncompressed``.
- One run: ``trial``, ``peer``, ``measure``, ``supervisor``, ``footprint``.
- Analysis: ``fingerprint``, ``comparison``, ``conclusions``, ``baseline``.
- Reports: ``report``, ``report_files``, ``machine``, ``table``, ``markdown``, ``page``, ``plots``.

This package measures processes from outside. :mod:`mrcore.telemetry` exports the metrics and traces that they record
themselves.
"""
