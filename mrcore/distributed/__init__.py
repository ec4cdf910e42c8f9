"""Jobs on several machines: the driver, coordinator and worker of a cluster, and its Raft, PBFT, Dask and Ray hosts."""
