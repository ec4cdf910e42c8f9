"""The Python implementations of the operators in :mod:`mrcore.engine.operators`: functions of one element.

They define what the kernels must do, and run where those cannot. The states of streams have their pickles, so their
names and attributes are a stored format.
"""
