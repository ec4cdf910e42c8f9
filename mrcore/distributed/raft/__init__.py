"""Hosts coordinators on Raft, for automatic failover. The protocol itself is :mod:`mrcore.cluster.raft`.

Unlike :mod:`mrcore.distributed.pbft`, it tolerates only crashes and partitions, and only the leader schedules. Start
with ``raft_coordinator``.

- The Raft node: ``raft_runner``, ``raft_disk`` and ``peer_links``.
- The leader: ``takeover``, ``raft_backend`` and ``reachability``.
- Followers: ``replica``, ``blob_retention`` and ``pending_connections``.
- Membership: ``bootstrap``, ``known_peers`` and ``group_changes``.

Design decisions:

- Peers, workers and drivers share one port, so one list of addresses and one firewall rule suffice.
- Followers redirect. Proxying would double the traffic, and hide a leader that hangs.
- The results of tasks are batched for up to 100 ms, which saves the coordinator's processor time. Workers send lost
  ones again.
- A new leader waits out the uncertainty of clocks (commit wait), so that no decision appears to come from the future.
  That adds up to half a second to a failover.
- A closed connection signals a dead peer, so the failure of a process needs no timeout. Heartbeats cover machines and
  networks.
- The secret from which keys are derived is in the log, but tokens are not, because operators rotate them. Coordinators
  compare the hashes of their tokens, and report differences.
"""
