"""Reads and writes files on disk and in object stores. The subpackages are grouped by the role of their files.

- ``filesystem``: atomic writes, locks, memory maps and removal. Start here: all other subpackages build on it.
- ``inputs``: opens the files, pipes and remote files that a job reads.
- ``intermediate``: the files that tasks pass to other tasks, their work directory and its disk budget.
- ``outputs``: the part files, manifests and checksums of results.
- ``stores``: the clients of object stores and distributed file systems.
- ``journals``: the write-ahead journal of coordinators and streams.
- ``epochs``: the journal records, dead letters and output markers of streams.
- ``job_history``: the records of past and running jobs.

This package moves bytes. :mod:`mrcore.formats` parses and encodes the user's data.
"""
