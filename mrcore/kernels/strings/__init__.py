"""Bindings for the Unicode string operations in ``csrc/strings/``.

``normalization`` implements the four normalization forms, and ``_c.pxd`` declares case conversion for other kernels.
These work on single string values; tokenizing and searching raw text are in :mod:`mrcore.kernels.text`.
"""
