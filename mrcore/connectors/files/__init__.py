"""Follows files and folders while other programs write, rotate and compress them.

Start with ``followed`` (all files of a stream) and ``lineage`` (one file and its rotation chain).
"""
