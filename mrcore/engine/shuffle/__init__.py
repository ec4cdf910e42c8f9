"""The engine's side of the shuffle: sampling keys for splitters, and merging or sorting the runs of a reduce task.

- Planning: ``sampling`` chooses the splitters of range partitions, and ``bucket_sampling`` the buckets of a
  distribution shuffle.
- Reducing: start with ``merging``, the multi-pass merge of sorted runs, which ``reduce_input`` opens for a task.
  ``bucket_sorting`` sorts unsorted buckets instead, reading them into ``block_buffers``. ``line_merge`` is the task
  that merges reducers' output into key order.
- ``least_keys`` is a top-k filter that drops rows before they are sorted.

The native sort and merge are in :mod:`mrcore.kernels.shuffle`, and the run file format is in
:mod:`mrcore.storage.intermediate.runfile`.
"""
