"""Output helpers for all commands.

Start with ``output``, which writes results to standard output and notes to standard error. ``tables``, ``json_output``,
``colour`` and ``stamp_text`` (timestamps) format the text. A job's data is written by :mod:`mrcore.runtime.sinks`
instead.
"""
