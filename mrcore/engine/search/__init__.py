"""The engine of ``mrcore grep``: searches files for lines in threads, and produces the output in input order.

- Compiling patterns: start with ``patterns``, which chooses the strategy. ``posix`` parses a pattern into a ``tree``
  (of ``characters``, with ``--unicode``), from which ``sequences`` derives literal searches. If these are only
  prefilters, lines are confirmed by a ``dfa`` (built from an ``automaton``) or by RE2 (``line_regex``, ``regex_text``).
- Searching: start with ``file_search``. ``sources`` lists the files, ``blocks`` reads them, ``line_searcher`` searches
  each block, ``ordered_tasks`` runs the threads, ``budget`` divides the memory, and ``report`` formats the output.

The search runs in the calling process, because starting workers would take longer than most searches. POSIX chooses the
longest match and RE2 the first, so for ``-o`` a subset construction (``longest``) must prove that they agree. Regular
expressions on column values are in :mod:`mrcore.engine.regex`.
"""
