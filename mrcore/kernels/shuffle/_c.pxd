# Cython declarations for csrc/shuffle/. The kernels in this package cimport this file as `_c`.
from mrcore.kernels.base._c cimport *
from mrcore.kernels.aggregates._c cimport mr_state_folder

cdef extern from "shuffle/mr_partition.h" nogil:
    ctypedef struct mr_partitioner:
        uint32_t count
        const mr_entry *splitters
    size_t mr_partition_end(const mr_partitioner *partitioner, uint32_t p, const mr_entry *entries, size_t n)

cdef extern from "shuffle/mr_table.h" nogil:
    const int MR_TABLE_BITS_MIN
    ctypedef enum mr_table_part:
        MR_PART_SHORT
        MR_PART_MIDDLE
        MR_PART_LONG
        MR_PART_ARENA
    ctypedef struct mr_slots:
        void *slots
        unsigned bits
        uint64_t used
    ctypedef struct mr_table:
        mr_slots *part
        uint8_t *arena
        size_t arena_room
        mr_table_part want
        size_t want_bytes
        uint64_t tokens, long_tokens
        mr_token_words_fn token_words
    size_t mr_table_slot_size(mr_table_part part)
    uint64_t mr_table_used(const mr_table *table)
    mr_status mr_table_feed(mr_table *table, mr_tokenize_fn tokenize, const uint8_t *text, size_t size, int final,
                            int lower, size_t *consumed)
    const int MR_TABLE_ADD_SLACK
    const int MR_TABLE_ADD_MAX
    mr_status mr_table_add(mr_table *table, const uint8_t *text, const uint32_t *offset, const int64_t *values,
                           size_t n, size_t *next)
    void mr_table_rehash(mr_table *table, mr_table_part part, void *slots, unsigned bits)
    ctypedef struct mr_table_cursor:
        uint32_t part
        uint64_t slot
        uint64_t hash
    const int MR_TABLE_SCRATCH
    const uint8_t *mr_table_next(const mr_table *table, mr_table_cursor *cursor, uint8_t *scratch, size_t *size,
                                 int64_t *count)
    size_t mr_table_sample(const mr_table *table, uint64_t *words, size_t n)
    void mr_table_clear(mr_table *table)

cdef extern from "shuffle/mr_sort.h" nogil:
    void mr_sort_entries(mr_entry *entries, size_t n, mr_entry *scratch)

cdef extern from "shuffle/mr_record.h" nogil:
    ctypedef enum mr_value_kind:
        MR_VALUE_SUM
        MR_VALUE_POSTING
        MR_VALUE_BYTES
        MR_VALUE_STATES
    const int MR_RECORD_OVERHEAD
    const int MR_RECORD_VALUES
    uint8_t *mr_varint_put(uint8_t *out, uint64_t value)
    const uint8_t *mr_varint_get(const uint8_t *at, const uint8_t *end, uint64_t *value)
    uint64_t mr_zigzag(int64_t value)
    int64_t mr_unzigzag(uint64_t coded)
    int mr_int64_add(int64_t a, int64_t b, int64_t *sum)
    mr_status mr_record_encode(const mr_entry *entries, size_t n, size_t *next, uint8_t *out, size_t room,
                               size_t *written, size_t *want)
    mr_status mr_record_encode_postings(const mr_entry *entries, size_t n, size_t *next, uint8_t *out, size_t room,
                                        size_t *written, size_t *want, size_t *records)
    mr_status mr_record_encode_values(const mr_entry *entries, size_t n, size_t *next, uint8_t *out, size_t room,
                                      size_t *written, size_t *want, size_t *records)
    mr_status mr_record_combine(mr_entry *entries, size_t *n)
    const uint8_t *mr_record_decode(const uint8_t *next, const uint8_t *end, const uint8_t **key, size_t *size,
                                    int64_t *value)
    const uint8_t *mr_record_decode_bytes(const uint8_t *next, const uint8_t *end, const uint8_t **key, size_t *size,
                                          const uint8_t **value, size_t *value_size)

cdef extern from "shuffle/mr_radix.h" nogil:
    const int MR_RADIX_CHUNK
    const int MR_RADIX_SLACK
    const int MR_RADIX_RANGES_MAX
    ctypedef struct mr_bucket:
        pass
    ctypedef struct mr_radix:
        uint8_t *pool
        uint32_t chunks
        uint32_t used
        uint32_t spares
        mr_bucket *buckets
        uint32_t hashed
        uint32_t ranges
        const uint64_t *splitters
        uint16_t *first_range
        mr_value_kind kind
        uint8_t tag
        uint64_t tokens
        size_t long_size
    ctypedef struct mr_radix_cursor:
        const uint8_t *at
        const uint8_t *end
        uint32_t chunk
        int begun
    void mr_radix_index(mr_radix *radix)
    void mr_radix_clear(mr_radix *radix)
    void mr_radix_clear_bucket(mr_radix *radix, uint32_t bucket)
    mr_status mr_radix_feed(mr_radix *radix, mr_tokenize_fn tokenize, const uint8_t *text, size_t size, int final,
                            int lower, size_t *consumed)
    mr_status mr_radix_add_table(mr_radix *radix, const mr_table *table, uint32_t document, mr_table_cursor *cursor,
                                 uint32_t *want)
    const int MR_RADIX_ADD_SLACK
    mr_status mr_radix_add(mr_radix *radix, const uint8_t *key, size_t size, const uint64_t *hash, const uint8_t *value,
                           size_t value_size, uint32_t *want)
    size_t mr_radix_load(const mr_radix *radix, uint32_t bucket, mr_radix_cursor *cursor, mr_entry *entries,
                         size_t room)
    int mr_radix_at_end(const mr_radix *radix, uint32_t bucket, const mr_radix_cursor *cursor)
    uint64_t mr_radix_size(const mr_radix *radix, uint32_t bucket)

cdef extern from "shuffle/mr_rows.h" nogil:
    ctypedef enum mr_rows_use:
        MR_ROWS_RIGHT
        MR_ROWS_LEFT
        MR_ROWS_SORTED
        MR_ROWS_GROUPED
    ctypedef struct mr_rows_key:
        uint32_t column
        uint8_t as_float
        uint8_t descends
    size_t mr_rows_size_max(const mr_column *columns, uint32_t count, size_t row)
    size_t mr_rows_key_size_max(const mr_rows_key *keys, uint32_t count, const mr_column *columns, size_t row)
    uint8_t *mr_rows_put(mr_rows_use use, const mr_column *columns, uint32_t count, size_t row, uint8_t *out)
    uint8_t *mr_rows_put_key(const mr_rows_key *keys, uint32_t count, const mr_column *columns, size_t row,
                             uint8_t *out)
    const uint8_t *mr_rows_get_sort_key(const uint8_t *at, const uint8_t *end, const uint8_t **key, size_t *size)

cdef extern from "shuffle/mr_merge.h" nogil:
    ctypedef enum mr_emit:
        MR_EMIT_LINES
        MR_EMIT_RECORDS
        MR_EMIT_NOTHING
    ctypedef struct mr_run:
        pass
    ctypedef struct mr_loser:
        pass
    ctypedef struct mr_merge:
        mr_run *runs
        mr_loser *loser
        uint32_t k
        uint32_t dry
        mr_emit emit
        mr_value_kind kind
        int keeps_first
        int64_t value_min
        const mr_state_folder *folder
        uint8_t *out
        size_t room
        size_t done
        size_t want
        uint32_t changed_from
        uint64_t records_in
        uint64_t records_out
    void mr_merge_start(mr_merge *merge)
    void mr_merge_refill(mr_merge *merge, uint32_t run, const uint8_t *block, size_t size)
    void mr_merge_flushed(mr_merge *merge, uint8_t *out, size_t room)
    size_t mr_merge_pending(const mr_merge *merge)
    mr_status mr_merge_run(mr_merge *merge, uint64_t records)

cdef extern from "shuffle/mr_line_key.h" nogil:
    ctypedef enum mr_ordering:
        pass
    ctypedef enum mr_ignore:
        pass
    ctypedef struct mr_key_field:
        size_t start_field, start_char, end_field, end_char
        mr_ordering ordering
        mr_ignore ignore
        uint8_t skip_start_blanks, skip_end_blanks, ignore_case, reverse
    ctypedef struct mr_line_order:
        const mr_key_field *fields
        size_t field_count
        int separator
        uint8_t terminator
        size_t record_size
    size_t mr_line_key_bound(const mr_line_order *order, size_t len)
    size_t mr_line_key_tight_bound(const mr_line_order *order, const uint8_t *line, size_t len)
    size_t mr_line_key(const mr_line_order *order, const uint8_t *line, size_t len, uint8_t *out)

cdef extern from "shuffle/mr_line_record.h" nogil:
    ctypedef struct mr_line_format:
        const mr_line_order *order
        int has_last_resort, reverse
    uint8_t *mr_line_of_record(const mr_line_format *format, const uint8_t *key, size_t key_len, const uint8_t *value,
                               size_t value_len, uint8_t *out)

cdef extern from "shuffle/mr_splitters.h" nogil:
    const int MR_SPLITTER_LEVELS, MR_SPLITTER_TABLE, MR_SPLITTER_PAD
    ctypedef struct mr_splitter:
        const uint8_t *key
        size_t len
        uint64_t document, offset
    ctypedef struct mr_splitter_word:
        pass
    ctypedef struct mr_splitters:
        const mr_splitter *keys
        uint32_t count
        mr_splitter_word *words
        uint64_t *top
        uint16_t *below
    void mr_splitters_index(mr_splitters *splitters)
    uint32_t mr_splitters_find(const mr_splitters *splitters, const mr_splitter *key)

cdef extern from "shuffle/mr_distribute.h" nogil:
    const int MR_CHUNK_HEAD, MR_CHUNK_MAX, MR_CHUNK_RECORDS, MR_DISTRIBUTE_SLACK
    ctypedef struct mr_chain_tail:
        uint16_t records
    ctypedef struct mr_chain:
        uint64_t records, text_bytes
    ctypedef struct mr_distributor:
        uint8_t *pool
        size_t used, room, wanted, long_size
        uint32_t chunk_bytes, hashed
        mr_splitters splitters
        mr_chain *chains
        mr_chain_tail *tails
        uint64_t tokens
    ctypedef struct mr_line_feed:
        mr_line_format format
        uint8_t *scratch
        size_t room
        uint64_t document, offset
    void mr_distribute_clear(mr_distributor *to)
    mr_status mr_distribute_tokens(mr_distributor *to, mr_tokenize_fn tokenize, const uint8_t *text, size_t len,
                                   int final, int lower, size_t *consumed)
    mr_status mr_distribute_table(mr_distributor *to, const mr_table *table, mr_table_cursor *cursor)
    mr_status mr_distribute_lines(mr_distributor *to, const mr_line_feed *feed, const uint8_t *text, size_t len,
                                  int final, size_t *consumed)
    size_t mr_distribute_block(mr_distributor *to, uint32_t *bucket, uint32_t stop, uint8_t *out, size_t room,
                               size_t *want)

cdef extern from "shuffle/mr_bucket_sort.h" nogil:
    const int MR_BUCKET_SLACK
    ctypedef struct mr_bucket_entry:
        uint64_t word
        uint32_t at, len
    ctypedef struct mr_bucket_sorter:
        uint8_t *data
        size_t used, room, count, capacity, next
        mr_bucket_entry *entries
        mr_bucket_entry *scratch
        const mr_line_format *format
        int unique
        uint64_t records_out
    uint64_t mr_double_get(const uint8_t *at)
    mr_status mr_bucket_load(mr_bucket_sorter *sorter, uint32_t range, const uint8_t **at, const uint8_t *end)
    void mr_bucket_sort(mr_bucket_sorter *sorter)
    mr_status mr_bucket_write(mr_bucket_sorter *sorter, mr_emit emit, int64_t least, uint8_t *out, size_t room,
                              size_t *written, size_t *want)

cdef extern from "shuffle/mr_buckets.h" nogil:
    const int MR_BUCKETS_ENTRY, MR_BUCKETS_WEIGHT, MR_BUCKETS_WEIGHT_MAX, MR_BUCKETS_RECORD_ROOM
    ctypedef struct mr_buckets_total:
        uint32_t end
    ctypedef struct mr_buckets_buffer:
        uint8_t *data
        size_t room, used, count
        uint32_t partitions
        mr_splitter *keys
        mr_splitters splitters
        mr_buckets_total *totals
    size_t mr_buckets_ranges(size_t weight, uint32_t partitions)
    size_t mr_buckets_size_for_record(size_t key_size, size_t value_size)
    bint mr_buckets_add(mr_buckets_buffer *buffer, uint32_t partition, const uint8_t *key, size_t key_size,
                        const uint8_t *value, size_t value_size)
    void mr_buckets_distribute(mr_buckets_buffer *buffer)
    size_t mr_buckets_block(mr_buckets_buffer *buffer, uint32_t partition, uint8_t *out, size_t room, size_t *want)
    ctypedef struct mr_buckets_bound:
        const uint8_t *key
        size_t len
    mr_buckets_bound mr_buckets_keep_first(mr_buckets_buffer *buffer, size_t count)
    ctypedef struct mr_buckets_run:
        pass
    ctypedef struct mr_buckets_reader:
        mr_bucket_sorter sorter
        size_t load_weight, carry_room
        uint8_t *carry
        mr_buckets_run *runs
        uint32_t *heap
        uint32_t run_count, heap_count, run
        mr_buckets_bound start, stop
    mr_status mr_buckets_feed(mr_buckets_reader *reader, uint32_t run, const uint8_t *block, size_t size)
    mr_status mr_buckets_begin(mr_buckets_reader *reader)
    mr_status mr_buckets_load(mr_buckets_reader *reader)
    size_t mr_buckets_put_chunks(mr_bucket_sorter *sorter, uint8_t *out, size_t room, size_t *want)
    size_t mr_buckets_put_records(mr_bucket_sorter *sorter, uint8_t *out, size_t room, size_t *want)
    const uint8_t *mr_buckets_value(const uint8_t *key_end, size_t *size)

cdef extern from "shuffle/mr_flat.h" nogil:
    const int MR_FLAT_TAG, MR_FLAT_LOSSY
    const uint32_t MR_FLAT_SKIP
    ctypedef struct mr_flat_part:
        uint32_t column
        uint8_t as_float, descends, terminated, is_open
    ctypedef struct mr_flat_layout:
        const mr_flat_part *parts
        const uint32_t *types
        const uint32_t *columns
        uint32_t part_count, first_count, count
        uint8_t tag, null_key
    ctypedef struct mr_flat_batch:
        size_t count
        uint32_t *row
        uint8_t **key
        uint8_t **end
        size_t *key_size
    ctypedef struct mr_flat_record:
        uint8_t *key
        uint32_t key_size, row
    size_t mr_flat_put_keys(const mr_flat_layout *layout, const mr_column *columns, size_t first, size_t stop,
                            uint8_t *scratch, size_t room, mr_flat_batch *batch)
    void mr_flat_move(mr_flat_batch *batch, size_t to, size_t source)
    size_t mr_flat_skip(const mr_flat_layout *layout, const mr_column *columns, size_t first, size_t stop,
                        const uint8_t *bound, size_t size)
    void mr_flat_keep_below(mr_flat_batch *batch, const uint8_t *bound, size_t size)
    void mr_flat_put_values(const mr_flat_layout *layout, const mr_column *columns, mr_flat_batch *batch)
    size_t mr_flat_add(const mr_flat_batch *batch, size_t first, mr_buckets_buffer *buffer)
    mr_status mr_flat_get(const mr_flat_layout *layout, const mr_flat_record *records, size_t count,
                          const uint32_t *into, mr_column *columns)
