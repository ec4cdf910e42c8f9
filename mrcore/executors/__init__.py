"""Executors run the tasks of a job, either in the calling process or in worker processes.

:mod:`mrcore.runtime` decides which steps to run, :mod:`mrcore.scheduler` decides where each task goes, and
:mod:`mrcore.engine` computes a task. This package provides the processes and connections between them.
:mod:`mrcore.distributed` extends it to clusters.

- Start with ``base`` (the interface), ``job_events`` and ``inline`` (the simplest executor).
- Subpackages: ``local`` (the executor that uses this machine's processes) and ``coordinator`` (connects the scheduler
  to a journal and to workers).
- Managing workers: ``worker_process``, ``program_fork``, ``process_tree`` and ``job_modules`` (preloading), with the
  messages in ``attach`` and ``questions``.
- Inside a worker: ``worker`` (the main loop), ``worker_client`` (the protocol), ``attempt_runner``,
  ``checked_answers``, ``worker_startup`` and ``worker_shutdown``.
- Isolating user code: ``containment`` (memory), ``task_log`` (printed output), ``forked`` (signals), ``process_state``
  and ``user_modules`` (whether a worker can be reused).
"""
