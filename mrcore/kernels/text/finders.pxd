from mrcore.kernels.text._grep cimport mr_finder


cdef class Finder:
    cdef mr_finder finder
