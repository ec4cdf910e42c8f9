from cpython.object cimport PyObject

from mrcore.kernels.base.memory cimport Scratch
from mrcore.kernels.python.codec cimport ValueCodec


cdef int encode_state(ValueCodec codec, PyObject *state, Scratch out, bint tracks_immutables) except -1
