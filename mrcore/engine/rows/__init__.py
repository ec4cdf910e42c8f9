"""Native processing of row batches inside a task. :mod:`mrcore.engine.scan` reads the batches from the input.

- Steps: start with ``row_pipeline``, which runs filters, projections, joins and window assignment. ``failing_rows``
  isolates the rows on which a step fails, and ``untimed`` reports rows without an event time.
- Joins: ``broadcast_tables`` and ``cross_sides`` open the build sides, ``join_tasks`` writes them, and ``spilled_rows``
  spills the rows of a large join key.
- Grouping: ``group_layout`` plans the aggregate states, ``grouper`` aggregates rows into sorted runs, and
  ``row_sampling`` chooses the splitters.
"""
