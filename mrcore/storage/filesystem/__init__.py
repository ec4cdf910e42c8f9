"""Primitives of the local file system: atomic writes, locks, memory maps, ownership and removal.

Start with ``files``, which has atomic writes, syncs and the conversion of OS errors.

- Whole small files: ``small_files``, ``sealed`` (with a checksum) and ``secret_files``.
- Locks: ``locks`` for files and ``folder_lock`` for directories.
- Memory maps: ``mapping``, and ``mapped_out`` for buffers that do not fit in memory.
- Shared and network disks: ``ownership`` rejects other users' files, and ``removal`` deletes directory trees.
- Replacing a file: ``permissions`` passes its mode, ACLs and owner on.
- Inspection: ``probe`` tests a file system's capabilities, and ``writers`` finds files that are being written.

Unlike the other packages of :mod:`mrcore.storage`, this one is independent of a file's role in a job.
"""
