"""Runs external programs as line filters inside a task, for ``mrcore streaming`` and ``pipe_through``.

Start with ``program``, which manages the process. ``pipe_lines`` splits its output into lines, ``program_log`` handles
its standard error, and ``pipe_through`` implements the dataset method. User functions that run inside the worker
process are handled by :mod:`mrcore.engine.python`.
"""
