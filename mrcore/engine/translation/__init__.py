"""Translates simple Python mappers into programs for the register machine in ``csrc/mapper``.

Start at :mod:`.chain`, which fuses the functions of a map task. :mod:`.sources` finds and verifies their source,
:mod:`.statements` and :mod:`.expressions` walk it, :mod:`.constants` looks up the names that it takes from outside, and
:mod:`.assembler` collects the instructions. ``docs/internals/design/translation.md`` has the subset and the design.

The driver translates to learn whether it can, and then sends only the source. Each task translates that again, because
a worker's copy of a module may have other code or other constants than the driver's.
"""
