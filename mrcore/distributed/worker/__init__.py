"""The process of ``mrcore worker``: runs attempts in child processes, and serves their output.

It does no scheduling; :mod:`mrcore.distributed.coordinator` decides what runs where. Start reading at ``worker``.

- Start-up: ``start`` (the entry point) and ``claim`` (the lock on the worker's directory).
- Connection to the coordinator: ``coordinator_link`` and ``heartbeat_counts`` (metrics sent in heartbeats).
- Jobs: ``worker_job`` (one job's local state), ``place`` (resources that all jobs share) and ``step_contexts`` (a
  cache).
- Attempts: ``waiting_attempt`` (while inputs are fetched), ``job_attempts`` and ``coordinator_proxy`` (child
  processes), ``attempt_times`` (wait times) and ``printed`` (what user functions print).
- Files: ``held_outputs``, ``copies`` (replicas of other workers' outputs), ``input_lists`` (local input files) and
  ``removal`` (background deletion).
"""
