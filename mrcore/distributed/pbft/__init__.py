"""Hosts coordinators on PBFT, to tolerate Byzantine faults. The protocol itself is :mod:`mrcore.cluster.pbft`."""
