"""An empty package that exists because cuts pickled by mrcore 0.9.0 refer to it.

:mod:`mrcore.moved` maps its former modules to :mod:`mrcore.connectors`.
"""
