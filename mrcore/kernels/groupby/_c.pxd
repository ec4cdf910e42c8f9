# Cython declarations for csrc/groupby/. The kernels in this package cimport this file as `_c`.
from mrcore.kernels.base._c cimport *
from mrcore.kernels.aggregates._c cimport mr_selection, mr_series, mr_state_folder, mr_states
from mrcore.kernels.shuffle._c cimport (
    mr_bucket_entry, mr_bucket_sorter, mr_buckets_buffer, mr_flat_batch, mr_flat_layout, mr_radix,
)
from mrcore.kernels.values._c cimport mr_list_style, mr_text

cdef extern from "groupby/mr_grouping.h" nogil:
    const int MR_GROUPING_SERIES_WORDS
    ctypedef struct mr_grouping_table:
        const uint32_t *by
        uint32_t by_count
        int apart
        uint32_t inner
        const mr_series *series
        const mr_states *states
        int has_partials
        uint8_t *keys
        size_t keys_room
        int64_t window, every
        uint32_t *numbers
        uint64_t used
        size_t want_keys
    int mr_grouping_open(mr_grouping_table *table, uint64_t *memory, size_t words)
    void mr_grouping_clear(mr_grouping_table *table)
    size_t mr_grouping_bytes(const mr_grouping_table *table)
    mr_status mr_grouping_add(mr_grouping_table *table, const mr_column *columns, size_t rows, size_t *next)
    mr_status mr_grouping_bypass(mr_grouping_table *table, const mr_column *columns, size_t rows, size_t *next,
                                 mr_radix *radix, uint32_t *want)
    const uint8_t *mr_grouping_key(const mr_grouping_table *table, uint64_t group, size_t *size)
    const uint64_t *mr_grouping_states(const mr_grouping_table *table, uint64_t group)
    void mr_grouping_column(const mr_grouping_table *table, uint32_t k, uint64_t first, size_t count, mr_column *column)
    size_t mr_grouping_sample(const mr_grouping_table *table, uint64_t *words, size_t n)
    size_t mr_grouping_keys_size(const mr_grouping_table *table)
    void mr_grouping_entries(const mr_grouping_table *table, mr_entry *entries, uint8_t *keys)
    mr_status mr_grouping_take(mr_grouping_table *table, mr_radix *radix, uint64_t *group, uint64_t stop, uint8_t *out,
                               size_t room, uint32_t *want, size_t *want_bytes)

cdef extern from "groupby/mr_result.h" nogil:
    ctypedef enum mr_result_kind:
        MR_RESULT_KEY
    ctypedef struct mr_result:
        mr_result_kind kind
        uint32_t index
        uint32_t nulls
        uint32_t *more
        mr_type type
        uint64_t part
        uint64_t whole
    ctypedef struct mr_result_table:
        const mr_type *key
        uint32_t key_count
        int apart
        const mr_state_folder *folder
        const mr_result *result
        mr_column *column
        uint32_t results
        uint8_t *spare
        uint32_t overflowed
    mr_type mr_result_type(const mr_result *result, const mr_type *key, const mr_states *states)
    mr_status mr_result_read(mr_result_table *table, const uint8_t *block, size_t size, size_t *at, size_t *rows)
    mr_status mr_result_groups(mr_result_table *table, const mr_grouping_table *groups, uint64_t first, size_t count)
    mr_status mr_result_entries(mr_result_table *table, const mr_states *states, const int64_t *bounds,
                                const mr_entry *entries, size_t count, size_t *next, size_t room, size_t *rows)

cdef extern from "groupby/mr_gather.h" nogil:
    ctypedef struct mr_gathered:
        size_t start
    ctypedef struct mr_gather:
        mr_result_table *table
        mr_text *text
        mr_gathered *gathered
        mr_list_style style
        uint32_t needy
        mr_selection *selection
    mr_status mr_gather_read(mr_gather *gather, const uint8_t *block, size_t size, size_t *at, size_t *rows)
    mr_status mr_gather_finish(mr_gather *gather, size_t *rows)

cdef extern from "groupby/mr_value_log.h" nogil:
    const int MR_TALLY_SLOTS
    ctypedef struct mr_tally:
        pass
    ctypedef struct mr_value_log:
        uint32_t *groups
        uint64_t *values
        uint64_t *sorted
        uint32_t *ends
    void mr_value_log_add(mr_value_log *log, const mr_column *column, const uint32_t *numbers, size_t first,
                          size_t stop)
    void mr_value_log_sort(mr_value_log *log, size_t groups)

cdef extern from "groupby/mr_group_records.h" nogil:
    const int MR_GROUP_SKETCH_PRECISION
    ctypedef struct mr_group_records:
        uint8_t *text
        size_t room, want, next
        size_t *key_size
        size_t *value_size
    ctypedef struct mr_list_cursor:
        size_t group, at, tallied
    void mr_group_records_of_table(mr_group_records *records, const mr_grouping_table *table, size_t *next)
    void mr_group_records_of_values(mr_group_records *records, const mr_grouping_table *table, uint32_t series,
                                    size_t *next)
    void mr_group_records_of_rows(mr_group_records *records, const mr_grouping_table *table, const mr_column *columns,
                                  size_t rows, size_t *next)
    void mr_group_records_of_log(mr_group_records *records, const mr_grouping_table *table, const mr_value_log *log,
                                 uint32_t series, mr_type type, mr_tally *tallies, mr_list_cursor *cursor)
    void mr_group_records_partition(mr_group_records *records, uint32_t partitions, const mr_string *splitters,
                                    uint8_t *sketch)
    bint mr_group_records_distribute(mr_group_records *records, mr_buckets_buffer *buffer)

cdef extern from "groupby/mr_group_blocks.h" nogil:
    ctypedef struct mr_group_blocks:
        const mr_state_folder *folder
        uint8_t *out
        size_t room, done, open, first, size, folded, want
    mr_status mr_group_blocks_add(mr_group_blocks *blocks, mr_bucket_sorter *sorter)
    mr_status mr_group_blocks_finish(mr_group_blocks *blocks)

cdef extern from "groupby/mr_top_rows.h" nogil:
    const uint32_t MR_TOP_ROWS_NO_GROUP
    const size_t MR_TOP_ROWS_RANK_BYTES
    ctypedef struct mr_top_bounds:
        void *heaps
        size_t limit, groups
    ctypedef struct mr_top_selector:
        size_t limit
        uint32_t *heads
        uint8_t *keys
        mr_bucket_entry *scratch
    void mr_top_rows_filter(const mr_top_bounds *bounds, const uint32_t *numbers, mr_flat_batch *batch)
    void mr_top_rows_take(const mr_column *source, uint32_t columns, const uint32_t *rows, size_t count, mr_column *to)
    void mr_top_rows_prune(const mr_top_bounds *bounds, const mr_flat_layout *layout, uint32_t *owners, size_t *known,
                           mr_buckets_buffer *buffer)
    mr_status mr_top_rows_select(const mr_top_selector *selector, const uint8_t *data, mr_bucket_entry *entries,
                                 size_t *count)
    size_t mr_top_rows_move(const uint8_t *data, mr_bucket_entry *entries, size_t count, uint8_t *out, size_t at)

cdef extern from "groupby/mr_top_bound.h" nogil:
    ctypedef struct mr_top_bound:
        uint32_t column
        bint descends
        bint is_null
        uint64_t number
        mr_string text
    size_t mr_top_bound_select(const mr_top_bound *bound, uint32_t count, bint keeps_ties, const mr_column *columns,
                               size_t rows, uint32_t *selection)
