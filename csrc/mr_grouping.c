#include "mr_grouping.h"

#include <string.h>

#include "mr_grouping_keys.h"
#include "mr_windows.h"

#define LOAD_PERCENT 60
#define LINE_WORDS 8 /* of a cache line */
#define SLOT_GROUP 0xFFFFFFFFull /* the lower half of a slot: 1 + the index of its group, or 0: the slot is empty */

static uint64_t home(uint64_t hash, unsigned bits) { return hash >> (64 - bits); }

/* Returns the size and the bytes of a group's key, if its prefix word does not hold them. */
static const uint64_t *rest_of(const mr_grouping_table *table, const uint64_t *group)
{
    return group + 1 + table->states->words;
}

static int has_key(const mr_grouping_table *table, const uint64_t *group, const key_batch *keys, size_t i)
{
    if (group[0] != keys->word[i])
        return 0;
    if (mr_word_is_whole(group[0]))
        return 1;
    const uint64_t *rest = rest_of(table, group);
    return rest[0] == keys->size[i] && mr_bytes_same((const uint8_t *)(rest + 1), keys->at[i], keys->size[i]);
}

static uint64_t *group_at(const mr_grouping_table *table, uint64_t slot)
{
    return table->groups + (slot & SLOT_GROUP) - 1;
}

static uint64_t *new_group(mr_grouping_table *table, const key_batch *keys, size_t i)
{
    uint64_t *group = table->arena.at, *rest = group + 1 + table->states->words;
    group[0] = keys->word[i];
    memset(group + 1, 0, table->states->words * sizeof *group);
    if (!mr_word_is_whole(group[0])) {
        rest[0] = keys->size[i];
        rest[(keys->size[i] + 7) / 8] = 0;
        mr_bytes_copy((uint8_t *)(rest + 1), keys->at[i], keys->size[i]);
        rest += 1 + (keys->size[i] + 7) / 8;
    }
    table->arena.at = rest;
    table->used++;
    return group;
}

/* Finds the states of the groups of some rows, and makes groups that are missing. There must be room for all. */
static void find_groups(mr_grouping_table *table, key_batch *keys, size_t from, size_t to, uint64_t **found)
{
    uint64_t mask = ((uint64_t)1 << table->bits) - 1;
    for (size_t i = from; i < to; i++) {
        keys->hash[i] = hash_of(keys, i);
        __builtin_prefetch(&table->slots[home(keys->hash[i], table->bits)], 1);
    }
    for (size_t i = from; i < to; i++) {
        uint64_t slot = table->slots[home(keys->hash[i], table->bits)];
        if (slot) { /* a group often begins in one cache line and ends in another */
            const uint64_t *group = group_at(table, slot), *end = group + table->states->words;
            for (; group < end; group += LINE_WORDS)
                __builtin_prefetch(group, 1);
            __builtin_prefetch(end, 1);
        }
    }
    for (size_t i = from; i < to; i++) {
        uint64_t hash = keys->hash[i], upper = hash & ~SLOT_GROUP;
        for (uint64_t at = home(hash, table->bits);; at = (at + 1) & mask) {
            uint64_t slot = table->slots[at];
            if (!slot) {
                uint64_t *group = new_group(table, keys, i);
                table->slots[at] = upper | (uint64_t)(group - table->groups + 1);
                found[i] = group + 1;
                break;
            }
            if ((slot & ~SLOT_GROUP) != upper)
                continue;
            found[i] = group_at(table, slot) + 1;
            if (__builtin_expect(has_key(table, found[i] - 1, keys, i), 1))
                break;
        }
    }
}

/* ---- the array of groups --------------------------------------------------------------- */

#define ARRAY_CHECK_ROWS 8192 /* rows between two checks whether an array pays             */
#define ARRAY_SPARSITY 8      /* most keys of an array for each group that exists by then */
#define ARRAY_SHARE 8         /* an array takes at most this fraction of the free arena   */
#define ARRAY_KEY_MAX ((int64_t)1 << 47) /* the prefix word holds the whole of such keys  */

/* Starts to use the place of a key in the array, for a new group or for the one that the table has. */
static void move_to_array(mr_grouping_table *table, uint64_t *group, int64_t key)
{
    uint64_t word = mr_ordered_int_word(key, mr_ordered_int_size(key)), hash = hash_word(word);
    uint64_t mask = ((uint64_t)1 << table->bits) - 1, upper = hash & ~SLOT_GROUP, at = home(hash, table->bits), slot;
    while ((slot = table->slots[at]) && ((slot & ~SLOT_GROUP) != upper || *group_at(table, slot) != word))
        at = (at + 1) & mask;
    if (slot)
        memcpy(group + 1, group_at(table, slot) + 1, table->states->words * sizeof *group);
    else
        table->used++;
    group[0] = word;
    table->slots[at] = upper | (uint64_t)(group - table->groups + 1);
}

/* Does what find_groups() does, unless a key is outside the array; returns whether it did. */
static int find_in_array(mr_grouping_table *table, const uint64_t *keys, size_t from, size_t to, uint64_t **found)
{
    const mr_grouping_array array = table->array;
    size_t words = table->states->words;
    for (size_t i = from; i < to; i++) {
        if (keys[i] - array.first >= array.count)
            return 0;
        uint64_t *group = array.groups + (keys[i] - array.first) * (1 + words);
        found[i] = group + 1;
        for (size_t word = 0; word < words; word += LINE_WORDS)
            __builtin_prefetch(group + word, 1);
        __builtin_prefetch(group + words, 1);
    }
    for (size_t i = from; i < to; i++)
        if (__builtin_expect(!found[i][-1], 0))
            move_to_array(table, found[i] - 1, (int64_t)keys[i]);
    return 1;
}

/* Notes keys that went through the slots, and reserves an array if their range is dense and has stopped growing. An
 * earlier array is given up only for one of twice the size; its groups stay valid where they are. */
static void consider_array(mr_grouping_table *table, const uint64_t *keys, size_t from, size_t to)
{
    mr_grouping_array *array = &table->array;
    int64_t least = array->least, most = array->most;
    for (size_t i = from; i < to; i++) {
        least = (int64_t)keys[i] < least ? (int64_t)keys[i] : least;
        most = (int64_t)keys[i] > most ? (int64_t)keys[i] : most;
    }
    array->least = least, array->most = most;
    if ((array->rows += to - from) < ARRAY_CHECK_ROWS)
        return;
    uint64_t width = (uint64_t)most - (uint64_t)least, growth = width - array->width;
    array->rows = 0, array->width = width;
    if (width / ARRAY_SPARSITY > table->used || growth > width / 1024 || least < -ARRAY_KEY_MAX || most > ARRAY_KEY_MAX)
        return;
    uint64_t margin = width / 256, count = width + 1 + 2 * margin, words = count * (1 + table->states->words);
    if (count < 2 * array->count || words + LINE_WORDS > (uint64_t)(table->arena.end - table->arena.at) / ARRAY_SHARE)
        return;
    array->groups = table->arena.at + (size_t)(table->groups - table->arena.at) % LINE_WORDS;
    array->first = (uint64_t)least - margin, array->count = count;
    memset(array->groups, 0, words * sizeof *array->groups);
    table->arena.at = array->groups + words;
}

/* ---- adding rows ----------------------------------------------------------------------- */

/* Whether the rows have room: if each makes a group with a key, and for what its states need besides. */
static int have_room(const mr_grouping_table *table, const mr_column *columns, size_t from, size_t to, size_t key_bytes)
{
    const mr_states *states = table->states;
    size_t words = (to - from) * (states->words + 3) + key_bytes / 8;
    for (uint32_t s = 0; s < states->count; s++)
        words += mr_state_room(&states->state[s], columns, from, to);
    return words <= (size_t)(table->arena.end - table->arena.at);
}

/* Adds rows to a series, for which there must be room. */
static void add_to_series(mr_grouping_table *table, const mr_column *columns, size_t from, size_t to, key_batch *keys,
                          uint64_t **found)
{
    series_rows rows;
    make_series_keys(table, columns, from, to, keys, &rows);
    set_words(keys, 0, rows.count);
    find_groups(table, keys, 0, rows.count, found);
    for (size_t i = 0; i < rows.count; i++) {
        found[i][0]++;
        found[i][1] = rows.group_size[i];
    }
}

mr_status mr_grouping_add(mr_grouping_table *table, const mr_column *columns, size_t rows, size_t *next)
{
    key_batch keys;
    uint64_t *groups[MR_BATCH];
    const uint64_t *ints = has_int_keys(table, columns) ? columns[*table->by].numbers : NULL;
    if (!table->used)
        table->array = (mr_grouping_array){.least = INT64_MAX, .most = INT64_MIN};
    while (*next < rows) {
        size_t from = *next, to = rows - from > ADD_ROWS ? from + ADD_ROWS : rows, size = 0;
        while (to > from && !have_room(table, columns, from, to, size = keys_size(table, columns, from, to)))
            to = from + (to - from) / 2;
        table->want_keys = 0;
        table->want_slots = table->used + (to - from) > ((uint64_t)1 << table->bits) * LOAD_PERCENT / 100;
        if (to == from || table->want_slots)
            return MR_NEED_ROOM;
        if (size > table->keys_room) {
            table->want_keys = size;
            return MR_NEED_ROOM;
        }
        *next = to;
        if (table->series) {
            add_to_series(table, columns, from, to, &keys, groups);
            continue;
        }
        int is_hashed = !ints || !find_in_array(table, ints, from, to, groups);
        if (is_hashed) {
            make_keys(table, columns, from, to, &keys);
            find_groups(table, &keys, from, to, groups);
        }
        for (uint32_t s = 0; s < table->states->count; s++) {
            const mr_state *state = &table->states->state[s];
            mr_state_add(state, columns, groups, from, to, &table->arena);
        }
        if (ints && is_hashed)
            consider_array(table, ints, from, to);
    }
    return MR_OK;
}

mr_status mr_grouping_pass(mr_grouping_table *table, const mr_column *columns, size_t rows, size_t *next,
                           mr_radix *radix, uint32_t *want)
{
    const uint8_t once[] = {0, 1};
    key_batch keys;
    series_rows made;
    *want = 0;
    while (*next < rows) {
        size_t to = rows - *next > ADD_ROWS ? *next + ADD_ROWS : rows, size = keys_size(table, columns, *next, to);
        table->want_keys = size > table->keys_room ? size : 0;
        if (table->want_keys)
            return MR_NEED_ROOM;
        make_series_keys(table, columns, *next, to, &keys, &made);
        for (size_t i = 0; i < made.count; i++)
            keys.hash[i] = radix->hashed > 1 ? mr_hash_xxh3(keys.at[i], made.group_size[i], 0) : 0;
        for (size_t i = 0; i < made.count; i++) {
            *next = made.row[i];
            if (mr_radix_add(radix, keys.at[i], keys.size[i], &keys.hash[i], once, sizeof once, want))
                return MR_NEED_ROOM;
        }
        *next = to;
    }
    return MR_OK;
}

void mr_grouping_rehash(mr_grouping_table *table, uint64_t *slots, unsigned bits)
{
    uint64_t mask = ((uint64_t)1 << bits) - 1;
    for (uint64_t i = 0; i < (uint64_t)1 << table->bits; i++) {
        if (!table->slots[i])
            continue;
        uint64_t at = home(table->slots[i], bits);
        while (slots[at])
            at = (at + 1) & mask;
        slots[at] = table->slots[i];
    }
    table->slots = slots;
    table->bits = bits;
}

size_t mr_grouping_sample(const mr_grouping_table *table, uint64_t *words, size_t n)
{
    uint64_t slots = (uint64_t)1 << table->bits, step = table->used / (n ? n : 1) + 1, seen = 0;
    size_t found = 0;
    for (uint64_t i = 0; i < slots && found < n; i++)
        if (table->slots[i] && seen++ % step == 0)
            words[found++] = *group_at(table, table->slots[i]);
    return found;
}

const uint8_t *mr_grouping_key(const mr_grouping_table *table, uint64_t *slot, uint8_t scratch[8], size_t *size)
{
    while (*slot < (uint64_t)1 << table->bits) {
        uint64_t found = table->slots[(*slot)++];
        if (!found)
            continue;
        const uint64_t *group = group_at(table, found);
        if (!mr_word_is_whole(*group)) {
            *size = (size_t)*rest_of(table, group);
            return (const uint8_t *)(rest_of(table, group) + 1);
        }
        *size = mr_word_length(*group);
        mr_word_store(*group, scratch);
        return scratch;
    }
    return 0;
}

void mr_grouping_entries(const mr_grouping_table *table, mr_entry *entries)
{
    for (uint64_t i = 0; i < (uint64_t)1 << table->bits; i++) {
        if (!table->slots[i])
            continue;
        const uint64_t *group = group_at(table, table->slots[i]), *rest = rest_of(table, group);
        *entries = mr_word_is_whole(*group) ? (mr_entry){*group, 0, 0, 0} : mr_entry_of((const uint8_t *)(rest + 1), *rest, 0);
        entries++->value = (int64_t)(uintptr_t)(group + 1);
    }
}

#define AHEAD 16 /* slots ahead whose groups are prefetched */

/* Returns the most bytes that the value of a group takes. */
static size_t value_size(const mr_grouping_table *table, const uint64_t *group)
{
    return table->series ? 11 : mr_states_size(table->states, group + 1);
}

static uint8_t *put_value(const mr_grouping_table *table, const uint64_t *group, uint8_t *out)
{
    if (!table->series)
        return mr_states_encode(table->states, group + 1, out);
    *out = 0;
    return mr_varint_put(out + 1, group[1]);
}

/* Adds a group to each of its windows, whose start and end take the place of the first two columns of its key. Goes on
 * where it has stopped for want of room. */
static mr_status add_to_windows(mr_grouping_table *table, mr_radix *radix, const uint8_t *key, size_t size,
                                const uint8_t *value, size_t value_size, uint32_t *want)
{
    const uint8_t *stop = key + size, *left;
    uint64_t first, last;
    mr_string text;
    size_t escapes;
    int null;
    left = mr_ordered_get(key, stop, MR_TYPE_TIMESTAMP, 0, &null, &first, &text, &escapes);
    left = mr_ordered_get(left, stop, MR_TYPE_TIMESTAMP, 0, &null, &last, &text, &escapes);
    if (!table->begun)
        table->end = (int64_t)first;
    for (table->begun = 1; table->end <= (int64_t)last; table->end += table->every) {
        uint8_t *out = mr_ordered_put_int(table->keys, mr_windows_start(table->end - table->window));
        out = mr_ordered_put_int(out, mr_windows_end(table->end));
        memcpy(out, left, (size_t)(stop - left));
        out += stop - left;
        memset(out, 0, 8);
        size_t len = (size_t)(out - table->keys);
        uint64_t hash = radix->hashed > 1 ? mr_hash_xxh3(table->keys, len, 0) : 0;
        if (mr_radix_add(radix, table->keys, len, &hash, value, value_size, want))
            return MR_NEED_ROOM;
    }
    table->begun = 0;
    return MR_OK;
}

mr_status mr_grouping_take(mr_grouping_table *table, mr_radix *radix, uint64_t *slot, uint8_t *out, size_t room,
                        uint32_t *want, size_t *want_bytes)
{
    uint64_t slots = (uint64_t)1 << table->bits;
    *want = 0;
    *want_bytes = 0;
    for (; *slot < slots; ++*slot) {
        if (*slot + AHEAD < slots && table->slots[*slot + AHEAD])
            __builtin_prefetch(group_at(table, table->slots[*slot + AHEAD]));
        if (!table->slots[*slot])
            continue;
        const uint64_t *group = group_at(table, table->slots[*slot]), *rest = rest_of(table, group);
        uint8_t scratch[MR_RADIX_ADD_SLACK] = {0};
        int whole = mr_word_is_whole(*group);
        size_t size = whole ? mr_word_length(*group) : (size_t)*rest, most = value_size(table, group);
        if (most > room) {
            *want_bytes = most;
            return MR_NEED_ROOM;
        }
        if (whole)
            mr_word_store(*group, scratch);
        const uint8_t *key = whole ? scratch : (const uint8_t *)(rest + 1);
        if (table->every) {
            if (add_to_windows(table, radix, key, size, out, (size_t)(put_value(table, group, out) - out), want))
                return MR_NEED_ROOM;
            continue;
        }
        uint64_t hash = radix->hashed > 1 ? mr_hash_xxh3(key, table->series ? (size_t)group[2] : size, 0) : 0;
        if (mr_radix_add(radix, key, size, &hash, out, (size_t)(put_value(table, group, out) - out), want))
            return MR_NEED_ROOM;
    }
    return MR_OK;
}
