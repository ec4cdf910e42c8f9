"""The commands for plain text. Commands that work on columns are in :mod:`mrcore.cli.rows`.

- Counting: ``wordcount`` (the simplest command, and the place to start; also ``top``), ``ngrams``, ``distinct`` and
  ``index``. ``follow`` runs a command as a stream.
- GNU-compatible tools: ``sort`` and ``grep`` define the options, ``gnu_options`` parses them, and ``sort_run`` and
  ``grep_run`` do the work.
"""
