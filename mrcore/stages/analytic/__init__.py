"""Window functions and as-of joins. :mod:`mrcore.engine.analytic` gives the reasons for their design."""
