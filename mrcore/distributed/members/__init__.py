"""Gossip membership and the ring of locations, with which workers find outputs while the coordinator is down.

The protocols are in :mod:`mrcore.cluster`. This package runs them over the data ports of real machines. Start with
``node``.

- Transport and naming: ``connections`` and ``contact``.
- The ring: ``ring`` drives Chord, and ``ring_membership`` decides which workers join.
- Its contents: ``entries`` (format), ``own_entries`` (publishing) and ``locations`` (task outputs).
- ``worker_member`` combines these for a worker.

A worker's position in the ring is a verifiable hash of its host, address and start time, so it cannot be chosen.
Rejected alternatives:

- A full map of locations on every worker would cost a message to each worker for each output, instead of three.
- Publishing every output to the ring would cost more than a short task.
- Gossip over UDP would need its own encryption and firewall rules, whereas the data port has TLS.
- A membership key that is derived from the join token would split the group when the token is rotated.
"""
