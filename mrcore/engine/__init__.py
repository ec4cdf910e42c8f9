"""The worker side of a job: runs one attempt of one task. The driver side is :mod:`mrcore.runtime`.

Start with ``spec``, which describes a task and its result, and ``task``, the entry point.

- A task's resources: ``environment``, ``needs``, ``minimum_memory``, ``store_tasks``, ``interruption``.
- User functions: ``task_plan``, ``context``, ``record_page``, ``task_pass``, ``tracers``.
- Pickling of values: ``value_pickles``, ``running_code``.
- Tasks that assemble a result: ``copy_task``, ``row_group_task``.
- Shared helpers: ``skipped_rows``, ``column_names``.

The subpackages:

- Operators: ``operators`` defines them, ``functions`` implements them in Python, and ``rows`` runs them natively. They
  build on ``expr``, ``regex`` and ``aggregates``.
- Data movement: ``scan`` reads input, ``shuffle`` sorts and merges runs, and ``parts`` writes output.
- User code: ``udf`` ships it to workers, ``python`` calls it, ``translation`` compiles simple mappers, and ``programs``
  runs external programs.
- Specialized work: ``text`` (tokenizing and counting), ``search`` (grep), ``analytic`` (window functions) and ``keyed``
  (operators that process each key in time order).

Nothing here depends on the scheduler.
"""
