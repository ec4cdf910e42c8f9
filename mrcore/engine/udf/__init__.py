"""Brings users' functions to the workers: pickling by value, job files, and the modules that they import."""
