"""Linux system calls that Python does not expose (``csrc/system/``).

The only module, ``process``, covers process lifetime, file writeback and status, inotify, and atomic counters in shared
memory. Memory allocation and guarded reads of mapped files are in :mod:`mrcore.kernels.base`.
"""
