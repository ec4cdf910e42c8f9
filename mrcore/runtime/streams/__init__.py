"""Import paths of 0.9.0, which forward to :mod:`mrcore.streaming`."""
