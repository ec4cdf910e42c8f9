"""Who is in a cluster, and who has what: the blocks of :mod:`mrcore.cluster` on the data ports of real machines."""
