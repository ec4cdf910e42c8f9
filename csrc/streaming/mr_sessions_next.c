#include "streaming/mr_sessions_held.h"

/* Whether a stands before b when the sessions are taken: first the doubtful rows, the last turn first; then the
 * sessions, the first one first. So the next row and the top of the stack are neighbours. */
static int stands_before(const mr_session *a, const mr_session *b)
{
    if (a->doubtful != b->doubtful)
        return a->doubtful;
    if (!a->doubtful)
        return a->start < b->start;
    return a->cutoff != b->cutoff ? a->cutoff > b->cutoff : a->turn > b->turn;
}

/* Moves held[at] down in a heap of `count`, in which no child stands behind its parent. */
static void sift(mr_session *held, size_t at, size_t count)
{
    mr_session moved = held[at];
    for (size_t child; (child = 2 * at + 1) < count; at = child) {
        child += child + 1 < count && stands_before(&held[child], &held[child + 1]);
        if (!stands_before(&moved, &held[child]))
            break;
        held[at] = held[child];
    }
    held[at] = moved;
}

static void sort(mr_session *held, size_t count)
{
    for (size_t at = count / 2; at-- > 0;)
        sift(held, at, count);
    for (size_t end = count; end-- > 1;) {
        mr_session last = held[0];
        held[0] = held[end];
        held[end] = last;
        sift(held, 0, end);
    }
}

/* Adds all that another session has. */
static void join(mr_sessions *sessions, mr_session *session, const mr_session *other)
{
    session->start = other->start < session->start ? other->start : session->start;
    session->end = other->end > session->end ? other->end : session->end;
    session->changed |= other->changed;
    memcpy(sessions->bytes + session->last, &other->first, sizeof other->first); /* the next link */
    session->last = other->last;
    size_t *next = &session->shown;
    while (*next)
        next = &sessions->shown[*next - 1].next;
    *next = other->shown;
}

/* Sets the folder's row to the states of a session. */
static mr_status load(const mr_sessions *sessions, const mr_session *session)
{
    const mr_state_folder *folder = sessions->folder;
    mr_state_arena arena = {folder->limbs, folder->limbs + folder->states->limbs};
    memset(folder->row, 0, folder->states->words * sizeof *folder->row);
    for (size_t place = session->first; place != MR_LINK_NONE;) {
        mr_link found = mr_link_at(sessions, place);
        const uint8_t *at = sessions->bytes + place + sizeof found, *end = at + found.states;
        while (at && at != end)
            at = mr_states_merge(folder->states, at, end, folder->row, &arena);
        if (!at)
            return MR_CORRUPT;
        place = found.next;
    }
    return MR_OK;
}

/* Lets the next doubtful row join the sessions that it meets, or begin one. Returns how many rows were late. */
static uint64_t take_doubtful(mr_sessions *sessions)
{
    mr_session *held = sessions->held, row = held[--sessions->doubtful];
    size_t first = sessions->next;
    while (first < sessions->count && held[first].end < row.start) /* without a grace, these have gone */
        first++;
    size_t last = first;
    int64_t reach = row.end;
    while (last < sessions->count && held[last].start <= reach)
        join(sessions, &row, &held[last++]);
    if (first == last && reach <= row.cutoff - sessions->grace)
        return 1;
    /* The place of the row, or of a session that it has joined, is free now. */
    size_t others = first - sessions->next, next = last - 1 - others;
    memmove(held + next, held + sessions->next, others * sizeof *held);
    row.doubtful = 0;
    held[last - 1] = row;
    sessions->next = next;
    return 0;
}

/* Returns the newest session, if nothing else is there and it comes out once. That is nearly always so. */
static int take_newest(mr_sessions *sessions, mr_session *session)
{
    int is_open = sessions->end > sessions->border;
    if (sessions->count ||
        (is_open ? sessions->early && sessions->open_changed
                 : sessions->end <= sessions->before || sessions->end > sessions->border - sessions->grace))
        return 0;
    *session = (mr_session){.start = sessions->start,
                            .end = sessions->end,
                            .changed = sessions->open_changed,
                            .first = MR_LINK_NEWEST,
                            .shown = sessions->open_shown,
                            .kind = is_open ? MR_SESSION_KEPT : MR_SESSION_ON_TIME};
    return 1;
}

/* Joins sessions that meet. A kept one comes before new rows of its cell that may lie before it, and these may meet the
 * session before, too. */
static void join_neighbours(mr_sessions *sessions)
{
    mr_session *held = sessions->held;
    size_t last = sessions->doubtful;
    for (size_t i = last + 1; i < sessions->count; i++) {
        if (held[i].start <= held[last].end)
            join(sessions, &held[last], &held[i]);
        else
            held[++last] = held[i];
    }
    sessions->count = last < sessions->count ? last + 1 : sessions->count;
}

static mr_status begin_taking(mr_sessions *sessions)
{
    if (sessions->open_used && mr_sessions_hold_newest(sessions) != MR_OK)
        return MR_NEED_ROOM;
    size_t need = sessions->replaces ? sessions->shown_used + sessions->count : 0;
    sessions->want_shown = need > sessions->shown_room ? 2 * need : 0;
    if (sessions->want_shown)
        return MR_NEED_ROOM;
    sort(sessions->held, sessions->count);
    join_neighbours(sessions);
    sessions->next = sessions->at = sessions->doubtful;
    sessions->passed = sessions->before;
    sessions->given = 0;
    sessions->leaving = 0;
    sessions->taking = 1;
    return MR_OK;
}

/* Notes that a row of the output has the session as it is. */
static void note_given(mr_sessions *sessions)
{
    mr_session *session = sessions->given ? &sessions->held[sessions->given - 1] : 0;
    sessions->given = 0;
    if (!session || !sessions->replaces)
        return;
    if (!session->shown)
        session->shown = ++sessions->shown_used;
    sessions->shown[session->shown - 1] = (mr_shown){session->start, session->end, 0};
}

/* Returns a session that gives a row. */
static mr_session *give(mr_sessions *sessions, size_t at, mr_session_kind kind)
{
    mr_session *session = &sessions->held[at];
    session->kind = kind;
    session->changed = 0;
    sessions->given = at + 1;
    return session;
}

/* Returns the next session that gives a row before time has come to `until`; NULL if there is none. */
static mr_session *close_next(mr_sessions *sessions, int64_t until)
{
    mr_session *held = sessions->held;
    while (sessions->at < sessions->count && held[sessions->at].end <= until)
        if (held[sessions->at++].end > sessions->passed)
            return give(sessions, sessions->at - 1, MR_SESSION_ON_TIME);
    while (sessions->next < sessions->count && held[sessions->next].end <= until - sessions->grace) {
        if (held[sessions->next].changed)
            return give(sessions, sessions->next, MR_SESSION_LATE);
        sessions->next++;
    }
    return 0;
}

/* Returns the next session that gives a row or is kept, when all others were closed; NULL if there is none. */
static mr_session *leave_next(mr_sessions *sessions)
{
    if (sessions->at < sessions->count) {
        mr_session *session = &sessions->held[sessions->at];
        int is_open = session->end > sessions->border;
        if (session->changed && (!is_open || sessions->early))
            return give(sessions, sessions->at, is_open ? MR_SESSION_EARLY : MR_SESSION_LATE);
        sessions->at++;
        session->kind = MR_SESSION_KEPT;
        return session;
    }
    if (!sessions->doubtful)
        return 0;
    mr_session *row = &sessions->held[--sessions->doubtful];
    row->kind = MR_SESSION_KEPT;
    return row;
}

static mr_session *take_next(mr_sessions *sessions)
{
    note_given(sessions);
    while (!sessions->leaving) {
        size_t last = sessions->doubtful;
        int has_row = last && sessions->held[last - 1].cutoff - sessions->prompt < sessions->border;
        int64_t until = has_row ? sessions->held[last - 1].cutoff : sessions->border;
        mr_session *session = close_next(sessions, until);
        if (session)
            return session;
        sessions->passed = until;
        if (has_row)
            sessions->late += take_doubtful(sessions);
        sessions->leaving = !has_row;
        sessions->at = sessions->next;
    }
    return leave_next(sessions);
}

mr_status mr_sessions_next(mr_sessions *sessions, mr_session *session, int *found)
{
    *found = 0;
    mr_sessions_forget_wants(sessions);
    if (!sessions->taking && !sessions->count && !sessions->open_used)
        return MR_OK;
    if (!sessions->taking && take_newest(sessions, session)) {
        *found = mr_states_load(sessions->folder, sessions->open, sessions->open_used);
        sessions->open_used = 0;
        return *found ? MR_OK : MR_CORRUPT;
    }
    if (!sessions->taking && begin_taking(sessions) != MR_OK)
        return MR_NEED_ROOM;
    const mr_session *next = take_next(sessions);
    if (!next) {
        sessions->count = sessions->used = 0;
        sessions->taking = 0;
        return MR_OK;
    }
    *session = *next;
    *found = 1;
    return load(sessions, session);
}

int mr_sessions_values(const mr_sessions *sessions, mr_session *session, const uint8_t **at, const uint8_t **end)
{
    size_t place = session->first;
    if (place == MR_LINK_NONE)
        return 0;
    session->first = MR_LINK_NONE;
    if (place == MR_LINK_NEWEST) {
        *at = sessions->values;
        *end = sessions->values + sessions->values_used;
        return 1;
    }
    mr_link found = mr_link_at(sessions, place);
    *at = sessions->bytes + place + sizeof found + found.states;
    *end = *at + found.values;
    session->first = found.next;
    return 1;
}
