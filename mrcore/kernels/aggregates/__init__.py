"""Native aggregate states, whose results do not depend on the order of the input.

``hyperloglog`` is the distinct-count sketch. ``_c.pxd`` declares the other states of ``csrc/aggregates/``, such as
exact sums, for use by other kernels. The tables that group rows by key are in :mod:`mrcore.kernels.groupby`.
"""
