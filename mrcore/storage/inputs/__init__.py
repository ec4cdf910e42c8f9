"""Opens the inputs of a job: local and remote files, pipes, its source file, and the files sent with it.

Start with ``mapped``, which opens any input file and detects changes since planning.

- Files: ``remote_files`` reads objects and files on other machines, and ``byte_ranges`` provides random access.
- Limits: ``confinement`` keeps symbolic links within the directories that the service allows.
- Pipes: ``streams`` buffers their first bytes for the planner, and ``standard_input`` manages descriptor 0.
- Code and data sent with a job: ``source_file``, ``attachments``, and the content-addressed store in ``blobs``.

This package only delivers bytes. :mod:`mrcore.formats` discovers and parses the files.
"""
