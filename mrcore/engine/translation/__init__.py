"""Translates simple Python mappers into programs for the register machine in ``csrc/mapper``.

Start at :mod:`.chain`, which fuses the functions of a map task.

- :mod:`.sources` finds and verifies the source of a function, and :mod:`.inlining` binds its arguments.
- :mod:`.statements`, :mod:`.expressions` and :mod:`.loops` compile its syntax tree.
- :mod:`.library` compiles calls of built-in functions, string methods, ``json`` and ``csv``, and :mod:`.patterns`
  those of ``re``.
- :mod:`.bindings` resolves globals and attributes, and :mod:`.constants` checks their values.
- :mod:`.assembler` collects the instructions.

``docs/internals/design/translation.md`` describes the supported subset of Python and the design. Functions outside that
subset run in :mod:`mrcore.engine.python`.

The driver translates only to check that it is possible, and then sends the source. Each task translates it again,
because a worker's copy of a module may have different code or constants from the driver's.
"""
