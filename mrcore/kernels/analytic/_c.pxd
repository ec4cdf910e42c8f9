# Declarations of csrc/analytic/. The kernels of this package cimport them as `_c`.
from mrcore.kernels.base._c cimport *

cdef extern from "analytic/mr_array.h" nogil:
    enum:
        MR_ARRAY_SIZE_BYTES
    ctypedef struct mr_array:
        mr_type type
        uint64_t *values
        uint8_t *nulls
        uint8_t *text
        size_t text_size
    size_t mr_array_text_size(const mr_column *column, size_t rows)
    void mr_array_put(mr_array *array, const mr_column *column, size_t rows, size_t first, const uint64_t *positions)
    void mr_array_get(const mr_array *array, size_t first, const uint64_t *positions, size_t rows, mr_column *column)
    void mr_array_gather(const mr_array *source, const uint64_t *order, size_t rows, const mr_array *to)
    void mr_array_scatter(const mr_array *source, const uint64_t *order, size_t rows, const mr_array *to)
    void mr_array_factor(const uint64_t *order, size_t rows, uint64_t *within, uint64_t *across)

cdef extern from "analytic/mr_partition_table.h" nogil:
    enum:
        MR_PARTITION_TEXT_START
    ctypedef struct mr_partition_keys:
        size_t rows, text_size
    ctypedef struct mr_partition_slot:
        uint64_t word, reference
    ctypedef struct mr_partition_table:
        mr_partition_slot *slots
        unsigned slot_bits
        uint64_t count
        uint8_t *text
        size_t text_size
    size_t mr_partition_scratch_size(const mr_column *columns, const uint32_t *by, uint32_t count, size_t rows)
    void mr_partition_encode(const mr_column *columns, const uint32_t *by, uint32_t count, size_t rows,
                             uint8_t *scratch, mr_partition_keys *keys)
    void mr_partition_assign_tasks(const mr_partition_keys *keys, uint32_t tasks, uint8_t *assigned)
    void mr_partition_insert(mr_partition_table *table, const mr_partition_keys *keys, uint64_t *numbers)
    void mr_partition_find(const mr_partition_table *table, const mr_partition_keys *keys, uint64_t *numbers)
    void mr_partition_rehash(mr_partition_table *table, mr_partition_slot *slots, unsigned slot_bits)
    size_t mr_partition_offsets(const uint64_t *numbers, size_t rows, size_t count, uint64_t *offsets)
    void mr_partition_order(const uint64_t *numbers, size_t rows, size_t count, uint64_t *offsets, uint64_t *order)

cdef extern from "analytic/mr_over_sort.h" nogil:
    ctypedef struct mr_over_sorter:
        size_t rows
        uint64_t *order
        uint8_t *starts
        uint64_t *spare_words
        uint64_t *spare_entries
    void mr_over_sort_begin(const mr_over_sorter *sorter, const uint64_t *offsets, size_t count)
    void mr_over_sort_nulls(const mr_over_sorter *sorter, const uint8_t *flags, int nulls_last, uint64_t *words)
    void mr_over_sort_values(const mr_over_sorter *sorter, const mr_array *key, int descends, uint64_t *words)

cdef extern from "analytic/mr_over.h" nogil:
    enum:
        MR_WIDE_BYTES
    ctypedef enum mr_over_kind:
        MR_OVER_SHIFT
    ctypedef void (*mr_frame_sums_fn)(uint64_t *sums, const uint64_t *addends, size_t width, size_t frames) noexcept
    mr_frame_sums_fn mr_dispatch_frame_sums(const mr_dispatch *path)
    ctypedef struct mr_over:
        mr_over_kind kind
        int is_reversed, is_wide, includes_start, includes_end
        uint64_t size, min_count
        mr_array argument, times, result
        const uint64_t *frame_starts
        uint64_t *scratch
        mr_frame_sums_fn frame_sums
    mr_status mr_over_run(mr_over *over, const uint64_t *offsets, size_t count)

cdef extern from "analytic/mr_asof.h" nogil:
    ctypedef enum mr_asof_strategy:
        MR_ASOF_BACKWARD
    ctypedef struct mr_asof:
        const uint64_t *offsets
        size_t count
        const uint64_t *order
        mr_array times
        uint64_t *hints
        mr_asof_strategy strategy
        int allows_equal, has_tolerance
        uint64_t tolerance
    void mr_asof_match(const mr_asof *asof, const mr_column *times, size_t rows, uint64_t *numbers)
