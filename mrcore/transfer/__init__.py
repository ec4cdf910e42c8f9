"""Moves files between machines: the data port of a worker, and the fetcher of shuffle output and remote input."""
