"""The commands that run and administer a cluster. The cluster itself is implemented in :mod:`mrcore.distributed`.

- Daemons: ``coordinator`` and ``worker``.
- ``mrcore cluster``: start with ``cluster``. Further subcommands are in ``cluster_members``, ``cluster_watch`` and
  ``datasets``.
- Credentials and signatures: ``token``, ``token_served`` (tokens of the job service) and ``verify``.
"""
