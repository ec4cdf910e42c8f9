"""PBFT: a replicated log that, unlike Raft, tolerates Byzantine (arbitrarily faulty) replicas.

The algorithm is from Castro and Liskov, "Practical Byzantine Fault Tolerance and Proactive Recovery", ACM TOCS 20(4),
2002, with signatures. Read in this order:

- Data: ``messages``, ``slots`` (the log), ``actions`` and ``config``.
- Normal operation: ``replica`` (orders requests), ``outbox`` (holds votes until they are durable), ``requests``,
  ``execution`` and ``batch_clock`` (timestamps).
- View changes: ``decision`` (the state that a new view starts with) and ``views``.
- Catching up: ``states`` (checkpoints) and ``exchange`` (retransmission and state transfer).
- The client's side: ``client``.

MACs would be faster than signatures, but prove nothing to a third party. Tentative execution and unordered reads are
omitted; the latter can block clients forever (Berger, Reiser and Bessani, "Making Reads in BFT State Machine
Replication Fast, Linearizable, and Live", 2021).
"""
