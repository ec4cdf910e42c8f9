/* Sessions: the rows of a key until none comes for a while, which is their gap.
 *
 * A session that is closed does not grow any more. So whether a row joins one depends on how far time had come before
 * the row, and rows would have to be taken in the order of their partitions' watermarks (mrcore/windowing/sessions.py).
 * But nearly all rows need no order. The *cutoff* of a row is the time up to which sessions are closed for it: those
 * that end there or before do not take the row. A row with a time behind its cutoff is *sure*: whatever session it
 * meets ends behind the row's time, so it is open. Therefore sure rows make the same sessions in any order, also if
 * they are all taken before the *doubtful* rows, whose times are not behind their cutoffs. So:
 *
 *   1. Map tasks group sure rows by key and *cell*, which is a part of time as long as the gap. All sure rows of a cell
 *      are in one session. A doubtful row is a group of its own. Each group is a *piece*.
 *   2. A merge brings the pieces of a key in the order of their cells. Sure pieces at most a gap apart are a session,
 * to which their states are added as they come. So a session may have any number of rows.
 *   3. Doubtful rows are kept until no later piece can meet them, or what they meet. Then they are taken in the order
 * of their cutoffs and turns. Each one joins the open sessions that it meets. If there are none, it begins a session;
 * if that would have ended at the cutoff or before, the row is late. All open sessions end behind the row's time, so it
 *      meets the first ones of them, and a stack of sessions is enough.
 *
 * For aggregates that need all values (mr_series.h), those of a session are held until it comes out.
 *
 * A stream looks at its sessions again and again, each time when all rows up to a *border* have come. Sessions that end
 * there or before give a row. The others are *kept*: the next look gets them back as pieces, and doubtful rows behind
 * the border, too. Late rows may change a session for a while after it has closed, which is the *grace*; and open
 * sessions may give early rows. So a session has the windows of earlier rows whose place its next row takes.
 */
#ifndef MR_SESSIONS_H
#define MR_SESSIONS_H

#include "aggregates/mr_state.h"
#include "base/mr_status.h"

/* Rows of a key of which each is at most a gap behind the one before. */
typedef struct {
    int64_t start, last;   /* times of the first and the last row */
    int doubtful;          /* it is a single row, and not sure */
    int changed;           /* no row of the output has all of it */
    int64_t cutoff, turn;  /* of a doubtful row */
    const uint8_t *states; /* as mr_state.h encodes them */
    size_t size;
} mr_piece;

typedef enum {
    MR_SESSION_ON_TIME = 0, /* it closes */
    MR_SESSION_LATE = 1,    /* it was closed, and has changed */
    MR_SESSION_EARLY = 2,   /* it has changed, and may still grow */
    MR_SESSION_KEPT = 3     /* the next look needs it: a session, or a doubtful row */
} mr_session_kind;

/* A session, or a doubtful row, until no later piece can meet it. */
typedef struct {
    int64_t start, end; /* the end is a gap behind the last row */
    int doubtful;
    int changed; /* it has rows that no row of the output has */
    int64_t cutoff, turn;
    size_t first, last; /* its states and values: the first and the last link of a chain in `bytes` */
    size_t shown;       /* the first of the windows in whose place it is, as in mr_shown.next */
    mr_session_kind kind;
} mr_session;

/* A window that a row of the output has. */
typedef struct {
    int64_t start, end;
    size_t next; /* 1 + the index of another one of the same session; 0: none */
} mr_shown;

/* The sessions of one key after the other. The caller zeroes this, sets the first group of fields, and owns all
 * memory. */
typedef struct {
    int64_t gap;
    const mr_state_folder *folder;
    int64_t border; /* sessions that end here or before are closed; INT64_MAX: all rows have come */
    int64_t before; /* the border of the last look; INT64_MIN: there was none */
    int64_t grace;  /* for so long behind its end, a session is kept; 0 if cutoffs have it */
    int early;      /* open sessions that have changed give rows */
    int prompt;     /* doubtful rows whose cutoff is the border are taken, too */
    int replaces;   /* sessions need the windows of earlier rows */
    mr_session *held;
    uint8_t *bytes;  /* states and values of those that are held */
    uint8_t *open;   /* states of the newest session, to which sure pieces are added */
    uint8_t *values; /* its values */
    mr_shown *shown; /* windows of earlier rows */
    size_t held_room, bytes_room, open_room, values_room, shown_room;
    /* With MR_NEED_ROOM: the room that a buffer must have, or 0. */
    size_t want_held, want_bytes, want_open, want_values, want_shown;

    size_t count, used, values_used; /* of `held`, `bytes` and `values` */
    size_t open_used;                /* 0: there is no newest session */
    size_t open_folded;              /* the same, when they were folded last */
    int64_t start, end;              /* of the newest session */
    int open_changed;                /* it has changed */
    size_t open_shown;               /* the first window in whose place it is */
    size_t shown_used;
    int64_t reach;   /* a piece that begins behind this time meets nothing that came before */
    size_t doubtful; /* number of doubtful rows; they are the first of `held` when these are taken */
    size_t next;     /* then, the first session that is left */
    size_t at;       /* the next one to look at */
    int64_t passed;  /* those that end here or before were closed */
    int leaving;     /* all rows whose turn has come were taken */
    size_t given;    /* 1 + index of the session whose row was returned last; 0: it was none */
    int taking;      /* mr_sessions_next() goes through `held` */
    int is_held;     /* the piece that was taken last is a doubtful row */
    uint64_t late;   /* number of rows that no session took */
} mr_sessions;

/* Takes a piece. `from` is a time before which neither this piece nor a later one of the key begins. MR_NEED_FLUSH:
 * first call mr_sessions_next() until no session is left. MR_NEED_ROOM: enlarge a buffer, with its contents, and call
 * again. MR_CORRUPT: the states do not parse. */
mr_status mr_sessions_add(mr_sessions *sessions, const mr_piece *piece, int64_t from);

/* Adds a value to the piece that was taken last: a record (mr_record.h) of a series, without the key of its group. */
mr_status mr_sessions_add_value(mr_sessions *sessions, const uint8_t *key, size_t key_size, const uint8_t *value,
                                size_t value_size);

/* Adds a window in whose place the piece is that was taken last, a kept session. */
mr_status mr_sessions_add_shown(mr_sessions *sessions, int64_t start, int64_t end);

/* Sets *found to whether a session was left. Then *session has its bounds, and folder->row its states until the next
 * call. A session may come several times, last as a kept one. If none was left, pieces may come again, also those of
 * another key. Errors are those of mr_sessions_add(). */
mr_status mr_sessions_next(mr_sessions *sessions, mr_session *session, int *found);

/* Sets [*at, *end) to some of the values of that session, and goes on with the others in the next call. Returns 0 when
 * there are no more. */
int mr_sessions_values(const mr_sessions *sessions, mr_session *session, const uint8_t **at, const uint8_t **end);

#endif
