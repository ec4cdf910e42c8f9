"""Hosts coordinators on Raft, for automatic failover. The protocol itself is :mod:`mrcore.cluster.raft`."""
