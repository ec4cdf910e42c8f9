"""Translates simple Python mappers into programs for the register machine in ``csrc/mapper``.

Start at :mod:`.chain`, which fuses the functions of a map task. :mod:`.sources` finds and verifies their source,
:mod:`.statements` and :mod:`.expressions` compile its syntax tree, :mod:`.constants` resolves global and closure
variables, and :mod:`.assembler` collects the instructions. ``docs/internals/design/translation.md`` describes the
supported subset of Python and the design. Functions outside that subset run in :mod:`mrcore.engine.python`.

The driver translates only to check that it is possible, and then sends the source. Each task translates it again,
because a worker's copy of a module may have different code or constants from the driver's.
"""
