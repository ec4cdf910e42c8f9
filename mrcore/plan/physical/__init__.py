"""The physical plan: stages, their splits and partitions, and the resources that they get.

This package turns a logical plan, optimized by :mod:`mrcore.plan.rewrite`, into a graph of stages, and then sizes that
graph for a machine. The behaviour of each kind of stage is in :mod:`mrcore.stages`. Start with ``stages``, then read
``lower`` and ``sizing``.

- Data model: ``stages``, ``scans``, ``outputs``.
- Lowering: ``lower``, ``operator_choice``, ``orders``, ``task_functions``, ``bucket_steps``, ``shared_shuffles``,
  ``subplans``.
- Native execution: ``fusion``, ``scan_conditions``.
- Sizing: ``sizing``, ``input_splits``, ``partitions``, ``parquet_scans``, ``scan_work``, ``step_memory``.
- Reporting: ``explain``, ``estimate``, ``describe``, ``python_causes``, ``counter_notes``.
"""
