#include "groupby/mr_grouping.h"

#include <string.h>

#include "groupby/mr_grouping_index.h"
#include "groupby/mr_grouping_keys.h"
#include "base/mr_hash.h"

#define STEP MR_GROUPING_STEP
#define SERIES_STEP 128     /* rows whose keys of a series are written at a time */
#define AHEAD 32            /* rows by which prefetching is ahead */
#define LINE_WORDS 8        /* of a cache line */
#define PROBE_WORDS 4096    /* for the keys of a step; wide keys make it shorter */
#define INDEX_SHARE 12      /* the index may take this fraction of the memory */
#define INDEX_MAX (1 << 25) /* positions */
#define SLOTS_PER_GROUP 4   /* so that nine of ten keys are in their first slot */
#define CAPACITY_FIRST 2048
#define CAPACITY_SMALL 65536 /* arrays below this grow fourfold, others twofold */
#define CAPACITY_MAX (1 << 29)
#define CACHED_GROUPS 4096     /* beyond so many, slots, keys and rows of states are prefetched */
#define CACHED_POSITIONS 32768 /* the same for the index */
#define RUN_PAUSE 32           /* steps without a search for runs, after one that found few */
#define INLINE static inline __attribute__((always_inline))

/* Returns the row for which to prefetch. Prefetches are spread over the loop that needs them, because a processor drops
 * them when too many are outstanding. */
INLINE size_t ahead_of(size_t i, size_t count)
{
    return i + AHEAD < count ? i + AHEAD : i;
}

/* ---- memory ---------------------------------------------------------------------------- */

static size_t whole_lines(size_t words)
{
    return (words + LINE_WORDS - 1) / LINE_WORDS * LINE_WORDS;
}

static void *carve(uint64_t **end, size_t bytes)
{
    return *end -= mr_state_words(bytes);
}

int mr_grouping_open(mr_grouping_table *table, uint64_t *memory, size_t words)
{
    const mr_states *states = table->states;
    size_t columns = table->key_count = table->series ? 1 : table->by_count;
    size_t index_words = words / INDEX_SHARE < INDEX_MAX / 2 ? words / INDEX_SHARE : INDEX_MAX / 2;
    size_t sizes[] =
        {
            columns * sizeof(mr_group_column),
            2 * columns * sizeof(mr_group_digit),
            (states->count + 1) * sizeof(mr_partial),
            (states->words + states->limbs) * sizeof(uint64_t),
            (PROBE_WORDS + 3 * columns) * sizeof(uint64_t),
        },
           fixed = index_words + LINE_WORDS;
    for (size_t i = 0; i < sizeof sizes / sizeof *sizes; i++)
        fixed += mr_state_words(sizes[i]);
    if (fixed > words)
        return 0;
    uint64_t *end = memory + words - index_words;
    table->index.numbers = (uint32_t *)end, table->index.room = 2 * index_words;
    table->key_column = carve(&end, sizes[0]);
    table->index.digit = carve(&end, sizes[1]);
    table->partials = (mr_partials){states, carve(&end, sizes[2]), 0};
    table->merged = carve(&end, sizes[3]);
    table->probes = carve(&end, sizes[4]);
    table->bottom = memory;
    table->top = memory + (size_t)(end - memory) / LINE_WORDS * LINE_WORDS;
    mr_grouping_clear(table);
    return 1;
}

void mr_grouping_clear(mr_grouping_table *table)
{
    table->used = table->capacity = table->zeroed = table->hashed = table->long_bytes = 0;
    table->begun = 0;
    table->run_pause = 0;
    table->arena = (mr_state_arena){table->bottom, table->top};
    mr_group_index_clear(&table->index);
    if (table->has_partials)
        mr_partials_place(&table->partials);
}

size_t mr_grouping_bytes(const mr_grouping_table *table)
{
    size_t words = (size_t)(table->arena.at - table->bottom) + table->used * (table->width + table->partials.words) +
                   table->zeroed * table->states->words;
    return words * sizeof(uint64_t) + ((table->hashed ? table->slot_count : 0) + table->index.size) * sizeof(uint32_t);
}

/* Lays out the keys of an empty table. */
static void place_keys(mr_grouping_table *table, const mr_column *columns)
{
    uint32_t at = 0, last_int = 0;
    for (uint32_t k = 0; k < table->key_count; k++) {
        mr_type type = table->series ? MR_TYPE_BINARY : columns[table->by[k]].type;
        table->key_column[k] = (mr_group_column){type, at};
        at += mr_type_is_text(type) ? 2 : 1;
        last_int = mr_type_is_text(type) || type == MR_TYPE_FLOAT ? last_int : k + 1;
    }
    table->null_at = at;
    table->width = at ? at + (last_int + 63) / 64 : 1;
    uint32_t fit = table->width < PROBE_WORDS ? PROBE_WORDS / table->width : 1;
    table->step = table->series ? SERIES_STEP : fit < STEP ? fit : STEP;
}

/* Moves an array of the groups to the words below `end`. */
static uint64_t *move_array(uint64_t *end, const uint64_t *from, uint64_t count, size_t width)
{
    if (count)
        memmove(end, from, (count + 1) * width * sizeof *end);
    return end;
}

/* Grows the arrays so that `more` groups fit, and `words` of the arena. Returns 0 if the memory does not allow it. */
static int grow(mr_grouping_table *table, size_t more, size_t words)
{
    size_t width = table->width, cell = table->partials.words, row = table->states->words;
    size_t each = width + cell + row + SLOTS_PER_GROUP / 2, taken = (size_t)(table->arena.at - table->bottom);
    size_t all = (size_t)(table->top - table->bottom), fixed = words + each + 4 * LINE_WORDS;
    if (taken + fixed > all)
        return 0;
    /* Further groups are expected to need as much of the arena as those so far. */
    uint64_t fit = (all - fixed) / (each + (table->used ? taken / table->used : 0) + (taken != 0));
    uint64_t capacity = table->capacity * (table->capacity < CAPACITY_SMALL ? 4 : 2);
    if (!table->used)
        capacity = fit / 8 > CAPACITY_FIRST ? CAPACITY_FIRST : fit / 8 > more ? fit / 8 : more;
    capacity = capacity < table->used + more ? table->used + more : capacity;
    capacity = capacity < fit ? capacity : fit;
    capacity = capacity < CAPACITY_MAX ? capacity : CAPACITY_MAX;
    if (capacity < table->used + more || (table->used && capacity <= table->capacity + table->capacity / 8))
        return 0;
    uint64_t *key_words = table->top - whole_lines((capacity + 1) * width);
    uint64_t *cells = key_words - whole_lines((capacity + 1) * cell), *rows = cells - whole_lines((capacity + 1) * row);
    uint64_t *slots = rows - whole_lines(capacity * SLOTS_PER_GROUP / 2);
    if ((size_t)(slots - table->bottom) < taken + words)
        return 0;
    table->rows = move_array(rows, table->rows, table->zeroed, row);
    table->cells = move_array(cells, table->cells, table->used, cell);
    table->key_words = move_array(key_words, table->key_words, table->used, width);
    memset(key_words, 0, width * sizeof *key_words); /* rows that find no group are compared with it */
    table->slots = (uint32_t *)slots, table->slot_count = capacity * SLOTS_PER_GROUP, table->hashed = 0;
    table->number_mask = UINT32_MAX >> __builtin_clz((uint32_t)capacity);
    table->capacity = capacity, table->arena.end = slots;
    return 1;
}

static int reserve(mr_grouping_table *table, size_t groups, size_t words)
{
    if (table->used + groups > table->capacity || !table->used)
        return grow(table, groups, words);
    return words <= (size_t)(table->arena.end - table->arena.at);
}

/* Returns the row of states of a group. Those of the groups before it are valid then, too. */
static uint64_t *row_of(mr_grouping_table *table, uint64_t number)
{
    size_t words = table->states->words;
    if (number > table->zeroed) {
        memset(table->rows + (table->zeroed + 1) * words, 0, (number - table->zeroed) * words * sizeof *table->rows);
        table->zeroed = number;
    }
    return table->rows + number * words;
}

/* ---- keys ------------------------------------------------------------------------------ */

/* The rows of a step whose groups are looked up by their keys. */
typedef struct {
    size_t count;
    const uint16_t *row; /* of each key in `probes`, counted from the first row of the step; NULL: all rows */
    size_t long_words;   /* that their long strings would take in the arena */
    size_t longest;      /* most bytes of the long strings of one key */
} probe_rows;

INLINE size_t row_at(const uint16_t *row, size_t i)
{
    return row ? row[i] : i;
}

INLINE uint64_t load_little(const uint8_t *at, size_t size)
{
    return key_little(mr_bytes_load(at, size));
}

INLINE void put_strings(const mr_string *strings, const uint16_t *row, probe_rows *rows, uint64_t *out, size_t width)
{
    size_t count = rows->count, long_words = 0, longest = 0;
    for (size_t i = 0; i < count; i++, out += width) {
        const mr_string *text = &strings[row_at(row, i)];
        const uint8_t *at = text->at;
        size_t size = text->size;
        uint64_t low = 0, high = (uint64_t)size << 56;
        if (size > KEY_SHORT) {
            low = mr_hash_xxh3(at, size, 0);
            high = KEY_LONG | (uint64_t)(uintptr_t)text;
            long_words += mr_state_words(sizeof *text + size);
            longest = size > longest ? size : longest;
        } else if (size >= 8) {
            low = load_little(at, 8);
            high |= load_little(at + size - 8, 8) >> 8 >> 8 * (KEY_SHORT - size);
        } else if (size >= 4) {
            low = load_little(at, 4) | load_little(at + size - 4, 4) << 8 * (size - 4);
        } else if (size) {
            low = at[0] | (uint64_t)at[size / 2] << 8 * (size / 2) | (uint64_t)at[size - 1] << 8 * (size - 1);
        }
        out[0] = key_little(low), out[1] = key_little(high);
    }
    rows->long_words += long_words, rows->longest += longest;
}

INLINE void put_keys(const mr_grouping_table *table, const mr_column *columns, const uint32_t *by, size_t from,
                     const uint16_t *row, probe_rows *rows)
{
    size_t width = table->width, count = rows->count;
    for (size_t w = table->null_at; w < width; w++)
        for (size_t i = 0; i < count; i++)
            table->probes[i * width + w] = 0;
    for (uint32_t k = 0; k < table->key_count; k++) {
        const mr_column *column = &columns[by[k]];
        uint64_t *out = table->probes + table->key_column[k].at;
        int is_text = mr_type_is_text(column->type), is_float = column->type == MR_TYPE_FLOAT;
        if (is_text) {
            put_strings(column->strings + from, row, rows, out, width);
        } else {
            const uint64_t *numbers = column->numbers + from;
            for (size_t i = 0; i < count; i++)
                out[i * width] = is_float ? mr_ordered_of_float(numbers[row_at(row, i)]) : numbers[row_at(row, i)];
        }
        if (!column->nulls)
            continue;
        /* Floats and strings have no bit, and set their last word again instead. */
        uint64_t *other = is_text || is_float ? out + is_text : table->probes + table->null_at + k / 64;
        uint64_t bit = (uint64_t)1 << k % 64;
        for (size_t i = 0; i < count; i++) {
            uint64_t is_null = 0 - (uint64_t)(column->null[from + row_at(row, i)] != 0);
            out[i * width] ^= (out[i * width] ^ KEY_NULL) & is_null;
            other[i * width] ^= (is_text || is_float ? other[i * width] ^ KEY_NULL : bit) & is_null;
        }
    }
}

/* Writes the keys of some rows to `probes`. */
static void make_keys(const mr_grouping_table *table, const mr_column *columns, const uint32_t *by, size_t from,
                      probe_rows *rows)
{
    if (rows->row)
        put_keys(table, columns, by, from, rows->row, rows);
    else
        put_keys(table, columns, by, from, 0, rows);
}

/* Multiplies and folds, as the combiner table does (mr_table_probe.h). */
INLINE uint64_t mix(uint64_t word)
{
    unsigned __int128 product = (unsigned __int128)(word ^ 0x9E3779B97F4A7C15ull) * 0xD6E8FEB86659FD93ull;
    return (uint64_t)product ^ (uint64_t)(product >> 64);
}

INLINE void hash_column(const uint64_t *words, size_t width, size_t count, int is_text, int is_first,
                        uint64_t *restrict hashes)
{
    for (size_t i = 0; i < count; i++, words += width) {
        uint64_t hash = mix((is_first ? 0 : hashes[i]) + words[0]);
        hashes[i] = is_text ? mix(hash + (key_is_long(words) ? 0 : words[1])) : hash;
    }
}

static void hash_keys(const mr_grouping_table *table, const uint64_t *keys, size_t count, uint64_t *hashes)
{
    if (!table->key_count)
        memset(hashes, 0, count * sizeof *hashes);
    for (uint32_t k = 0; k < table->key_count; k++) {
        const mr_group_column *column = &table->key_column[k];
        hash_column(keys + column->at, table->width, count, mr_type_is_text(column->type), !k, hashes);
    }
}

INLINE int have_same_words(const uint64_t *a, const uint64_t *b, size_t width)
{
    uint64_t differences = 0;
    for (size_t w = 0; w < width; w++)
        differences |= a[w] ^ b[w];
    return !differences;
}

static int are_same_keys(const mr_grouping_table *table, const uint64_t *a, const uint64_t *b)
{
    for (uint32_t k = 0; k < table->key_count; k++) {
        uint32_t at = table->key_column[k].at;
        if (a[at] != b[at])
            return 0;
        if (!mr_type_is_text(table->key_column[k].type) || a[at + 1] == b[at + 1])
            continue;
        if (!key_is_long(a + at) || !key_is_long(b + at))
            return 0;
        mr_string left = key_string(a + at), right = key_string(b + at);
        if (left.size != right.size || !mr_long_key_same(left.at, right.at, left.size))
            return 0;
    }
    return have_same_words(a + table->null_at, b + table->null_at, table->width - table->null_at);
}

/* Makes a group, and returns its number. Its cell is not zeroed yet. */
static uint32_t new_group(mr_grouping_table *table, const uint64_t *probe, int has_long)
{
    uint64_t *key = key_of(table, ++table->used);
    mr_bytes_copy((uint8_t *)key, (const uint8_t *)probe, table->width * sizeof *key);
    for (uint32_t k = 0; has_long && k < table->key_count; k++) {
        uint64_t *words = key + table->key_column[k].at;
        if (!mr_type_is_text(table->key_column[k].type) || !key_is_long(words))
            continue;
        mr_string text = key_string(words), *kept = (mr_string *)(void *)table->arena.at;
        *kept = (mr_string){(const uint8_t *)(kept + 1), text.size};
        mr_bytes_copy((uint8_t *)(kept + 1), text.at, text.size);
        words[1] = key_little(KEY_LONG | (uint64_t)(uintptr_t)kept);
        table->arena.at += mr_state_words(sizeof text + text.size);
        table->long_bytes += text.size;
    }
    return (uint32_t)table->used;
}

/* ---- slots ----------------------------------------------------------------------------- */

INLINE size_t home_of(uint64_t hash, uint64_t slot_count)
{
    return (size_t)((hash >> 32) * slot_count >> 32);
}

/* Enters the groups that the slots do not have. */
static void fill_slots(mr_grouping_table *table)
{
    uint64_t hashes[STEP], slot_count = table->slot_count;
    uint32_t *slots = table->slots, tag_mask = ~table->number_mask;
    if (!table->hashed)
        memset(slots, 0, slot_count * sizeof *slots);
    while (table->hashed < table->used) {
        size_t count = table->used - table->hashed < STEP ? (size_t)(table->used - table->hashed) : STEP;
        hash_keys(table, key_of(table, table->hashed + 1), count, hashes);
        for (size_t i = 0; i < count; i++) {
            size_t at = home_of(hashes[i], slot_count);
            __builtin_prefetch(&slots[home_of(hashes[ahead_of(i, count)], slot_count)], 1);
            while (slots[at])
                at = at + 1 < slot_count ? at + 1 : 0;
            slots[at] = ((uint32_t)hashes[i] & tag_mask) | (uint32_t)++table->hashed;
        }
    }
}

INLINE void drop_other_keys(const mr_grouping_table *table, size_t count, uint32_t *restrict found, size_t width)
{
    const uint64_t *keys = table->key_words, *probes = table->probes, ahead = table->used > CACHED_GROUPS;
    for (size_t i = 0; i < count; i++) {
        if (ahead)
            __builtin_prefetch(keys + found[ahead_of(i, count)] * width);
        found[i] &= 0 - (uint32_t)have_same_words(keys + found[i] * width, probes + i * width, width);
    }
}

static void drop_other_long_keys(const mr_grouping_table *table, size_t count, uint32_t *found)
{
    for (size_t i = 0; i < count; i++) {
        const uint64_t *soon = key_of(table, found[i + AHEAD / 2 < count ? i + AHEAD / 2 : i]);
        __builtin_prefetch(key_of(table, found[ahead_of(i, count)]));
        for (uint32_t k = 0; k < table->key_count; k++) {
            const uint64_t *words = soon + table->key_column[k].at;
            if (mr_type_is_text(table->key_column[k].type) && key_is_long(words)) {
                __builtin_prefetch(key_long_string(words));
                __builtin_prefetch((const void *)((uintptr_t)key_long_string(words) + 48));
            }
        }
        if (!are_same_keys(table, key_of(table, found[i]), table->probes + i * table->width))
            found[i] = 0;
    }
}

/* Writes the group of each key that is in its first slot, and 0 for the others. */
static void find_at_home(const mr_grouping_table *table, const probe_rows *rows, const uint64_t *hashes,
                         uint32_t *restrict found)
{
    const size_t count = rows->count;
    const uint32_t *slots = table->slots, number_mask = table->number_mask;
    const uint64_t slot_count = table->slot_count, width = table->width, ahead = table->used > CACHED_GROUPS;
    for (size_t i = 0; ahead && i < count && i < AHEAD; i++) /* a step may have few runs */
        __builtin_prefetch(&slots[home_of(hashes[i], slot_count)]);
    for (size_t i = 0; i < count; i++) {
        if (ahead)
            __builtin_prefetch(&slots[home_of(hashes[ahead_of(i, count)], slot_count)]);
        uint32_t number = slots[home_of(hashes[i], slot_count)] ^ ((uint32_t)hashes[i] & ~number_mask);
        found[i] = number & (uint32_t)(((uint64_t)(number & ~number_mask) - 1) >> 32); /* 0 if the hashes differ */
    }
    switch (rows->long_words ? 0 : width) {
    case 0:
        drop_other_long_keys(table, count, found);
        break;
    case 2:
        drop_other_keys(table, count, found, 2);
        break;
    case 3:
        drop_other_keys(table, count, found, 3);
        break;
    case 4:
        drop_other_keys(table, count, found, 4);
        break;
    default:
        drop_other_keys(table, count, found, width);
    }
}

/* Returns the group of a key, which is new if there is none. */
static uint32_t probe(mr_grouping_table *table, const uint64_t *key, uint64_t hash, int has_long)
{
    uint32_t *slots = table->slots, number_mask = table->number_mask, tag = (uint32_t)hash & ~number_mask;
    for (size_t at = home_of(hash, table->slot_count);; at = at + 1 < table->slot_count ? at + 1 : 0) {
        uint32_t number = slots[at] ^ tag;
        if (!slots[at]) {
            table->hashed = number = new_group(table, key, has_long);
            slots[at] = tag | number;
            return number;
        }
        if (number <= number_mask && (has_long ? are_same_keys(table, key_of(table, number), key)
                                               : have_same_words(key_of(table, number), key, table->width)))
            return number;
    }
}

/* ---- finding groups -------------------------------------------------------------------- */

/* Writes the places of the zeros among some numbers, and returns how many there are. */
static size_t find_missing(const uint32_t *numbers, size_t count, uint16_t *restrict missing)
{
    uint32_t borrows = 0;
    size_t found = 0;
    for (size_t i = 0; i < count; i++)
        borrows |= numbers[i] - 1;
    for (size_t i = 0; borrows >> 31 && i < count; i++) {
        missing[found] = (uint16_t)i;
        found += !numbers[i];
    }
    return found;
}

/* Whether `keys` can hold the code of any key of some rows, and of windows before it. */
static int has_key_room(mr_grouping_table *table, const probe_rows *rows)
{
    size_t size = (table->key_count + 2) * KEY_VALUE_MAX + 2 * rows->longest + MR_GROUPING_SLACK;
    table->want_keys = size > table->keys_room && !table->series ? size : 0;
    return !table->want_keys;
}

/* Writes the groups of the keys in `probes`. Returns 0, and makes no group, if there is no room for them and for
 * `words` more in the arena. */
static int find_by_hash(mr_grouping_table *table, const probe_rows *rows, size_t words, uint32_t *found)
{
    uint64_t hashes[STEP];
    uint16_t missing[STEP];
    hash_keys(table, table->probes, rows->count, hashes);
    if (table->used) {
        fill_slots(table);
        find_at_home(table, rows, hashes, found);
    } else {
        memset(found, 0, rows->count * sizeof *found);
    }
    size_t count = find_missing(found, rows->count, missing);
    if (!has_key_room(table, rows) || !reserve(table, count, words + rows->long_words))
        return 0;
    fill_slots(table);
    for (size_t m = 0; m < count; m++)
        found[missing[m]] =
            probe(table, table->probes + missing[m] * table->width, hashes[missing[m]], rows->long_words != 0);
    return 1;
}

/* Lists the first of each run of missing rows with one position in the index, and returns how many they are. */
static size_t find_firsts(const uint32_t *positions, const probe_rows *missing, uint16_t *restrict firsts)
{
    size_t count = 0;
    uint32_t previous = UINT32_MAX;
    for (size_t m = 0; m < missing->count; m++) {
        const uint16_t row = missing->row[m];
        firsts[count] = row;
        count += positions[row] != previous;
        previous = positions[row];
    }
    return count;
}

/* Does what find_by_hash() does for rows that have these positions in the index. */
static int find_by_index(mr_grouping_table *table, const mr_column *columns, size_t from, size_t count, size_t words,
                         const uint32_t *positions, uint32_t *restrict numbers)
{
    uint32_t *index = table->index.numbers, found[STEP];
    uint16_t missing[STEP];
    for (size_t i = 0, ahead = table->index.size > CACHED_POSITIONS; i < count; i++) {
        if (ahead)
            __builtin_prefetch(&index[positions[ahead_of(i, count)]]);
        numbers[i] = index[positions[i]];
    }
    probe_rows rows = {find_missing(numbers, count, missing), missing, 0, 0};
    if (!rows.count)
        return reserve(table, 0, words);
    if (!table->index.is_complete) {
        uint16_t firsts[STEP];
        probe_rows runs = {find_firsts(positions, &rows, firsts), firsts, 0, 0};
        make_keys(table, columns, table->by, from, &runs);
        if (!find_by_hash(table, &runs, words, found))
            return 0;
        for (size_t i = 0; i < runs.count; i++)
            index[positions[firsts[i]]] = found[i];
        for (size_t m = 0; m < rows.count; m++)
            numbers[missing[m]] = index[positions[missing[m]]];
        return 1;
    }
    make_keys(table, columns, table->by, from, &rows);
    if (!has_key_room(table, &rows) || !reserve(table, rows.count, words))
        return 0;
    for (size_t m = 0; m < rows.count; m++) {
        uint32_t *number = &index[positions[missing[m]]];
        if (!*number)
            *number = new_group(table, table->probes + m * table->width, 0);
        numbers[missing[m]] = *number;
    }
    table->index.covered = table->used;
    return 1;
}

/* Whether a table with one group has the key of all these rows, as it has for an aggregate of a whole table. */
static int has_only_key(const mr_grouping_table *table, const mr_column *columns, size_t from, size_t count)
{
    uint64_t differences = 0;
    for (uint32_t k = 0; k < table->by_count; k++) {
        const mr_column *column = &columns[table->by[k]];
        uint64_t key = key_of(table, 1)[k];
        if (column->type == MR_TYPE_FLOAT || mr_type_is_text(column->type) || column->nulls || key == KEY_NULL)
            return 0;
        for (size_t i = from; i < from + count; i++)
            differences |= column->numbers[i] ^ key;
    }
    return !differences;
}

/* Marks the rows whose value in a column may differ from that of the row before. */
static void mark_changes(const mr_column *column, size_t from, size_t count, uint8_t *restrict is_first)
{
    const uint8_t *nulls = column->nulls ? column->null + from : 0;
    for (size_t i = 1; nulls && i < count; i++)
        is_first[i] |= nulls[i] != nulls[i - 1];
    if (column->dictionary) {
        const uint32_t *codes = column->codes + from;
        for (size_t i = 1; i < count; i++)
            is_first[i] |= codes[i] != codes[i - 1];
    } else if (!mr_type_is_text(column->type)) {
        const uint64_t *numbers = column->numbers + from;
        for (size_t i = 1; i < count; i++) { /* in halves, which baseline x86-64 compares in vectors */
            uint64_t difference = numbers[i] ^ numbers[i - 1];
            is_first[i] |= ((uint32_t)difference | (uint32_t)(difference >> 32)) != 0;
        }
    } else {
        const mr_string *strings = column->strings + from;
        uint16_t alike[STEP];
        size_t compared = 0;
        for (size_t i = 1; i < count; i++) {
            is_first[i] |= strings[i].size != strings[i - 1].size;
            alike[compared] = (uint16_t)i;
            compared += !is_first[i] & (strings[i].size != 0);
        }
        for (size_t n = 0; n < compared; n++)
            is_first[alike[n]] = !mr_bytes_same(strings[alike[n]].at, strings[alike[n] - 1].at, strings[alike[n]].size);
    }
}

/* Marks and lists the rows that begin a run of equal keys. Returns how many they are. */
static size_t find_runs(const mr_grouping_table *table, const mr_column *columns, size_t from, size_t count,
                        uint8_t *is_first, uint16_t *restrict firsts)
{
    size_t runs = 0;
    memset(is_first, 0, count);
    is_first[0] = 1;
    for (int of_text = 0; of_text < 2; of_text++) /* numbers first, which spare the comparison of many strings */
        for (uint32_t k = 0; k < table->by_count; k++)
            if (mr_type_is_text(columns[table->by[k]].type) == of_text)
                mark_changes(&columns[table->by[k]], from, count, is_first);
    for (size_t i = 0; i < count; i++) {
        firsts[runs] = (uint16_t)i;
        runs += is_first[i];
    }
    return runs;
}

/* Finds the groups of some rows by the hash of their keys; see find_by_hash(). */
static int find_by_keys(mr_grouping_table *table, const mr_column *columns, size_t from, size_t count, size_t words,
                        uint32_t *restrict numbers)
{
    uint8_t is_first[STEP];
    uint16_t firsts[STEP];
    uint32_t found[STEP];
    probe_rows rows = {count, 0, 0, 0};
    if (table->run_pause) {
        table->run_pause--;
    } else {
        rows = (probe_rows){find_runs(table, columns, from, count, is_first, firsts), firsts, 0, 0};
        table->run_pause = 5 * rows.count > 4 * count ? RUN_PAUSE : 0;
    }
    make_keys(table, columns, table->by, from, &rows);
    if (!find_by_hash(table, &rows, words, rows.row ? found : numbers))
        return 0;
    for (size_t i = 0, runs = 0; rows.row && i < count; i++) {
        runs += is_first[i];
        numbers[i] = found[runs - 1];
    }
    return 1;
}

static int find_groups(mr_grouping_table *table, const mr_column *columns, size_t from, size_t count, size_t words,
                       uint32_t *numbers)
{
    uint32_t positions[STEP];
    if (table->used == 1 && has_only_key(table, columns, from, count)) {
        for (size_t i = 0; i < count; i++)
            numbers[i] = 1;
        return reserve(table, 0, words);
    }
    if (mr_group_index_locate(table, columns, from, count, positions))
        return find_by_index(table, columns, from, count, words, positions, numbers);
    return find_by_keys(table, columns, from, count, words, numbers);
}

/* ---- adding rows ----------------------------------------------------------------------- */

/* Writes the rows of states of some groups. */
static void find_rows(mr_grouping_table *table, const uint32_t *numbers, size_t count, uint64_t **found)
{
    size_t words = table->states->words;
    uint64_t *rows = row_of(table, table->used) - table->used * words;
    for (size_t i = 0; i < count; i++)
        found[i] = rows + numbers[i] * words;
    for (size_t i = 0; table->used > CACHED_GROUPS / 4 && i < count; i++) {
        for (size_t word = 0; word < words; word += LINE_WORDS)
            __builtin_prefetch(found[i] + word, 1);
        __builtin_prefetch(found[i] + words - 1, 1);
    }
}

static void empty_full_cells(mr_grouping_table *table, const uint32_t *numbers, size_t count)
{
    size_t words = table->partials.words;
    for (size_t i = 0; i < count; i++) {
        uint64_t *cell = table->cells + numbers[i] * words;
        if (mr_partials_is_full(cell)) {
            mr_partials_merge(&table->partials, cell, row_of(table, numbers[i]), &table->arena, 0);
            memset(cell, 0, words * sizeof *cell);
        }
    }
}

/* Adds some rows to their groups. Returns 0, and adds none, if there is no room. */
static int add_rows(mr_grouping_table *table, const mr_column *columns, size_t from, size_t count)
{
    const mr_states *states = table->states;
    uint32_t numbers[STEP + MR_PARTIALS_AHEAD];
    uint64_t *rows[MR_BATCH], before = table->used;
    size_t words = 0, cell = table->partials.words;
    for (uint32_t s = 0; s < states->count; s++)
        words += mr_state_room(&states->state[s], columns, from, from + count);
    if (!find_groups(table, columns, from, count, words, numbers))
        return 0;
    mr_group_index_credit(&table->index, count);
    for (size_t i = 0; table->numbers && i < count; i++)
        table->numbers[from + i] = numbers[i] - 1;
    if (cell) {
        memset(table->cells + (before + 1) * cell, 0, (table->used - before) * cell * sizeof *table->cells);
        memset(numbers + count, 0, MR_PARTIALS_AHEAD * sizeof *numbers);
        if (mr_partials_add(&table->partials, columns, from, count, table->cells, numbers, table->used))
            empty_full_cells(table, numbers, count);
    }
    int has_rows = 0;
    for (uint32_t s = 0; s < states->count; s++) {
        if (cell && !table->partials.partial[s].is_left)
            continue;
        if (table->used == 1 && mr_state_add_all(&states->state[s], columns, row_of(table, 1), from, from + count))
            continue;
        if (!has_rows++)
            find_rows(table, numbers, count, rows + from);
        mr_state_add(&states->state[s], columns, rows, from, from + count, &table->arena);
    }
    return 1;
}

/* ---- series ---------------------------------------------------------------------------- */

/* The keys of the rows that have a value for a series. */
typedef struct {
    size_t count;
    mr_string key[SERIES_STEP];
    uint32_t row[SERIES_STEP];
    uint32_t group_size[SERIES_STEP]; /* bytes of the key that are those of the group */
} series_keys;

static size_t text_size(const mr_column *column, size_t from, size_t to)
{
    size_t size = 0;
    for (size_t i = from; mr_type_is_text(column->type) && i < to; i++)
        size += column->strings[i].size;
    return size;
}

/* Writes the keys of a series to `keys`. Returns 0 if that has to grow. */
static int make_series_keys(mr_grouping_table *table, const mr_column *columns, size_t from, size_t to,
                            series_keys *made)
{
    const mr_column *column = &columns[table->series->column];
    size_t size = (to - from) * (table->by_count * (MR_ORDERED_NUMBER_MAX + 1) + MR_SERIES_KEY_MAX) + MR_GROUPING_SLACK;
    size += text_size(column, from, to);
    for (uint32_t b = 0; b < table->by_count; b++)
        size += 2 * text_size(&columns[table->by[b]], from, to);
    if ((table->want_keys = size > table->keys_room ? size : 0))
        return 0;
    uint8_t *out = table->keys;
    size_t n = 0;
    for (size_t i = from; i < to; i++) {
        if (column->nulls && column->null[i])
            continue;
        uint8_t *at = out;
        for (uint32_t b = 0; b < table->by_count; b++)
            out = mr_ordered_put(&columns[table->by[b]], i, 0, out);
        made->row[n] = (uint32_t)i;
        made->group_size[n] = (uint32_t)(out - at);
        out = mr_series_put(table->series, column, i, out);
        made->key[n++] = (mr_string){at, (size_t)(out - at)};
    }
    made->count = n;
    return 1;
}

static int add_to_series(mr_grouping_table *table, const mr_column *columns, size_t from, size_t count)
{
    series_keys made;
    uint32_t numbers[STEP];
    uint64_t *rows[STEP];
    if (!make_series_keys(table, columns, from, from + count, &made))
        return 0;
    if (!made.count)
        return 1;
    probe_rows keys = {made.count, 0, 0, 0};
    make_keys(table, &(mr_column){.type = MR_TYPE_BINARY, .strings = made.key}, &(uint32_t){0}, 0, &keys);
    if (!find_by_hash(table, &keys, 0, numbers))
        return 0;
    find_rows(table, numbers, made.count, rows);
    for (size_t i = 0; i < made.count; i++) {
        rows[i][0]++;
        rows[i][1] = made.group_size[i];
    }
    return 1;
}

mr_status mr_grouping_pass(mr_grouping_table *table, const mr_column *columns, size_t rows, size_t *next,
                           mr_radix *radix, uint32_t *want)
{
    const uint8_t once[] = {0, 1};
    series_keys made;
    uint64_t hashes[STEP];
    *want = 0;
    while (*next < rows) {
        size_t to = rows - *next > SERIES_STEP ? *next + SERIES_STEP : rows;
        if (!make_series_keys(table, columns, *next, to, &made))
            return MR_NEED_ROOM;
        for (size_t i = 0; i < made.count; i++)
            hashes[i] = radix->hashed > 1 ? mr_key_partition_hash(table, made.key[i].at, made.group_size[i]) : 0;
        for (size_t i = 0; i < made.count; i++) {
            *next = made.row[i];
            if (mr_radix_add(radix, made.key[i].at, made.key[i].size, &hashes[i], once, sizeof once, want))
                return MR_NEED_ROOM;
        }
        *next = to;
    }
    return MR_OK;
}

mr_status mr_grouping_add(mr_grouping_table *table, const mr_column *columns, size_t rows, size_t *next)
{
    if (!table->used)
        place_keys(table, columns);
    table->want_keys = 0;
    while (*next < rows) {
        size_t count = rows - *next < table->step ? rows - *next : table->step;
        if (table->series ? add_to_series(table, columns, *next, count) : add_rows(table, columns, *next, count))
            *next += count;
        else if (table->want_keys || count == 1)
            return MR_NEED_ROOM;
        else /* room is reserved for the worst case, which is smaller for fewer rows */
            table->step = (uint32_t)count / 2;
    }
    return MR_OK;
}
