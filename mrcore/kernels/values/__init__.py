"""Batches of columns, and their values as text and as Python objects."""
