"""The coordinator of a stream: its main loop, state directory, worker processes, handle and status.

This package performs the I/O for the decisions made in :mod:`mrcore.streaming.epochs`. Rows are read and processed in
:mod:`mrcore.streaming.worker`. Start with ``run``, which wires the parts together, and then ``loop``.

- Starting and stopping: ``handle`` (the user's object), ``standby``, ``first_start``, ``control``, ``termination``.
- State directory: ``state_folder``, ``stored`` (read-only), ``stored_functions``, ``kept_rules``.
- Inputs: ``opening_sources``, ``stream_sources``, ``stream_tables``.
- Workers: ``starting_workers``, ``in_process``, ``in_process_worker``, ``worker_processes``, ``worker_main``,
  ``worker_messages``.
- Upgrades and replays: ``upgrade``, ``upgrade_checks``, ``stream_inputs``, ``buffered_rows``, ``reconciler``,
  ``replay``.
- Monitoring: ``status``, ``operator_status``, ``meter``, ``publisher``, ``reports``, ``watchdog``.
"""
