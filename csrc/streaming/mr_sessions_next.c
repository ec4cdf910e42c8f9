#include "streaming/mr_sessions_held.h"

/* Returns whether `a` sorts before `b` in the order used to flush sessions. Possibly late rows come first, by
 * descending cutoff and sequence number; then sessions, by ascending start. This puts the next row to apply directly
 * before the top of the session stack. */
static int sorts_before(const mr_session *a, const mr_session *b)
{
    if (a->doubtful != b->doubtful)
        return a->doubtful;
    if (!a->doubtful)
        return a->start < b->start;
    return a->cutoff != b->cutoff ? a->cutoff > b->cutoff : a->turn > b->turn;
}

/* Moves heap[index] down to its position in a max-heap of `count` entries. */
static void sift_down(mr_session *heap, size_t index, size_t count)
{
    mr_session entry = heap[index];
    for (size_t child; (child = 2 * index + 1) < count; index = child) {
        child += child + 1 < count && sorts_before(&heap[child], &heap[child + 1]);
        if (!sorts_before(&entry, &heap[child]))
            break;
        heap[index] = heap[child];
    }
    heap[index] = entry;
}

static void heap_sort(mr_session *entries, size_t count)
{
    for (size_t parent = count / 2; parent-- > 0;)
        sift_down(entries, parent, count);
    for (size_t end = count; end-- > 1;) {
        mr_session last = entries[0];
        entries[0] = entries[end];
        entries[end] = last;
        sift_down(entries, 0, end);
    }
}

/* Merges `other` into `session`: widens the bounds, and concatenates the lists of states and of superseded windows. */
static void merge_sessions(mr_sessions *sessions, mr_session *session, const mr_session *other)
{
    session->start = other->start < session->start ? other->start : session->start;
    session->end = other->end > session->end ? other->end : session->end;
    session->changed |= other->changed;
    memcpy(sessions->bytes + session->last, &other->first, sizeof other->first); /* sets the tail node's `next` */
    session->last = other->last;
    size_t *next = &session->shown;
    while (*next)
        next = &sessions->shown[*next - 1].next;
    *next = other->shown;
}

/* Merges all encoded aggregate states of a session into sessions->folder->row. */
static mr_status load_states(const mr_sessions *sessions, const mr_session *session)
{
    const mr_state_folder *folder = sessions->folder;
    mr_state_arena arena = {folder->limbs, folder->limbs + folder->states->limbs};
    memset(folder->row, 0, folder->states->words * sizeof *folder->row);
    for (size_t offset = session->first; offset != MR_LINK_NONE;) {
        mr_link link = mr_link_at(sessions, offset);
        const uint8_t *cursor = sessions->bytes + offset + sizeof link, *end = cursor + link.states;
        while (cursor && cursor != end)
            cursor = mr_states_merge(folder->states, cursor, end, folder->row, &arena);
        if (!cursor)
            return MR_CORRUPT;
        offset = link.next;
    }
    return MR_OK;
}

/* Merges the next possibly late row with the sessions that it touches, or starts a new session with it. Returns 1 if
 * the row is dropped as late, otherwise 0. */
static uint64_t apply_possibly_late_row(mr_sessions *sessions)
{
    mr_session *entries = sessions->held, row = entries[--sessions->doubtful];
    size_t first = sessions->next;
    while (first < sessions->count && entries[first].end < row.start) /* only the allowed lateness retains these */
        first++;
    size_t last = first;
    int64_t row_end = row.end;
    while (last < sessions->count && entries[last].start <= row_end)
        merge_sessions(sessions, &row, &entries[last++]);
    if (first == last && row_end <= row.cutoff - sessions->grace)
        return 1;
    /* Store the result at last - 1, and close up the earlier sessions in front of it. The row and the merged sessions
     * have freed the slots for this. */
    size_t earlier_count = first - sessions->next, next = last - 1 - earlier_count;
    memmove(entries + next, entries + sessions->next, earlier_count * sizeof *entries);
    row.doubtful = 0;
    entries[last - 1] = row;
    sessions->next = next;
    return 0;
}

/* Takes the fast path of a flush, for a single pending session. Sets *session and returns 1 if that session is only
 * emitted, or only retained for the next pass. Returns 0 if the general path is needed. */
static int try_single_session(mr_sessions *sessions, mr_session *session)
{
    int is_open = sessions->end > sessions->border;
    if (sessions->count)
        return 0;
    if (is_open) {
        if (sessions->early && sessions->open_changed) /* fires early, and is also retained */
            return 0;
    } else if (sessions->end <= sessions->before || sessions->end > sessions->border - sessions->grace) {
        return 0; /* closed in an earlier pass, or still within the allowed lateness */
    }
    *session = (mr_session){.start = sessions->start,
                            .end = sessions->end,
                            .changed = sessions->open_changed,
                            .first = MR_LINK_NEWEST,
                            .shown = sessions->open_shown,
                            .kind = is_open ? MR_SESSION_KEPT : MR_SESSION_ON_TIME};
    return 1;
}

/* Merges sorted sessions that touch or overlap. That can happen because a retained session is read before the new rows
 * of its time bucket, which may extend it backwards to the previous session. */
static void merge_touching_sessions(mr_sessions *sessions)
{
    mr_session *entries = sessions->held;
    size_t last = sessions->doubtful;
    for (size_t i = last + 1; i < sessions->count; i++) {
        if (entries[i].start <= entries[last].end)
            merge_sessions(sessions, &entries[last], &entries[i]);
        else
            entries[++last] = entries[i];
    }
    sessions->count = last < sessions->count ? last + 1 : sessions->count;
}

/* Prepares to flush the pending sessions: buffers the newest one, sorts the buffer, and resets the cursors. Returns
 * MR_NEED_ROOM if a buffer must grow first. */
static mr_status begin_flush(mr_sessions *sessions)
{
    if (sessions->open_used && mr_sessions_hold_newest(sessions) != MR_OK)
        return MR_NEED_ROOM;
    size_t need = sessions->replaces ? sessions->shown_used + sessions->count : 0;
    sessions->want_shown = need > sessions->shown_room ? 2 * need : 0;
    if (sessions->want_shown)
        return MR_NEED_ROOM;
    heap_sort(sessions->held, sessions->count);
    merge_touching_sessions(sessions);
    sessions->next = sessions->at = sessions->doubtful;
    sessions->passed = sessions->before;
    sessions->given = 0;
    sessions->leaving = 0;
    sessions->taking = 1;
    return MR_OK;
}

/* Records the bounds of the session that was just emitted as the one window that its next row supersedes. */
static void record_emitted_window(mr_sessions *sessions)
{
    mr_session *session = sessions->given ? &sessions->held[sessions->given - 1] : 0;
    sessions->given = 0;
    if (!session || !sessions->replaces)
        return;
    if (!session->shown)
        session->shown = ++sessions->shown_used;
    sessions->shown[session->shown - 1] = (mr_emitted_window){session->start, session->end, 0};
}

/* Marks the buffered session at `index` as emitted (on time, late or early, as given by `kind`), and returns it. */
static mr_session *mark_emitted(mr_sessions *sessions, size_t index, mr_session_kind kind)
{
    mr_session *session = &sessions->held[index];
    session->kind = kind;
    session->changed = 0;
    sessions->given = index + 1;
    return session;
}

/* Returns the next session that emits a row as event time advances to `until`, or NULL if there is none. */
static mr_session *close_next(mr_sessions *sessions, int64_t until)
{
    mr_session *entries = sessions->held;
    /* Emit the sessions that close now. */
    while (sessions->at < sessions->count && entries[sessions->at].end <= until)
        if (entries[sessions->at++].end > sessions->passed)
            return mark_emitted(sessions, sessions->at - 1, MR_SESSION_ON_TIME);
    /* Pop the sessions whose allowed lateness has ended, after emitting any late update. */
    while (sessions->next < sessions->count && entries[sessions->next].end <= until - sessions->grace) {
        if (entries[sessions->next].changed)
            return mark_emitted(sessions, sessions->next, MR_SESSION_LATE);
        sessions->next++;
    }
    return 0;
}

/* Returns the next buffered entry that the stream must retain for its next pass, or NULL if there is none.
 *
 * A changed session may be returned twice: first to be emitted as an early or late result, then to be retained.
 * Possibly late rows that have not been applied yet come after all sessions.
 */
static mr_session *next_remaining(mr_sessions *sessions)
{
    if (sessions->at < sessions->count) {
        mr_session *session = &sessions->held[sessions->at];
        int is_open = session->end > sessions->border;
        if (session->changed && (!is_open || sessions->early))
            return mark_emitted(sessions, sessions->at, is_open ? MR_SESSION_EARLY : MR_SESSION_LATE);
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

/* Returns the next session to emit or retain, or NULL when the flush is complete. */
static mr_session *next_to_flush(mr_sessions *sessions)
{
    record_emitted_window(sessions);
    /* Replay event time: close sessions up to the cutoff of the next possibly late row, apply that row, and repeat
     * until the border is reached. */
    while (!sessions->leaving) {
        size_t last = sessions->doubtful;
        int has_row = last && sessions->held[last - 1].cutoff - sessions->prompt < sessions->border;
        int64_t until = has_row ? sessions->held[last - 1].cutoff : sessions->border;
        mr_session *session = close_next(sessions, until);
        if (session)
            return session;
        sessions->passed = until;
        if (has_row)
            sessions->late += apply_possibly_late_row(sessions);
        sessions->leaving = !has_row;
        sessions->at = sessions->next;
    }
    return next_remaining(sessions);
}

mr_status mr_sessions_next(mr_sessions *sessions, mr_session *session, int *found)
{
    *found = 0;
    mr_sessions_clear_requests(sessions);
    if (!sessions->taking && !sessions->count && !sessions->open_used)
        return MR_OK;
    if (!sessions->taking && try_single_session(sessions, session)) {
        *found = mr_states_load(sessions->folder, sessions->open, sessions->open_used);
        sessions->open_used = 0;
        return *found ? MR_OK : MR_CORRUPT;
    }
    if (!sessions->taking && begin_flush(sessions) != MR_OK)
        return MR_NEED_ROOM;
    const mr_session *next = next_to_flush(sessions);
    if (!next) {
        sessions->count = sessions->used = 0;
        sessions->taking = 0;
        return MR_OK;
    }
    *session = *next;
    *found = 1;
    return load_states(sessions, session);
}

int mr_sessions_values(const mr_sessions *sessions, mr_session *session, const uint8_t **start, const uint8_t **end)
{
    size_t offset = session->first;
    if (offset == MR_LINK_NONE)
        return 0;
    session->first = MR_LINK_NONE;
    if (offset == MR_LINK_NEWEST) {
        *start = sessions->values;
        *end = sessions->values + sessions->values_used;
        return 1;
    }
    mr_link link = mr_link_at(sessions, offset);
    *start = sessions->bytes + offset + sizeof link + link.states;
    *end = *start + link.values;
    session->first = link.next;
    return 1;
}
