"""The coordinator process of a cluster: its connections, state directory and metrics.

The logic that it shares with single-machine jobs is in :mod:`mrcore.executors.coordinator`. This package adds what a
long-running server for many drivers needs. Start with ``server``.

- Connections: ``server_ends`` handles workers and drivers; ``port_checks`` and ``loopback_workers`` refuse unreachable
  workers; ``cluster_members`` runs gossip membership.
- Jobs: ``driver_session`` accepts steps and ``task_reader`` reads their tasks; ``driver_notifier``, ``step_snapshots``
  and ``step_waits`` report back; ``input_questions`` relays file queries to workers.
- State: ``backend`` and ``state_folder``. ``replicated``, ``blob_copies`` and ``machine`` support Raft and PBFT.
- Monitoring: ``cluster_view``, ``cluster_metrics``, ``process_times`` and ``metrics_port``.
"""
