"""The running cluster, with its sockets and processes. The library of its protocols is :mod:`mrcore.cluster`.

It has the driver, coordinator and worker of jobs on several machines, and their Raft, PBFT, Dask and Ray hosts.
"""
