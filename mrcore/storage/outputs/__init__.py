"""The results of jobs: part files, manifests, checksums, key files of views, and ownership of outputs.

- Writing and describing: start with ``partfile``. ``part_list`` lists the files of one task, and ``manifest`` reads the
  list for a whole job.
- Integrity: ``checked_parts`` has block checksums, and ``output_digests`` cryptographic digests.
  ``output_stamps`` tells whether an output was replaced.
- Reports: ``report_folder`` says where the report of an output is.
- Conflicts: ``output_guard`` rejects locations that are in use, and ``output_owners`` records the service's owners.
- Delivery from other machines: ``marked_folder`` and ``copied_folder``.
- Special files: ``key_file`` for lookups in views, and ``documents`` for the file names of an inverted index.

:mod:`mrcore.storage.intermediate` has the temporary files between tasks.
"""
