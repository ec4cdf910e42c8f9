/* Session windows: groups the rows of a key until no row arrives for a given time, the gap.
 *
 * A closed session cannot grow. Whether a row joins a session therefore depends on the watermark before the row, so in
 * principle rows must be applied in the order of their partitions' watermarks (mrcore/windowing/sessions.py). But the
 * order is irrelevant for nearly all rows. Each row has a *cutoff*: sessions that end at or before it are closed to the
 * row. A row with a time after its cutoff is *on time*: any session that it touches ends after the row's time, and so
 * is open. On-time rows thus form the same sessions in any order, even if they are all applied before the other rows,
 * which are *possibly late* (`doubtful` in the structs). The algorithm:
 *
 * 1. Map tasks group on-time rows by key and time bucket. A bucket is as long as the gap, so all of its on-time rows
 *    are in one session. Each possibly late row is a group of its own. Every group is a partial session, or *piece*.
 * 2. A merge delivers the pieces of a key in bucket order. On-time pieces at most a gap apart form a session. Their
 *    aggregate states are merged as they arrive, so a session may have any number of rows.
 * 3. Possibly late rows are buffered until no later piece can touch them or the sessions that they touch. They are then
 *    applied in order of cutoff and sequence number. Each row merges with the open sessions that it touches, or else
 *    starts a session. If that new session would end at or before the cutoff, the row is late. All open sessions end
 *    after the row's time, so the row can touch only the earliest of them, and a stack of sessions is enough.
 *
 * For aggregates that need all values (mr_series.h), a session's values are buffered until it is emitted.
 *
 * A stream makes repeated passes over its sessions, each time all rows up to a time `border` have arrived. Sessions
 * that end at or before the border are emitted. The others are *retained*: the next pass reads them back as pieces,
 * along with the possibly late rows beyond the border. Late rows may update a closed session during the allowed
 * lateness (`grace`), and open sessions may fire early. So each session tracks the windows of the emitted rows that its
 * next row supersedes.
 */
#ifndef MR_SESSIONS_H
#define MR_SESSIONS_H

#include "aggregates/mr_state.h"
#include "base/mr_status.h"

/* A partial session: rows of one key, each at most a gap after the previous row. */
typedef struct {
    int64_t start, last;   /* times of the first and the last row */
    int doubtful;          /* the piece is a single, possibly late row */
    int changed;           /* it has rows that no emitted result includes */
    int64_t cutoff, turn;  /* cutoff and sequence number of a possibly late row */
    const uint8_t *states; /* aggregate states, encoded as in mr_state.h */
    size_t size;
} mr_piece;

/* The reason why mr_sessions_next() returns a session. */
typedef enum {
    MR_SESSION_ON_TIME = 0, /* the session closes now */
    MR_SESSION_LATE = 1,    /* the session has changed since it closed */
    MR_SESSION_EARLY = 2,   /* the session has changed and is still open */
    MR_SESSION_KEPT = 3     /* a session or possibly late row that is retained for the next pass */
} mr_session_kind;

/* A session or a possibly late row, buffered until no later piece can merge with it. */
typedef struct {
    int64_t start, end; /* `end` is the last row's time plus the gap */
    int doubtful;
    int changed; /* it has rows that no emitted result includes */
    int64_t cutoff, turn;
    size_t first, last; /* head and tail of the linked list of its states and values, as offsets in `bytes` */
    size_t shown;       /* head of the list of windows that it supersedes, encoded like mr_emitted_window.next */
    mr_session_kind kind;
} mr_session;

/* The window of a row that was already emitted, as a node of a linked list. */
typedef struct {
    int64_t start, end;
    size_t next; /* 1 + the index of the session's next window, or 0 at the end of the list */
} mr_emitted_window;

/* Builds sessions for one key at a time. The caller zeroes the struct, sets the first group of fields, and owns all
 * memory. */
typedef struct {
    int64_t gap;
    const mr_state_folder *folder;
    int64_t border;   /* sessions that end at or before this time are closed; INT64_MAX at the end of the input */
    int64_t before;   /* the border of the previous pass; INT64_MIN in the first pass */
    int64_t grace;    /* how long a session is retained after its end; 0 if the cutoffs already include this */
    int early;        /* emit open sessions that have changed */
    int prompt;       /* also apply possibly late rows whose cutoff equals the border */
    int replaces;     /* track the emitted windows that each session supersedes */
    mr_session *held; /* buffered sessions and possibly late rows */
    uint8_t *bytes;   /* states and values of the entries in `held` */
    uint8_t *open;    /* states of the newest session, to which on-time pieces are added */
    uint8_t *values;  /* values of the newest session */
    mr_emitted_window *shown; /* windows of emitted rows */
    size_t held_room, bytes_room, open_room, values_room, shown_room;
    /* After MR_NEED_ROOM: the required capacity of each buffer, or 0. */
    size_t want_held, want_bytes, want_open, want_values, want_shown;

    size_t count, used, values_used; /* used lengths of `held`, `bytes` and `values` */
    size_t open_used;                /* used length of `open`; 0 if there is no newest session */
    size_t open_folded;              /* open_used after the states were last folded */
    int64_t start, end;              /* bounds of the newest session */
    int open_changed;                /* the newest session has changed since it was last emitted */
    size_t open_shown;               /* head of the list of windows that the newest session supersedes */
    size_t shown_used;
    int64_t reach;   /* a piece that starts after this time cannot merge with any earlier piece */
    size_t doubtful; /* number of possibly late rows; during a flush they are at the front of `held` */
    size_t next;     /* during a flush: index of the first remaining session, the top of the stack */
    size_t at;       /* during a flush: index of the next session to examine */
    int64_t passed;  /* sessions that end at or before this time have already been closed */
    int leaving;     /* all possibly late rows that are due in this pass have been applied */
    size_t given;    /* 1 + index of the session that the last call emitted, or 0 */
    int taking;      /* a flush is in progress: mr_sessions_next() is iterating over `held` */
    int is_held;     /* the last piece added was a possibly late row */
    uint64_t late;   /* number of rows dropped as late */
} mr_sessions;

/* Adds a partial session. `from` is a lower bound for the start of this piece and of all later pieces of the key.
 *
 * MR_NEED_FLUSH: call mr_sessions_next() until no session is left, then retry.
 * MR_NEED_ROOM: grow the requested buffer, keeping its contents, then retry.
 * MR_CORRUPT: the aggregate states cannot be decoded.
 */
mr_status mr_sessions_add(mr_sessions *sessions, const mr_piece *piece, int64_t from);

/* Attaches an input value to the last partial session added, for aggregates such as the median that need all values.
 * The value is given as a record (mr_series.h) without its group key. */
mr_status mr_sessions_add_value(mr_sessions *sessions, const uint8_t *key, size_t key_size, const uint8_t *value,
                                size_t value_size);

/* Records that the last session added, which an earlier pass retained, supersedes the emitted window from `start` to
 * `end`. */
mr_status mr_sessions_add_superseded(mr_sessions *sessions, int64_t start, int64_t end);

/* Fetches the next session to emit or retain, and sets *found to whether there was one.
 *
 * If so, *session has its bounds, and folder->row has its aggregate states until the next call. A session may be
 * returned several times, with MR_SESSION_KEPT coming last. Once *found is 0, the caller may add pieces again, for the
 * same key or another. Returns the same errors as mr_sessions_add().
 */
mr_status mr_sessions_next(mr_sessions *sessions, mr_session *session, int *found);

/* Sets [*start, *end) to the next chunk of values of a session returned by mr_sessions_next(). Returns 0 when there are
 * no more chunks. */
int mr_sessions_values(const mr_sessions *sessions, mr_session *session, const uint8_t **start, const uint8_t **end);

#endif
