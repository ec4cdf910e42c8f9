from mrcore.kernels.shuffle cimport _c


cdef class RowLayout:
    cdef _c.mr_flat_layout layout
    cdef bytearray parts, numbers, columns, in_place  # `in_place` maps each column to the same output column
    cdef readonly tuple types, stored_types  # the column types of a row, and the types of all packed columns
    cdef readonly str role
