"""Word counts, distinct keys, inverted indexes and sorts of lines, run natively from the text to the result.

Unlike the other stage kinds, these work on raw bytes, without rows or Python objects. :mod:`mrcore.stages` traces a
word count through this package.

- Planning: ``plan`` defines the reducers, and ``shared_counts`` finds stages that can share a shuffle.
- Driver side: ``driver`` builds the tasks, and ``distribution`` runs the bucket shuffle.
- Tasks: start with ``tasks``. ``indexer`` and ``sort_map`` are the map sides of an index and of a sort.
- Threads, which replace the tasks if the keys fit in memory: start with ``threads``. ``thread_choice`` decides on them.
"""
