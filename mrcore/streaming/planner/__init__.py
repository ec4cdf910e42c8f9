"""Lowers the logical plan of a dataset to the program of a stream.

This is the streaming counterpart of :mod:`mrcore.plan.physical`. Start with ``stream_code``, the entry point, and
``graph_builder``.

- Sources and sinks: ``planned_sources``, ``stream_reading``, ``stream_clock``, ``stream_outputs``.
- Steps that need Python: ``python_steps``, ``python_aggregates``, ``encoded_rows``, ``pickled_columns``.
- Analysis of user functions: ``row_writes``.
- Compatibility with the stored state: ``operator_names``, ``kept_schema``, ``original_columns``.
- Streams that earlier releases started: ``legacy_behaviors`` lists what they keep, and ``legacy_steps``,
  ``legacy_expressions`` and ``legacy_folding`` rewrite their plans.
- Batch jobs over a stream's input: ``up_to_cut``, ``view_forms``.
- ``stream_options`` defines and parses the options of streams.
"""
