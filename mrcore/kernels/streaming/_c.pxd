# Cython declarations for csrc/streaming/. The kernels in this directory cimport this file as `_c`.
from mrcore.kernels.base._c cimport *
from mrcore.kernels.aggregates._c cimport mr_state_arena, mr_state_folder, mr_states
from mrcore.kernels.groupby._c cimport mr_result_table
from mrcore.kernels.shuffle._c cimport mr_emit, mr_radix, mr_value_kind

cdef extern from "streaming/mr_windows.h" nogil:
    const int64_t MR_TIME_NONE
    ctypedef struct mr_clock:
        int64_t multiply, divide, disorder, future, greatest, ahead, floor, horizon, rows, future_rows, future_least
        const int64_t *horizons
    ctypedef struct mr_windows:
        int64_t size, every, offset, grace
        int together
    ctypedef struct mr_windows_cursor:
        size_t row, late
        int64_t end, last
        int inside
    size_t mr_clock_run(mr_clock *clock, const mr_column *time, size_t rows, uint32_t *taken, uint64_t *times,
                        uint64_t *watermarks)
    size_t mr_windows_run(const mr_windows *windows, const uint64_t *times, const uint64_t *watermarks, size_t rows,
                          mr_windows_cursor *at, uint32_t *taken, uint64_t *starts, uint64_t *ends)
    ctypedef struct mr_days:
        const int64_t *bounds
        size_t count
        int64_t grace
    size_t mr_days_run(const mr_days *days, const uint64_t *times, const uint64_t *watermarks, size_t rows,
                       mr_windows_cursor *at, uint32_t *taken, uint64_t *starts, uint64_t *ends)

cdef extern from "streaming/mr_seen.h" nogil:
    ctypedef struct mr_seen_id:
        mr_hash128 hash
        int64_t time
    ctypedef struct mr_seen:
        mr_seen_id *slots
        unsigned bits
        uint64_t used, swept
        int64_t within
    void mr_seen_hash(const mr_column *columns, const uint32_t *by, size_t count, mr_hash128 partition,
                      const uint32_t *taken, size_t rows, mr_seen_id *ids)
    size_t mr_seen_deduplicate(mr_seen *seen, mr_seen_id *ids, size_t rows, uint32_t *taken, uint64_t *times,
                               uint64_t *watermarks, size_t *changed, uint64_t *late)
    void mr_seen_put(mr_seen *seen, const mr_seen_id *ids, size_t count)
    int64_t mr_seen_fill_bloom(const mr_seen *seen, const mr_bloom *known)
    void mr_seen_fetch(mr_seen *seen, const mr_seen *older, const mr_bloom *known, const mr_seen_id *ids, size_t rows)
    void mr_seen_expire(mr_seen *seen, int64_t watermark, uint64_t slots)

cdef extern from "streaming/mr_places.h" nogil:
    const size_t MR_BATCH_PANES_MAX
    ctypedef struct mr_places:
        int64_t last
        size_t rows[9]
    void mr_places_group_by_pane(const mr_windows *windows, int64_t pane, const uint64_t *times,
                                 const uint64_t *watermarks,
                                 size_t rows, uint32_t *taken, mr_places *found)
    const int64_t MR_PLACES_ALL
    ctypedef struct mr_pane_pair:
        int64_t begin, border, end
        int64_t *late
    int mr_places_try_pane_pair(const mr_pane_pair *near, mr_clock *clock, const mr_column *time, size_t rows,
                                int64_t *border)
    size_t mr_places_divide(const mr_column *time, size_t rows, int64_t border, uint32_t *taken)

cdef extern from "streaming/mr_sessions.h" nogil:
    ctypedef struct mr_session:
        int64_t start, end
    ctypedef struct mr_emitted_window:
        int64_t start, end
    ctypedef struct mr_sessions:
        int64_t gap, border, before, grace
        bint early, prompt, replaces
        const mr_state_folder *folder
        mr_session *held
        uint8_t *bytes
        uint8_t *open
        uint8_t *values
        mr_emitted_window *shown
        size_t held_room, bytes_room, open_room, values_room, shown_room
        size_t want_held, want_bytes, want_open, want_values, want_shown
        uint64_t late

cdef extern from "streaming/mr_pieces.h" nogil:
    const int MR_PIECES_TIMES
    ctypedef struct mr_piece_columns:
        uint64_t *cell
        uint64_t *doubt
        uint64_t *turn
        uint64_t *within
        uint64_t *number
    void mr_pieces_find(int64_t gap, int64_t grace, const uint64_t *times, const uint64_t *watermarks,
                        uint64_t first, size_t rows, const mr_piece_columns *columns)
    ctypedef struct mr_session_writer:
        mr_sessions sessions
        const mr_states *shown
        bint begun
        mr_radix *kept
        int64_t due
        bint panes, kept_is_full
        uint32_t by_count
        int apart
        uint8_t *key
        uint8_t *out
        uint8_t *text
        size_t key_room, out_room, text_room, want_key, want_out, want_text
        uint32_t want_chunks
        uint64_t *sample
        size_t sample_room, sampled
        uint64_t records
    mr_status mr_session_writer_read(mr_session_writer *writer, const uint8_t *block, size_t size, size_t *at,
                                     mr_radix *radix)
    mr_status mr_session_writer_finish(mr_session_writer *writer, mr_radix *radix)

cdef extern from "streaming/mr_dense.h" nogil:
    ctypedef struct mr_dense:
        uint32_t by
        int64_t first
        uint64_t range
        const mr_states *states
        uint64_t *groups
        mr_state_arena arena
    int mr_dense_add(mr_dense *table, mr_dense *older, const uint64_t *times, int64_t border, const mr_column *columns,
                     size_t rows)
    uint64_t mr_dense_count(const mr_dense *table, int64_t *least, int64_t *most)
    int mr_dense_merge(mr_dense *table, const mr_dense *other)
    size_t mr_dense_records(const mr_dense *table, uint64_t *next, uint8_t *out, size_t room)
    mr_status mr_dense_results(const mr_dense *table, uint64_t *next, const int64_t *bounds, mr_result_table *results,
                               size_t *rows)

cdef extern from "streaming/mr_totals.h" nogil:
    ctypedef struct mr_totals:
        mr_value_kind kind
        const mr_state_folder *folder
        uint64_t *slots
        unsigned bits
        uint64_t used
        uint64_t changed
        uint8_t *arena
        size_t filled
        size_t room
        size_t dead
    ctypedef struct mr_totals_output:
        mr_emit emit
        int64_t least
        size_t at
        uint8_t *out
        size_t room
        size_t done
        size_t want
        size_t records
    mr_status mr_totals_add(mr_totals *totals, const uint8_t *block, size_t size, mr_totals_output *output)
    mr_status mr_totals_put(mr_totals *totals, const uint8_t *block, size_t size, size_t *at)
    mr_status mr_totals_missing(const mr_totals *totals, const uint8_t *block, size_t size, uint8_t *out, size_t *done)
    size_t mr_totals_changed(mr_totals *totals, size_t *start, mr_entry *entries, size_t n)
    void mr_totals_compact(mr_totals *totals)
    void mr_totals_rehash(mr_totals *totals, uint64_t *slots, unsigned bits)
    mr_status mr_totals_match(mr_value_kind kind, const uint8_t *block, size_t size, const uint8_t *other,
                              size_t other_size, uint8_t *out, size_t *done)
    size_t mr_totals_seek(mr_value_kind kind, const uint8_t *block, size_t size, size_t at, const uint8_t *key,
                          size_t length)
