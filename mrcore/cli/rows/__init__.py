"""The commands for tables: ``head``, ``schema``, ``aggregate``, ``join`` and ``convert``."""
