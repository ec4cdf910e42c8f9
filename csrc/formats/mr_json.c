#include "formats/mr_json.h"

#include <string.h>

#include "base/mr_hash.h"
#include "expr/mr_vector.h"
#include "formats/mr_json_flat.h"
#include "formats/mr_json_values.h"

void mr_json_begin(mr_json *json, size_t at)
{
    mr_json_marks_begin(&json->marks, at);
    json->marks.wanted = MR_JSON_SCAN_LEAST;
    json->next = at;
    json->fault = MR_JSON_SOUND;
}

/* ---- objects --------------------------------------------------------------------------- */

static int has_key(const mr_json_key *key, mr_string name)
{
    return key->size == name.size && !memcmp(key->at, name.at, name.size);
}

/* Whether the next marks are those of a key that is known, with the colon right behind it. */
static inline int is_next(const line_walk *walk, const mr_json_key *key)
{
    return walk->mark[1] == *walk->mark + key->size + 2 && walk->mark[1] < walk->end && key->size &&
           are_equal(walk->text + *walk->mark, key->at - 1, key->size + 3);
}

/* Returns the slot that has a wanted key, or the free one where it would be. */
static uint32_t *slot_of(const mr_json_object *object, mr_string name)
{
    uint64_t at = mr_hash_xxh3(name.at, name.size, 0);
    for (;; at++) {
        uint32_t *slot = &object->slots[at & (object->slot_count - 1)];
        if (!*slot || has_key(&object->wanted[*slot - 1], name))
            return slot;
    }
}

void mr_json_index(mr_json_object *object)
{
    for (uint32_t i = 0; i < object->wanted_count; i++)
        *slot_of(object, (mr_string){object->wanted[i].at, object->wanted[i].size}) = i + 1;
}

/* Whether the line has had this key before, if it is a wanted one. */
static int is_repeated(const line_walk *walk, const mr_json_key *key)
{
    const mr_json *json = walk->json;
    return (key->column != MR_JSON_NONE && json->seen[key->column] == walk->row + 1) ||
           (key->object != MR_JSON_NONE && json->object[key->object].line == json->line);
}

/* Looks a key up that is not the next known one, and remembers it as that. */
static int look_up(line_walk *walk, mr_json_object *object, uint32_t index, mr_string name, mr_json_key *found)
{
    size_t at = (size_t)(name.at - walk->text);
    int escaped = memchr(name.at, '\\', name.size) != 0;
    if (escaped && !unescape(walk, &name)) { /* no column has such a name */
        walk->json->fault = MR_JSON_SOUND;
        escaped = -1;
    }
    uint32_t slot = escaped < 0 ? 0 : *slot_of(object, name);
    *found = slot ? object->wanted[slot - 1] : (mr_json_key){name.at, (uint32_t)name.size, MR_JSON_NONE, MR_JSON_NONE};
    if (is_repeated(walk, found))
        return fail(walk, MR_JSON_DUPLICATE, at, MR_JSON_NONE);
    if (index > object->known_count || index == MR_JSON_KEYS)
        return 1;
    const mr_json_key *before = index ? &object->known[index - 1] : 0;
    uint8_t *next = object->room + (before ? (size_t)(before->at - object->room) + before->size + 2 : 0);
    object->known_count = index; /* what was known behind it may have this key, too */
    if ((size_t)(object->room_end - next) < name.size + 3)
        return 1;
    *next++ = escaped ? 0 : '"'; /* text with escapes is another one than what it stands for */
    memcpy(next, name.at, name.size);
    memcpy(next + name.size, "\":", 2);
    object->known[object->known_count++] = (mr_json_key){next, found->size, found->column, found->object};
    return 1;
}

/* Notes a key of the line itself that is no column, where whole lines are wanted. The walk is at its colon. */
static int take_other(line_walk *walk, const mr_json_key *key)
{
    mr_json *json = walk->json;
    if (walk->others++ >= MR_JSON_OTHERS)
        return 1;
    uint64_t hash = mr_hash_xxh3(key->at, key->size, 0);
    for (uint64_t at = hash;; at++) {
        mr_json_other *other = &json->other[at % (2 * MR_JSON_OTHERS)];
        if (other->line != json->line) {
            *other = (mr_json_other){hash, json->line};
            return 1;
        }
        if (other->hash == hash)
            return fail(walk, MR_JSON_DUPLICATE, walk->mark[-1] + 1, MR_JSON_NONE);
    }
}

static int take_object(line_walk *walk, uint32_t index);

/* Reads an array whose bracket is the next mark; nothing in it is wanted. */
static int take_value(line_walk *walk, size_t from, const mr_json_key *key);

static int take_array(line_walk *walk)
{
    size_t from = *walk->mark++ + 1;
    if (next_byte(walk) == ']' && all_blank(walk->text, from, *walk->mark)) {
        walk->mark++;
        return 1;
    }
    const mr_json_key nothing = {0, 0, MR_JSON_NONE, MR_JSON_NONE};
    for (;;) {
        if (!take_value(walk, from, &nothing))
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

/* Passes over the value whose bracket is the next mark, and only counts the brackets in it. */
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

static int take_nested(line_walk *walk, size_t from, const mr_json_key *key)
{
    size_t start = *walk->mark;
    int is_object = walk->text[start] == '{';
    if (!all_blank(walk->text, from, start))
        return fail(walk, MR_JSON_STRUCTURE, start, MR_JSON_NONE);
    int is_deep = ++walk->depth > MR_JSON_DEPTH;
    uint32_t outer = walk->within;
    if (key->column != MR_JSON_NONE)
        walk->within = walk->json->column[key->column].type == MR_TYPE_JSON ? key->column : MR_JSON_NONE;
    if (!(is_deep ? skip_deep(walk) : is_object ? take_object(walk, key->object) : take_array(walk)))
        return 0;
    walk->depth--;
    walk->within = outer;
    size_t end = walk->mark[-1] + 1;
    if (key->column != MR_JSON_NONE && walk->deep_at >= start)
        return fail(walk, MR_JSON_TOO_DEEP, walk->deep_at, MR_JSON_NONE);
    if (key->column != MR_JSON_NONE && !put_nested(walk, key->column, start, end))
        return 0;
    return all_blank(walk->text, end, *walk->mark) || fail(walk, MR_JSON_STRUCTURE, end, MR_JSON_NONE);
}

/* Reads a value that begins behind `from`; the walk is then at the mark behind it. */
static int take_value(line_walk *walk, size_t from, const mr_json_key *key)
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
        return take_nested(walk, from, key);
    mr_string plain = trimmed(walk->text, from, *walk->mark);
    if (!plain.size)
        return fail(walk, MR_JSON_STRUCTURE, *walk->mark, MR_JSON_NONE);
    if (column != MR_JSON_NONE)
        return put_plain(walk, column, plain);
    check_digits(walk, walk->within, plain);
    return is_plain(plain) || fail(walk, MR_JSON_STRUCTURE, (size_t)(plain.at - walk->text), MR_JSON_NONE);
}

/* Reads a value if it is a short number in a column of numbers, as most are. */
static inline int take_short_number(line_walk *walk, size_t from, uint32_t column)
{
    mr_json *json = walk->json;
    if (column == MR_JSON_NONE || json->column[column].type > MR_TYPE_FLOAT || from >= *walk->mark || json->nulls)
        return 0;
    from += walk->text[from] == ' ';
    json->seen[column] = (uint32_t)walk->row + 1;
    return from < *walk->mark &&
           put_short_number(walk, &json->column[column], (mr_string){walk->text + from, *walk->mark - from});
}

/* Reads a key that begins behind `from`; the walk is then at its colon. */
static int take_key(line_walk *walk, mr_json_object *object, uint32_t number, size_t from, mr_json_key *key)
{
    mr_string name;
    if (next_byte(walk) != '"')
        return fail(walk, MR_JSON_STRUCTURE, *walk->mark, MR_JSON_NONE);
    if (!take_string(walk, from, &name) || (object && !look_up(walk, object, number, name, key)))
        return 0;
    return next_byte(walk) == ':' || fail(walk, MR_JSON_STRUCTURE, *walk->mark, MR_JSON_NONE);
}

/* Reads the object whose brace is the next mark. `index`: its place in the tree, if something in it is wanted. */
static int take_object(line_walk *walk, uint32_t index)
{
    mr_json_object *object = index == MR_JSON_NONE ? 0 : &walk->json->object[index];
    const uint8_t *text = walk->text;
    size_t from = *walk->mark++ + 1;
    int is_whole = !index && walk->json->rest != MR_JSON_NONE;
    if (next_byte(walk) == '}' && all_blank(text, from, *walk->mark)) {
        walk->mark++;
        return 1;
    }
    for (uint32_t number = 0;; number++) {
        mr_json_key key = {0, 0, MR_JSON_NONE, MR_JSON_NONE};
        if (object && number < object->known_count && is_next(walk, &object->known[number]) &&
            all_blank(text, from, *walk->mark)) {
            key = object->known[number];
            walk->mark++;
        } else if (!take_key(walk, object, number, from, &key)) {
            return 0;
        }
        if (key.object != MR_JSON_NONE)
            walk->json->object[key.object].line = walk->json->line;
        else if (is_whole && key.column == MR_JSON_NONE && !take_other(walk, &key))
            return 0;
        from = *walk->mark++ + 1;
        if (!take_short_number(walk, from, key.column) && !take_value(walk, from, &key))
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

/* Reads the line at [start, end), whose first mark is the next one. Returns 0 if it is faulty. */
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
    if (!take_object(walk, 0))
        return 0;
    if (*walk->mark != end || !all_blank(walk->text, walk->mark[-1] + 1, end))
        return fail(walk, MR_JSON_STRUCTURE, walk->mark[-1] + 1, MR_JSON_NONE);
    if (walk->others) {
        if (walk->deep_at)
            return fail(walk, MR_JSON_TOO_DEEP, walk->deep_at, MR_JSON_NONE);
        if (!put_text(walk, json->rest, trimmed(walk->text, start, end)))
            return 0;
        json->seen[json->rest] = (uint32_t)walk->row + 1;
    }
    for (uint32_t c = 0; c < json->columns; c++)
        if (json->seen[c] != walk->row + 1)
            set_null(&json->column[c], walk->row);
    return 1;
}

/* Strings are decoded on the CPU path that the caller chose for the marks. */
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
    mr_json_marks *marks = &json->marks;
    line_walk walk = {.json = json, .vector = vector_of(marks), .text = text, .len = len, .spare = json->spare};
    size_t tried = SIZE_MAX; /* a long line takes many scans, but is tried as a flat one only once */
    for (;;) {
        for (; marks->line < marks->line_count && *rows < MR_BATCH; marks->before = marks->lines[marks->line++]) {
            size_t start = mr_json_behind(marks, marks->before), end = marks->at[marks->lines[marks->line]];
            json->next = start;
            if (start >= stop)
                return MR_OK;
            walk.mark = marks->at + marks->before + 1;
            if (*walk.mark == end && all_blank(text, start, end))
                continue;
            walk.row = *rows;
            size_t rounded_before = json->rounded.count;
            if (!read_line(&walk, start, end)) {
                json->rounded.count = rounded_before;
                if (*rows) /* the next call finds the fault again */
                    json->fault = MR_JSON_SOUND;
                return MR_OK;
            }
            json->start[(*rows)++] = start;
        }
        json->next = mr_json_behind(marks, marks->before);
        if (marks->line == marks->line_count && json->next != tried) {
            tried = json->next;
            take_flat_lines(&walk, len, stop, rows);
        }
        size_t left = len - marks->scanned;
        if (*rows || json->next >= stop || (final ? !left : left < MR_MASK_LANE))
            return MR_OK;
        mr_status status = mr_json_marks_scan(marks, text, len, final);
        if (status)
            return status;
    }
}
