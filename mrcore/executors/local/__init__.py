"""The executor ``process``, which runs the steps of a job in a pool of worker processes on this machine.

It supplies the processes, sockets and event loop that :mod:`mrcore.executors.coordinator` leaves to its caller.

- Start with ``executor`` (the driver's thread) and ``job`` (the event loop's thread).
- Steps: ``step_tasks`` (specs and results), ``attempt_reports`` (events) and ``outputs`` (files).
- Processes: ``local_supply`` and ``worker_slot`` (the workers of one job), ``pool`` (idle workers between jobs) and
  ``dedicated_workers`` (for streams).
- Start-up latency: ``early`` (starts workers during planning) and :mod:`mrcore.executors.local.file_inspection` (keeps
  pyarrow out of the driver).
"""
