"""Benchmarks of whole processes: ``mrcore bench``, and the measuring code of the scripts in ``benchmarks/``."""
