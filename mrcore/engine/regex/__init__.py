"""Regular expressions on values: parses Python ``re`` and Polars patterns, and matches them with RE2.

1. ``syntax`` parses a pattern into a tree whose leaves are character sets (``characters`` defines the named sets).
2. ``search`` assigns one *symbol* to each class of characters that the pattern does not distinguish.
3. ``csrc/expr/mr_shapes.h`` finds the substrings that may contain a match, and translates each into a string of
   symbols, its *shape*. For a pattern of digits followed by ``ms``, ``120 ms`` and ``7 ms`` have the same shape.
4. :mod:`mrcore.kernels.expr.matcher` passes the new shapes of a batch to RE2 in one call, caches the results, and maps
   their spans back to the text. If shapes seldom repeat, it instead runs a backtracker on the text itself, with the
   instructions that ``program`` compiles.

``tokens`` chooses how to split text into the matches of a pattern. The line search of ``mrcore grep`` is in
:mod:`mrcore.engine.search`.

The reasons for this design:

- RE2 is called through ``pyarrow.compute``, because it takes linear time, matches a batch in one call, and is already
  an optional dependency. The ``google-re2`` wheel needs a Python call for each string, which makes it several times
  slower. PCRE2 backtracks, and Hyperscan has no capture groups.
- The text is translated into symbols, rather than the pattern into RE2 syntax, because RE2's word characters are ASCII
  only and its word boundary cannot be rewritten. Symbols also keep the pattern small, which matters because pyarrow
  compiles it on every call.
- Shapes are cached because RE2 is slow on short strings, and most patterns produce few distinct shapes. A pattern that
  spans the whole string and names individual letters, such as an e-mail address with a list of domains, produces many.
- The backtracker handles such patterns. It needs no library call, copy or cache, and its step budget keeps the time
  linear. An automaton with capture groups would need far more code.
- Small numbers of simple shapes are matched with ``re``, which avoids importing pyarrow in each worker. ``re`` is only
  used if its worst-case number of backtracking steps is small.
- A subexpression that can match the empty string must not be repeated, because ``re``, RE2 and Polars end such loops
  differently.

``tests/kernels/expr/test_matcher.py`` compares random patterns with ``re``, and
``tests/dataflow/namespaces/test_regex_methods.py`` with Polars.
"""
