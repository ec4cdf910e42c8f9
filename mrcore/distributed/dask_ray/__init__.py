"""Runs jobs on Dask or Ray, which provide the slots for mrcore's own workers."""
