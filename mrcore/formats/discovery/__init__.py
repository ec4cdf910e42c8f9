"""Expands the user's paths, patterns and URLs into the list of inputs that a job reads.

Start with ``find_inputs`` in ``inputs``, and with ``paths``, which attaches the reader's options to the paths.

- Listing: ``patterns`` for local globs, ``links`` for symlinks to directories, ``object_listing`` and ``object_inputs``
  for object stores, and ``folders`` for Hive partitions.
- Files to skip or reject: ``skipping``, ``content``, ``commit_markers``, ``epoch_folders``, ``report_folders``,
  ``report_files`` and ``unfinished_output``.
- mrcore's own output: ``pair_parts``, which recognizes part files without a header by their manifest.
- Other inputs: ``growing`` for files that are being appended to, ``spool`` and ``held_files`` for pipes and in-memory
  data, and ``message_ranges`` for message partitions.

This package decides which files to read. :mod:`mrcore.storage.inputs` opens and reads them.
"""
