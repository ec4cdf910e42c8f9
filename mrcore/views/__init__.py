"""Materialized views on disk: the result of a batch job, merged by key with a stream's updates since then.

Readers need only the files. They do not contact the stream, unpickle data or run user functions, so a service can serve
any user's view. ``docs/reference/formats/view.md`` describes the files. The sinks that feed a view from a stream are in
:mod:`mrcore.streaming.sinks`.

Start with ``reader`` for the read path, and with ``switch`` for the write path.

- Reading: ``reader`` tracks ``CURRENT`` and ``LIVE``, ``moment`` queries one snapshot of the files, and ``queries``
  handles text queries and JSON responses.
- Writing: ``switch`` publishes a new version, ``generations`` writes a stream's file for each epoch, and ``sorting``
  sorts records by key.
- Formats: ``documents`` defines ``CURRENT``, ``LIVE`` and ``STREAM``, ``form`` describes a view's rows, ``kinds``
  decodes and merges each kind of record, and ``keys`` and ``values`` encode keys and values.

The reasons for this design:

- The batch part ends at source offsets. With a boundary in time, both parts could miss a late row.
- The stream publishes files. Queries through a socket would stall the stream, and fail while it is down. A database
  could not merge the states of aggregates, which readers do with the batch kernels, so that floats have the same bits.
- The live part holds the changes of each epoch. Totals would need a subtraction, which a maximum does not have.
- The batch part is one mapped, sorted file of small uncompressed blocks. Indexed part files would save a merge pass,
  but spread a prefix over many files.
- The stream removes its own obsolete files. The batch job would need an answer from a stream that may be down.
- Readers cache ``CURRENT`` for a millisecond, and writers wait that long after a switch. A shared counter would go
  stale if a writer died just after the rename.
- Only ``cut()`` waits for syncs, because a batch part must not depend on an epoch that a power failure could lose.

A new version of a stream takes over once it has caught up, which never happens if it cannot keep pace. Answers may then
step back by one epoch. Live files are merged between epochs, so a large merge delays the next one.
"""
