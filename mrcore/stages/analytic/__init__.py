"""Window functions and as-of joins. Unlike an aggregation, they keep every row in order, and add columns.

Start with ``tasks``, which describes the three phases.

- Planning: ``plan`` defines the reducer, ``counted_rows`` counts the input, ``driver`` chooses the phases, and
  ``pipelining`` decides whether to fuse the last phase with the next stage.
- Execution: ``evaluation`` calls the kernels, and ``batch_runs`` shuffles batches of columns.

:mod:`mrcore.engine.analytic` defines the steps, and gives the reasons for the design.
"""
