"""Calls users' Python functions in tasks: feeds them, guards them, fingerprints them, and collects their output."""
