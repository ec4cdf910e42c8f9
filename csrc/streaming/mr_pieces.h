/* Pieces of sessions (mr_sessions.h) between rows and run files.
 *
 * Rows get columns by which they are grouped into pieces, and the pieces of all tasks are merged. Then they become the
 * groups of sessions, which another merge sorts.
 *
 *   key of a piece   := key of its group, cell, doubt, turn
 *   key of a session := end, start, key of its group
 *
 * These are ints of mr_ordered.h. A cell counts gaps since 1970. The doubt of a sure piece is 0; that of a doubtful row
 * is its cutoff, counted back from the end of time, and so negative. Therefore a cell's sure piece comes last. The
 * first two states behind the number of rows are the least and the greatest time of a piece, counted from the start of
 * its cell. Behind a piece come the series of its values (mr_series.h), and so they do behind a session.
 *
 * In a stream, sessions that stay are pieces again, for the next look at them. The doubt of a kept session is
 * INT64_MIN, and its turn is 1 if it has rows that no row of the output has. Behind it, like values of a series with
 * the number -1, come the start and the end of each window in whose place it is. If rows may change, the key of a
 * session has its kind (mr_session_kind) behind the end, and its last two states are texts: the name of the kind, and
 * these windows in JSON.
 */
#ifndef MR_PIECES_H
#define MR_PIECES_H

#include "shuffle/mr_radix.h"
#include "streaming/mr_sessions.h"
#include "streaming/mr_windows.h"

#define MR_PIECES_END (MR_TIME_LAST + 1) /* from which the cutoffs of doubtful rows are counted back */
#define MR_PIECES_TIMES 1                /* index of the first of the two states with the times of a piece */

/* For each row, what the key of its piece needs, its time since the start of the cell, and its number. */
typedef struct {
    uint64_t *cell, *doubt, *turn, *within, *number;
} mr_piece_columns;

/* Fills the columns of rows with these times and watermarks. Their numbers, from `first` on, ascend as files do. */
void mr_pieces_find(int64_t gap, int64_t grace, const uint64_t *times, const uint64_t *watermarks, uint64_t first,
                    size_t rows, const mr_piece_columns *columns);

/* Makes sessions of merged pieces. The caller zeroes this, sets the first group of fields, and owns all memory. */
typedef struct {
    mr_sessions sessions;
    const mr_states *shown; /* the states that are written: some of the folder's, at the same places */
    mr_radix *kept;         /* of a stream: takes the pieces of sessions that stay */
    int64_t due;            /* the least watermark at which one of them gives a row */
    int panes;              /* rows say of which kind they are, and whose place they take */
    uint32_t by_count;      /* columns of a group's key */
    int apart;              /* each of them ends by itself in the key of a session, too (mr_series.h) */
    uint8_t *key;           /* the key of the group at work, in the form that pieces have, and in that of sessions */
    uint8_t *out;           /* the record of a session */
    uint8_t *text;          /* the windows in whose place it is */
    size_t key_room, out_room, text_room;
    size_t want_key, want_out, want_text; /* with MR_NEED_ROOM: the room that a buffer must have, or 0 */
    uint32_t want_chunks; /* with MR_NEED_ROOM: a sort buffer is full, and a record needs so many chunks */
    int kept_is_full;     /* it is `kept` */
    uint64_t *sample;     /* prefix words of the first records */
    size_t sample_room, sampled;

    int begun;                   /* there is a group at work */
    size_t key_size, shown_size; /* of both forms of its key */
    int taking;                  /* sessions are taken, and no pieces */
    int found;                   /* `session` is to become a record */
    mr_session session;
    size_t out_key, out_size;         /* of a record that waits for room in the sort buffer, and of its key; or 0 */
    uint64_t hash;                    /* of the session's key, which decides the partition */
    const uint8_t *value, *value_end; /* values of the session that come next */
    int has_values;                   /* there may be more */
    size_t next_shown;                /* the next window of a kept session, as in mr_shown.next */
    size_t piece_size;                /* of the key of the last piece, behind which its values come */
    uint64_t records;                 /* number of sessions so far */
} mr_session_writer;

/* Reads pieces from *at on, and adds the records of sessions to a sort buffer of byte strings. MR_OK: the block is at
 * its end. MR_NEED_ROOM: write the sort buffer, or enlarge what is wanted, also of `sessions`, and call again.
 * MR_CORRUPT: a record does not parse. */
mr_status mr_session_writer_read(mr_session_writer *writer, const uint8_t *block, size_t size, size_t *at,
                                 mr_radix *radix);

/* The same for the sessions that are left when all blocks were read. */
mr_status mr_session_writer_finish(mr_session_writer *writer, mr_radix *radix);

#endif
