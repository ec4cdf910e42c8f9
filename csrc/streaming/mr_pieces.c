#include "streaming/mr_pieces.h"

#include <string.h>

#include "values/mr_ordered.h"
#include "shuffle/mr_record.h"
#include "values/mr_time.h"

#define KEPT INT64_MIN /* the doubt of a session that an earlier look has kept */
#define SHOWN (-1)     /* the number of the series with the windows in whose place it is */
#define WINDOW_ROOM 80 /* bytes of one of them, in a key or in JSON */

/* ---- the key of a group ---------------------------------------------------------------- */

/* Copies a string without the FF after each 00, and without the 00 at its end. Returns the byte after it. */
static uint8_t *put_last_string(uint8_t *out, const uint8_t *at, const uint8_t *end)
{
    const uint8_t *zero;
    while ((zero = memchr(at, 0, (size_t)(end - at))) && zero + 1 != end) {
        memcpy(out, at, (size_t)(zero + 1 - at));
        out += zero + 1 - at;
        at = zero + 2;
    }
    memcpy(out, at, (size_t)(end - 1 - at));
    return out + (end - 1 - at);
}

/* Returns the byte after a group's key in that of a piece, and sets *last to the last of its columns; NULL: it is
 * none. */
static const uint8_t *skip_group(const mr_session_writer *writer, const uint8_t *key, const uint8_t *end,
                                 const uint8_t **last)
{
    *last = key;
    for (uint32_t b = 0; key && b < writer->by_count; b++) {
        *last = key;
        key = mr_ordered_skip(key, end);
    }
    return key;
}

/* Whether a piece is of the group at work. A key with its bytes at the beginning is another one only if a 00 in a
 * string goes on there. */
static int is_of_group(const mr_session_writer *writer, const uint8_t *key, size_t size)
{
    size_t len = writer->key_size;
    return writer->begun && size > len && !memcmp(key, writer->key, len) && key[len] != 0xFF;
}

/* Begins another group. */
static mr_status begin_group(mr_session_writer *writer, const uint8_t *key, size_t size)
{
    const uint8_t *last, *end = skip_group(writer, key, key + size, &last);
    if (!end)
        return MR_CORRUPT;
    size_t len = (size_t)(end - key);
    writer->want_key = 2 * len >= writer->key_room ? 4 * len + 1 : 0;
    if (writer->want_key)
        return MR_NEED_ROOM;
    uint8_t *shown = writer->key + len;
    memcpy(writer->key, key, len);
    memcpy(shown, key, len);
    writer->key_size = writer->shown_size = len;
    writer->begun = 1;
    if (!writer->apart && last < end && *last >= MR_ORDERED_STRING)
        writer->shown_size = (size_t)(put_last_string(shown + (last + 1 - key), last + 1, end) - shown);
    return MR_OK;
}

/* ---- pieces ---------------------------------------------------------------------------- */

/* Reads one of the two times of a piece, which is a min or a max of ints (mr_state.h). */
static const uint8_t *get_time(const uint8_t *at, const uint8_t *end, int64_t start, int64_t *time)
{
    uint64_t within;
    if (!at || at == end || *at != 1)
        return 0;
    at = mr_varint_get(at + 1, end, &within);
    if (at && __builtin_add_overflow(start, mr_unzigzag(within), time))
        return 0;
    return at;
}

/* Reads a piece, given what follows its group in the key. Sets *from to the start of its cell, or to its own if nothing
 * else is in the cell behind it. */
static mr_status get_piece(const mr_session_writer *writer, const uint8_t *key, const uint8_t *key_end,
                           const uint8_t *states, size_t size, mr_piece *piece, int64_t *from)
{
    uint64_t numbers[3], rows;
    mr_string text;
    size_t escapes;
    int null = 0;
    for (int i = 0; key && i < 3; i++)
        key = null ? 0 : mr_ordered_get(key, key_end, MR_TYPE_INT, 0, &null, &numbers[i], &text, &escapes);
    if (key != key_end || null || __builtin_mul_overflow((int64_t)numbers[0], writer->sessions.gap, from))
        return MR_CORRUPT;
    const uint8_t *at = mr_varint_get(states, states + size, &rows);
    at = get_time(at, states + size, *from, &piece->start);
    at = get_time(at, states + size, *from, &piece->last);
    if (!at)
        return MR_CORRUPT;
    int is_kept = (int64_t)numbers[1] == KEPT;
    piece->doubtful = numbers[1] != 0 && !is_kept;
    piece->changed = !is_kept || numbers[2];
    piece->cutoff = piece->doubtful ? (int64_t)numbers[1] + MR_PIECES_END : 0;
    piece->turn = (int64_t)numbers[2];
    piece->states = states;
    piece->size = size;
    *from = numbers[1] ? *from : piece->start;
    return MR_OK;
}

/* ---- sessions -------------------------------------------------------------------------- */

static const char *const PANES[] = {"on_time", "late", "early"}; /* by mr_session_kind */

/* Sets the last two states to the kind of a row and to the windows in whose place it is. */
static mr_status put_panes(mr_session_writer *writer)
{
    const mr_session *session = &writer->session;
    const mr_shown *shown = writer->sessions.shown;
    const mr_states *states = writer->shown;
    uint64_t *row = writer->sessions.folder->row;
    const char *pane = PANES[session->kind];
    size_t need = 2;
    for (size_t next = session->shown; next; next = shown[next - 1].next)
        need += WINDOW_ROOM;
    writer->want_text = need > writer->text_room ? 2 * need : 0;
    if (writer->want_text)
        return MR_NEED_ROOM;
    uint8_t *out = writer->text;
    *out++ = '[';
    for (size_t next = session->shown; next; next = shown[next - 1].next) {
        mr_shown one = shown[next - 1];
        if (one.start == session->start && one.end == session->end)
            continue;
        if (out[-1] != '[')
            *out++ = ',';
        memcpy(out, "[\"", 2);
        out += 2;
        out += mr_timestamp_format(mr_windows_start(one.start), out);
        memcpy(out, "\",\"", 3);
        out += 3 + mr_timestamp_format(mr_windows_end(one.end), out + 3);
        memcpy(out, "\"]", 2);
        out += 2;
    }
    *out++ = ']';
    uint64_t *words = row + states->state[states->count - 2].at;
    words[0] = (uint64_t)(uintptr_t)pane;
    words[1] = strlen(pane);
    words = row + states->state[states->count - 1].at;
    words[0] = (uint64_t)(uintptr_t)writer->text;
    words[1] = (size_t)(out - writer->text);
    return MR_OK;
}

/* Writes the key of a session that gives a row. */
static uint8_t *put_session_key(const mr_session_writer *writer, uint8_t *out)
{
    out = mr_ordered_put_int(out, mr_windows_end(writer->session.end));
    if (writer->panes) /* a row that takes the place of another one comes behind it */
        out = mr_ordered_put_int(out, writer->session.kind);
    out = mr_ordered_put_int(out, mr_windows_start(writer->session.start));
    memcpy(out, writer->key + writer->key_size, writer->shown_size);
    return out + writer->shown_size;
}

/* Writes the key of a piece that the next look needs, and sets its times. */
static uint8_t *put_piece_key(const mr_session_writer *writer, uint8_t *out)
{
    const mr_session *session = &writer->session;
    int64_t gap = writer->sessions.gap, cell = session->start / gap - (session->start % gap < 0);
    const mr_state *times = writer->sessions.folder->states->state + MR_PIECES_TIMES;
    uint64_t *row = writer->sessions.folder->row;
    row[times[0].at] = row[times[1].at] = 1;
    row[times[0].at + 1] = (uint64_t)(session->start - cell * gap);
    row[times[1].at + 1] = (uint64_t)(session->end - gap - cell * gap);
    memcpy(out, writer->key, writer->key_size);
    out = mr_ordered_put_int(out + writer->key_size, cell);
    out = mr_ordered_put_int(out, session->doubtful ? session->cutoff - MR_PIECES_END : KEPT);
    return mr_ordered_put_int(out, session->doubtful ? session->turn : session->changed);
}

/* Notes when a kept session closes, or the turn of a doubtful row comes. */
static void note_due(mr_session_writer *writer)
{
    const mr_session *session = &writer->session;
    int64_t due = session->end - 1;
    if (session->doubtful && session->cutoff > due)
        due = session->cutoff;
    if ((session->doubtful || session->end > writer->sessions.border) && due < writer->due)
        writer->due = due;
}

/* Makes the record of the session that was found, whose states are in the folder's row. */
static mr_status make_record(mr_session_writer *writer)
{
    const uint64_t *row = writer->sessions.folder->row;
    int is_kept = writer->session.kind == MR_SESSION_KEPT;
    const mr_states *states = is_kept ? writer->sessions.folder->states : writer->shown;
    if (writer->panes && !is_kept && put_panes(writer) != MR_OK)
        return MR_NEED_ROOM;
    size_t key_size = is_kept ? writer->key_size : writer->shown_size;
    size_t need = 3 * MR_ORDERED_NUMBER_MAX + key_size + MR_RADIX_ADD_SLACK + mr_states_size(states, row);
    writer->want_out = need > writer->out_room ? 2 * need : 0;
    if (writer->want_out)
        return MR_NEED_ROOM;
    uint8_t *out = is_kept ? put_piece_key(writer, writer->out) : put_session_key(writer, writer->out);
    writer->out_key = (size_t)(out - writer->out);
    writer->out_size = (size_t)(mr_states_encode(states, row, out) - writer->out);
    if (!is_kept && writer->sampled < writer->sample_room)
        writer->sample[writer->sampled++] = mr_word_at(writer->out, writer->out_key, 0);
    writer->hash = mr_hash_xxh3(writer->out, writer->out_key, 0);
    writer->has_values = writer->apart;
    writer->value = writer->value_end = 0;
    writer->next_shown = is_kept ? writer->session.shown : 0;
    if (is_kept)
        note_due(writer);
    writer->records += !is_kept;
    writer->found = 0;
    return MR_OK;
}

/* Adds a record to the buffer in which it belongs. */
static mr_status put_record(mr_session_writer *writer, mr_radix *radix, size_t key_size, const uint8_t *value,
                            size_t value_size)
{
    writer->kept_is_full = writer->session.kind == MR_SESSION_KEPT;
    if (mr_radix_add(writer->kept_is_full ? writer->kept : radix, writer->out, key_size, &writer->hash, value,
                     value_size, &writer->want_chunks))
        return MR_NEED_ROOM;
    return MR_OK;
}

/* Adds the next window in whose place a kept session is. */
static mr_status add_shown(mr_session_writer *writer, mr_radix *radix)
{
    static const uint8_t once[] = {0, 1};
    mr_shown shown = writer->sessions.shown[writer->next_shown - 1];
    size_t need = writer->out_key + WINDOW_ROOM;
    writer->want_out = need > writer->out_room ? 2 * need : 0;
    if (writer->want_out)
        return MR_NEED_ROOM;
    uint8_t *out = mr_ordered_put_int(writer->out + writer->out_key, SHOWN);
    out = mr_ordered_put_int(mr_ordered_put_int(out, shown.start), shown.end);
    mr_status status = put_record(writer, radix, (size_t)(out - writer->out), once, sizeof once);
    writer->next_shown = status == MR_OK ? shown.next : writer->next_shown;
    return status;
}

/* Adds the next value of the session to the sort buffer. */
static mr_status add_value(mr_session_writer *writer, mr_radix *radix)
{
    const uint8_t *place, *value;
    size_t place_size, value_size;
    const uint8_t *next =
        mr_record_decode_bytes(writer->value, writer->value_end, &place, &place_size, &value, &value_size);
    if (!next)
        return MR_CORRUPT;
    size_t size = writer->out_key + place_size;
    writer->want_out = size + MR_RADIX_ADD_SLACK > writer->out_room ? 2 * (size + MR_RADIX_ADD_SLACK) : 0;
    if (writer->want_out)
        return MR_NEED_ROOM;
    memcpy(writer->out + writer->out_key, place, place_size);
    mr_status status = put_record(writer, radix, size, value, value_size);
    writer->value = status == MR_OK ? next : writer->value;
    return status;
}

/* Adds the session that was made to the sort buffer, and its values. */
static mr_status add_session(mr_session_writer *writer, mr_radix *radix)
{
    const uint8_t *value = writer->out + writer->out_key;
    size_t size = writer->out_size - writer->out_key;
    if (writer->out_size && put_record(writer, radix, writer->out_key, value, size) != MR_OK)
        return MR_NEED_ROOM;
    writer->out_size = 0;
    while (writer->next_shown)
        if (add_shown(writer, radix) != MR_OK)
            return MR_NEED_ROOM;
    for (mr_status status = MR_OK; writer->has_values;) {
        if (writer->value == writer->value_end)
            writer->has_values =
                mr_sessions_values(&writer->sessions, &writer->session, &writer->value, &writer->value_end);
        else
            status = add_value(writer, radix);
        if (status != MR_OK)
            return status;
    }
    return MR_OK;
}

/* Adds all sessions to the sort buffer that nothing can join any more. */
static mr_status take_sessions(mr_session_writer *writer, mr_radix *radix)
{
    for (;;) {
        mr_status status = add_session(writer, radix);
        if (status == MR_OK && !writer->found)
            status = mr_sessions_next(&writer->sessions, &writer->session, &writer->found);
        if (status != MR_OK || !writer->found)
            return status;
        status = make_record(writer);
        if (status != MR_OK)
            return status;
    }
}

static void forget_wants(mr_session_writer *writer)
{
    writer->want_key = writer->want_out = writer->want_text = writer->want_chunks = 0;
    mr_sessions *sessions = &writer->sessions;
    sessions->want_held = sessions->want_bytes = sessions->want_open = sessions->want_values = sessions->want_shown = 0;
}

/* Adds what stands in the place of a value: it is one, or a window in whose place the piece is. */
static mr_status add_value_of_piece(mr_session_writer *writer, const uint8_t *place, size_t place_size,
                                    const uint8_t *value, size_t size)
{
    uint64_t numbers[3] = {0};
    int null = 0;
    mr_string text;
    size_t escapes;
    const uint8_t *end = place + place_size;
    const uint8_t *at = mr_ordered_get(place, end, MR_TYPE_INT, 0, &null, &numbers[0], &text, &escapes);
    if (at && (int64_t)numbers[0] != SHOWN)
        return mr_sessions_add_value(&writer->sessions, place, place_size, value, size);
    for (int i = 1; at && i < 3; i++)
        at = mr_ordered_get(at, end, MR_TYPE_INT, 0, &null, &numbers[i], &text, &escapes);
    if (at != end)
        return MR_CORRUPT;
    return mr_sessions_add_shown(&writer->sessions, (int64_t)numbers[1], (int64_t)numbers[2]);
}

/* Adds a piece, or one of its values. MR_NEED_FLUSH: first take all sessions. */
static mr_status add_piece(mr_session_writer *writer, const uint8_t *key, size_t key_size, const uint8_t *states,
                           size_t size)
{
    mr_piece piece;
    int64_t from;
    if (size && !*states) {
        if (!writer->piece_size || key_size <= writer->piece_size)
            return MR_CORRUPT;
        return add_value_of_piece(writer, key + writer->piece_size, key_size - writer->piece_size, states, size);
    }
    if (!is_of_group(writer, key, key_size)) {
        int is_first = !writer->begun;
        writer->begun = 0;
        mr_status status = is_first ? begin_group(writer, key, key_size) : MR_NEED_FLUSH;
        if (status != MR_OK)
            return status;
    }
    mr_status status = get_piece(writer, key + writer->key_size, key + key_size, states, size, &piece, &from);
    writer->piece_size = key_size;
    return status == MR_OK ? mr_sessions_add(&writer->sessions, &piece, from) : status;
}

mr_status mr_session_writer_read(mr_session_writer *writer, const uint8_t *block, size_t size, size_t *at,
                                 mr_radix *radix)
{
    const uint8_t *end = block + size, *key, *states;
    size_t key_size, states_size;
    forget_wants(writer);
    while (writer->taking || *at < size) {
        mr_status status = writer->taking ? take_sessions(writer, radix) : MR_OK;
        if (status != MR_OK)
            return status;
        writer->taking = 0;
        if (*at == size)
            break;
        const uint8_t *next = mr_record_decode_bytes(block + *at, end, &key, &key_size, &states, &states_size);
        if (!next)
            return MR_CORRUPT;
        status = add_piece(writer, key, key_size, states, states_size);
        writer->taking = status == MR_NEED_FLUSH;
        if (status != MR_OK && !writer->taking)
            return status;
        *at = status == MR_OK ? (size_t)(next - block) : *at;
    }
    return MR_OK;
}

mr_status mr_session_writer_finish(mr_session_writer *writer, mr_radix *radix)
{
    forget_wants(writer);
    return take_sessions(writer, radix);
}
