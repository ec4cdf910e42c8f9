"""The in-memory view of a stream: the latest row of each key.

Views that are stored in their own directory are in :mod:`mrcore.views`. Start with ``view``, which applies epochs,
writes checkpoints and answers queries.

- Reading: ``view_reader``, the object that users get.
- Storage: ``view_table``, ``view_blocks``, ``view_packing``, and ``view_on_disk`` for spills.
- Encoding: ``view_rows``, and ``view_records`` for on-disk views.
"""
