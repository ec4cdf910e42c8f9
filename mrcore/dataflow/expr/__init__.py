"""Expressions of columns as users write them. The methods of ``.str``, ``.dt`` and ``.list`` are in ``namespaces``."""
