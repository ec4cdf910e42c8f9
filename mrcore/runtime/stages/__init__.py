"""Runs the stages of a physical plan on the driver, and delivers their output.

Start with ``runner``, which runs one stage, and ``stage_steps``, which submits its steps to the executor.

- Task inputs: ``scan_sources``, ``csv_splits``, ``intermediate_files``, ``unpacker``, ``plan_files``.
- Shuffles and joins: ``reduce_ranges``, ``key_types``, ``table_steps``, ``pipelines``.
- Assembling a stage's output: ``joiner``, ``joined_parts``, ``merged_parts``, ``even_parts``, ``row_slices``.
- Output for later stages: :mod:`mrcore.runtime.stages.stage_outputs`, :mod:`mrcore.runtime.stages.materialized_splits`.
- Final results: ``delivery``, ``single_file``, ``uploaded_tasks``.
- Progress estimates and advice: ``slow_functions``, ``stateful_functions``.

This package is common to all kinds of stage. The code specific to each kind is in :mod:`mrcore.stages`.
"""
