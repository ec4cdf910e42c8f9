"""Searches files for lines, as ``mrcore grep`` does: in threads of the calling process, with the output in input order.

Patterns are parsed (``posix``) into a ``tree``, from which ``sequences`` derives the literal searches. What these
cannot decide goes to a ``dfa``, or through ``line_regex`` to RE2. ``sources`` finds the files, ``blocks`` reads them,
``file_search`` searches their parts in ``ordered_tasks``, and ``report`` makes the output. With
``--unicode``, the tree is one of ``characters``.

The search uses threads, because starting workers would take longer than most searches. POSIX takes the longest match
and RE2 the first, so for ``-o`` a subset construction must prove that the two agree.
"""
