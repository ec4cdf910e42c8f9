"""Chains of corpus steps, which read their input in several passes. The steps are in :mod:`mrcore.corpus`."""
