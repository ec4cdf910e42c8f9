/* Encodes partial sessions ("pieces", see mr_sessions.h) as sorted records, and assembles sessions from them.
 *
 * mr_pieces_find() computes the columns by which rows are grouped into pieces. The pieces of all tasks are merged in
 * key order. An mr_session_writer then turns them into one record per session, and a second merge sorts those records.
 *
 *   piece key   := group key, cell, doubt, turn
 *   session key := end, start, group key
 *
 * The numbers are normalized ints (mr_ordered.h):
 *
 * - `cell` is the time bucket: the time since 1970 divided by the session gap.
 * - `doubt` is 0 for on-time rows. For a possibly late row it is cutoff - MR_PIECES_END, which is negative, so a
 *   bucket's on-time piece sorts last.
 * - `turn` is the sequence number of a possibly late row, and 0 for on-time rows.
 *
 * The first two aggregate states after the row count are the piece's minimum and maximum time, relative to the start of
 * its bucket. The record of a piece or session is followed by the records of its value series (mr_series.h).
 *
 * In a stream, retained sessions are written back as pieces for the next pass. Their `doubt` is INT64_MIN, and their
 * `turn` is 1 if they have changed since they were last emitted. The start and end of each emitted window that the
 * session supersedes follow it, encoded like values of series number -1. If emitted rows can be updated, the session
 * key also has the pane (mr_session_kind) after `end`, and the last two states are strings: the name of the pane, and
 * the superseded windows as JSON.
 */
#ifndef MR_PIECES_H
#define MR_PIECES_H

#include "shuffle/mr_radix.h"
#include "streaming/mr_sessions.h"
#include "streaming/mr_windows.h"

#define MR_PIECES_END (MR_TIME_LAST + 1) /* subtracted from a cutoff to make it negative in a key */
#define MR_PIECES_TIMES 1                /* index of the state with a piece's minimum time; the maximum follows */

/* The output of mr_pieces_find(). For each row: the three numbers of its piece key, its time relative to the start of
 * its bucket, and its sequence number. */
typedef struct {
    uint64_t *cell, *doubt, *turn, *within, *number;
} mr_piece_columns;

/* Computes the columns by which rows are grouped into partial sessions, from the rows' times and watermarks. Sequence
 * numbers start at `first` and ascend in file order. */
void mr_pieces_find(int64_t gap, int64_t grace, const uint64_t *times, const uint64_t *watermarks, uint64_t first,
                    size_t rows, const mr_piece_columns *columns);

/* Assembles sessions from merged pieces. The caller zeroes the struct, sets the first group of fields, and owns all
 * memory. */
typedef struct {
    mr_sessions sessions;
    const mr_states *shown; /* the states to emit: a subset of sessions.folder's, at the same offsets */
    mr_radix *kept;         /* streams only: the sort buffer for retained sessions */
    int64_t due;            /* the lowest watermark at which a retained session emits a row */
    int panes;              /* output rows include their pane and the windows that they supersede */
    uint32_t by_count;      /* number of columns in the group key */
    int apart;              /* value series follow (mr_series.h), so all columns of a session key are self-delimiting */
    uint8_t *key;           /* the current group key, twice: encoded for pieces, then for sessions */
    uint8_t *out;           /* buffer for the record of a session */
    uint8_t *text;          /* buffer for the superseded windows as JSON */
    size_t key_room, out_room, text_room;
    size_t want_key, want_out, want_text; /* after MR_NEED_ROOM: the required capacity of each buffer, or 0 */
    uint32_t want_chunks; /* after MR_NEED_ROOM from a full sort buffer: the chunks that the record needs */
    int kept_is_full;     /* the full sort buffer is `kept` */
    uint64_t *sample;     /* prefix words of the first records */
    size_t sample_room, sampled;

    int begun;                   /* there is a current group */
    size_t key_size, shown_size; /* sizes of the two encodings in `key` */
    int taking;                  /* sessions are being flushed, so no pieces are accepted */
    int found;                   /* `session` has yet to be encoded as a record */
    mr_session session;
    /* Key size and total size of the record in `out`; out_size is 0 once it is in the sort buffer. */
    size_t out_key, out_size;
    uint64_t hash;                    /* hash of the session key, which selects the partition */
    const uint8_t *value, *value_end; /* the session's next values to write */
    int has_values;                   /* the session may have more values */
    size_t next_shown;                /* the next superseded window to write, encoded like mr_emitted_window.next */
    size_t piece_size;                /* size of the last piece's key, which prefixes the keys of its values */
    uint64_t records;                 /* number of sessions emitted so far */
} mr_session_writer;

/* Reads pieces from a block, starting at *offset, and adds session records to `radix`, a sort buffer of byte strings.
 *
 * Returns MR_OK at the end of the block, or MR_CORRUPT if a record cannot be decoded. After MR_NEED_ROOM, spill the
 * full sort buffer or grow the buffers that the want_* fields of the writer and of `sessions` ask for, then call again.
 */
mr_status mr_session_writer_read(mr_session_writer *writer, const uint8_t *block, size_t size, size_t *offset,
                                 mr_radix *radix);

/* Flushes the sessions that remain after the last block. Returns the same statuses as mr_session_writer_read(). */
mr_status mr_session_writer_finish(mr_session_writer *writer, mr_radix *radix);

#endif
