"""Turns the logical plan of a dataset into the program of a stream."""
