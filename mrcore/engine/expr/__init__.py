"""Column expressions: their types, their evaluation, and pruning by statistics."""
