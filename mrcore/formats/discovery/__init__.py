"""Finds the files that an input means: paths, patterns, folders, objects in stores, and the files to skip."""
