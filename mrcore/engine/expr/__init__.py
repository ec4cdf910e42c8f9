"""Column expressions: their types, and their evaluation in Python."""
