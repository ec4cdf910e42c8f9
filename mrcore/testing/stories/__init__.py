"""Deterministic simulations ("stories") of a cluster: the real coordinator with simulated workers and faults.

:mod:`mrcore.testing.world` provides time, network and disks, and :mod:`mrcore.testing.checkers` checks the invariants.
Start with ``story``, which runs a seed, and ``cluster``, which wires up the nodes around a shared ``context``.

- Input: ``scenario`` (generated from the seed), ``themes`` (fault presets), ``computation`` (the tasks' work).
- The coordinator's side: ``coordinator_node``, ``client``, ``collector`` (fetches final outputs),
  ``unauthenticated_peer``.
- Workers: ``worker_node``, ``worker_process``, ``attempt``.
- Task outputs: ``outputs``, ``held_files``, ``fetching``, ``ports``.
"""
