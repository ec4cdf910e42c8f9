"""Calls of the operating system that Python lacks."""
