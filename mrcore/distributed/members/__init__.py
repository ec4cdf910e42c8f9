"""Who is in a cluster, and who has what: the blocks of :mod:`mrcore.cluster` on the data ports of real machines.

A worker's position in the ring is a verifiable hash of its host, address and start time, so it cannot be chosen.
Rejected alternatives:

- A full map of locations on every worker would cost a message to each worker for each output, instead of three.
- Publishing every output to the ring would cost more than a short task.
- Gossip over UDP would need its own encryption and firewall rules, whereas the data port has TLS.
- A membership key that is derived from the join token would split the group when the token is rotated.
"""
