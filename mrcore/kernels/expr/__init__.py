"""Native evaluation of expressions on batches of rows.

Start with ``compute``, which runs a compiled list of steps, and ``function``, the base class of pluggable operations.

- Operations by namespace: ``str_functions``, ``math_functions``, ``dt_functions``, ``list_functions``,
  ``regex_functions``, ``text_functions`` and ``cells_functions`` (nested values and wide numbers).
- Regular expressions: ``matcher`` and ``pattern_tokens``.
- Other operations: ``explode``, ``list_text`` and ``value_map``.

:mod:`mrcore.engine.expr` defines the semantics of expressions in Python.
"""
