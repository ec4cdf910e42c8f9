"""The table of a broadcast hash join."""
