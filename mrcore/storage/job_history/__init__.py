"""The records of the jobs and streams that ran on this machine, which the CLI and the service show.

- Writing: start with ``history``. ``history_served`` adapts it to the service's jobs, and ``history_files`` names,
  locks and prunes the records.
- Reading: ``history_reader`` loads the files, ``history_timeline`` parses the events, and ``history_replay`` collects
  them into phases, workers and attempts.
- Streams: ``stream_records`` and ``stream_caches``.

These records are best-effort and are not synced. Recovery relies on :mod:`mrcore.storage.journals` instead.
"""
