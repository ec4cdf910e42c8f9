"""Regular expressions: reads patterns of Python's ``re`` and of Polars, and has RE2 match them.

``docs/internals/design/regex.md`` describes how the parts work together.
"""
