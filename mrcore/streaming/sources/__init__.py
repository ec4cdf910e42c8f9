"""A package of 0.9.0, which pickled cuts name. :mod:`mrcore.moved` finds its modules in :mod:`mrcore.connectors`."""
