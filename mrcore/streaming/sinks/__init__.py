"""Stream sinks: files, servers, standard output, functions and views, each committed by epoch.

These modules run in the coordinator, and publish the files that :mod:`mrcore.streaming.worker` has staged. The clients
for particular servers are in :mod:`mrcore.connectors`. Start with ``epoch_sinks``, which defines the interfaces.

- Files: ``output_folder``, and ``merged_epochs`` for compaction.
- Servers and functions: ``external_sink``, ``function_sink``, ``publishing_thread``, ``refused_rows``,
  ``unfinished_epoch``.
- Standard output: ``printed``.
- Views: ``served_sink``, ``live_part``, ``catching_up``.
- Shared: ``noted_epoch`` (the last delivered epoch), ``part_merge`` (row order), ``staged_folder``.
"""
