"""The commands for streams and materialized views. Hadoop Streaming is unrelated, and is in :mod:`mrcore.cli.jobs`.

- ``mrcore stream``: start with ``stream`` and ``stream_run``. They use ``stream_options`` (flags), ``stream_lines``
  (formatting), ``stream_lag`` and ``stream_in_store`` (state in an object store).
- ``mrcore view``: ``view`` and ``view_rebuild``.
"""
