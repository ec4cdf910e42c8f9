# Declarations of csrc/aggregates/. The kernels of this package cimport them as `_c`.
from mrcore.kernels.base._c cimport *

cdef extern from "aggregates/mr_sum.h" nogil:
    enum:
        MR_SUM_LIMBS
        MR_SUM_HAS_PLUS_INFINITY
        MR_SUM_HAS_MINUS_INFINITY
        MR_SUM_HAS_NAN
    ctypedef struct mr_sum:
        uint32_t flags
    mr_status mr_sum_add(mr_sum *sum, uint64_t bits)
    mr_status mr_sum_add_integer(mr_sum *sum, int64_t number)
    void mr_sum_widen(mr_sum *sum, uint64_t *limbs)
    int mr_sum_take(mr_sum *sum, uint64_t *bits)
    mr_status mr_sum_divide(const mr_sum *sum, uint64_t count, uint64_t *bits)

cdef extern from "aggregates/mr_accumulate.h" nogil:
    ctypedef struct mr_accumulate_entry:
        mr_sum sum
        uint64_t count
        uint8_t *key
    ctypedef struct mr_accumulate_slot:
        uint32_t key_size
        mr_accumulate_entry *entry
    ctypedef struct mr_accumulate_table:
        mr_accumulate_slot *slots
        unsigned bits
        uint64_t used
        uint8_t *arena
        size_t arena_room
        size_t want_bytes
    mr_status mr_accumulate_add(mr_accumulate_table *table, const uint8_t *const *keys, const uint32_t *key_sizes,
                                const double *values, size_t count, size_t *next)
    void mr_accumulate_rehash(mr_accumulate_table *table, mr_accumulate_slot *slots, unsigned bits)

cdef extern from "aggregates/mr_hyperloglog.h" nogil:
    enum:
        MR_HYPERLOGLOG_PRECISION_MIN
        MR_HYPERLOGLOG_PRECISION_MAX
        MR_HYPERLOGLOG_RANKS
    ctypedef struct mr_hyperloglog:
        uint8_t *registers
        unsigned precision
        uint8_t *room
        size_t room_size
        size_t want
        uint64_t tokens
    unsigned mr_hyperloglog_rank_max(unsigned precision)
    void mr_hyperloglog_add(uint8_t *registers, unsigned precision, uint64_t hash)
    mr_status mr_hyperloglog_feed(mr_hyperloglog *sketch, mr_tokenize_fn tokenize, const uint8_t *text, size_t size,
                                  int final, int lower, size_t *consumed)
    mr_status mr_hyperloglog_merge(uint8_t *registers, const uint8_t *others, unsigned precision)
    void mr_hyperloglog_count(const uint8_t *registers, unsigned precision, uint32_t *counts)
    double mr_hyperloglog_estimate(const uint32_t *counts, unsigned precision)

cdef extern from "aggregates/mr_state.h" nogil:
    ctypedef enum mr_state_kind:
        MR_STATE_ROWS
    ctypedef struct mr_state:
        mr_state_kind kind
        mr_type type
        uint32_t column
        uint32_t other
        uint32_t limit
        uint32_t at
        uint32_t shift
    ctypedef struct mr_states:
        mr_state *state
        uint32_t count
        uint32_t words
        uint32_t limbs
        int packed
    ctypedef struct mr_state_arena:
        uint64_t *at
        uint64_t *end
    ctypedef struct mr_state_folder:
        const mr_states *states
        uint64_t *row
        uint64_t *limbs
    void mr_states_compute_layout(mr_states *states)
    int mr_states_can_combine(const mr_states *states)

cdef extern from "aggregates/mr_series.h" nogil:
    ctypedef enum mr_series_kind:
        MR_SERIES_SORTED
    ctypedef struct mr_series:
        mr_series_kind kind
        uint32_t column
        uint32_t number
        uint64_t task
        uint64_t row
        uint32_t numbers

cdef extern from "aggregates/mr_top.h" nogil:
    const int MR_TOP_MAX

cdef extern from "aggregates/mr_select.h" nogil:
    const int MR_SELECT_BITS
    ctypedef struct mr_selection:
        uint64_t *words
        size_t room
        uint64_t *counts
        void *file
        int (*write)(void *file, uint64_t offset, size_t count) noexcept nogil
        int (*read)(void *file, uint64_t offset, size_t count) noexcept nogil
