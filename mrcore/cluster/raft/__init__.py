"""Raft: a replicated log that stays available while a majority of its nodes is up.

The algorithm is from Ongaro, "Consensus: Bridging Theory and Practice", dissertation, Stanford University, 2014. Read
``entries``, ``log``, ``messages`` and ``actions``, then ``node`` (the rules for all nodes) and ``leading`` (the rules
for the leader). ``config`` has the settings. Raft tolerates only crashes; :mod:`mrcore.cluster.pbft` also tolerates
Byzantine faults.

Multi-Paxos has the same guarantees and cost, but leaves snapshots, membership changes and reads unspecified;
``tests/cluster/paxos`` has a small Paxos for comparison. EPaxos (Moraru, Andersen and Kaminsky, SOSP 2013) removes the
leader for wide-area deployments, but a coordinator is a single writer anyway. As published, it can also choose two
values (Sutra, "On the correctness of Egalitarian Paxos", 2020).

A pre-vote round keeps a rejoining node from deposing a healthy leader. A new node starts as a learner, which does not
vote, and voters change one at a time, so that old and new majorities overlap.
"""
