"""Window functions, and joins that match each row at most once. Both preserve row order and append columns.

The plan node ``Over`` represents either window functions with the same partition keys, or such a *single join*. An
as-of join is a single join. So is an aggregate over a group: it is computed by ``group_by().agg()`` and joined back,
which gives exactly the same result and lets the map tasks use a combiner.

Start with ``steps``, which describes both as plain data. ``python_values`` encodes Python-only values for the kernels
in :mod:`mrcore.kernels.analytic`. :mod:`mrcore.stages.analytic.tasks` describes the phases of execution, and
``tests/support/over_reference.py`` defines the expected results.

Design decisions:

- Only operands and results are shuffled. Sorting whole rows by key and back by position would move every other column
  twice, which takes longer than most functions do.
- Arrays that exceed the memory budget are memory-mapped temporary files, so one code path serves any size, even for a
  single key.
- One task computes a whole key, without a parallel prefix sum. A float sum must add in row order to be bit-identical
  however the input is split, and the scan is a small part of the job.
- A float sum over a frame of up to 10,000 rows adds from left to right, to stay bit-identical with released versions.
  Other frames keep an exact sum. A running float sum that also subtracts would drift, and would never recover from an
  infinity.
- An as-of join sorts only its right side, so the left rows keep their order at no cost.
"""
