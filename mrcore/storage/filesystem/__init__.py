"""Primitives of the local file system: atomic writes, locks, memory maps, ownership and removal."""
