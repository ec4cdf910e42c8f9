"""The commands for clusters: ``coordinator``, ``worker``, ``cluster``, ``token`` and ``verify``."""
