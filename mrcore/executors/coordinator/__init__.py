"""The coordinator, which connects the scheduler to a journal and to workers.

:mod:`mrcore.scheduler` makes the decisions. This package makes them durable and turns them into messages. It uses no
sockets, threads or clock, so the local executor, clusters and the simulator all share it.

- Start with ``coordinator``, then ``dispatch`` (executes actions), ``settings`` and ``observer``.
- Connections: ``session``, ``wire_adapter`` (messages to events and back) and ``clock_watch`` (clock skew).
- Durability: ``replicated_log`` (the interface), ``file_log`` and ``early_starts`` (attempts that need not wait for a
  sync).
- Files on workers: ``holdings`` (locations and access keys) and ``copies`` (replica placement).
"""
