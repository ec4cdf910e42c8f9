"""Window functions and joins that give each row one partner. Both keep the rows in their order, and add columns.

One plan node, ``Over``, stands for either window functions that share their keys, or such a *single join*. An as-of
join is one. So is an aggregate over a group: it is computed by ``group_by().agg()`` and joined back, so that it has
exactly that result, and its map tasks combine. ``tasks`` describes the phases, and ``tests/sharing/over_reference.py``
defines the results.

- Only operands and results are shuffled. Sorting whole rows by key and back by position would move each other column
  twice, which takes longer than most functions do.
- Arrays beyond the memory budget are mapped temporary files. So one code path serves any size, also for a single key.
- One task computes a whole key, without a parallel prefix sum. A float sum must add in the order of the rows to have
  the same bits for any splits, and the scan is a small part of the job.
- A float sum of up to 10,000 rows adds its frame from left to right, which gives the bits that released programs get.
  Other frames keep an exact sum. A running float sum that also subtracts would drift, and would never lose an infinity.
- An as-of join sorts only its right side, so the left rows keep their order at no cost.
"""
