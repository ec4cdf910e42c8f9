"""The commands for batch jobs, and the code through which other commands run their jobs.

- Running any command's job: start with ``graph_run`` (sink, stage graph and report); ``foreground`` shows progress.
- Users' programs: ``run`` (Python), and ``streaming`` with ``streaming_run`` (Hadoop Streaming; unbounded streams are
  in :mod:`mrcore.cli.streams`).
- Job history: ``jobs`` with ``jobs_list``, ``jobs_show``, ``jobs_logs``, ``jobs_local`` and ``jobs_served``; and
  ``trace``.
- Benchmarks: ``bench`` and ``bench_jobs``.
"""
