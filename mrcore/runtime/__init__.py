"""The driver side of a batch job. The worker side, which runs the tasks, is :mod:`mrcore.engine`.

Start with ``driver``, which runs a job's stages and commits its results, and ``job_scope``, which owns its resources.

- Control and reporting: ``handle``, ``job_control``, ``display``, ``notebook_prints``.
- Results: ``results``, ``counters``, ``skipped``, ``cache``.
- Resuming: ``identity``, ``concealed_paths``, ``step_numbers``, ``earlier_run``, ``reuse``, ``finished``,
  ``pending_commit``.
- Keeping a failed job's work: ``finished_tasks``, ``kept_work``.
- Inputs: ``spooled_inputs``, ``consumed_input``, :mod:`mrcore.runtime.schema_mismatch`.
- Memory: ``program_memory`` divides it among concurrent jobs.

Subpackages: ``stages`` turns stages into tasks, ``sinks`` publishes results, and ``progress`` and ``trace`` report on a
job. ``streams`` only forwards old import paths to :mod:`mrcore.streaming`.
"""
