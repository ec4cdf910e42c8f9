"""Hadoop Streaming: runs external programs as mapper, combiner and reducer, with Hadoop's partitioning and order.

These are batch jobs, unrelated to :mod:`mrcore.streaming`. Start with :class:`~mrcore.stages.hadoop.job.StreamingJob`.

- Options: :mod:`.configuration` builds the job, using ``properties``, ``conf_files`` and ``syntax``. ``shipped_files``
  and ``archives`` provide the programs' files, and ``unshipped_code`` finds the code that runs in place.
- Driver side: :mod:`.plan` and :mod:`.driver` run the job as one stage. ``splits`` divides the input, and ``remedies``
  suggests fixes for failed programs.
- Tasks: :mod:`.map_task` and :mod:`.reduce_task` use the same sort buffer, run files and merge as all other jobs.
  ``task_programs`` starts the programs, ``mapper_input`` feeds the mapper, and ``aggregate`` is Hadoop's built-in
  reducer.

Map tasks write sorted runs, because the keys cannot be sampled before the mapper has run. They call the combiner once,
after merging these runs, because results must not depend on the available memory.
"""
