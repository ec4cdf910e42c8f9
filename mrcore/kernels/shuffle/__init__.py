"""Native kernels for the map side and the reduce side of a shuffle.

They wrap ``csrc/shuffle/`` and work on blocks in memory. :mod:`mrcore.engine.shuffle` drives them and handles the
files.

- Partial aggregation: ``combiner`` counts tokens in a hash table.
- Sort-merge shuffle (start here): ``sort_buffer`` writes sorted runs, and ``merge`` merges them.
- Distribution shuffle, in which only reduce tasks sort: ``distribute`` and ``bucket_sort`` use key ranges that are
  known in advance, and ``buckets`` samples them for each run. ``packed`` groups small records without sorting them.
- Record formats: ``flat_rows`` for the rows of sorts and joins, and ``hadoop_lines`` for Hadoop Streaming.
- The orderings of GNU sort: ``line_key`` computes normalized keys, and ``line_merge`` checks and merges sorted text.
"""
