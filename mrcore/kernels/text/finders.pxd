from mrcore.kernels.base.memory cimport Pages
from mrcore.kernels.text._grep cimport mr_dfa, mr_finder


cdef class Finder:
    cdef mr_finder finder


cdef class Dfa:
    cdef mr_dfa table
    cdef Pages transitions


cdef class DfaFinder(Finder):
    cdef Dfa lines, backward, anchored
