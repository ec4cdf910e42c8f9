from mrcore.kernels.shuffle cimport _c


cdef class RowLayout:
    cdef _c.mr_flat_layout layout
    cdef bytearray parts, numbers, columns, in_place  # `in_place` is the `into` that keeps the order of the columns
    cdef readonly tuple types, stored_types  # of the columns of a row, and of those that are packed
    cdef readonly str role
