cimport cython

from mrcore.kernels.base._c cimport int64_t, mr_dispatch, uint8_t, uint16_t, uint32_t


cdef extern from "mapper/mr_mapper.h":
    enum:
        MR_MAPPER_PADDING, MR_MAPPER_BATCH, MR_MAPPER_CACHED_POINTS, MR_MAPPER_UNUSUAL_CASE, MR_MAPPER_OPERATION_COUNT
        MR_MAPPER_NONE, MR_MAPPER_BOOL, MR_MAPPER_INT, MR_MAPPER_FLOAT, MR_MAPPER_STR, MR_MAPPER_BYTES
        MR_MAPPER_LIST, MR_MAPPER_TUPLE, MR_MAPPER_SET, MR_MAPPER_OBJECT, MR_MAPPER_PATTERN
        MR_MAPPER_NUMBER, MR_MAPPER_SCALAR
    const char **mr_mapper_operation_names
    ctypedef struct mr_mapper_instruction:
        uint16_t operation, target, a, b, c
    ctypedef struct mr_mapper_value:
        int64_t integer
        double real
        const uint8_t *text
        const mr_mapper_value *items
        const void *rule
        uint32_t size, type
    ctypedef struct mr_mapper_pair:
        const uint8_t *key
        int64_t integer
        const uint8_t *value
        uint32_t key_size, value_size
    ctypedef struct mr_mapper_record:
        uint32_t start, size, is_declined, pairs_end
    ctypedef struct mr_mapper:
        const mr_mapper_instruction *code
        mr_mapper_value *registers
        uint32_t record_type
        const char *key_type
        uint32_t value_types, is_descending
        mr_mapper_value spaces
        uint32_t (*lower)(uint32_t point) noexcept
        ptrdiff_t (*lower_text)(const uint8_t *text, size_t size, uint8_t *out, size_t room) noexcept
        uint32_t *lower_cache
        const mr_dispatch *cpu_path
        uint8_t *text
        uint8_t *text_end
        mr_mapper_value *items
        mr_mapper_value *items_end
        mr_mapper_pair *pairs
        mr_mapper_pair *pairs_end
        mr_mapper_pair *next_pair
    ctypedef enum mr_mapper_stop:
        MR_MAPPER_PAUSED, MR_MAPPER_UNUSUAL, MR_MAPPER_FIRST_KEY
    size_t mr_mapper_prepare(mr_mapper_instruction *code, size_t count, size_t register_count)
    bint mr_mapper_set_add(mr_mapper_value *slots, uint32_t slot_count, const mr_mapper_value *member)
    mr_mapper_stop mr_mapper_run(mr_mapper *machine, const uint8_t *input, mr_mapper_record *records, size_t count,
                                 size_t *next)


@cython.final
cdef class Machine:
    cdef mr_mapper state
    cdef uint8_t *input  # a buffer of `record_bytes_max` bytes
    cdef readonly size_t record_bytes_max
    cdef list blocks     # the bytes objects that own all allocations
    cdef list finders    # the RunFinder of each pattern
    cdef uint8_t *pool   # free space for the text of constants
    cdef size_t pool_bytes
    cdef void *allocate(self, size_t size) except NULL
    cdef uint8_t *allocate_text(self, size_t size) except NULL
    cdef int load_code(self, list instructions, size_t register_count) except -1
    cdef mr_mapper_value *load_all(self, tuple constants, int depth) except NULL
    cdef int load(self, object constant, mr_mapper_value *value, int depth) except -1
    cdef int load_text(self, bytes text, mr_mapper_value *value) except -1
    cdef int load_set(self, frozenset members, mr_mapper_value *value) except -1
    cdef int load_pattern(self, object finder, mr_mapper_value *value) except -1
    cdef int raise_callback_error(self) except -1
