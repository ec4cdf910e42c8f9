"""The ``mrcore`` command. It parses arguments, calls the engine, and prints; it has no logic of its own.

This package has the entry points and the parser. The commands are in one package for each subject of the help page,
and share ``arguments`` and ``printing``.
"""
