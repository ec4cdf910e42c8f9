"""Suggests the mrcore equivalent when a user types a command or an option from another tool.

Start with ``advice``, which picks a suggestion after an error. Plain misspellings are handled in
:mod:`mrcore.cli.parsing` instead.

- ``equivalents``: tables that map other tools' commands and options to recipes (command templates).
- ``recipes``: fills in a recipe with the user's arguments, using ``translations`` (Miller and SQL syntax) and
  ``omissions`` (the arguments that a suggestion leaves out).
- ``tables_as_text``: warns when a text command has run on a table.
"""
