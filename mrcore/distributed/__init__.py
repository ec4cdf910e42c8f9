"""The cluster runtime: the processes and sockets that run jobs on several machines.

The protocols themselves (Raft, PBFT, Chord, gossip and clocks) are a library without I/O in :mod:`mrcore.cluster`.

Start with the three roles:

- ``driver``: submits the steps of a job and collects their outputs.
- ``coordinator``: accepts drivers and workers, and schedules tasks.
- ``worker``: runs attempts and serves their outputs.

The other subpackages build on them:

- ``raft`` and ``pbft``: replicated coordinators that tolerate crashes and Byzantine faults, respectively.
- ``members``: gossip membership and the Chord ring, which locate outputs without the coordinator.
- ``datasets``: cluster datasets, which are stored on the workers.
- ``dask_ray``: runs a cluster on the nodes of Dask or Ray.

The top-level modules are shared. ``sent_tasks``, ``shared_values`` and ``sent_modules`` encode the data that a driver
sends to workers, ``blob_puller`` downloads it, and ``builds`` identifies compatible processes. ``contained`` and
``limited_log`` protect a coordinator from faulty peers.
"""
