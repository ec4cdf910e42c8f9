"""Regular expressions: reads patterns of Python's ``re`` and of Polars, and has RE2 match them.

1. ``syntax`` parses a pattern into a tree whose leaves are sets of characters.
2. ``search`` gives one *symbol* to all characters that no leaf tells apart.
3. ``csrc/expr/mr_shapes.h`` finds the pieces of a text that can hold a match, and writes each as a string of symbols,
   its *shape*. For a pattern of digits and `` ms``, the pieces ``120 ms`` and ``7 ms`` have one shape.
4. :mod:`mrcore.kernels.expr.matcher` has RE2 match the new shapes of a batch in one call, caches the answers, and maps
   their spans back to the text. If shapes seldom repeat, it backtracks in the text itself, as ``program`` has compiled
   it.

The reasons for this design:

- RE2 comes from ``pyarrow.compute``, because it takes linear time, matches a batch in one call, and is an extra
  already. The wheel ``google-re2`` needs a Python call for each string, which makes it several times slower. PCRE2
  backtracks, and Hyperscan has no groups.
- Symbols replace a translation of the pattern, because RE2's word characters are ASCII, and its word boundary cannot be
  rewritten. They also keep patterns small, which pyarrow compiles in each call.
- Shapes are cached because RE2 is slow on short strings, and most patterns meet few shapes. One that spans the whole
  string and names single letters, such as that of an e-mail address with a list of domains, meets many.
- Backtracking serves these. It needs no call, copy or cache, and its budget of steps keeps the time linear. An
  automaton with groups would be far more code.
- ``re`` matches a few simple shapes, which saves the import of pyarrow in each worker. It gets a shape only if a bound
  on its backtracking is small.
- Nothing that can be empty may be repeated, because ``re``, RE2 and Polars end such loops differently.

``tests/kernels/expr/test_matcher.py`` compares random patterns with ``re``, and
``tests/dataflow/namespaces/test_regex_methods.py`` with Polars.
"""
