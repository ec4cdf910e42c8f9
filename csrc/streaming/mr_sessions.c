#include "streaming/mr_sessions_held.h"

#include "shuffle/mr_record.h"

#define FOLD_BYTES 2048 /* states smaller than this are not folded until the session is complete */

/* ---- the newest session ---------------------------------------------------------------- */

/* Returns the buffer capacity needed to fold `size` bytes of aggregate states in place, including scratch space. */
static size_t fold_capacity(const mr_sessions *sessions, size_t size)
{
    return 2 * (size + sessions->folder->states->count * MR_STATE_FOLD_SLACK);
}

/* Combines the aggregate states appended to the newest session into one set of states. */
static mr_status fold_newest_states(mr_sessions *sessions)
{
    uint8_t *scratch = sessions->open + fold_capacity(sessions, sessions->open_used) / 2;
    sessions->open_used = mr_states_fold(sessions->folder, sessions->open, sessions->open_used, scratch);
    sessions->open_folded = sessions->open_used;
    return sessions->open_used ? MR_OK : MR_CORRUPT;
}

/* Appends aggregate states to the newest session. First folds the existing states if they have more than doubled since
 * the last fold. */
static mr_status add_states(mr_sessions *sessions, const uint8_t *states, size_t size)
{
    if (sessions->open_used > 2 * sessions->open_folded + FOLD_BYTES && fold_newest_states(sessions))
        return MR_CORRUPT;
    size_t need = fold_capacity(sessions, sessions->open_used + size);
    if (need > sessions->open_room) {
        sessions->want_open = 2 * need;
        return MR_NEED_ROOM;
    }
    memcpy(sessions->open + sessions->open_used, states, size);
    sessions->open_used += size;
    return MR_OK;
}

/* Returns MR_OK if `size` more bytes fit in the newest session's value buffer, and otherwise requests a larger one. */
static mr_status check_values_capacity(mr_sessions *sessions, size_t size)
{
    size_t need = sessions->values_used + size;
    sessions->want_values = need > sessions->values_room ? 2 * need : 0;
    return sessions->want_values ? MR_NEED_ROOM : MR_OK;
}

/* ---- buffered sessions and rows -------------------------------------------------------- */

/* Returns the size of a list node in bytes, including its states and values. */
static size_t link_size(mr_link link)
{
    return sizeof link + link.states + link.values;
}

/* Returns MR_OK if one more session with `size` bytes of states and values fits. If not, requests larger buffers. */
static mr_status check_buffer_capacity(mr_sessions *sessions, size_t size)
{
    size_t bytes = sessions->used + sizeof(mr_link) + size;
    sessions->want_held = sessions->count == sessions->held_room ? 2 * sessions->count + 1 : 0;
    sessions->want_bytes = bytes > sessions->bytes_room ? 2 * bytes : 0;
    return sessions->want_held || sessions->want_bytes ? MR_NEED_ROOM : MR_OK;
}

/* Appends a session or a possibly late row to `held`, copying its states and the first `values_size` bytes of
 * sessions->values. The caller has checked the capacity. */
static void buffer_session(mr_sessions *sessions, mr_session session, const uint8_t *states, size_t size,
                           size_t values_size)
{
    mr_link link = {MR_LINK_NONE, size, values_size};
    uint8_t *out = sessions->bytes + sessions->used;
    session.first = session.last = sessions->used;
    memcpy(out, &link, sizeof link);
    memcpy(out + sizeof link, states, size);
    if (values_size)
        memcpy(out + sizeof link + size, sessions->values, values_size);
    sessions->used += link_size(link);
    sessions->held[sessions->count++] = session;
}

mr_status mr_sessions_hold_newest(mr_sessions *sessions)
{
    mr_status status = check_buffer_capacity(sessions, sessions->open_used + sessions->values_used);
    if (status == MR_OK) {
        mr_session newest = {.start = sessions->start,
                             .end = sessions->end,
                             .changed = sessions->open_changed,
                             .shown = sessions->open_shown};
        buffer_session(sessions, newest, sessions->open, sessions->open_used, sessions->values_used);
        sessions->open_used = 0;
    }
    return status;
}

/* Adds the states and values of a buffered row, whose list node is at `bytes`, to the newest session. */
static mr_status absorb_row(mr_sessions *sessions, const uint8_t *bytes, mr_link link)
{
    const uint8_t *states = bytes + sizeof link;
    mr_status status = check_values_capacity(sessions, link.values);
    status = status == MR_OK ? add_states(sessions, states, link.states) : status;
    if (status == MR_OK && link.values) {
        memcpy(sessions->values + sessions->values_used, states + link.states, link.values);
        sessions->values_used += link.values;
    }
    return status;
}

/* Frees buffer space by merging possibly late rows into the newest session, and compacts the remaining entries.
 *
 * A row qualifies if it lies inside the session and is not late for it, because applying it later would not change the
 * session's bounds. A session can therefore have any number of such rows.
 */
static mr_status absorb_contained_rows(mr_sessions *sessions)
{
    size_t remaining = 0, used = 0;
    mr_status status = MR_OK;
    for (size_t i = 0; i < sessions->count; i++) {
        mr_session entry = sessions->held[i];
        mr_link link = mr_link_at(sessions, entry.first);
        const uint8_t *bytes = sessions->bytes + entry.first;
        int is_inside = sessions->open_used && entry.start >= sessions->start && entry.end <= sessions->end;
        if (status == MR_OK && entry.doubtful && is_inside && entry.cutoff < sessions->end) {
            status = absorb_row(sessions, bytes, link);
            if (status == MR_OK) {
                sessions->open_changed = 1;
                sessions->doubtful--;
                continue;
            }
        }
        memmove(sessions->bytes + used, bytes, link_size(link));
        entry.first = entry.last = used;
        sessions->held[remaining++] = entry;
        used += link_size(link);
    }
    sessions->count = remaining;
    sessions->used = used;
    return status;
}

/* Buffers a possibly late row. If the buffers are full, tries to free space before requesting larger ones. */
static mr_status add_possibly_late_row(mr_sessions *sessions, const mr_piece *piece)
{
    mr_session row = {.start = piece->start,
                      .end = piece->start + sessions->gap,
                      .doubtful = 1,
                      .changed = 1,
                      .cutoff = piece->cutoff,
                      .turn = piece->turn};
    if (check_buffer_capacity(sessions, piece->size) != MR_OK) {
        sessions->want_held = sessions->want_bytes = 0;
        mr_status status = absorb_contained_rows(sessions);
        if (status != MR_OK)
            return status;
        status = check_buffer_capacity(sessions, piece->size);
        if (2 * sessions->count > sessions->held_room) /* still over half full, so it would soon fill up again */
            sessions->want_held = 2 * sessions->held_room;
        if (2 * sessions->used > sessions->bytes_room)
            sessions->want_bytes = 2 * sessions->bytes_room;
        if (status != MR_OK || sessions->want_held || sessions->want_bytes)
            return MR_NEED_ROOM;
    }
    buffer_session(sessions, row, piece->states, piece->size, 0);
    sessions->doubtful++;
    return MR_OK;
}

mr_status mr_sessions_add(mr_sessions *sessions, const mr_piece *piece, int64_t from)
{
    int is_empty = !sessions->count && !sessions->open_used;
    int64_t end = piece->last + sessions->gap;
    mr_sessions_clear_requests(sessions);
    if (sessions->taking || (!is_empty && from > sessions->reach))
        return MR_NEED_FLUSH;
    if (is_empty)
        sessions->shown_used = 0;
    mr_status status = MR_OK;
    if (piece->doubtful) {
        status = add_possibly_late_row(sessions, piece);
    } else {
        /* An on-time piece extends the newest session, or starts a new session if it begins after the end. */
        if (sessions->open_used && piece->start > sessions->end)
            status = mr_sessions_hold_newest(sessions);
        int is_new = !sessions->open_used;
        if (is_new)
            sessions->open_folded = sessions->values_used = 0;
        if (status == MR_OK)
            status = add_states(sessions, piece->states, piece->size);
        if (status == MR_OK && is_new) {
            sessions->start = piece->start;
            sessions->end = end;
            sessions->open_changed = piece->changed;
            sessions->open_shown = 0;
        } else if (status == MR_OK) { /* a retained session may extend beyond the pieces that follow it */
            sessions->start = piece->start < sessions->start ? piece->start : sessions->start;
            sessions->end = end > sessions->end ? end : sessions->end;
            sessions->open_changed |= piece->changed;
        }
    }
    if (status == MR_OK && (is_empty || end > sessions->reach))
        sessions->reach = end;
    sessions->is_held = piece->doubtful;
    return status;
}

mr_status mr_sessions_add_value(mr_sessions *sessions, const uint8_t *key, size_t key_size, const uint8_t *value,
                                size_t value_size)
{
    size_t size = key_size + value_size + MR_RECORD_OVERHEAD;
    uint8_t *start = sessions->values + sessions->values_used;
    if (sessions->is_held) { /* the row is the last entry in `bytes`, so its values can grow in place */
        sessions->want_bytes = sessions->used + size > sessions->bytes_room ? 2 * (sessions->used + size) : 0;
        start = sessions->bytes + sessions->used;
    }
    if (sessions->is_held ? sessions->want_bytes != 0 : check_values_capacity(sessions, size) != MR_OK)
        return MR_NEED_ROOM;
    uint8_t *out = mr_varint_put(start, key_size);
    memcpy(out, key, key_size);
    out = mr_varint_put(out + key_size, value_size);
    memcpy(out, value, value_size);
    size = (size_t)(out + value_size - start);
    if (!sessions->is_held) {
        sessions->values_used += size;
        return MR_OK;
    }
    size_t link_offset = sessions->held[sessions->count - 1].first;
    mr_link last = mr_link_at(sessions, link_offset);
    last.values += size;
    memcpy(sessions->bytes + link_offset, &last, sizeof last);
    sessions->used += size;
    return MR_OK;
}

mr_status mr_sessions_add_superseded(mr_sessions *sessions, int64_t start, int64_t end)
{
    if (sessions->is_held || !sessions->open_used)
        return MR_CORRUPT;
    sessions->want_shown = sessions->shown_used == sessions->shown_room ? 2 * sessions->shown_used + 1 : 0;
    if (sessions->want_shown)
        return MR_NEED_ROOM;
    size_t *next = &sessions->open_shown;
    while (*next) /* append, which keeps the windows sorted by start */
        next = &sessions->shown[*next - 1].next;
    sessions->shown[sessions->shown_used++] = (mr_emitted_window){start, end, 0};
    *next = sessions->shown_used;
    return MR_OK;
}
