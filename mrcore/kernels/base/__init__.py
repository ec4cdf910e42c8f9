"""The infrastructure that all other kernel packages build on.

- ``memory``: reusable pages, growable buffers and memory limits.
- ``cpu``: the choice of instruction set.
- ``hash``: XXH3, partitioning by key, and deterministic sampling.
- ``fault``: the SIGBUS guard for memory-mapped files.

``_c.pxd`` declares the shared C types. Batches of columns are in :mod:`mrcore.kernels.values`.
"""
