"""Tokenizes text into keys, and counts or sorts them. :mod:`mrcore.engine.scan` reads the text from the input.

- Tokenizing: start with ``keys``, which chains the tokenizer kernels. ``regex`` finds tokens by pattern, ``delimited``
  splits at a custom delimiter, ``lenient_text`` decodes other encodings, and ``splitter`` tokenizes for Python
  functions.
- Counting: ``combiner`` writes runs of counts, and ``sketch`` counts all keys or estimates the distinct ones.
- Sorting lines without a job: ``line_sort`` sorts a small input, and ``sorted_lines`` checks and merges sorted inputs.
"""
