#include "formats/mr_json.h"

#include <string.h>

#include "base/mr_hash.h"
#include "expr/mr_vector.h"
#include "formats/mr_json_flat.h"
#include "formats/mr_json_values.h"

void mr_json_begin(mr_json *json, size_t offset)
{
    mr_json_marks_begin(&json->marks, offset);
    json->marks.wanted = MR_JSON_SCAN_MIN;
    json->next = offset;
    json->fault = MR_JSON_SOUND;
}

/* ---- objects --------------------------------------------------------------------------- */

static int key_equals(const mr_json_key *key, mr_string name)
{
    return key->size == name.size && !memcmp(key->at, name.at, name.size);
}

/* Returns whether the text at offset *walk->mark is the cached `key` in quotes, directly followed by a colon. */
static inline int next_key_matches(const line_walk *walk, const mr_json_key *key)
{
    return walk->mark[1] == *walk->mark + key->size + 2 && walk->mark[1] < walk->end && key->size &&
           are_equal(walk->text + *walk->mark, key->at - 1, key->size + 3);
}

/* Returns the hash slot of the selected key `name`, or the empty slot where it would be inserted. */
static uint32_t *find_slot(const mr_json_object *object, mr_string name)
{
    uint64_t probe = mr_hash_xxh3(name.at, name.size, 0);
    for (;; probe++) {
        uint32_t *slot = &object->slots[probe & (object->slot_count - 1)];
        if (!*slot || key_equals(&object->wanted[*slot - 1], name))
            return slot;
    }
}

void mr_json_index(mr_json_object *object)
{
    for (uint32_t i = 0; i < object->wanted_count; i++)
        *find_slot(object, (mr_string){object->wanted[i].at, object->wanted[i].size}) = i + 1;
}

/* Returns whether `key` is a selected key that has already occurred in the current line. */
static int is_repeated(const line_walk *walk, const mr_json_key *key)
{
    const mr_json *json = walk->json;
    return (key->column != MR_JSON_NONE && json->seen[key->column] == walk->row + 1) ||
           (key->object != MR_JSON_NONE && json->object[key->object].line == json->line);
}

/* Looks up a key that missed the cache, stores the result in *key, and caches it at position `index` if it fits.
 * Returns 0 if the key is a duplicate. */
static int resolve_key(line_walk *walk, mr_json_object *object, uint32_t index, mr_string name, mr_json_key *key)
{
    size_t offset = (size_t)(name.at - walk->text);
    int escaped = memchr(name.at, '\\', name.size) != 0;
    if (escaped && !unescape(walk, &name)) { /* a name with an invalid escape matches no column */
        walk->json->fault = MR_JSON_SOUND;
        escaped = -1;
    }
    uint32_t slot = escaped < 0 ? 0 : *find_slot(object, name);
    *key = slot ? object->wanted[slot - 1] : (mr_json_key){name.at, (uint32_t)name.size, MR_JSON_NONE, MR_JSON_NONE};
    if (is_repeated(walk, key))
        return fail(walk, MR_JSON_DUPLICATE, offset, MR_JSON_NONE);
    if (index > object->known_count || index == MR_JSON_KEYS)
        return 1;
    /* Cached keys are stored back to back as "name": so that they can be compared with the raw text. */
    const mr_json_key *previous = index ? &object->known[index - 1] : 0;
    uint8_t *next = object->room + (previous ? (size_t)(previous->at - object->room) + previous->size + 2 : 0);
    object->known_count = index; /* drop the later entries, which may include this key */
    if ((size_t)(object->room_end - next) < name.size + 3)
        return 1;
    *next++ = escaped ? 0 : '"'; /* an unescaped name differs from its raw text, so it must never match */
    memcpy(next, name.at, name.size);
    memcpy(next + name.size, "\":", 2);
    object->known[object->known_count++] = (mr_json_key){next, key->size, key->column, key->object};
    return 1;
}

/* Records a top-level key that has no column of its own, to detect duplicates. Used only if a `rest` column collects
 * lines with such keys. *walk->mark must be the offset of the key's colon. Returns 0 if the line already had a key with
 * the same hash. */
static int record_extra_key(line_walk *walk, const mr_json_key *key)
{
    mr_json *json = walk->json;
    if (walk->others++ >= MR_JSON_OTHERS)
        return 1;
    uint64_t hash = mr_hash_xxh3(key->at, key->size, 0);
    for (uint64_t probe = hash;; probe++) {
        mr_json_other *other = &json->other[probe % (2 * MR_JSON_OTHERS)];
        if (other->line != json->line) {
            *other = (mr_json_other){hash, json->line};
            return 1;
        }
        if (other->hash == hash)
            return fail(walk, MR_JSON_DUPLICATE, walk->mark[-1] + 1, MR_JSON_NONE);
    }
}

static int parse_object(line_walk *walk, uint32_t index);

static int parse_value(line_walk *walk, size_t from, const mr_json_key *key);

/* Checks and skips the JSON array that opens at offset *walk->mark. Returns 0 on error. */
static int parse_array(line_walk *walk)
{
    size_t from = *walk->mark++ + 1;
    if (next_byte(walk) == ']' && all_blank(walk->text, from, *walk->mark)) {
        walk->mark++;
        return 1;
    }
    const mr_json_key unselected = {0, 0, MR_JSON_NONE, MR_JSON_NONE};
    for (;;) {
        if (!parse_value(walk, from, &unselected))
            return 0;
        uint8_t mark = next_byte(walk);
        from = *walk->mark + 1;
        if (mark != ',' && mark != ']')
            return fail(walk, MR_JSON_STRUCTURE, *walk->mark, MR_JSON_NONE);
        walk->mark++;
        if (mark == ']')
            return 1;
    }
}

/* Skips a too deeply nested value that opens at offset *walk->mark, only counting its brackets. Returns 0 if it is not
 * closed. */
static int skip_deep(line_walk *walk)
{
    walk->deep_at = *walk->mark;
    for (size_t open = 0; *walk->mark < walk->end;) {
        uint8_t mark = walk->text[*walk->mark++];
        if (mark == '{' || mark == '[')
            open++;
        else if ((mark == '}' || mark == ']') && !--open)
            return 1;
    }
    return fail(walk, MR_JSON_STRUCTURE, walk->end, MR_JSON_NONE);
}

/* Parses the object or array that opens at offset *walk->mark, and stores its text if `key` is a column. Returns 0 on
 * error. */
static int parse_nested(line_walk *walk, size_t from, const mr_json_key *key)
{
    size_t start = *walk->mark;
    int is_object = walk->text[start] == '{';
    if (!all_blank(walk->text, from, start))
        return fail(walk, MR_JSON_STRUCTURE, start, MR_JSON_NONE);
    int is_deep = ++walk->depth > MR_JSON_DEPTH;
    uint32_t outer_column = walk->within;
    if (key->column != MR_JSON_NONE)
        walk->within = walk->json->column[key->column].type == MR_TYPE_JSON ? key->column : MR_JSON_NONE;
    int ok;
    if (is_deep)
        ok = skip_deep(walk);
    else if (is_object)
        ok = parse_object(walk, key->object);
    else
        ok = parse_array(walk);
    if (!ok)
        return 0;
    walk->depth--;
    walk->within = outer_column;
    size_t end = walk->mark[-1] + 1;
    if (key->column != MR_JSON_NONE && walk->deep_at >= start)
        return fail(walk, MR_JSON_TOO_DEEP, walk->deep_at, MR_JSON_NONE);
    if (key->column != MR_JSON_NONE && !put_nested(walk, key->column, start, end))
        return 0;
    return all_blank(walk->text, end, *walk->mark) || fail(walk, MR_JSON_STRUCTURE, end, MR_JSON_NONE);
}

/* Records that the object with node `index` is null in this row, so that the columns below it are not missing. */
static void mark_below_null(line_walk *walk, uint32_t index)
{
    const mr_json_object *object = &walk->json->object[index];
    for (const mr_json_key *key = object->wanted; key < object->wanted + object->wanted_count; key++) {
        if (key->column != MR_JSON_NONE)
            walk->json->seen[key->column] = (uint32_t)walk->row + 1 + MR_JSON_BELOW_NULL;
        if (key->object != MR_JSON_NONE)
            mark_below_null(walk, key->object);
    }
}

/* Parses the value at or after offset `from`, stores it if `key` is a column, and advances walk->mark to the structural
 * character after it. Returns 0 on error. */
static int parse_value(line_walk *walk, size_t from, const mr_json_key *key)
{
    uint8_t mark = next_byte(walk);
    uint32_t column = key->column;
    if (column != MR_JSON_NONE)
        walk->json->seen[column] = (uint32_t)walk->row + 1;
    if (mark == '"') {
        mr_string content;
        return take_string(walk, from, &content) && (column == MR_JSON_NONE || put_string(walk, column, content));
    }
    if (mark == '{' || mark == '[')
        return parse_nested(walk, from, key);
    mr_string literal = trimmed(walk->text, from, *walk->mark);
    if (!literal.size)
        return fail(walk, MR_JSON_STRUCTURE, *walk->mark, MR_JSON_NONE);
    if (key->object != MR_JSON_NONE && is_word(literal, "null"))
        mark_below_null(walk, key->object);
    if (column != MR_JSON_NONE)
        return put_plain(walk, column, literal);
    check_digits(walk, walk->within, literal);
    return is_plain(literal) || fail(walk, MR_JSON_STRUCTURE, (size_t)(literal.at - walk->text), MR_JSON_NONE);
}

/* Fast path for the most common value, a short number in a numeric column. Returns whether it stored the value. */
static inline int try_parse_short_number(line_walk *walk, size_t from, uint32_t column)
{
    mr_json *json = walk->json;
    if (column == MR_JSON_NONE || json->column[column].type > MR_TYPE_FLOAT || from >= *walk->mark || json->nulls)
        return 0;
    from += walk->text[from] == ' ';
    json->seen[column] = (uint32_t)walk->row + 1;
    return from < *walk->mark &&
           put_short_number(walk, &json->column[column], (mr_string){walk->text + from, *walk->mark - from});
}

/* Parses the key at or after offset `from`, resolves it into *key, and advances to its colon. Returns 0 on error. */
static int parse_key(line_walk *walk, mr_json_object *object, uint32_t key_index, size_t from, mr_json_key *key)
{
    mr_string name;
    if (next_byte(walk) != '"')
        return fail(walk, MR_JSON_STRUCTURE, *walk->mark, MR_JSON_NONE);
    if (!take_string(walk, from, &name) || (object && !resolve_key(walk, object, key_index, name, key)))
        return 0;
    return next_byte(walk) == ':' || fail(walk, MR_JSON_STRUCTURE, *walk->mark, MR_JSON_NONE);
}

/* Parses the object that opens at offset *walk->mark. `index` is its node in the tree of selected key paths, or
 * MR_JSON_NONE if it contains no column. Returns 0 on error. */
static int parse_object(line_walk *walk, uint32_t index)
{
    mr_json_object *object = index == MR_JSON_NONE ? 0 : &walk->json->object[index];
    const uint8_t *text = walk->text;
    size_t from = *walk->mark++ + 1;
    int tracks_extra_keys = !index && walk->json->rest != MR_JSON_NONE;
    if (next_byte(walk) == '}' && all_blank(text, from, *walk->mark)) {
        walk->mark++;
        return 1;
    }
    for (uint32_t key_index = 0;; key_index++) {
        mr_json_key key = {0, 0, MR_JSON_NONE, MR_JSON_NONE};
        /* First try the key that the previous line had at this position. */
        if (object && key_index < object->known_count && next_key_matches(walk, &object->known[key_index]) &&
            all_blank(text, from, *walk->mark)) {
            key = object->known[key_index];
            walk->mark++;
        } else if (!parse_key(walk, object, key_index, from, &key)) {
            return 0;
        }
        if (key.object != MR_JSON_NONE)
            walk->json->object[key.object].line = walk->json->line;
        else if (tracks_extra_keys && key.column == MR_JSON_NONE && !record_extra_key(walk, &key))
            return 0;
        from = *walk->mark++ + 1;
        if (!try_parse_short_number(walk, from, key.column) && !parse_value(walk, from, &key))
            return 0;
        uint8_t mark = next_byte(walk);
        from = *walk->mark + 1;
        if (mark != ',' && mark != '}')
            return fail(walk, MR_JSON_STRUCTURE, *walk->mark, MR_JSON_NONE);
        walk->mark++;
        if (mark == '}')
            return 1;
    }
}

/* Parses the line at [start, end) into row walk->row. *walk->mark must be the offset of its first structural character.
 * Returns 0 if it is malformed. */
static int read_line(line_walk *walk, size_t start, size_t end)
{
    mr_json *json = walk->json;
    walk->depth = 0;
    walk->others = walk->deep_at = 0;
    walk->within = json->rest;
    json->line++;
    walk->end = end;
    if (next_byte(walk) != '{' || *walk->mark == end || !all_blank(walk->text, start, *walk->mark))
        return fail(walk, MR_JSON_STRUCTURE, start, MR_JSON_NONE);
    if (!parse_object(walk, 0))
        return 0;
    if (*walk->mark != end || !all_blank(walk->text, walk->mark[-1] + 1, end))
        return fail(walk, MR_JSON_STRUCTURE, walk->mark[-1] + 1, MR_JSON_NONE);
    /* A line with unselected keys is also stored whole in the `rest` column. */
    if (walk->others) {
        if (walk->deep_at)
            return fail(walk, MR_JSON_TOO_DEEP, walk->deep_at, MR_JSON_NONE);
        if (!put_text(walk, json->rest, trimmed(walk->text, start, end)))
            return 0;
        json->seen[json->rest] = (uint32_t)walk->row + 1;
    }
    return fill_missing(walk);
}

/* Returns the SIMD implementation for decoding strings that matches the caller's choice of marks->mask. */
static const mr_vector *vector_of(const mr_json_marks *marks)
{
#if defined(__x86_64__)
    if (marks->mask != mr_mask_json_scalar)
        return &mr_vector_avx2;
#endif
    (void)marks;
    return &mr_vector_scalar;
}

mr_status mr_json_read(mr_json *json, const uint8_t *text, size_t len, size_t stop, int final, size_t *rows)
{
    *rows = 0;
    for (uint32_t c = 0; c < json->columns; c++) {
        json->column[c].nulls = 0;
        json->seen[c] = 0;
        memset(json->column[c].null, 0, MR_BATCH);
    }
    json->missing.rows = 0;
    if (json->missing.expected)
        memset(json->missing.first, 0, json->columns * sizeof *json->missing.first);
    mr_json_marks *marks = &json->marks;
    line_walk walk = {.json = json, .vector = vector_of(marks), .text = text, .len = len, .spare = json->spare};
    size_t fast_path_offset = SIZE_MAX; /* a long line needs many scans; try the fast path on it only once */
    for (;;) {
        /* Parse the lines whose marks have been found. */
        for (; marks->line < marks->line_count && *rows < MR_BATCH; marks->before = marks->lines[marks->line++]) {
            size_t start = mr_json_offset_after(marks, marks->before), end = marks->at[marks->lines[marks->line]];
            json->next = start;
            if (start >= stop)
                return MR_OK;
            walk.mark = marks->at + marks->before + 1;
            if (*walk.mark == end && all_blank(text, start, end)) {
                json->blank_lines++;
                continue;
            }
            walk.row = *rows;
            size_t rounded_before = json->rounded.count;
            if (!read_line(&walk, start, end)) {
                json->rounded.count = rounded_before;
                if (*rows) /* return the valid rows first; the next call finds the error again */
                    json->fault = MR_JSON_SOUND;
                return MR_OK;
            }
            json->start[(*rows)++] = start;
        }
        json->next = mr_json_offset_after(marks, marks->before);
        /* Try the fast path, which needs no marks, before scanning for more. */
        if (marks->line == marks->line_count && json->next != fast_path_offset) {
            fast_path_offset = json->next;
            parse_flat_lines(&walk, len, stop, rows);
        }
        size_t unscanned = len - marks->scanned;
        if (*rows || json->next >= stop || (final ? !unscanned : unscanned < MR_MASK_LANE))
            return MR_OK;
        mr_status status = mr_json_marks_scan(marks, text, len, final);
        if (status)
            return status;
    }
}
