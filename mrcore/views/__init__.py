"""Views in folders: what a batch job made of the past, and what a stream has made since, behind one set of keys.

Readers need nothing but files. They ask no stream, unpickle nothing, and run no function of a user, so that a service
can answer for anybody's view. ``docs/reference/formats/view.md`` describes the files.

::

    documents    the small files: CURRENT, LIVE, STREAM          form       what the rows of a view are like
    generations  the stream's side: a file for each epoch        kinds      keys, values and merges of each form
    switch       makes a new version the current one             values     plain data as bytes, text and JSON
    reader       follows CURRENT and LIVE                        moment     answers from one set of files
    queries      questions and answers as text                   sorting    puts records in order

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
