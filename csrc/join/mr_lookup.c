#include "join/mr_lookup.h"

#include <string.h>

#include "base/mr_bytes.h"
#include "base/mr_hash.h"
#include "values/mr_ordered.h"

#define SPAN_MAX ((uint64_t)1 << 34)  /* maximum bits in the key bitmap */
#define CACHED_KEYS 16384             /* a hash table with up to this many keys stays in the L2 cache */
#define WIDTH_MAX ((uint64_t)1 << 24) /* maximum words per row */

static inline uint64_t min_u64(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static inline int is_null(const mr_column *column, size_t row)
{
    return column->nulls && column->null[row];
}

/* Counts the set bits. Baseline x86-64 has no POPCNT, and the compiler's fallback is a function call. */
static inline uint32_t popcount(uint64_t word)
{
    word -= word >> 1 & 0x5555555555555555ull;
    word = (word & 0x3333333333333333ull) + (word >> 2 & 0x3333333333333333ull);
    return (uint32_t)(((word + (word >> 4)) & 0x0F0F0F0F0F0F0F0Full) * 0x0101010101010101ull >> 56);
}

static inline uint64_t hash_of_number(uint64_t number)
{
    unsigned __int128 product = (unsigned __int128)(number ^ 0x9E3779B97F4A7C15ull) * 0xD6E8FEB86659FD93ull;
    return ((uint64_t)product ^ (uint64_t)(product >> 64)) * 0x9E3779B97F4A7C15ull;
}

/* Hashes the keys of rows [first, first + rows). */
static void hash_keys(const mr_column *keys, size_t first, size_t rows, uint64_t *hashes)
{
    if (mr_type_is_text(keys->type))
        for (size_t i = 0; i < rows; i++)
            hashes[i] = mr_hash_xxh3(keys->strings[first + i].at, keys->strings[first + i].size, 0);
    else
        for (size_t i = 0; i < rows; i++)
            hashes[i] = hash_of_number(keys->numbers[first + i]);
}

/* Maps a hash to [0, count) without a division. */
static inline size_t hash_to_index(uint64_t hash, uint64_t count)
{
    return (size_t)((hash >> 32) * count >> 32);
}

/* Returns a key's four Bloom filter bits. They are in one word, so a test needs only one load. */
static inline uint64_t bloom_bits(uint64_t hash)
{
    return 1ull << (hash >> 8 & 63) | 1ull << (hash >> 14 & 63) | 1ull << (hash >> 20 & 63) | 1ull << (hash >> 26 & 63);
}

/* Returns the string that `word` (offset << 32 | size) describes, clamped to text[0, text_bytes). */
static inline mr_string text_of(const uint8_t *text, uint64_t text_bytes, uint64_t word)
{
    uint64_t offset = min_u64(word >> 32, text_bytes);
    return (mr_string){text + offset, (size_t)min_u64((uint32_t)word, text_bytes - offset)};
}

static inline int strings_equal(mr_string a, mr_string b)
{
    return a.size == b.size && mr_bytes_same(a.at, b.at, a.size);
}

/* ---- the layout ------------------------------------------------------------------------ */

/* Adds a 64-byte-aligned section to *size. Returns its address, or NULL if `base` is NULL. */
static void *add_section(uint8_t *base, uint64_t *size, uint64_t bytes)
{
    uint64_t start = (*size + 63) & ~(uint64_t)63;
    *size = start + bytes;
    return base ? base + start : NULL;
}

size_t mr_lookup_layout(mr_lookup_table *table, uint8_t *base)
{
    const mr_lookup_shape *shape = &table->shape;
    uint64_t counts = shape->rows | shape->keys | shape->slots | shape->bloom_words | shape->key_bytes | shape->entries;
    if ((counts | shape->text_bytes) > MR_LOOKUP_COUNT_MAX || shape->kind > MR_LOOKUP_BLOOM ||
        shape->width > WIDTH_MAX || shape->columns > shape->width)
        return 0;
    if (shape->width != shape->columns && shape->width != shape->columns + (shape->columns + 63) / 64)
        return 0;
    int has_bitmap = shape->kind <= MR_LOOKUP_RANKED, is_hashed = shape->kind == MR_LOOKUP_HASHED;
    table->span = 0;
    if (has_bitmap && shape->least <= shape->most) {
        if ((uint64_t)shape->most - (uint64_t)shape->least >= SPAN_MAX)
            return 0;
        table->span = (uint64_t)shape->most - (uint64_t)shape->least + 1;
    }
    if ((has_bitmap && shape->has_text_keys) || (shape->kind == MR_LOOKUP_DIRECT && shape->keys != table->span) ||
        (is_hashed && (shape->slots <= shape->rows || shape->keys > shape->rows)))
        return 0;
    /* Includes a 0 bit after the last key. */
    uint64_t size = sizeof(*shape), words = has_bitmap ? table->span / 64 + 1 : 0;
    table->null_row = (uint32_t)(shape->has_starts ? shape->rows : shape->keys);
    table->codings = add_section(base, &size, shape->columns * sizeof(mr_lookup_coding));
    table->bits = add_section(base, &size, words * 8);
    table->ranks = add_section(base, &size, shape->kind == MR_LOOKUP_RANKED ? words * 4 : 0);
    table->bloom = add_section(base, &size, shape->bloom_words * 8);
    table->slots = add_section(base, &size, shape->slots * sizeof(mr_lookup_slot));
    table->key_ends = add_section(base, &size, is_hashed && shape->has_text_keys ? (shape->rows + 1) * 4 : 0);
    table->key_text = add_section(base, &size, shape->key_bytes);
    table->starts = add_section(base, &size, shape->has_starts ? (shape->keys + 2) * 4 : 0);
    table->entries = add_section(base, &size, shape->entries * 8);
    table->text = add_section(base, &size, shape->text_bytes);
    table->values = add_section(base, &size, ((uint64_t)table->null_row + 1) * shape->width * 8);
    return (size_t)size;
}

/* ---- keys ------------------------------------------------------------------------------ */

size_t mr_lookup_text_bytes(const mr_column *column, size_t rows)
{
    size_t bytes = 0;
    for (size_t i = 0; i < rows; i++)
        bytes += column->strings[i].size;
    return bytes;
}

size_t mr_lookup_encoded_size(const mr_column *columns, const uint32_t *by, uint32_t count, size_t rows)
{
    size_t size = rows * count * 8;
    for (uint32_t b = 0; b < count; b++)
        size += mr_type_is_text(columns[by[b]].type) ? mr_lookup_text_bytes(&columns[by[b]], rows) : 0;
    return size;
}

/* Returns a numeric key as 64 bits, with floats normalized so that equal keys have equal bits. */
static inline uint64_t key_bits(const mr_column *column, size_t row)
{
    return column->type == MR_TYPE_FLOAT ? mr_ordered_of_float(column->numbers[row]) : column->numbers[row];
}

void mr_lookup_encode(const mr_column *columns, const uint32_t *by, uint32_t count, size_t rows, uint8_t *out,
                      mr_column *keys)
{
    keys->nulls = 0;
    memset(keys->null, 0, rows);
    for (uint32_t b = 0; b < count; b++)
        for (size_t i = 0; columns[by[b]].nulls && i < rows; i++) {
            keys->nulls += columns[by[b]].null[i] && !keys->null[i];
            keys->null[i] |= columns[by[b]].null[i];
        }
    for (size_t i = 0; count == 1 && i < rows; i++)
        keys->numbers[i] = key_bits(&columns[by[0]], i);
    /* Concatenate the columns: 8 bytes for a number, or an 8-byte size and the content for a string. */
    for (size_t i = 0; count > 1 && i < rows; i++) {
        uint8_t *start = out;
        for (uint32_t b = 0; b < count; b++) {
            const mr_column *column = &columns[by[b]];
            int is_text = mr_type_is_text(column->type);
            uint64_t word = is_text ? column->strings[i].size : key_bits(column, i);
            memcpy(out, &word, 8);
            out += 8;
            if (is_text && word) {
                mr_bytes_copy(out, column->strings[i].at, (size_t)word);
                out += word;
            }
        }
        keys->strings[i] = (mr_string){start, (size_t)(out - start)};
    }
}

/* Returns the slot that holds a key, or the empty slot where it belongs. `tag` is a numeric key or the hash of `text`.
 * Returns NULL only if the table is corrupt. */
static inline mr_lookup_slot *find_slot(const mr_lookup_table *table, uint64_t hash, uint64_t tag,
                                        const mr_string *text)
{
    size_t count = (size_t)table->shape.slots, index = hash_to_index(hash, count);
    for (size_t probes_left = count; probes_left; probes_left--, index = index + 1 == count ? 0 : index + 1) {
        mr_lookup_slot *slot = &table->slots[index];
        if (!slot->number)
            return slot;
        if (((uint64_t)slot->high << 32 | slot->low) != tag || slot->number > table->shape.keys)
            continue;
        if (!text)
            return slot;
        uint32_t start = table->key_ends[slot->number - 1], size = table->key_ends[slot->number] - start;
        if (strings_equal(text_of(table->key_text, table->shape.key_bytes, (uint64_t)start << 32 | size), *text))
            return slot;
    }
    return NULL;
}

/* Hashes a batch, and prefetches the slots so that their cache misses overlap. */
static void prepare_slots(const mr_lookup_table *table, const mr_column *keys, size_t rows, uint64_t *hashes)
{
    hash_keys(keys, 0, rows, hashes);
    for (size_t i = 0; i < rows; i++) { /* probing often reaches the next cache line */
        size_t index = hash_to_index(hashes[i], table->shape.slots);
        __builtin_prefetch(&table->slots[index]);
        __builtin_prefetch(&table->slots[min_u64(index + 2, table->shape.slots)]);
    }
}

/* ---- building -------------------------------------------------------------------------- */

/* Returns the dictionary slot that holds `text`, or the empty slot where it belongs. */
static uint32_t *slot_of_text(const mr_lookup_texts *texts, mr_string text)
{
    for (uint32_t probe = (uint32_t)mr_hash_xxh3(text.at, text.size, 0);; probe++) {
        uint32_t *slot = &texts->slots[probe & texts->mask];
        if (!*slot || strings_equal(text_of(texts->text, texts->text_bytes, texts->entries[*slot - 1]), text))
            return slot;
    }
}

void mr_lookup_intern(mr_lookup_texts *texts, const mr_column *column, size_t rows, uint32_t *codes)
{
    for (size_t i = 0; i < rows; i++) {
        codes[i] = 0;
        if (is_null(column, i))
            continue;
        mr_string text = column->strings[i];
        uint32_t *slot = slot_of_text(texts, text);
        if (!*slot) {
            if (text.size)
                mr_bytes_copy(texts->text + texts->text_bytes, text.at, text.size);
            texts->entries[texts->count++] = (uint64_t)texts->text_bytes << 32 | text.size;
            texts->text_bytes += text.size;
            *slot = texts->count;
        }
        codes[i] = *slot - 1;
    }
}

void mr_lookup_rehash(mr_lookup_texts *texts)
{
    for (uint32_t entry = 0; entry < texts->count; entry++)
        *slot_of_text(texts, text_of(texts->text, texts->text_bytes, texts->entries[entry])) = entry + 1;
}

void mr_lookup_measure(mr_lookup_shape *shape, const mr_column *keys, size_t rows)
{
    shape->rows += rows - keys->nulls;
    if (mr_type_is_text(keys->type)) {
        shape->key_bytes += mr_lookup_text_bytes(keys, rows);
        return;
    }
    int64_t least = shape->least, most = shape->most;
    for (size_t i = 0; i < rows; i++) {
        if (is_null(keys, i))
            continue;
        int64_t key = (int64_t)keys->numbers[i];
        least = key < least ? key : least;
        most = key > most ? key : most;
    }
    shape->least = least;
    shape->most = most;
}

/* Sets each non-null key's bit in the bitmap, and adds the number of new keys to *count. */
static mr_status insert_bits(const mr_lookup_table *table, const mr_column *keys, size_t rows, uint64_t *count)
{
    uint64_t least = (uint64_t)table->shape.least, span = table->span, added = 0;
    for (size_t i = 0; i < rows; i++) {
        if (is_null(keys, i))
            continue;
        uint64_t offset = keys->numbers[i] - least;
        if (offset >= span)
            return MR_CORRUPT;
        uint64_t word = table->bits[offset / 64];
        added += ~word >> offset % 64 & 1;
        table->bits[offset / 64] = word | 1ull << offset % 64;
    }
    *count += added;
    return MR_OK;
}

mr_status mr_lookup_insert(const mr_lookup_table *table, const mr_column *keys, size_t rows, uint64_t *count)
{
    const mr_lookup_shape *shape = &table->shape;
    if (shape->kind <= MR_LOOKUP_RANKED)
        return insert_bits(table, keys, rows, count);
    uint64_t hashes[MR_BATCH];
    prepare_slots(table, keys, rows, hashes);
    for (size_t i = 0; shape->bloom_words && i < rows; i++)
        table->bloom[hash_to_index(hashes[i], shape->bloom_words)] |= is_null(keys, i) ? 0 : bloom_bits(hashes[i]);
    for (size_t i = 0; shape->kind == MR_LOOKUP_HASHED && i < rows; i++) {
        if (is_null(keys, i))
            continue;
        const mr_string *text = shape->has_text_keys ? &keys->strings[i] : NULL;
        uint64_t tag = text ? hashes[i] : keys->numbers[i];
        mr_lookup_slot *slot = find_slot(table, hashes[i], tag, text);
        if (slot && slot->number)
            continue;
        if (!slot || *count >= shape->keys || (text && text->size > shape->key_bytes - table->key_ends[*count]))
            return MR_CORRUPT;
        if (text && text->size)
            mr_bytes_copy(table->key_text + table->key_ends[*count], text->at, text->size);
        if (text)
            table->key_ends[*count + 1] = table->key_ends[*count] + (uint32_t)text->size;
        *slot = (mr_lookup_slot){(uint32_t)tag, (uint32_t)(tag >> 32), (uint32_t)++*count};
    }
    return MR_OK;
}

void mr_lookup_rank(const mr_lookup_table *table)
{
    uint32_t rank = 0;
    for (uint64_t word = 0; word <= table->span / 64; word++) {
        table->ranks[word] = rank;
        rank += popcount(table->bits[word]);
    }
}

/* Counts the rows of key k in starts[k + 1]. That entry later becomes the key's next free row, and so ends up as the
 * first row of key k + 1. */
void mr_lookup_count(const mr_lookup_table *table, const uint32_t *key_ids, size_t rows)
{
    for (size_t i = 0; i < rows; i++)
        table->starts[key_ids[i] + 1] += key_ids[i] < table->shape.keys;
}

/* Converts each key's row count to an offset, by a prefix sum. With `will_place`, the offset is the start of the key's
 * rows, and mr_lookup_place() advances it. Otherwise it is their end. */
void mr_lookup_sum(const mr_lookup_table *table, int will_place)
{
    uint32_t sum = 0;
    for (uint64_t key = 0; key <= table->shape.keys; key++) {
        uint32_t count = table->starts[key + 1];
        table->starts[key + 1] = will_place ? sum : sum + count;
        sum += count;
    }
}

void mr_lookup_place(const mr_lookup_table *table, const mr_column *keys, size_t rows, uint64_t *placed,
                     uint32_t *table_rows)
{
    /* Unique keys are numbered in insertion order. */
    if (table->shape.kind == MR_LOOKUP_HASHED && !table->shape.has_starts) {
        for (size_t i = 0; i < rows; i++)
            table_rows[i] = (uint32_t)(is_null(keys, i) ? table->null_row : min_u64((*placed)++, table->null_row));
        return;
    }
    /* Find the key ids. If keys can repeat, replace each id with the key's next free row. */
    mr_lookup_find(table, keys, rows, table_rows);
    for (size_t i = 0; table->shape.has_starts && i < rows; i++) {
        uint32_t row = table->starts[table_rows[i] + 1];
        table->starts[table_rows[i] + 1] += table_rows[i] < table->shape.keys;
        table_rows[i] = (uint32_t)min_u64(row, table->null_row);
    }
}

mr_status mr_lookup_put(const mr_lookup_table *table, uint32_t column, const mr_column *from, const uint32_t *codes,
                        const uint32_t *table_rows, size_t rows, uint64_t *text_end)
{
    size_t width = (size_t)table->shape.width, null_word = (size_t)table->shape.columns + column / 64;
    int is_text = mr_type_is_text(from->type);
    if (from->nulls && null_word >= width)
        return MR_CORRUPT;
    for (size_t i = 0; !column && i < rows; i++)
        __builtin_prefetch(table->values + table_rows[i] * width, 1);
    for (size_t i = 0; i < rows; i++) {
        uint64_t *row = table->values + table_rows[i] * width;
        if (table_rows[i] == table->null_row)
            continue;
        if (is_null(from, i)) {
            row[null_word] |= 1ull << column % 64;
        } else if (!is_text) {
            row[column] = from->numbers[i];
        } else if (codes) {
            row[column] = codes[i];
        } else if (from->strings[i].size) {
            if (from->strings[i].size > table->shape.text_bytes - *text_end)
                return MR_CORRUPT;
            mr_bytes_copy(table->text + *text_end, from->strings[i].at, from->strings[i].size);
            row[column] = *text_end << 32 | from->strings[i].size;
            *text_end += from->strings[i].size;
        }
    }
    return MR_OK;
}

/* ---- probing --------------------------------------------------------------------------- */

/* Prefetches the text keys that are likely to be compared: first their offsets, then their bytes. Separate loops let
 * the cache misses of each step overlap. */
static void prefetch_texts(const mr_lookup_table *table, const uint64_t *hashes, size_t rows, uint32_t *key_ids)
{
    for (size_t i = 0; i < rows; i++) {
        const mr_lookup_slot *slot = find_slot(table, hashes[i], hashes[i], NULL);
        key_ids[i] = slot && slot->number ? slot->number - 1 : 0;
        __builtin_prefetch(&table->key_ends[key_ids[i]]);
    }
    for (size_t i = 0; i < rows; i++)
        __builtin_prefetch(table->key_text + min_u64(table->key_ends[key_ids[i]], table->shape.key_bytes));
}

/* Looks up each key in the hash table, and writes its id, or shape.keys if it is absent. */
static void find_hashed(const mr_lookup_table *table, const mr_column *keys, size_t rows, uint32_t *key_ids)
{
    uint64_t hashes[MR_BATCH];
    uint32_t not_found = (uint32_t)table->shape.keys;
    prepare_slots(table, keys, rows, hashes);
    if (table->shape.has_text_keys && table->shape.keys > CACHED_KEYS)
        prefetch_texts(table, hashes, rows, key_ids);
    for (size_t i = 0; table->shape.has_text_keys && i < rows; i++) {
        const mr_lookup_slot *slot = find_slot(table, hashes[i], hashes[i], &keys->strings[i]);
        key_ids[i] = slot && slot->number ? slot->number - 1 : not_found;
    }
    for (size_t i = 0; !table->shape.has_text_keys && i < rows; i++) {
        const mr_lookup_slot *slot = find_slot(table, hashes[i], keys->numbers[i], NULL);
        key_ids[i] = slot && slot->number ? slot->number - 1 : not_found;
    }
}

void mr_lookup_find(const mr_lookup_table *table, const mr_column *keys, size_t rows, uint32_t *restrict key_ids)
{
    const uint64_t *bits = table->bits, *key = keys->numbers;
    uint64_t least = (uint64_t)table->shape.least, span = table->span, not_found = table->shape.keys;
    /* The bitmap loops are branch-free. A key outside the range is clamped to the 0 bit at `span`. A 0 bit turns the id
     * into all ones, which is clamped to not_found. */
    if (table->shape.kind == MR_LOOKUP_HASHED) {
        find_hashed(table, keys, rows, key_ids);
    } else if (table->shape.kind == MR_LOOKUP_RANKED) {
        for (size_t i = 0; i < rows; i++) {
            uint64_t offset = min_u64(key[i] - least, span), bits_through_key = bits[offset / 64] << (63 - offset % 64);
            uint32_t rank = table->ranks[offset / 64] + popcount(bits_through_key) - 1;
            key_ids[i] = (uint32_t)min_u64(rank | (uint32_t)((bits_through_key >> 63) - 1), not_found);
        }
    } else if (table->shape.width && !table->shape.has_starts && table->shape.rows == span) { /* all bits are set */
        for (size_t i = 0; i < rows; i++)
            key_ids[i] = (uint32_t)min_u64(key[i] - least, span);
    } else {
        for (size_t i = 0; i < rows; i++) {
            uint64_t offset = min_u64(key[i] - least, span);
            key_ids[i] = (uint32_t)min_u64(offset | ((bits[offset / 64] >> offset % 64 & 1) - 1), not_found);
        }
    }
    for (size_t i = 0; keys->nulls && i < rows; i++)
        key_ids[i] = keys->null[i] ? (uint32_t)not_found : key_ids[i];
}

void mr_lookup_find_coded(const mr_lookup_table *table, const mr_column *keys, size_t rows, uint32_t *cache,
                          uint32_t *key_ids)
{
    uint32_t uncached[MR_BATCH], new_ids[MR_BATCH];
    size_t count = 0;
    for (size_t i = 0; i < rows; i++) {
        key_ids[i] = cache[keys->codes[i]];
        uncached[count] = (uint32_t)i;
        count += key_ids[i] == MR_LOOKUP_UNKNOWN;
    }
    if (!count)
        return;
    uint8_t null[MR_BATCH];
    uint64_t values[MR_BATCH];
    mr_string strings[MR_BATCH];
    mr_column uncached_keys = {.type = keys->type, .null = null, .numbers = values, .strings = strings};
    mr_lookup_take(keys, uncached, count, &uncached_keys);
    mr_lookup_find(table, &uncached_keys, count, new_ids);
    for (size_t i = 0; i < count; i++)
        key_ids[uncached[i]] = cache[keys->codes[uncached[i]]] = new_ids[i];
}

size_t mr_lookup_test(const mr_lookup_table *table, const mr_column *keys, size_t rows, uint8_t *restrict passes)
{
    const uint64_t *bits = table->bits, *bloom = table->bloom, *key = keys->numbers;
    uint64_t least = (uint64_t)table->shape.least, span = table->span, words = table->shape.bloom_words;
    if (table->shape.kind <= MR_LOOKUP_RANKED) {
        for (size_t i = 0; i < rows; i++) {
            uint64_t offset = min_u64(key[i] - least, span);
            passes[i] = bits[offset / 64] >> offset % 64 & 1;
        }
    } else if (!words) {
        memset(passes, 1, rows);
    } else {
        uint64_t hashes[MR_BATCH];
        for (size_t first = 0; first < rows; first += MR_BATCH) {
            size_t count = (size_t)min_u64(rows - first, MR_BATCH);
            hash_keys(keys, first, count, hashes);
            for (size_t i = 0; i < count; i++)
                passes[first + i] = !(~bloom[hash_to_index(hashes[i], words)] & bloom_bits(hashes[i]));
        }
    }
    const uint8_t *null = keys->nulls ? keys->null : NULL;
    for (size_t i = 0; null && i < rows; i++)
        passes[i] &= !null[i];
    size_t passed = 0;
    for (size_t i = 0; i < rows; i++)
        passed += passes[i];
    return passed;
}

size_t mr_lookup_select(const uint8_t *passes, size_t rows, uint32_t *probe_rows)
{
    size_t count = 0;
    for (size_t i = 0; i < rows; i++) {
        probe_rows[count] = (uint32_t)i;
        count += passes[i];
    }
    return count;
}

/* Writes up to MR_BATCH pairs of an inner or left join in which a probe row may have several matches. Returns their
 * count. */
static size_t one_to_many_pairs(const mr_lookup_table *table, mr_lookup_how how, const uint32_t *key_ids, size_t rows,
                                mr_lookup_cursor *cursor, uint32_t *restrict probe_rows, uint32_t *restrict build_rows)
{
    size_t pair_count = 0, row = cursor->row;
    uint32_t null_row = table->null_row, matches_done = cursor->partners;
    int is_identity = !row && !matches_done;
    for (; row < rows && pair_count < MR_BATCH; row++, matches_done = 0) {
        uint32_t end = (uint32_t)min_u64(table->starts[key_ids[row] + 1], null_row);
        uint32_t start = (uint32_t)min_u64(table->starts[key_ids[row]], end);
        if (start == end && how == MR_LOOKUP_LEFT) {
            start = null_row;
            end = null_row + 1;
        }
        is_identity &= end - start == 1;
        uint32_t count = (uint32_t)min_u64(end - start - matches_done, MR_BATCH - pair_count);
        for (uint32_t i = 0; i < count; i++, pair_count++) {
            probe_rows[pair_count] = (uint32_t)row;
            build_rows[pair_count] = start + matches_done + i;
        }
        matches_done += count;
        if (start + matches_done < end)
            break;
    }
    *cursor = (mr_lookup_cursor){row, matches_done, is_identity && pair_count == rows};
    return pair_count;
}

size_t mr_lookup_pairs(const mr_lookup_table *table, mr_lookup_how how, const uint32_t *key_ids, size_t rows,
                       mr_lookup_cursor *cursor, uint32_t *restrict probe_rows, uint32_t *restrict build_rows)
{
    if (cursor->row >= rows)
        return 0;
    if (table->shape.has_starts && how <= MR_LOOKUP_LEFT)
        return one_to_many_pairs(table, how, key_ids, rows, cursor, probe_rows, build_rows);
    uint32_t not_found = (uint32_t)table->shape.keys, missing = 0, is_anti = how == MR_LOOKUP_ANTI;
    for (size_t i = 0; how != MR_LOOKUP_LEFT && i < rows; i++)
        missing += key_ids[i] == not_found;
    *cursor = (mr_lookup_cursor){rows, 0, missing == (is_anti ? rows : 0)};
    if (cursor->is_identity) {
        memcpy(build_rows, key_ids, rows * sizeof(*build_rows));
        return rows;
    }
    size_t pair_count = 0;
    for (size_t i = 0; i < rows; i++) {
        probe_rows[pair_count] = (uint32_t)i;
        build_rows[pair_count] = key_ids[i];
        pair_count += (key_ids[i] != not_found) ^ is_anti;
    }
    return pair_count;
}

void mr_lookup_entries(const mr_lookup_table *table, mr_string *strings)
{
    for (uint64_t entry = 0; entry < table->shape.entries; entry++)
        strings[entry] = text_of(table->text, table->shape.text_bytes, table->entries[entry]);
}

void mr_lookup_get(const mr_lookup_table *table, uint32_t column, const uint32_t *build_rows, size_t rows,
                   mr_column *output)
{
    const uint64_t *values = table->values + column;
    size_t width = (size_t)table->shape.width, null_word = (size_t)table->shape.columns + column / 64;
    uint32_t null_row = table->null_row, nulls = 0;
    uint8_t *restrict null = output->null;
    uint64_t words[MR_BATCH], *word = mr_type_is_text(output->type) ? words : output->numbers;
    for (size_t i = 0; i < rows; i++) /* kept short, so that its cache misses overlap */
        word[i] = values[build_rows[i] * width];
    for (size_t i = 0; i < rows; i++)
        null[i] = build_rows[i] == null_row;
    for (size_t i = 0; null_word < width && i < rows; i++)
        null[i] |= table->values[build_rows[i] * width + null_word] >> column % 64 & 1;
    for (size_t i = 0; i < rows; i++)
        nulls += null[i];
    output->nulls = nulls;
    if (output->dictionary) {
        const mr_string *entries = output->dictionary->strings;
        uint32_t count = output->dictionary->count, *restrict codes = output->codes;
        mr_string *restrict strings = output->strings;
        for (size_t i = 0; i < rows; i++) {
            codes[i] = (uint32_t)min_u64(word[i], count - 1);
            strings[i] = entries[codes[i]];
        }
        for (size_t i = 0; nulls && i < rows; i++) {
            codes[i] = null[i] ? count : codes[i];
            strings[i].size = null[i] ? 0 : strings[i].size;
        }
    } else if (mr_type_is_text(output->type)) {
        for (size_t i = 0; i < rows; i++) {
            output->strings[i] = text_of(table->text, table->shape.text_bytes, word[i]);
            __builtin_prefetch(output->strings[i].at);
        }
    }
}

void mr_lookup_take(const mr_column *from, const uint32_t *rows, size_t count, mr_column *output)
{
    const mr_column source = *from, target = *output; /* local copies, which the stores cannot alias */
    uint32_t nulls = 0;
    for (size_t i = 0; source.nulls && i < count; i++)
        nulls += target.null[i] = source.null[rows[i]];
    output->nulls = nulls;
    if (mr_type_is_text(source.type))
        for (size_t i = 0; i < count; i++)
            target.strings[i] = source.strings[rows[i]];
    else
        for (size_t i = 0; i < count; i++)
            target.numbers[i] = source.numbers[rows[i]];
    output->dictionary = target.codes ? source.dictionary : NULL;
    if (output->dictionary)
        for (size_t i = 0; i < count; i++)
            target.codes[i] = source.codes[rows[i]];
}
