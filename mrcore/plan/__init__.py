"""The planner: describes what a job computes, optimizes it and divides it into stages before anything runs.

The API (:mod:`mrcore.dataflow`) and the CLI build a logical plan with the modules of this package.
:mod:`mrcore.plan.rewrite` optimizes that plan, and :mod:`mrcore.plan.physical` lowers it to stages and sizes them. The
planner reads input only to infer types and to estimate sizes. :mod:`mrcore.runtime` runs the stages, and
:mod:`mrcore.engine` holds the code that tasks execute.

Start with ``nodes``, which defines the logical plan. The other modules, by topic:

- Node properties: ``properties``, ``ordering``, ``digests``, and ``explain``, which prints a plan.
- Schemas: ``schemas``, ``schema_inference``, ``logical_types``, ``nested_types``, ``json_keys``, ``untyped_scores``,
  ``text_types``, ``list_zones``, ``widening``.
- Type coercion: ``coercion``, which lists the modules for each kind of conversion.
- Sources: ``tables``, ``folder_columns``, ``partition_filter``.
- Input sampling: ``text_samples``, ``columnar_samples``, ``message_samples``, ``sparse_columns``, ``piped_tables``.
- Row operators: ``joins``, ``unions``, ``analytic``, ``lists``, ``computed_columns``, ``row_batches``, ``row_index``,
  ``partition_wise``.
- Text: ``text_rows``, ``word_rows``, ``row_lines``, ``key_checks``, ``stop_words``, ``counted_top``.
- Event time: ``clocks``, ``keyed``, ``late_rows``.
- Sinks: ``writes``, ``folder_writes``, ``typed_outputs``.
- Estimates: ``cardinality``, ``selectivity``, ``table_statistics``.
- Job options and diagnostics: ``options``, ``lost_sorts``, ``reader_flags``.
"""
