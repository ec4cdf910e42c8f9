#include "streaming/mr_sessions_held.h"

#include "shuffle/mr_record.h"

#define FOLD_BYTES 2048 /* states of fewer bytes are folded only when the session is complete */

/* ---- the newest session ---------------------------------------------------------------- */

/* Returns the room that so many bytes of states need if they are to be folded where they are. */
static size_t room_to_fold(const mr_sessions *sessions, size_t size)
{
    return 2 * (size + sessions->folder->states->count * MR_STATE_FOLD_SLACK);
}

static mr_status fold_open(mr_sessions *sessions)
{
    uint8_t *spare = sessions->open + room_to_fold(sessions, sessions->open_used) / 2;
    sessions->open_used = mr_states_fold(sessions->folder, sessions->open, sessions->open_used, spare);
    sessions->open_folded = sessions->open_used;
    return sessions->open_used ? MR_OK : MR_CORRUPT;
}

/* Adds states to the newest session. */
static mr_status add_states(mr_sessions *sessions, const uint8_t *states, size_t size)
{
    if (sessions->open_used > 2 * sessions->open_folded + FOLD_BYTES && fold_open(sessions))
        return MR_CORRUPT;
    size_t need = room_to_fold(sessions, sessions->open_used + size);
    if (need > sessions->open_room) {
        sessions->want_open = 2 * need;
        return MR_NEED_ROOM;
    }
    memcpy(sessions->open + sessions->open_used, states, size);
    sessions->open_used += size;
    return MR_OK;
}

/* Makes room for more values of the newest session. */
static mr_status check_values(mr_sessions *sessions, size_t size)
{
    size_t need = sessions->values_used + size;
    sessions->want_values = need > sessions->values_room ? 2 * need : 0;
    return sessions->want_values ? MR_NEED_ROOM : MR_OK;
}

/* ---- what is held ---------------------------------------------------------------------- */

static size_t size_of(mr_link one)
{
    return sizeof one + one.states + one.values;
}

/* Whether there is room for one more session with so many bytes of states and values. */
static mr_status check_room(mr_sessions *sessions, size_t size)
{
    size_t bytes = sessions->used + sizeof(mr_link) + size;
    sessions->want_held = sessions->count == sessions->held_room ? 2 * sessions->count + 1 : 0;
    sessions->want_bytes = bytes > sessions->bytes_room ? 2 * bytes : 0;
    return sessions->want_held || sessions->want_bytes ? MR_NEED_ROOM : MR_OK;
}

/* Keeps a session, or a doubtful row. There must be room. */
static void hold(mr_sessions *sessions, mr_session session, const uint8_t *states, size_t size, size_t values)
{
    mr_link made = {MR_LINK_NONE, size, values};
    uint8_t *out = sessions->bytes + sessions->used;
    session.first = session.last = sessions->used;
    memcpy(out, &made, sizeof made);
    memcpy(out + sizeof made, states, size);
    if (values)
        memcpy(out + sizeof made + size, sessions->values, values);
    sessions->used += size_of(made);
    sessions->held[sessions->count++] = session;
}

mr_status mr_sessions_hold_newest(mr_sessions *sessions)
{
    mr_status status = check_room(sessions, sessions->open_used + sessions->values_used);
    if (status == MR_OK) {
        mr_session newest = {.start = sessions->start,
                             .end = sessions->end,
                             .changed = sessions->open_changed,
                             .shown = sessions->open_shown};
        hold(sessions, newest, sessions->open, sessions->open_used, sessions->values_used);
        sessions->open_used = 0;
    }
    return status;
}

/* Adds a doubtful row to the newest session. */
static mr_status absorb_one(mr_sessions *sessions, const uint8_t *bytes, mr_link one)
{
    const uint8_t *states = bytes + sizeof one;
    mr_status status = check_values(sessions, one.values);
    status = status == MR_OK ? add_states(sessions, states, one.states) : status;
    if (status == MR_OK && one.values) {
        memcpy(sessions->values + sessions->values_used, states + one.states, one.values);
        sessions->values_used += one.values;
    }
    return status;
}

/* Adds the doubtful rows to the newest session that lie inside it, and are not late for it: when their turn comes, they
 * will not change its bounds. So a session may have any number of them, too. */
static mr_status absorb(mr_sessions *sessions)
{
    size_t kept = 0, used = 0;
    mr_status status = MR_OK;
    for (size_t i = 0; i < sessions->count; i++) {
        mr_session one = sessions->held[i];
        mr_link found = mr_link_at(sessions, one.first);
        const uint8_t *bytes = sessions->bytes + one.first;
        int is_inside = sessions->open_used && one.start >= sessions->start && one.end <= sessions->end;
        if (status == MR_OK && one.doubtful && is_inside && one.cutoff < sessions->end) {
            status = absorb_one(sessions, bytes, found);
            if (status == MR_OK) {
                sessions->open_changed = 1;
                sessions->doubtful--;
                continue;
            }
        }
        memmove(sessions->bytes + used, bytes, size_of(found));
        one.first = one.last = used;
        sessions->held[kept++] = one;
        used += size_of(found);
    }
    sessions->count = kept;
    sessions->used = used;
    return status;
}

static mr_status add_doubtful(mr_sessions *sessions, const mr_piece *piece)
{
    mr_session row = {.start = piece->start,
                      .end = piece->start + sessions->gap,
                      .doubtful = 1,
                      .changed = 1,
                      .cutoff = piece->cutoff,
                      .turn = piece->turn};
    if (check_room(sessions, piece->size) != MR_OK) {
        sessions->want_held = sessions->want_bytes = 0;
        mr_status status = absorb(sessions);
        if (status != MR_OK)
            return status;
        status = check_room(sessions, piece->size);
        if (2 * sessions->count > sessions->held_room) /* else there would soon be too little again */
            sessions->want_held = 2 * sessions->held_room;
        if (2 * sessions->used > sessions->bytes_room)
            sessions->want_bytes = 2 * sessions->bytes_room;
        if (status != MR_OK || sessions->want_held || sessions->want_bytes)
            return MR_NEED_ROOM;
    }
    hold(sessions, row, piece->states, piece->size, 0);
    sessions->doubtful++;
    return MR_OK;
}

mr_status mr_sessions_add(mr_sessions *sessions, const mr_piece *piece, int64_t from)
{
    int is_empty = !sessions->count && !sessions->open_used;
    int64_t end = piece->last + sessions->gap;
    mr_sessions_forget_wants(sessions);
    if (sessions->taking || (!is_empty && from > sessions->reach))
        return MR_NEED_FLUSH;
    if (is_empty)
        sessions->shown_used = 0;
    mr_status status = MR_OK;
    if (piece->doubtful) {
        status = add_doubtful(sessions, piece);
    } else {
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
        } else if (status == MR_OK) { /* a kept session may be longer than the pieces behind it */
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
    if (sessions->is_held) { /* it is the last one */
        sessions->want_bytes = sessions->used + size > sessions->bytes_room ? 2 * (sessions->used + size) : 0;
        start = sessions->bytes + sessions->used;
    }
    if (sessions->is_held ? sessions->want_bytes != 0 : check_values(sessions, size) != MR_OK)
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
    size_t place = sessions->held[sessions->count - 1].first;
    mr_link last = mr_link_at(sessions, place);
    last.values += size;
    memcpy(sessions->bytes + place, &last, sizeof last);
    sessions->used += size;
    return MR_OK;
}

mr_status mr_sessions_add_shown(mr_sessions *sessions, int64_t start, int64_t end)
{
    if (sessions->is_held || !sessions->open_used)
        return MR_CORRUPT;
    sessions->want_shown = sessions->shown_used == sessions->shown_room ? 2 * sessions->shown_used + 1 : 0;
    if (sessions->want_shown)
        return MR_NEED_ROOM;
    size_t *next = &sessions->open_shown;
    while (*next) /* they stay in the order of their starts */
        next = &sessions->shown[*next - 1].next;
    sessions->shown[sessions->shown_used++] = (mr_shown){start, end, 0};
    *next = sessions->shown_used;
    return MR_OK;
}
