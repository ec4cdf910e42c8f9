#include "streaming/mr_pieces.h"

#include <string.h>

#include "values/mr_ordered.h"
#include "shuffle/mr_record.h"
#include "values/mr_time.h"

#define DOUBT_RETAINED INT64_MIN /* the `doubt` in the key of a session retained by an earlier pass */
#define SUPERSEDED_SERIES (-1)   /* series number of the emitted windows that a session supersedes */
#define WINDOW_SIZE_MAX 80       /* maximum bytes of one window, in a key or as JSON */

/* ---- group keys ------------------------------------------------------------------------ */

/* Unescapes a string of a normalized key: drops the FF after each 00, and the terminating 00. Returns the end of the
 * output. */
static uint8_t *put_unescaped_string(uint8_t *out, const uint8_t *input, const uint8_t *end)
{
    const uint8_t *zero;
    while ((zero = memchr(input, 0, (size_t)(end - input))) && zero + 1 != end) {
        memcpy(out, input, (size_t)(zero + 1 - input));
        out += zero + 1 - input;
        input = zero + 2;
    }
    memcpy(out, input, (size_t)(end - 1 - input));
    return out + (end - 1 - input);
}

/* Skips the group key with which the key of a partial session starts, and sets *last to the start of its last column.
 * Returns the end of the group key, or NULL if it is corrupt. */
static const uint8_t *skip_group_key(const mr_session_writer *writer, const uint8_t *key, const uint8_t *end,
                                     const uint8_t **last)
{
    *last = key;
    for (uint32_t b = 0; key && b < writer->by_count; b++) {
        *last = key;
        key = mr_ordered_skip(key, end);
    }
    return key;
}

/* Returns whether `key` starts with the current group key. A matching prefix is enough unless FF follows it: then the
 * final 00 is an escaped byte inside a longer string. */
static int is_in_current_group(const mr_session_writer *writer, const uint8_t *key, size_t size)
{
    size_t len = writer->key_size;
    return writer->begun && size > len && !memcmp(key, writer->key, len) && key[len] != 0xFF;
}

/* Makes the group key at the start of `key` the current group. Stores it twice in writer->key: unchanged, for the keys
 * of partial sessions, and as it is encoded in the keys of output rows. */
static mr_status begin_group(mr_session_writer *writer, const uint8_t *key, size_t size)
{
    const uint8_t *last, *end = skip_group_key(writer, key, key + size, &last);
    if (!end)
        return MR_CORRUPT;
    size_t len = (size_t)(end - key);
    writer->want_key = 2 * len >= writer->key_room ? 4 * len + 1 : 0;
    if (writer->want_key)
        return MR_NEED_ROOM;
    uint8_t *output_key = writer->key + len;
    memcpy(writer->key, key, len);
    memcpy(output_key, key, len);
    writer->key_size = writer->shown_size = len;
    writer->begun = 1;
    /* A string that ends the session key needs no escaping or terminator. */
    if (!writer->apart && last < end && *last >= MR_ORDERED_STRING)
        writer->shown_size = (size_t)(put_unescaped_string(output_key + (last + 1 - key), last + 1, end) - output_key);
    return MR_OK;
}

/* ---- pieces ---------------------------------------------------------------------------- */

/* Decodes the first or last time of a partial session, stored as an int min or max state (mr_state.h) relative to
 * `start`. Returns the end of the state, or NULL if it is corrupt or `input` is NULL. */
static const uint8_t *get_time(const uint8_t *input, const uint8_t *end, int64_t start, int64_t *time)
{
    uint64_t relative_time;
    if (!input || input == end || *input != 1)
        return 0;
    input = mr_varint_get(input + 1, end, &relative_time);
    if (input && __builtin_add_overflow(start, mr_unzigzag(relative_time), time))
        return 0;
    return input;
}

/* Decodes a partial session (a piece) from its aggregate states and the part of its key after the group key.
 *
 * Sets *from to a lower bound for the start of this and all later pieces. For a piece of on-time rows, which sorts last
 * in its time bucket, that is its own start. For any other piece, it is the start of the bucket.
 */
static mr_status decode_piece(const mr_session_writer *writer, const uint8_t *key, const uint8_t *key_end,
                              const uint8_t *states, size_t size, mr_piece *piece, int64_t *from)
{
    uint64_t numbers[3], rows;
    mr_string text;
    size_t escapes;
    int null = 0;
    /* The key's numbers are the time bucket, the cutoff (0 if on time) and the sequence number (mr_pieces.h). */
    for (int i = 0; key && i < 3; i++)
        key = null ? 0 : mr_ordered_get(key, key_end, MR_TYPE_INT, 0, &null, &numbers[i], &text, &escapes);
    if (key != key_end || null || __builtin_mul_overflow((int64_t)numbers[0], writer->sessions.gap, from))
        return MR_CORRUPT;
    const uint8_t *cursor = mr_varint_get(states, states + size, &rows);
    cursor = get_time(cursor, states + size, *from, &piece->start);
    cursor = get_time(cursor, states + size, *from, &piece->last);
    if (!cursor)
        return MR_CORRUPT;
    int is_retained = (int64_t)numbers[1] == DOUBT_RETAINED;
    piece->doubtful = numbers[1] != 0 && !is_retained;
    piece->changed = !is_retained || numbers[2];
    piece->cutoff = piece->doubtful ? (int64_t)numbers[1] + MR_PIECES_END : 0;
    piece->turn = (int64_t)numbers[2];
    piece->states = states;
    piece->size = size;
    *from = numbers[1] ? *from : piece->start;
    return MR_OK;
}

/* ---- sessions -------------------------------------------------------------------------- */

static const char *const PANES[] = {"on_time", "late", "early"}; /* indexed by mr_session_kind */

/* Sets the last two aggregate states of the output row: why it is emitted ("on_time", "late" or "early"), and a JSON
 * list of the previously emitted windows that it supersedes. */
static mr_status put_panes(mr_session_writer *writer)
{
    const mr_session *session = &writer->session;
    const mr_emitted_window *superseded = writer->sessions.shown;
    const mr_states *states = writer->shown;
    uint64_t *row = writer->sessions.folder->row;
    const char *pane = PANES[session->kind];
    size_t need = 2;
    for (size_t next = session->shown; next; next = superseded[next - 1].next)
        need += WINDOW_SIZE_MAX;
    writer->want_text = need > writer->text_room ? 2 * need : 0;
    if (writer->want_text)
        return MR_NEED_ROOM;
    uint8_t *out = writer->text;
    *out++ = '[';
    for (size_t next = session->shown; next; next = superseded[next - 1].next) {
        mr_emitted_window window = superseded[next - 1];
        if (window.start == session->start && window.end == session->end)
            continue;
        if (out[-1] != '[')
            *out++ = ',';
        memcpy(out, "[\"", 2);
        out += 2;
        out += mr_timestamp_format(mr_windows_start(window.start), out);
        memcpy(out, "\",\"", 3);
        out += 3 + mr_timestamp_format(mr_windows_end(window.end), out + 3);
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

/* Writes the key of a session that is emitted as a row. Returns the end of the key. */
static uint8_t *put_session_key(const mr_session_writer *writer, uint8_t *out)
{
    out = mr_ordered_put_int(out, mr_windows_end(writer->session.end));
    if (writer->panes) /* so that a row sorts after the row that it supersedes */
        out = mr_ordered_put_int(out, writer->session.kind);
    out = mr_ordered_put_int(out, mr_windows_start(writer->session.start));
    memcpy(out, writer->key + writer->key_size, writer->shown_size);
    return out + writer->shown_size;
}

/* Writes the key under which a stream retains a session, so that its next pass reads it back as a partial session. Also
 * stores the session's first and last time in its aggregate states. Returns the end of the key. */
static uint8_t *put_piece_key(const mr_session_writer *writer, uint8_t *out)
{
    const mr_session *session = &writer->session;
    int64_t gap = writer->sessions.gap, bucket = session->start / gap - (session->start % gap < 0);
    const mr_state *times = writer->sessions.folder->states->state + MR_PIECES_TIMES;
    uint64_t *row = writer->sessions.folder->row;
    row[times[0].at] = row[times[1].at] = 1;
    row[times[0].at + 1] = (uint64_t)(session->start - bucket * gap);
    row[times[1].at + 1] = (uint64_t)(session->end - gap - bucket * gap);
    memcpy(out, writer->key, writer->key_size);
    out = mr_ordered_put_int(out + writer->key_size, bucket);
    out = mr_ordered_put_int(out, session->doubtful ? session->cutoff - MR_PIECES_END : DOUBT_RETAINED);
    return mr_ordered_put_int(out, session->doubtful ? session->turn : session->changed);
}

/* Updates writer->due, the lowest watermark at which there is more output, for the entry being retained. An open
 * session is due when it closes. A possibly late row also waits until the watermark reaches its cutoff. */
static void update_due_watermark(mr_session_writer *writer)
{
    const mr_session *session = &writer->session;
    int64_t due = session->end - 1;
    if (session->doubtful && session->cutoff > due)
        due = session->cutoff;
    if ((session->doubtful || session->end > writer->sessions.border) && due < writer->due)
        writer->due = due;
}

/* Encodes writer->session as a record in writer->out. Its aggregate states must be loaded in sessions.folder->row. */
static mr_status encode_session(mr_session_writer *writer)
{
    const uint64_t *row = writer->sessions.folder->row;
    int is_retained = writer->session.kind == MR_SESSION_KEPT;
    const mr_states *states = is_retained ? writer->sessions.folder->states : writer->shown;
    if (writer->panes && !is_retained && put_panes(writer) != MR_OK)
        return MR_NEED_ROOM;
    size_t key_size = is_retained ? writer->key_size : writer->shown_size;
    size_t need = 3 * MR_ORDERED_NUMBER_MAX + key_size + MR_RADIX_ADD_SLACK + mr_states_size(states, row);
    writer->want_out = need > writer->out_room ? 2 * need : 0;
    if (writer->want_out)
        return MR_NEED_ROOM;
    uint8_t *out = is_retained ? put_piece_key(writer, writer->out) : put_session_key(writer, writer->out);
    writer->out_key = (size_t)(out - writer->out);
    writer->out_size = (size_t)(mr_states_encode(states, row, out) - writer->out);
    if (!is_retained && writer->sampled < writer->sample_room)
        writer->sample[writer->sampled++] = mr_word_at(writer->out, writer->out_key, 0);
    writer->hash = mr_hash_xxh3(writer->out, writer->out_key, 0);
    writer->has_values = writer->apart;
    writer->value = writer->value_end = 0;
    writer->next_shown = is_retained ? writer->session.shown : 0;
    if (is_retained)
        update_due_watermark(writer);
    writer->records += !is_retained;
    writer->found = 0;
    return MR_OK;
}

/* Adds a record, whose key is in writer->out, to a sort buffer: writer->kept for a session that is retained for the
 * next pass, and `radix` for a session that is emitted. */
static mr_status put_record(mr_session_writer *writer, mr_radix *radix, size_t key_size, const uint8_t *value,
                            size_t value_size)
{
    writer->kept_is_full = writer->session.kind == MR_SESSION_KEPT;
    if (mr_radix_add(writer->kept_is_full ? writer->kept : radix, writer->out, key_size, &writer->hash, value,
                     value_size, &writer->want_chunks))
        return MR_NEED_ROOM;
    return MR_OK;
}

/* Adds a record for the next emitted window that a retained session supersedes. */
static mr_status add_superseded_window(mr_session_writer *writer, mr_radix *radix)
{
    static const uint8_t once[] = {0, 1};
    mr_emitted_window window = writer->sessions.shown[writer->next_shown - 1];
    size_t need = writer->out_key + WINDOW_SIZE_MAX;
    writer->want_out = need > writer->out_room ? 2 * need : 0;
    if (writer->want_out)
        return MR_NEED_ROOM;
    uint8_t *out = mr_ordered_put_int(writer->out + writer->out_key, SUPERSEDED_SERIES);
    out = mr_ordered_put_int(mr_ordered_put_int(out, window.start), window.end);
    mr_status status = put_record(writer, radix, (size_t)(out - writer->out), once, sizeof once);
    writer->next_shown = status == MR_OK ? window.next : writer->next_shown;
    return status;
}

/* Adds the session's next input value to the sort buffer, for aggregates such as the median that need all values. */
static mr_status add_value(mr_session_writer *writer, mr_radix *radix)
{
    const uint8_t *key_suffix, *value;
    size_t suffix_size, value_size;
    const uint8_t *next =
        mr_record_decode_bytes(writer->value, writer->value_end, &key_suffix, &suffix_size, &value, &value_size);
    if (!next)
        return MR_CORRUPT;
    size_t size = writer->out_key + suffix_size;
    writer->want_out = size + MR_RADIX_ADD_SLACK > writer->out_room ? 2 * (size + MR_RADIX_ADD_SLACK) : 0;
    if (writer->want_out)
        return MR_NEED_ROOM;
    memcpy(writer->out + writer->out_key, key_suffix, suffix_size);
    mr_status status = put_record(writer, radix, size, value, value_size);
    writer->value = status == MR_OK ? next : writer->value;
    return status;
}

/* Adds the encoded session, its superseded windows and its values to the sort buffer. Resumes after MR_NEED_ROOM. */
static mr_status add_session(mr_session_writer *writer, mr_radix *radix)
{
    const uint8_t *value = writer->out + writer->out_key;
    size_t size = writer->out_size - writer->out_key;
    if (writer->out_size && put_record(writer, radix, writer->out_key, value, size) != MR_OK)
        return MR_NEED_ROOM;
    writer->out_size = 0;
    while (writer->next_shown)
        if (add_superseded_window(writer, radix) != MR_OK)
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

/* Adds all pending sessions to the sort buffer. Called once no later partial session can merge with them. */
static mr_status flush_sessions(mr_session_writer *writer, mr_radix *radix)
{
    for (;;) {
        mr_status status = add_session(writer, radix);
        if (status == MR_OK && !writer->found)
            status = mr_sessions_next(&writer->sessions, &writer->session, &writer->found);
        if (status != MR_OK || !writer->found)
            return status;
        status = encode_session(writer);
        if (status != MR_OK)
            return status;
    }
}

static void clear_capacity_requests(mr_session_writer *writer)
{
    writer->want_key = writer->want_out = writer->want_text = writer->want_chunks = 0;
    mr_sessions *sessions = &writer->sessions;
    sessions->want_held = sessions->want_bytes = sessions->want_open = sessions->want_values = sessions->want_shown = 0;
}

/* Attaches a record to the last partial session that was read. The record holds an input value for an aggregate such as
 * the median. If `key_suffix` starts with SUPERSEDED_SERIES, it instead holds an emitted window that the session
 * supersedes. */
static mr_status add_series_record(mr_session_writer *writer, const uint8_t *key_suffix, size_t suffix_size,
                                   const uint8_t *value, size_t size)
{
    uint64_t numbers[3] = {0};
    int null = 0;
    mr_string text;
    size_t escapes;
    const uint8_t *end = key_suffix + suffix_size;
    const uint8_t *cursor = mr_ordered_get(key_suffix, end, MR_TYPE_INT, 0, &null, &numbers[0], &text, &escapes);
    if (cursor && (int64_t)numbers[0] != SUPERSEDED_SERIES)
        return mr_sessions_add_value(&writer->sessions, key_suffix, suffix_size, value, size);
    for (int i = 1; cursor && i < 3; i++)
        cursor = mr_ordered_get(cursor, end, MR_TYPE_INT, 0, &null, &numbers[i], &text, &escapes);
    if (cursor != end)
        return MR_CORRUPT;
    return mr_sessions_add_superseded(&writer->sessions, (int64_t)numbers[1], (int64_t)numbers[2]);
}

/* Adds a record that holds a partial session or one of its values. After MR_NEED_FLUSH, flush the pending sessions and
 * call again. */
static mr_status add_piece(mr_session_writer *writer, const uint8_t *key, size_t key_size, const uint8_t *states,
                           size_t size)
{
    mr_piece piece;
    int64_t from;
    /* The record of a value starts with 0 in place of a row count. */
    if (size && !*states) {
        if (!writer->piece_size || key_size <= writer->piece_size)
            return MR_CORRUPT;
        return add_series_record(writer, key + writer->piece_size, key_size - writer->piece_size, states, size);
    }
    /* On a new group, first request a flush of the previous group. The retry then begins the new group. */
    if (!is_in_current_group(writer, key, key_size)) {
        int is_first = !writer->begun;
        writer->begun = 0;
        mr_status status = is_first ? begin_group(writer, key, key_size) : MR_NEED_FLUSH;
        if (status != MR_OK)
            return status;
    }
    mr_status status = decode_piece(writer, key + writer->key_size, key + key_size, states, size, &piece, &from);
    writer->piece_size = key_size;
    return status == MR_OK ? mr_sessions_add(&writer->sessions, &piece, from) : status;
}

mr_status mr_session_writer_read(mr_session_writer *writer, const uint8_t *block, size_t size, size_t *offset,
                                 mr_radix *radix)
{
    const uint8_t *end = block + size, *key, *states;
    size_t key_size, states_size;
    clear_capacity_requests(writer);
    while (writer->taking || *offset < size) {
        mr_status status = writer->taking ? flush_sessions(writer, radix) : MR_OK;
        if (status != MR_OK)
            return status;
        writer->taking = 0;
        if (*offset == size)
            break;
        const uint8_t *next = mr_record_decode_bytes(block + *offset, end, &key, &key_size, &states, &states_size);
        if (!next)
            return MR_CORRUPT;
        status = add_piece(writer, key, key_size, states, states_size);
        writer->taking = status == MR_NEED_FLUSH;
        if (status != MR_OK && !writer->taking)
            return status;
        *offset = status == MR_OK ? (size_t)(next - block) : *offset;
    }
    return MR_OK;
}

mr_status mr_session_writer_finish(mr_session_writer *writer, mr_radix *radix)
{
    clear_capacity_requests(writer);
    return flush_sessions(writer, radix);
}
