"""A worker of a stream: reads its partitions, feeds the operators, and stages the output of each epoch.

The coordinator in :mod:`mrcore.streaming.runner` drives the workers, and :mod:`mrcore.streaming.sinks` publishes the
staged files. Start with ``worker``, and then ``part_graphs``, which holds its operators.

- Reading: ``worker_sources``, ``reading``, ``followed_file`` with ``followed_rows``, ``followed_tables`` and
  ``followed_text``, and ``compressed_text``.
- Event time and bad input: ``partition_time``, ``bad_rows``.
- Between workers: ``exchange`` (the shuffle), ``moved_keys`` (rescaling).
- Output: ``sink_writer``, ``staged_rows``, ``staged_keys``, ``staged_states``.
- Timing: ``stopwatch``, ``read_limit``, ``pace``.
"""
