/* Internals shared by mr_sessions.c, which buffers pieces, and mr_sessions_next.c, which flushes them as sessions once
 * no later piece can merge with them. */
#ifndef MR_SESSIONS_HELD_H
#define MR_SESSIONS_HELD_H

#include <string.h>

#include "streaming/mr_sessions.h"

#define MR_LINK_NONE ((size_t)-1)
#define MR_LINK_NEWEST ((size_t)-2) /* in place of a list offset: the data is in the newest session's buffers */

/* A node in a session's linked list: the offset of the next node, and the sizes of the states and values that follow
 * this header. */
typedef struct {
    size_t next, states, values;
} mr_link;

/* Returns the list node at an offset in sessions->bytes, which need not be aligned. */
static inline mr_link mr_link_at(const mr_sessions *sessions, size_t offset)
{
    mr_link link;
    memcpy(&link, sessions->bytes + offset, sizeof link);
    return link;
}

/* Clears the buffer capacities requested with the last MR_NEED_ROOM. */
static inline void mr_sessions_clear_requests(mr_sessions *sessions)
{
    sessions->want_held = sessions->want_bytes = sessions->want_open = sessions->want_values = sessions->want_shown = 0;
}

/* Moves the newest session to the buffered sessions in `held`. Returns MR_NEED_ROOM if a buffer must grow first. */
mr_status mr_sessions_hold_newest(mr_sessions *sessions);

#endif
