"""Expressions on batches of rows, with a kernel for each namespace of operations."""
