"""Keeps a stream's state in an object store, so that another machine can take over.

Start with ``journal``, the fencing protocol, and ``entries``, the stored format. ``holder`` manages the lease and the
local cache, and ``store_folder`` presents that cache to :mod:`mrcore.streaming.runner` as an ordinary state directory.
``objects`` makes the store requests, ``disk_probe`` watches the cache's disk, and
:mod:`mrcore.streaming.failover.read_only` reads a state without its lease.
"""
