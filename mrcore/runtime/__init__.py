"""Runs one batch job: its stages, sinks, progress and trace."""
