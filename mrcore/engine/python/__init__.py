"""Runs users' Python functions inside tasks: feeds them, guards them, fingerprints them, and collects their output.

Start with ``text_records`` (input), ``user_code`` (error handling) and ``collector`` (map output).

- Input: ``batches``, ``row_feed``, ``row_batches``, ``program_input`` and ``record_progress``; for
  ``map_partitions()``, ``partition_steps`` and ``scan_thread``.
- Output: ``python_output``, ``row_output``, ``passed_arrays``, ``literals``, ``column_types`` and ``divide_task``.
- Combiners and reducers: ``sum_detection``, ``verification`` and ``secondary_sort``.
- Errors: ``user_remedies`` and ``dead_letter_text``; for skipping bad records, ``skip_search``, ``skip_progress`` and
  ``pass_failures``.
- Identity of code: ``fingerprint``, ``code_copies``, ``local_definitions`` and ``libraries``.
- Global state: ``trial_state`` and ``task_globals``.

:mod:`mrcore.engine.udf` pickles and loads user code, and :mod:`mrcore.engine.functions` has mrcore's own Python steps.
"""
