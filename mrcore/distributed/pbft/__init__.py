"""Hosts coordinators on PBFT, to tolerate Byzantine faults. The protocol itself is :mod:`mrcore.cluster.pbft`.

With :mod:`mrcore.distributed.raft`, only the leader schedules. Here every replica runs the whole coordinator
deterministically, and clients accept the output that f + 1 replicas agree on. Start with ``pbft_coordinator`` and
``cluster_machine``.

- The replica: ``pbft_runner``, ``pbft_disk`` and ``client_sessions``.
- The deterministic environment: ``ordered_backend``, ``ordered_connection`` and ``step_loop``.
- Clients: ``driver_link`` and ``worker_link`` build on ``quorum_link``, which uses ``quorum_connection``,
  ``quorum_files`` and ``status_query``.
- Keys and signatures: ``membership``, ``clients``, ``key_files`` and ``receipts``.
"""
