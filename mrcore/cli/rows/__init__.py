"""The commands for tables. Commands that read plain lines are in :mod:`mrcore.cli.text`.

- Inspecting: ``head``, ``schema`` and ``describe``.
- Transforming: ``convert`` (a good place to start) with ``convert_follow``, ``aggregate`` and ``join``.
- Shared: ``row_steps`` (``--where``, ``--select``, ``--unique``, ``--sort``, ``--sample``) and ``condition`` (the
  parser for ``--where``).
"""
