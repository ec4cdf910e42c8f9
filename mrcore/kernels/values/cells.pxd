from mrcore.kernels.base._c cimport int32_t, int64_t, mr_string, uint8_t, uint32_t, uint64_t


cdef extern from "values/mr_cell.h" nogil:
    ctypedef enum mr_layout_kind:
        MR_LAYOUT_BOOL
        MR_LAYOUT_INT
        MR_LAYOUT_UINT
        MR_LAYOUT_FLOAT
        MR_LAYOUT_STRING
        MR_LAYOUT_DATE
        MR_LAYOUT_TIMESTAMP
        MR_LAYOUT_LIST
        MR_LAYOUT_STRUCT
    ctypedef struct mr_layout:
        mr_layout_kind kind
        uint32_t width, children, nodes
        int32_t scale
        int is_zoned
        int64_t ticks
        mr_string key
    ctypedef struct mr_members:
        uint32_t count
    ctypedef struct mr_room_left:
        uint8_t *at
        uint8_t *end
    bint mr_layout_is_leaf(const mr_layout *layout)
    bint mr_members_open(mr_members *members, const mr_layout *layout, mr_string cell)
    bint mr_members_take(mr_members *members, const mr_layout *layout, mr_string *member)
    bint mr_cell_fits(const mr_layout *layout, mr_string cell)
    int64_t mr_cell_int(mr_string leaf)
    uint64_t mr_cell_uint(mr_string leaf)
    double mr_cell_float(mr_string leaf)
    bint mr_cell_time(const mr_layout *layout, mr_string leaf, int64_t *count)
    bint mr_room_put(mr_room_left *room, const void *bytes, size_t size)


cdef class CellCodec:
    cdef mr_layout *nodes
    cdef bytearray memory
    cdef list keys, names, decoders
    cdef int add(self, layout, name) except -1
    cdef object object_at(self, size_t node, mr_string cell)
    cdef object leaf_at(self, size_t node, mr_string leaf)
