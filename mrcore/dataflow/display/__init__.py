"""Renders datasets for terminals and notebooks.

Start at ``preview``, which implements ``repr()``, ``show()`` and the HTML table of a notebook. ``small_jobs`` runs a
preview's job if it is cheap, and ``terminal_table`` fits a table to the terminal. The progress of a running job is
displayed by :mod:`mrcore.runtime.display` instead.
"""
