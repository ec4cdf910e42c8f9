"""Runs a stream: its main loop, state directory, worker processes, handle and status."""
