/* What the two parts of mr_sessions.h have in common: one takes pieces (mr_sessions.c), and the other makes sessions of
 * them when nothing more can meet these (mr_sessions_next.c). */
#ifndef MR_SESSIONS_HELD_H
#define MR_SESSIONS_HELD_H

#include <string.h>

#include "streaming/mr_sessions.h"

#define MR_LINK_NONE ((size_t)-1)
#define MR_LINK_NEWEST ((size_t)-2) /* in place of a chain: the newest session */

/* A link of a chain: states and values follow. */
typedef struct {
    size_t next, states, values;
} mr_link;

static inline mr_link mr_link_at(const mr_sessions *sessions, size_t at)
{
    mr_link found;
    memcpy(&found, sessions->bytes + at, sizeof found);
    return found;
}

static inline void mr_sessions_forget_wants(mr_sessions *sessions)
{
    sessions->want_held = sessions->want_bytes = sessions->want_open = sessions->want_values = sessions->want_shown = 0;
}

/* Moves the newest session to those that are held. MR_NEED_ROOM: there is no room. */
mr_status mr_sessions_hold_newest(mr_sessions *sessions);

#endif
