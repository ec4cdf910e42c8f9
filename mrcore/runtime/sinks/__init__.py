"""Batch sinks: each publishes one result of a job, either completely or not at all.

Start with ``base``, the interface, and ``group``, which commits all sinks of a job together.

- Choosing a sink: ``names``, ``places``; ``separation`` rejects outputs that overlap with inputs.
- Directories: ``directory``, ``publication``, ``part_names``, ``old_permissions``; ``report`` for a job's report.
- Single files and descriptors: ``single``, ``replacing``, ``skipped_file``.
- Object stores: ``store``, ``store_commit``, ``store_journal``, ``store_file``.
- Other destinations: ``dataset`` (cluster workers), ``table`` (pyarrow), ``external`` (a stream sink).
- ``spelling`` has the option names for error messages.

The sinks of streams, which commit epoch by epoch, are in :mod:`mrcore.connectors`.
"""
