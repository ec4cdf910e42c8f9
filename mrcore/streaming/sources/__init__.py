"""An import path of 0.9.0, which forwards to :mod:`mrcore.connectors.files`."""
