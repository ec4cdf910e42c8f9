"""User-defined functions: pickling, fingerprints, job files, and the guard around their calls."""
