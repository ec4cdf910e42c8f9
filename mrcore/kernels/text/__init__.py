"""Native kernels for jobs on plain text: word counts, inverted indexes and grep.

- Tokens: ``tokenize`` (start here) finds the tokens of bytes. ``unicode``, ``stop_words`` and ``ngrams`` rewrite text
  as one token or n-gram per line, for the combiner to count.
- Results: ``postings`` encodes and prints posting lists, and ``key_rows`` parses output lines into rows.
- Grep: ``finders`` match patterns, ``line_search`` selects lines, ``line_printer`` formats them, and ``characters``
  adds Unicode support.

These kernels scan raw buffers. Unicode operations on single string values are in :mod:`mrcore.kernels.strings`.
"""
