#include "groupby/mr_grouping.h"

#include <string.h>

#include "groupby/mr_grouping_index.h"
#include "groupby/mr_grouping_keys.h"
#include "base/mr_hash.h"

#define STEP MR_GROUPING_STEP
#define SERIES_STEP 128        /* rows whose series keys are encoded at a time */
#define AHEAD 32               /* prefetch distance, in rows */
#define LINE_WORDS 8           /* words per cache line */
#define PROBE_WORDS 4096       /* words for the keys of one step; wide keys reduce the rows per step */
#define INDEX_SHARE 12         /* the direct index gets 1 / INDEX_SHARE of the memory */
#define INDEX_MAX (1 << 25)    /* maximum positions in the direct index */
#define SLOTS_PER_GROUP 4      /* keeps nine in ten keys in their home slot */
#define CAPACITY_FIRST 2048    /* initial capacity in groups, if memory allows */
#define CAPACITY_SMALL 65536   /* arrays below this grow fourfold, others twofold */
#define CAPACITY_MAX (1 << 29) /* maximum number of groups */
#define CACHED_GROUPS 4096     /* with more groups, prefetch slots, keys and state rows */
#define CACHED_POSITIONS 32768 /* with more positions, prefetch the direct index */
#define RUN_PAUSE 32           /* steps that skip the search for runs of equal keys after it saved little */
#define INLINE static inline __attribute__((always_inline))

/* Returns the row to prefetch while processing row `i`. Prefetches are spread over the loop that needs them, because
 * the CPU drops them when too many are outstanding. */
INLINE size_t prefetch_row(size_t i, size_t count)
{
    return i + AHEAD < count ? i + AHEAD : i;
}

/* ---- memory ---------------------------------------------------------------------------- */

static size_t round_to_cache_lines(size_t words)
{
    return (words + LINE_WORDS - 1) / LINE_WORDS * LINE_WORDS;
}

static void *allocate_from_end(uint64_t **end, size_t bytes)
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
           fixed_words = index_words + LINE_WORDS;
    for (size_t i = 0; i < sizeof sizes / sizeof *sizes; i++)
        fixed_words += mr_state_words(sizes[i]);
    if (fixed_words > words)
        return 0;
    uint64_t *end = memory + words - index_words;
    table->index.numbers = (uint32_t *)end, table->index.room = 2 * index_words;
    table->key_column = allocate_from_end(&end, sizes[0]);
    table->index.digit = allocate_from_end(&end, sizes[1]);
    table->partials = (mr_partials){states, allocate_from_end(&end, sizes[2]), 0};
    table->merged = allocate_from_end(&end, sizes[3]);
    table->probes = allocate_from_end(&end, sizes[4]);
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
        mr_partials_compute_layout(&table->partials);
}

size_t mr_grouping_bytes(const mr_grouping_table *table)
{
    size_t words = (size_t)(table->arena.at - table->bottom) + table->used * (table->width + table->partials.words) +
                   table->zeroed * table->states->words;
    return words * sizeof(uint64_t) + ((table->hashed ? table->slot_count : 0) + table->index.size) * sizeof(uint32_t);
}

/* Computes the word layout of keys from the column types, and how many rows are added at a time. The table must be
 * empty. */
static void lay_out_keys(mr_grouping_table *table, const mr_column *columns)
{
    uint32_t offset = 0, null_bits = 0;
    for (uint32_t k = 0; k < table->key_count; k++) {
        mr_type type = table->series ? MR_TYPE_BINARY : columns[table->by[k]].type;
        table->key_column[k] = (mr_group_column){type, offset};
        offset += mr_type_is_text(type) ? 2 : 1;
        null_bits = mr_type_is_text(type) || type == MR_TYPE_FLOAT ? null_bits : k + 1;
    }
    table->null_at = offset;
    table->width = offset ? offset + (null_bits + 63) / 64 : 1;
    uint32_t keys_that_fit = table->width < PROBE_WORDS ? PROBE_WORDS / table->width : 1;
    if (table->series)
        table->step = SERIES_STEP;
    else
        table->step = keys_that_fit < STEP ? keys_that_fit : STEP;
}

/* Moves a per-group array of `count` groups, plus the unused entry 0, to `to`. Returns `to`. */
static uint64_t *move_array(uint64_t *to, const uint64_t *from, uint64_t count, size_t width)
{
    if (count)
        memmove(to, from, (count + 1) * width * sizeof *to);
    return to;
}

/* Grows the per-group arrays to fit `new_groups` more groups, leaving `arena_words` free in the arena. Returns 0 if
 * there is not enough memory. */
static int grow(mr_grouping_table *table, size_t new_groups, size_t arena_words)
{
    size_t width = table->width, cell_words = table->partials.words, row_words = table->states->words;
    size_t group_words = width + cell_words + row_words + SLOTS_PER_GROUP / 2,
           arena_used = (size_t)(table->arena.at - table->bottom);
    size_t total_words = (size_t)(table->top - table->bottom), reserved = arena_words + group_words + 4 * LINE_WORDS;
    if (arena_used + reserved > total_words)
        return 0;
    /* Assume that new groups use as much of the arena, on average, as the existing groups. */
    uint64_t max_groups =
        (total_words - reserved) / (group_words + (table->used ? arena_used / table->used : 0) + (arena_used != 0));
    uint64_t capacity = table->capacity * (table->capacity < CAPACITY_SMALL ? 4 : 2);
    if (!table->used) {
        const uint64_t eighth = max_groups / 8;
        if (eighth > CAPACITY_FIRST)
            capacity = CAPACITY_FIRST;
        else
            capacity = eighth > new_groups ? eighth : new_groups;
    }
    capacity = capacity < table->used + new_groups ? table->used + new_groups : capacity;
    capacity = capacity < max_groups ? capacity : max_groups;
    capacity = capacity < CAPACITY_MAX ? capacity : CAPACITY_MAX;
    /* The table counts as full if it cannot grow by more than an eighth. */
    if (capacity < table->used + new_groups || (table->used && capacity <= table->capacity + table->capacity / 8))
        return 0;
    uint64_t *key_words = table->top - round_to_cache_lines((capacity + 1) * width);
    uint64_t *cells = key_words - round_to_cache_lines((capacity + 1) * cell_words),
             *rows = cells - round_to_cache_lines((capacity + 1) * row_words);
    uint64_t *slots = rows - round_to_cache_lines(capacity * SLOTS_PER_GROUP / 2);
    if ((size_t)(slots - table->bottom) < arena_used + arena_words)
        return 0;
    /* All arrays move down, so move the lowest first. The slots are rebuilt on demand. */
    table->rows = move_array(rows, table->rows, table->zeroed, row_words);
    table->cells = move_array(cells, table->cells, table->used, cell_words);
    table->key_words = move_array(key_words, table->key_words, table->used, width);
    memset(key_words, 0, width * sizeof *key_words); /* rows without a candidate group are compared with key 0 */
    table->slots = (uint32_t *)slots, table->slot_count = capacity * SLOTS_PER_GROUP, table->hashed = 0;
    table->number_mask = UINT32_MAX >> __builtin_clz((uint32_t)capacity);
    table->capacity = capacity, table->arena.end = slots;
    return 1;
}

/* Ensures capacity for `groups` more groups and `arena_words` words of the arena. Returns 0 if the table is full. */
static int reserve(mr_grouping_table *table, size_t groups, size_t arena_words)
{
    if (table->used + groups > table->capacity || !table->used)
        return grow(table, groups, arena_words);
    return arena_words <= (size_t)(table->arena.end - table->arena.at);
}

/* Returns a group's row of aggregate states, after zeroing all uninitialized rows up to it. */
static uint64_t *state_row_of(mr_grouping_table *table, uint64_t group_id)
{
    size_t words = table->states->words;
    if (group_id > table->zeroed) {
        memset(table->rows + (table->zeroed + 1) * words, 0, (group_id - table->zeroed) * words * sizeof *table->rows);
        table->zeroed = group_id;
    }
    return table->rows + group_id * words;
}

/* ---- keys ------------------------------------------------------------------------------ */

/* The rows of a step whose groups are looked up by their keys. */
typedef struct {
    size_t count;
    const uint16_t *row; /* for each key in `probes`, its row within the step; NULL means all rows */
    size_t long_words;   /* arena words needed to store all their long strings */
    size_t longest;      /* upper bound on the bytes of long strings in any one key */
} probe_rows;

/* Returns row[i], or `i` if there is no selection vector. */
INLINE size_t row_at(const uint16_t *row, size_t i)
{
    return row ? row[i] : i;
}

INLINE uint64_t load_little(const uint8_t *bytes, size_t size)
{
    return key_little(mr_bytes_load(bytes, size));
}

/* Encodes each selected string as two key words (mr_grouping_keys.h), `width` words apart. Up to KEY_SHORT bytes are
 * stored inline, using overlapping loads; a longer string is stored as its hash and address. */
INLINE void put_strings(const mr_string *strings, const uint16_t *row, probe_rows *rows, uint64_t *out, size_t width)
{
    size_t count = rows->count, long_words = 0, longest = 0;
    for (size_t i = 0; i < count; i++, out += width) {
        const mr_string *text = &strings[row_at(row, i)];
        const uint8_t *bytes = text->at;
        size_t size = text->size;
        uint64_t low = 0, high = (uint64_t)size << 56;
        if (size > KEY_SHORT) {
            low = mr_hash_xxh3(bytes, size, 0);
            high = KEY_LONG | (uint64_t)(uintptr_t)text;
            long_words += mr_state_words(sizeof *text + size);
            longest = size > longest ? size : longest;
        } else if (size >= 8) {
            low = load_little(bytes, 8);
            high |= load_little(bytes + size - 8, 8) >> 8 >> 8 * (KEY_SHORT - size);
        } else if (size >= 4) {
            low = load_little(bytes, 4) | load_little(bytes + size - 4, 4) << 8 * (size - 4);
        } else if (size) {
            low = bytes[0] | (uint64_t)bytes[size / 2] << 8 * (size / 2) | (uint64_t)bytes[size - 1] << 8 * (size - 1);
        }
        out[0] = key_little(low), out[1] = key_little(high);
    }
    rows->long_words += long_words, rows->longest += longest;
}

/* Writes the fixed-width keys of the selected rows to table->probes, column by column. */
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
        /* A null sets the value to KEY_NULL. An int also sets its bit in the null bitmap; a float or string has no such
         * bit, and sets its last word to KEY_NULL instead. */
        uint64_t *null_word = is_text || is_float ? out + is_text : table->probes + table->null_at + k / 64;
        uint64_t bit = (uint64_t)1 << k % 64;
        for (size_t i = 0; i < count; i++) {
            uint64_t is_null = 0 - (uint64_t)(column->null[from + row_at(row, i)] != 0);
            out[i * width] ^= (out[i * width] ^ KEY_NULL) & is_null;
            null_word[i * width] ^= (is_text || is_float ? null_word[i * width] ^ KEY_NULL : bit) & is_null;
        }
    }
}

/* Writes the keys of `rows` to table->probes, with a separate inlined loop for the case without a selection. */
static void build_probe_keys(const mr_grouping_table *table, const mr_column *columns, const uint32_t *by, size_t from,
                             probe_rows *rows)
{
    if (rows->row)
        put_keys(table, columns, by, from, rows->row, rows);
    else
        put_keys(table, columns, by, from, 0, rows);
}

/* Hashes a word by multiplying and XORing the product's halves, as the combiner table does (mr_table_probe.h). */
INLINE uint64_t mix(uint64_t word)
{
    unsigned __int128 product = (unsigned __int128)(word ^ 0x9E3779B97F4A7C15ull) * 0xD6E8FEB86659FD93ull;
    return (uint64_t)product ^ (uint64_t)(product >> 64);
}

/* Mixes one key column into the hashes of `count` keys. The address of a long string is left out. */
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

/* Returns whether two keys are equal, comparing long strings by content. */
static int are_same_keys(const mr_grouping_table *table, const uint64_t *a, const uint64_t *b)
{
    for (uint32_t k = 0; k < table->key_count; k++) {
        uint32_t word = table->key_column[k].at;
        if (a[word] != b[word])
            return 0;
        if (!mr_type_is_text(table->key_column[k].type) || a[word + 1] == b[word + 1])
            continue;
        if (!key_is_long(a + word) || !key_is_long(b + word))
            return 0;
        mr_string left = key_string(a + word), right = key_string(b + word);
        if (left.size != right.size || !mr_long_key_same(left.at, right.at, left.size))
            return 0;
    }
    return have_same_words(a + table->null_at, b + table->null_at, table->width - table->null_at);
}

/* Creates a group with key `probe`, copies its long strings to the arena, and returns its id. The caller zeroes its
 * partial aggregates. */
static uint32_t new_group(mr_grouping_table *table, const uint64_t *probe, int has_long)
{
    uint64_t *key = key_of(table, ++table->used);
    mr_bytes_copy((uint8_t *)key, (const uint8_t *)probe, table->width * sizeof *key);
    for (uint32_t k = 0; has_long && k < table->key_count; k++) {
        uint64_t *words = key + table->key_column[k].at;
        if (!mr_type_is_text(table->key_column[k].type) || !key_is_long(words))
            continue;
        mr_string text = key_string(words), *copy = (mr_string *)(void *)table->arena.at;
        *copy = (mr_string){(const uint8_t *)(copy + 1), text.size};
        mr_bytes_copy((uint8_t *)(copy + 1), text.at, text.size);
        words[1] = key_little(KEY_LONG | (uint64_t)(uintptr_t)copy);
        table->arena.at += mr_state_words(sizeof text + text.size);
        table->long_bytes += text.size;
    }
    return (uint32_t)table->used;
}

/* ---- slots ----------------------------------------------------------------------------- */

/* Maps a hash to the first slot to probe, without a division. */
INLINE size_t home_slot(uint64_t hash, uint64_t slot_count)
{
    return (size_t)((hash >> 32) * slot_count >> 32);
}

/* Inserts all groups that are not in the hash slots yet. */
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
            size_t slot = home_slot(hashes[i], slot_count);
            __builtin_prefetch(&slots[home_slot(hashes[prefetch_row(i, count)], slot_count)], 1);
            while (slots[slot])
                slot = slot + 1 < slot_count ? slot + 1 : 0;
            slots[slot] = ((uint32_t)hashes[i] & tag_mask) | (uint32_t)++table->hashed;
        }
    }
}

/* Resets group_ids[i] to 0 where the candidate group's key differs from probe key i. For keys without long strings. */
INLINE void reject_mismatches(const mr_grouping_table *table, size_t count, uint32_t *restrict group_ids, size_t width)
{
    const uint64_t *keys = table->key_words, *probes = table->probes, prefetch = table->used > CACHED_GROUPS;
    for (size_t i = 0; i < count; i++) {
        if (prefetch)
            __builtin_prefetch(keys + group_ids[prefetch_row(i, count)] * width);
        group_ids[i] &= 0 - (uint32_t)have_same_words(keys + group_ids[i] * width, probes + i * width, width);
    }
}

/* Resets group_ids[i] to 0 where the candidate group's key differs from probe key i, comparing long strings by content.
 * Prefetches in two stages: first a key, then its strings. */
static void reject_long_mismatches(const mr_grouping_table *table, size_t count, uint32_t *group_ids)
{
    for (size_t i = 0; i < count; i++) {
        const uint64_t *upcoming_key = key_of(table, group_ids[i + AHEAD / 2 < count ? i + AHEAD / 2 : i]);
        __builtin_prefetch(key_of(table, group_ids[prefetch_row(i, count)]));
        for (uint32_t k = 0; k < table->key_count; k++) {
            const uint64_t *words = upcoming_key + table->key_column[k].at;
            if (mr_type_is_text(table->key_column[k].type) && key_is_long(words)) {
                __builtin_prefetch(key_long_string(words));
                __builtin_prefetch((const void *)((uintptr_t)key_long_string(words) + 48));
            }
        }
        if (!are_same_keys(table, key_of(table, group_ids[i]), table->probes + i * table->width))
            group_ids[i] = 0;
    }
}

/* Looks up each key in table->probes, trying only the first slot for its hash. Writes its group id, or 0 if it is not
 * there. */
static void probe_home_slots(const mr_grouping_table *table, const probe_rows *rows, const uint64_t *hashes,
                             uint32_t *restrict group_ids)
{
    const size_t count = rows->count;
    const uint32_t *slots = table->slots, number_mask = table->number_mask;
    const uint64_t slot_count = table->slot_count, width = table->width, prefetch = table->used > CACHED_GROUPS;
    /* Prefetch the first keys too: a step may have only a few. */
    for (size_t i = 0; prefetch && i < count && i < AHEAD; i++)
        __builtin_prefetch(&slots[home_slot(hashes[i], slot_count)]);
    for (size_t i = 0; i < count; i++) {
        if (prefetch)
            __builtin_prefetch(&slots[home_slot(hashes[prefetch_row(i, count)], slot_count)]);
        uint32_t candidate = slots[home_slot(hashes[i], slot_count)] ^ ((uint32_t)hashes[i] & ~number_mask);
        /* 0 if the hashes differ. */
        group_ids[i] = candidate & (uint32_t)(((uint64_t)(candidate & ~number_mask) - 1) >> 32);
    }
    /* Verify the keys, with loops specialized for common widths. */
    switch (rows->long_words ? 0 : width) {
    case 0:
        reject_long_mismatches(table, count, group_ids);
        break;
    case 2:
        reject_mismatches(table, count, group_ids, 2);
        break;
    case 3:
        reject_mismatches(table, count, group_ids, 3);
        break;
    case 4:
        reject_mismatches(table, count, group_ids, 4);
        break;
    default:
        reject_mismatches(table, count, group_ids, width);
    }
}

/* Finds a key by linear probing, creates its group if it is new, and returns the group id. */
static uint32_t probe(mr_grouping_table *table, const uint64_t *key, uint64_t hash, int has_long)
{
    uint32_t *slots = table->slots, number_mask = table->number_mask, tag = (uint32_t)hash & ~number_mask;
    for (size_t slot = home_slot(hash, table->slot_count);; slot = slot + 1 < table->slot_count ? slot + 1 : 0) {
        uint32_t group_id = slots[slot] ^ tag;
        if (!slots[slot]) {
            table->hashed = group_id = new_group(table, key, has_long);
            slots[slot] = tag | group_id;
            return group_id;
        }
        if (group_id <= number_mask && (has_long ? are_same_keys(table, key_of(table, group_id), key)
                                                 : have_same_words(key_of(table, group_id), key, table->width)))
            return group_id;
    }
}

/* ---- finding groups -------------------------------------------------------------------- */

/* Writes the indices at which `group_ids` is 0 to `missing`, and returns their count. */
static size_t find_missing(const uint32_t *group_ids, size_t count, uint16_t *restrict missing)
{
    uint32_t borrows = 0;
    size_t missing_count = 0;
    /* Subtracting 1 sets the top bit only for 0, so the second loop is skipped if no id is missing. */
    for (size_t i = 0; i < count; i++)
        borrows |= group_ids[i] - 1;
    for (size_t i = 0; borrows >> 31 && i < count; i++) {
        missing[missing_count] = (uint16_t)i;
        missing_count += !group_ids[i];
    }
    return missing_count;
}

/* Returns whether table->keys can hold the normalized key of any of these rows, plus two window bounds. If not, sets
 * table->want_keys to the size needed. */
static int check_key_buffer(mr_grouping_table *table, const probe_rows *rows)
{
    size_t size = (table->key_count + 2) * KEY_VALUE_MAX + 2 * rows->longest + MR_GROUPING_SLACK;
    table->want_keys = size > table->keys_room && !table->series ? size : 0;
    return !table->want_keys;
}

/* Finds or creates the group of each key in table->probes, and writes the ids to `group_ids`. Returns 0, without
 * creating any group, if the new groups and `arena_words` more arena words do not fit. */
static int find_by_hash(mr_grouping_table *table, const probe_rows *rows, size_t arena_words, uint32_t *group_ids)
{
    uint64_t hashes[STEP];
    uint16_t missing[STEP];
    hash_keys(table, table->probes, rows->count, hashes);
    if (table->used) {
        fill_slots(table);
        probe_home_slots(table, rows, hashes, group_ids);
    } else {
        memset(group_ids, 0, rows->count * sizeof *group_ids);
    }
    size_t count = find_missing(group_ids, rows->count, missing);
    if (!check_key_buffer(table, rows) || !reserve(table, count, arena_words + rows->long_words))
        return 0;
    /* Growing the table invalidates the slots. */
    fill_slots(table);
    for (size_t m = 0; m < count; m++)
        group_ids[missing[m]] =
            probe(table, table->probes + missing[m] * table->width, hashes[missing[m]], rows->long_words != 0);
    return 1;
}

/* Among the `missing` rows, lists the first row of each run with the same index position. Returns the run count. */
static size_t find_position_runs(const uint32_t *positions, const probe_rows *missing, uint16_t *restrict run_starts)
{
    size_t count = 0;
    uint32_t previous = UINT32_MAX;
    for (size_t m = 0; m < missing->count; m++) {
        const uint16_t row = missing->row[m];
        run_starts[count] = row;
        count += positions[row] != previous;
        previous = positions[row];
    }
    return count;
}

/* Finds or creates the group of each row, and writes the ids to `group_ids`. positions[i] is the row's position in
 * table->index, an array of group ids for keys with few possible values. Returns 0 if the new groups and `arena_words`
 * more arena words do not fit. */
static int find_by_index(mr_grouping_table *table, const mr_column *columns, size_t from, size_t count,
                         size_t arena_words, const uint32_t *positions, uint32_t *restrict group_ids)
{
    uint32_t *index = table->index.numbers, run_groups[STEP];
    uint16_t missing[STEP];
    for (size_t i = 0, prefetch = table->index.size > CACHED_POSITIONS; i < count; i++) {
        if (prefetch)
            __builtin_prefetch(&index[positions[prefetch_row(i, count)]]);
        group_ids[i] = index[positions[i]];
    }
    probe_rows rows = {find_missing(group_ids, count, missing), missing, 0, 0};
    if (!rows.count)
        return reserve(table, 0, arena_words);
    /* With dictionary codes, the index is only a cache: a missing key may already be in the hash table. */
    if (!table->index.is_complete) {
        uint16_t run_starts[STEP];
        probe_rows runs = {find_position_runs(positions, &rows, run_starts), run_starts, 0, 0};
        build_probe_keys(table, columns, table->by, from, &runs);
        if (!find_by_hash(table, &runs, arena_words, run_groups))
            return 0;
        for (size_t i = 0; i < runs.count; i++)
            index[positions[run_starts[i]]] = run_groups[i];
        for (size_t m = 0; m < rows.count; m++)
            group_ids[missing[m]] = index[positions[missing[m]]];
        return 1;
    }
    /* An index of int keys has exactly one position per key, so a missing key is new. */
    build_probe_keys(table, columns, table->by, from, &rows);
    if (!check_key_buffer(table, &rows) || !reserve(table, rows.count, arena_words))
        return 0;
    for (size_t m = 0; m < rows.count; m++) {
        uint32_t *entry = &index[positions[missing[m]]];
        if (!*entry)
            *entry = new_group(table, table->probes + m * table->width, 0);
        group_ids[missing[m]] = *entry;
    }
    table->index.covered = table->used;
    return 1;
}

/* Returns whether all rows have the int key of group 1, as they do in a global aggregate. */
static int all_match_first_group(const mr_grouping_table *table, const mr_column *columns, size_t from, size_t count)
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

/* Sets is_first[i] for each row whose value in `column` may differ from the previous row's. */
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
        for (size_t i = 1; i < count; i++) { /* in 32-bit halves, which baseline x86-64 can compare in vectors */
            uint64_t difference = numbers[i] ^ numbers[i - 1];
            is_first[i] |= ((uint32_t)difference | (uint32_t)(difference >> 32)) != 0;
        }
    } else {
        const mr_string *strings = column->strings + from;
        uint16_t candidates[STEP];
        size_t candidate_count = 0;
        /* Compare sizes first, and bytes only for the rows that are still undecided. */
        for (size_t i = 1; i < count; i++) {
            is_first[i] |= strings[i].size != strings[i - 1].size;
            candidates[candidate_count] = (uint16_t)i;
            candidate_count += !is_first[i] & (strings[i].size != 0);
        }
        for (size_t n = 0; n < candidate_count; n++)
            is_first[candidates[n]] =
                !mr_bytes_same(strings[candidates[n]].at, strings[candidates[n] - 1].at, strings[candidates[n]].size);
    }
}

/* Flags and lists the rows that start a run of equal keys. Returns the run count. */
static size_t find_runs(const mr_grouping_table *table, const mr_column *columns, size_t from, size_t count,
                        uint8_t *is_first, uint16_t *restrict run_starts)
{
    size_t runs = 0;
    memset(is_first, 0, count);
    is_first[0] = 1;
    /* Numeric columns first, which avoids many string comparisons. */
    for (int text_pass = 0; text_pass < 2; text_pass++)
        for (uint32_t k = 0; k < table->by_count; k++)
            if (mr_type_is_text(columns[table->by[k]].type) == text_pass)
                mark_changes(&columns[table->by[k]], from, count, is_first);
    for (size_t i = 0; i < count; i++) {
        run_starts[runs] = (uint16_t)i;
        runs += is_first[i];
    }
    return runs;
}

/* Finds or creates the group of each row by hashing, once per run of equal keys. Returns 0 if memory is short. */
static int find_by_keys(mr_grouping_table *table, const mr_column *columns, size_t from, size_t count,
                        size_t arena_words, uint32_t *restrict group_ids)
{
    uint8_t is_first[STEP];
    uint16_t run_starts[STEP];
    uint32_t run_groups[STEP];
    probe_rows rows = {count, 0, 0, 0};
    if (table->run_pause) {
        table->run_pause--;
    } else {
        rows = (probe_rows){find_runs(table, columns, from, count, is_first, run_starts), run_starts, 0, 0};
        /* Pause the search for runs if it saves less than a fifth of the lookups. */
        table->run_pause = 5 * rows.count > 4 * count ? RUN_PAUSE : 0;
    }
    build_probe_keys(table, columns, table->by, from, &rows);
    if (!find_by_hash(table, &rows, arena_words, rows.row ? run_groups : group_ids))
        return 0;
    for (size_t i = 0, runs = 0; rows.row && i < count; i++) {
        runs += is_first[i];
        group_ids[i] = run_groups[runs - 1];
    }
    return 1;
}

/* Finds or creates the groups of rows [from, from + count) by the cheapest method that applies, and reserves
 * `arena_words` words of the arena. Returns 0 if memory is short. */
static int find_groups(mr_grouping_table *table, const mr_column *columns, size_t from, size_t count,
                       size_t arena_words, uint32_t *group_ids)
{
    uint32_t positions[STEP];
    if (table->used == 1 && all_match_first_group(table, columns, from, count)) {
        for (size_t i = 0; i < count; i++)
            group_ids[i] = 1;
        return reserve(table, 0, arena_words);
    }
    if (mr_group_index_locate(table, columns, from, count, positions))
        return find_by_index(table, columns, from, count, arena_words, positions, group_ids);
    return find_by_keys(table, columns, from, count, arena_words, group_ids);
}

/* ---- adding rows ----------------------------------------------------------------------- */

/* Writes the address of each group's aggregate states to `state_rows`, and prefetches them in a large table. */
static void find_state_rows(mr_grouping_table *table, const uint32_t *group_ids, size_t count, uint64_t **state_rows)
{
    size_t words = table->states->words;
    uint64_t *rows = state_row_of(table, table->used) - table->used * words;
    for (size_t i = 0; i < count; i++)
        state_rows[i] = rows + group_ids[i] * words;
    for (size_t i = 0; table->used > CACHED_GROUPS / 4 && i < count; i++) {
        for (size_t word = 0; word < words; word += LINE_WORDS)
            __builtin_prefetch(state_rows[i] + word, 1);
        __builtin_prefetch(state_rows[i] + words - 1, 1);
    }
}

/* Moves the partial aggregates of each of these groups into its full states, if they are close to overflowing. */
static void flush_full_partials(mr_grouping_table *table, const uint32_t *group_ids, size_t count)
{
    size_t words = table->partials.words;
    for (size_t i = 0; i < count; i++) {
        uint64_t *cell = table->cells + group_ids[i] * words;
        if (mr_partials_is_full(cell)) {
            mr_partials_merge(&table->partials, cell, state_row_of(table, group_ids[i]), &table->arena, 0);
            memset(cell, 0, words * sizeof *cell);
        }
    }
}

/* Aggregates rows [from, from + count) into their groups. Returns 0, without adding any row, if memory is short. */
static int add_rows(mr_grouping_table *table, const mr_column *columns, size_t from, size_t count)
{
    const mr_states *states = table->states;
    uint32_t group_ids[STEP + MR_PARTIALS_AHEAD];
    uint64_t *state_rows[MR_BATCH], old_group_count = table->used;
    size_t arena_words = 0, cell_words = table->partials.words;
    for (uint32_t s = 0; s < states->count; s++)
        arena_words += mr_state_arena_bound(&states->state[s], columns, from, from + count);
    if (!find_groups(table, columns, from, count, arena_words, group_ids))
        return 0;
    mr_group_index_credit(&table->index, count);
    for (size_t i = 0; table->numbers && i < count; i++)
        table->numbers[from + i] = group_ids[i] - 1;
    /* Update the compact partial aggregates first. */
    if (cell_words) {
        memset(table->cells + (old_group_count + 1) * cell_words, 0,
               (table->used - old_group_count) * cell_words * sizeof *table->cells);
        memset(group_ids + count, 0, MR_PARTIALS_AHEAD * sizeof *group_ids);
        if (mr_partials_add(&table->partials, columns, from, count, table->cells, group_ids, table->used))
            flush_full_partials(table, group_ids, count);
    }
    /* Then update the full states that the partial aggregates could not handle. */
    int has_state_rows = 0;
    for (uint32_t s = 0; s < states->count; s++) {
        if (cell_words && !table->partials.partial[s].is_left)
            continue;
        if (table->used == 1 &&
            mr_state_add_to_one_group(&states->state[s], columns, state_row_of(table, 1), from, from + count))
            continue;
        if (!has_state_rows++)
            find_state_rows(table, group_ids, count, state_rows + from);
        mr_state_add(&states->state[s], columns, state_rows, from, from + count, &table->arena);
    }
    return 1;
}

/* ---- series ---------------------------------------------------------------------------- */

/* The encoded series keys of the rows whose series value is not null. */
typedef struct {
    size_t count;
    mr_string key[SERIES_STEP];
    uint32_t row[SERIES_STEP];
    uint32_t group_size[SERIES_STEP]; /* length of the group key at the start of each key */
} series_keys;

/* Returns the total bytes of the strings in rows [from, to), or 0 for a non-text column. */
static size_t text_size(const mr_column *column, size_t from, size_t to)
{
    size_t size = 0;
    for (size_t i = from; mr_type_is_text(column->type) && i < to; i++)
        size += column->strings[i].size;
    return size;
}

/* Encodes the series key (the group key, then the value) of each non-null row into table->keys. Returns 0 if that
 * buffer must grow. */
static int encode_series_keys(mr_grouping_table *table, const mr_column *columns, size_t from, size_t to,
                              series_keys *encoded)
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
        uint8_t *key_start = out;
        for (uint32_t b = 0; b < table->by_count; b++)
            out = mr_ordered_put(&columns[table->by[b]], i, 0, out);
        encoded->row[n] = (uint32_t)i;
        encoded->group_size[n] = (uint32_t)(out - key_start);
        out = mr_series_put(table->series, column, i, out);
        encoded->key[n++] = (mr_string){key_start, (size_t)(out - key_start)};
    }
    encoded->count = n;
    return 1;
}

/* Counts the occurrences of each (group, value) pair in rows [from, from + count). Returns 0 if memory is short. */
static int add_to_series(mr_grouping_table *table, const mr_column *columns, size_t from, size_t count)
{
    series_keys encoded;
    uint32_t group_ids[STEP];
    uint64_t *state_rows[STEP];
    if (!encode_series_keys(table, columns, from, from + count, &encoded))
        return 0;
    if (!encoded.count)
        return 1;
    probe_rows keys = {encoded.count, 0, 0, 0};
    build_probe_keys(table, &(mr_column){.type = MR_TYPE_BINARY, .strings = encoded.key}, &(uint32_t){0}, 0, &keys);
    if (!find_by_hash(table, &keys, 0, group_ids))
        return 0;
    find_state_rows(table, group_ids, encoded.count, state_rows);
    for (size_t i = 0; i < encoded.count; i++) {
        state_rows[i][0]++;
        state_rows[i][1] = encoded.group_size[i];
    }
    return 1;
}

mr_status mr_grouping_bypass(mr_grouping_table *table, const mr_column *columns, size_t rows, size_t *next,
                             mr_radix *radix, uint32_t *chunks_needed)
{
    const uint8_t count_of_one[] = {0, 1};
    series_keys encoded;
    uint64_t hashes[STEP];
    *chunks_needed = 0;
    while (*next < rows) {
        size_t to = rows - *next > SERIES_STEP ? *next + SERIES_STEP : rows;
        if (!encode_series_keys(table, columns, *next, to, &encoded))
            return MR_NEED_ROOM;
        for (size_t i = 0; i < encoded.count; i++)
            hashes[i] = radix->hashed > 1 ? mr_key_partition_hash(table, encoded.key[i].at, encoded.group_size[i]) : 0;
        for (size_t i = 0; i < encoded.count; i++) {
            *next = encoded.row[i];
            if (mr_radix_add(radix, encoded.key[i].at, encoded.key[i].size, &hashes[i], count_of_one,
                             sizeof count_of_one, chunks_needed))
                return MR_NEED_ROOM;
        }
        *next = to;
    }
    return MR_OK;
}

mr_status mr_grouping_add(mr_grouping_table *table, const mr_column *columns, size_t rows, size_t *next)
{
    if (!table->used)
        lay_out_keys(table, columns);
    table->want_keys = 0;
    while (*next < rows) {
        size_t count = rows - *next < table->step ? rows - *next : table->step;
        if (table->series ? add_to_series(table, columns, *next, count) : add_rows(table, columns, *next, count))
            *next += count;
        else if (table->want_keys || count == 1)
            return MR_NEED_ROOM;
        else /* memory is reserved for the worst case, so fewer rows may still fit */
            table->step = (uint32_t)count / 2;
    }
    return MR_OK;
}
