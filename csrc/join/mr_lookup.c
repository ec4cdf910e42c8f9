#include "join/mr_lookup.h"

#include <string.h>

#include "base/mr_bytes.h"
#include "base/mr_hash.h"
#include "values/mr_ordered.h"

#define SPAN_MAX ((uint64_t)1 << 34)
#define CACHED_KEYS 16384 /* a hash table with so many stays in the L2 cache */
#define WIDTH_MAX ((uint64_t)1 << 24)

static inline uint64_t smaller(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static inline int is_null(const mr_column *column, size_t row)
{
    return column->nulls && column->null[row];
}

/* The baseline instruction set has no POPCNT, and the compiler's replacement is a call. */
static inline uint32_t ones_in(uint64_t word)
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

/* Hashes the keys of the rows from `first` on. */
static void hash_keys(const mr_column *keys, size_t first, size_t rows, uint64_t *hashes)
{
    if (mr_type_is_text(keys->type))
        for (size_t i = 0; i < rows; i++)
            hashes[i] = mr_hash_xxh3(keys->strings[first + i].at, keys->strings[first + i].size, 0);
    else
        for (size_t i = 0; i < rows; i++)
            hashes[i] = hash_of_number(keys->numbers[first + i]);
}

static inline size_t place_among(uint64_t hash, uint64_t count)
{
    return (size_t)((hash >> 32) * count >> 32);
}

/* The four bits of a key in the Bloom filter. They are in one word, so a test is one load. */
static inline uint64_t bloom_bits(uint64_t hash)
{
    return 1ull << (hash >> 8 & 63) | 1ull << (hash >> 14 & 63) | 1ull << (hash >> 20 & 63) | 1ull << (hash >> 26 & 63);
}

static inline mr_string text_of(const uint8_t *text, uint64_t text_bytes, uint64_t word)
{
    uint64_t offset = smaller(word >> 32, text_bytes);
    return (mr_string){text + offset, (size_t)smaller((uint32_t)word, text_bytes - offset)};
}

static inline int are_same(mr_string a, mr_string b)
{
    return a.size == b.size && mr_bytes_same(a.at, b.at, a.size);
}

/* ---- the layout ------------------------------------------------------------------------ */

static void *section(uint8_t *base, uint64_t *size, uint64_t bytes)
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
    uint64_t size = sizeof(*shape), words = has_bitmap ? table->span / 64 + 1 : 0; /* with a 0 behind the last key */
    table->null_row = (uint32_t)(shape->has_starts ? shape->rows : shape->keys);
    table->codings = section(base, &size, shape->columns * sizeof(mr_lookup_coding));
    table->bits = section(base, &size, words * 8);
    table->ranks = section(base, &size, shape->kind == MR_LOOKUP_RANKED ? words * 4 : 0);
    table->bloom = section(base, &size, shape->bloom_words * 8);
    table->slots = section(base, &size, shape->slots * sizeof(mr_lookup_slot));
    table->key_ends = section(base, &size, is_hashed && shape->has_text_keys ? (shape->rows + 1) * 4 : 0);
    table->key_text = section(base, &size, shape->key_bytes);
    table->starts = section(base, &size, shape->has_starts ? (shape->keys + 2) * 4 : 0);
    table->entries = section(base, &size, shape->entries * 8);
    table->text = section(base, &size, shape->text_bytes);
    table->values = section(base, &size, ((uint64_t)table->null_row + 1) * shape->width * 8);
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

size_t mr_lookup_room(const mr_column *columns, const uint32_t *by, uint32_t count, size_t rows)
{
    size_t room = rows * count * 8;
    for (uint32_t b = 0; b < count; b++)
        room += mr_type_is_text(columns[by[b]].type) ? mr_lookup_text_bytes(&columns[by[b]], rows) : 0;
    return room;
}

static inline uint64_t number_of_key(const mr_column *column, size_t row)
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
        keys->numbers[i] = number_of_key(&columns[by[0]], i);
    for (size_t i = 0; count > 1 && i < rows; i++) {
        uint8_t *start = out;
        for (uint32_t b = 0; b < count; b++) {
            const mr_column *column = &columns[by[b]];
            int is_text = mr_type_is_text(column->type);
            uint64_t word = is_text ? column->strings[i].size : number_of_key(column, i);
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

/* Returns the slot that has a key, or the empty one where it belongs; NULL only if the table is damaged. */
static inline mr_lookup_slot *slot_of(const mr_lookup_table *table, uint64_t hash, uint64_t tag, const mr_string *text)
{
    size_t count = (size_t)table->shape.slots, at = place_among(hash, count);
    for (size_t left = count; left; left--, at = at + 1 == count ? 0 : at + 1) {
        mr_lookup_slot *slot = &table->slots[at];
        if (!slot->number)
            return slot;
        if (((uint64_t)slot->high << 32 | slot->low) != tag || slot->number > table->shape.keys)
            continue;
        if (!text)
            return slot;
        uint32_t start = table->key_ends[slot->number - 1], size = table->key_ends[slot->number] - start;
        if (are_same(text_of(table->key_text, table->shape.key_bytes, (uint64_t)start << 32 | size), *text))
            return slot;
    }
    return NULL;
}

/* Hashes a batch, and prefetches the slots so that their cache misses overlap. */
static void prepare_slots(const mr_lookup_table *table, const mr_column *keys, size_t rows, uint64_t *hashes)
{
    hash_keys(keys, 0, rows, hashes);
    for (size_t i = 0; i < rows; i++) { /* a search often reaches the next cache line */
        size_t at = place_among(hashes[i], table->shape.slots);
        __builtin_prefetch(&table->slots[at]);
        __builtin_prefetch(&table->slots[smaller(at + 2, table->shape.slots)]);
    }
}

/* ---- building -------------------------------------------------------------------------- */

static uint32_t *slot_of_text(const mr_lookup_texts *texts, mr_string text)
{
    for (uint32_t at = (uint32_t)mr_hash_xxh3(text.at, text.size, 0);; at++) {
        uint32_t *slot = &texts->slots[at & texts->mask];
        if (!*slot || are_same(text_of(texts->text, texts->text_bytes, texts->entries[*slot - 1]), text))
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
        table->bloom[place_among(hashes[i], shape->bloom_words)] |= is_null(keys, i) ? 0 : bloom_bits(hashes[i]);
    for (size_t i = 0; shape->kind == MR_LOOKUP_HASHED && i < rows; i++) {
        if (is_null(keys, i))
            continue;
        const mr_string *text = shape->has_text_keys ? &keys->strings[i] : NULL;
        uint64_t tag = text ? hashes[i] : keys->numbers[i];
        mr_lookup_slot *slot = slot_of(table, hashes[i], tag, text);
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
        rank += ones_in(table->bits[word]);
    }
}

/* starts[k + 1] has the count of key k, then its next free row, and so in the end the first row of the next key. */
void mr_lookup_count(const mr_lookup_table *table, const uint32_t *numbers, size_t rows)
{
    for (size_t i = 0; i < rows; i++)
        table->starts[numbers[i] + 1] += numbers[i] < table->shape.keys;
}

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
                     uint32_t *numbers)
{
    if (table->shape.kind == MR_LOOKUP_HASHED && !table->shape.has_starts) { /* keys are numbered as they come */
        for (size_t i = 0; i < rows; i++)
            numbers[i] = (uint32_t)(is_null(keys, i) ? table->null_row : smaller((*placed)++, table->null_row));
        return;
    }
    mr_lookup_find(table, keys, rows, numbers);
    for (size_t i = 0; table->shape.has_starts && i < rows; i++) {
        uint32_t row = table->starts[numbers[i] + 1];
        table->starts[numbers[i] + 1] += numbers[i] < table->shape.keys;
        numbers[i] = (uint32_t)smaller(row, table->null_row);
    }
}

mr_status mr_lookup_put(const mr_lookup_table *table, uint32_t column, const mr_column *from, const uint32_t *codes,
                        const uint32_t *places, size_t rows, uint64_t *text_end)
{
    size_t width = (size_t)table->shape.width, mask = (size_t)table->shape.columns + column / 64;
    int is_text = mr_type_is_text(from->type);
    if (from->nulls && mask >= width)
        return MR_CORRUPT;
    for (size_t i = 0; !column && i < rows; i++)
        __builtin_prefetch(table->values + places[i] * width, 1);
    for (size_t i = 0; i < rows; i++) {
        uint64_t *row = table->values + places[i] * width;
        if (places[i] == table->null_row)
            continue;
        if (is_null(from, i)) {
            row[mask] |= 1ull << column % 64;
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

/* Prefetches the keys that are likely to be compared. Each loop's misses overlap, and it needs those of the last. */
static void prefetch_texts(const mr_lookup_table *table, const uint64_t *hashes, size_t rows, uint32_t *numbers)
{
    for (size_t i = 0; i < rows; i++) {
        const mr_lookup_slot *slot = slot_of(table, hashes[i], hashes[i], NULL);
        numbers[i] = slot && slot->number ? slot->number - 1 : 0;
        __builtin_prefetch(&table->key_ends[numbers[i]]);
    }
    for (size_t i = 0; i < rows; i++)
        __builtin_prefetch(table->key_text + smaller(table->key_ends[numbers[i]], table->shape.key_bytes));
}

static void find_hashed(const mr_lookup_table *table, const mr_column *keys, size_t rows, uint32_t *numbers)
{
    uint64_t hashes[MR_BATCH];
    uint32_t none = (uint32_t)table->shape.keys;
    prepare_slots(table, keys, rows, hashes);
    if (table->shape.has_text_keys && table->shape.keys > CACHED_KEYS)
        prefetch_texts(table, hashes, rows, numbers);
    for (size_t i = 0; table->shape.has_text_keys && i < rows; i++) {
        const mr_lookup_slot *slot = slot_of(table, hashes[i], hashes[i], &keys->strings[i]);
        numbers[i] = slot && slot->number ? slot->number - 1 : none;
    }
    for (size_t i = 0; !table->shape.has_text_keys && i < rows; i++) {
        const mr_lookup_slot *slot = slot_of(table, hashes[i], keys->numbers[i], NULL);
        numbers[i] = slot && slot->number ? slot->number - 1 : none;
    }
}

void mr_lookup_find(const mr_lookup_table *table, const mr_column *keys, size_t rows, uint32_t *restrict numbers)
{
    const uint64_t *bits = table->bits, *key = keys->numbers;
    uint64_t least = (uint64_t)table->shape.least, span = table->span, none = table->shape.keys;
    if (table->shape.kind == MR_LOOKUP_HASHED) {
        find_hashed(table, keys, rows, numbers);
    } else if (table->shape.kind == MR_LOOKUP_RANKED) {
        for (size_t i = 0; i < rows; i++) {
            uint64_t offset = smaller(key[i] - least, span), upto = bits[offset / 64] << (63 - offset % 64);
            uint32_t rank = table->ranks[offset / 64] + ones_in(upto) - 1;
            numbers[i] = (uint32_t)smaller(rank | (uint32_t)((upto >> 63) - 1), none);
        }
    } else if (table->shape.width && !table->shape.has_starts && table->shape.rows == span) { /* all bits are set */
        for (size_t i = 0; i < rows; i++)
            numbers[i] = (uint32_t)smaller(key[i] - least, span);
    } else {
        for (size_t i = 0; i < rows; i++) {
            uint64_t offset = smaller(key[i] - least, span);
            numbers[i] = (uint32_t)smaller(offset | ((bits[offset / 64] >> offset % 64 & 1) - 1), none);
        }
    }
    for (size_t i = 0; keys->nulls && i < rows; i++)
        numbers[i] = keys->null[i] ? (uint32_t)none : numbers[i];
}

void mr_lookup_find_coded(const mr_lookup_table *table, const mr_column *keys, size_t rows, uint32_t *cache,
                          uint32_t *numbers)
{
    uint32_t unknown[MR_BATCH], found[MR_BATCH];
    size_t count = 0;
    for (size_t i = 0; i < rows; i++) {
        numbers[i] = cache[keys->codes[i]];
        unknown[count] = (uint32_t)i;
        count += numbers[i] == MR_LOOKUP_UNKNOWN;
    }
    if (!count)
        return;
    uint8_t null[MR_BATCH];
    uint64_t values[MR_BATCH];
    mr_string strings[MR_BATCH];
    mr_column some = {.type = keys->type, .null = null, .numbers = values, .strings = strings};
    mr_lookup_take(keys, unknown, count, &some);
    mr_lookup_find(table, &some, count, found);
    for (size_t i = 0; i < count; i++)
        numbers[unknown[i]] = cache[keys->codes[unknown[i]]] = found[i];
}

size_t mr_lookup_test(const mr_lookup_table *table, const mr_column *keys, size_t rows, uint8_t *restrict passes)
{
    const uint64_t *bits = table->bits, *bloom = table->bloom, *key = keys->numbers;
    uint64_t least = (uint64_t)table->shape.least, span = table->span, words = table->shape.bloom_words;
    if (table->shape.kind <= MR_LOOKUP_RANKED) {
        for (size_t i = 0; i < rows; i++) {
            uint64_t offset = smaller(key[i] - least, span);
            passes[i] = bits[offset / 64] >> offset % 64 & 1;
        }
    } else if (!words) {
        memset(passes, 1, rows);
    } else {
        uint64_t hashes[MR_BATCH];
        for (size_t first = 0; first < rows; first += MR_BATCH) {
            size_t count = (size_t)smaller(rows - first, MR_BATCH);
            hash_keys(keys, first, count, hashes);
            for (size_t i = 0; i < count; i++)
                passes[first + i] = !(~bloom[place_among(hashes[i], words)] & bloom_bits(hashes[i]));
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

size_t mr_lookup_select(const uint8_t *passes, size_t rows, uint32_t *mine)
{
    size_t found = 0;
    for (size_t i = 0; i < rows; i++) {
        mine[found] = (uint32_t)i;
        found += passes[i];
    }
    return found;
}

/* The pairs of a join in which a row may have several partners. */
static size_t many_pairs(const mr_lookup_table *table, mr_lookup_how how, const uint32_t *numbers, size_t rows,
                         mr_lookup_cursor *cursor, uint32_t *restrict mine, uint32_t *restrict held)
{
    size_t found = 0, row = cursor->row;
    uint32_t null_row = table->null_row, done = cursor->partners;
    int is_identity = !row && !done;
    for (; row < rows && found < MR_BATCH; row++, done = 0) {
        uint32_t end = (uint32_t)smaller(table->starts[numbers[row] + 1], null_row);
        uint32_t start = (uint32_t)smaller(table->starts[numbers[row]], end);
        if (start == end && how == MR_LOOKUP_LEFT) {
            start = null_row;
            end = null_row + 1;
        }
        is_identity &= end - start == 1;
        uint32_t count = (uint32_t)smaller(end - start - done, MR_BATCH - found);
        for (uint32_t i = 0; i < count; i++, found++) {
            mine[found] = (uint32_t)row;
            held[found] = start + done + i;
        }
        done += count;
        if (start + done < end)
            break;
    }
    *cursor = (mr_lookup_cursor){row, done, is_identity && found == rows};
    return found;
}

size_t mr_lookup_pairs(const mr_lookup_table *table, mr_lookup_how how, const uint32_t *numbers, size_t rows,
                       mr_lookup_cursor *cursor, uint32_t *restrict mine, uint32_t *restrict held)
{
    if (cursor->row >= rows)
        return 0;
    if (table->shape.has_starts && how <= MR_LOOKUP_LEFT)
        return many_pairs(table, how, numbers, rows, cursor, mine, held);
    uint32_t none = (uint32_t)table->shape.keys, missing = 0, is_anti = how == MR_LOOKUP_ANTI;
    for (size_t i = 0; how != MR_LOOKUP_LEFT && i < rows; i++)
        missing += numbers[i] == none;
    *cursor = (mr_lookup_cursor){rows, 0, missing == (is_anti ? rows : 0)};
    if (cursor->is_identity) {
        memcpy(held, numbers, rows * sizeof(*held));
        return rows;
    }
    size_t found = 0;
    for (size_t i = 0; i < rows; i++) {
        mine[found] = (uint32_t)i;
        held[found] = numbers[i];
        found += (numbers[i] != none) ^ is_anti;
    }
    return found;
}

void mr_lookup_entries(const mr_lookup_table *table, mr_string *strings)
{
    for (uint64_t entry = 0; entry < table->shape.entries; entry++)
        strings[entry] = text_of(table->text, table->shape.text_bytes, table->entries[entry]);
}

void mr_lookup_get(const mr_lookup_table *table, uint32_t column, const uint32_t *held, size_t rows, mr_column *into)
{
    const uint64_t *values = table->values + column;
    size_t width = (size_t)table->shape.width, mask = (size_t)table->shape.columns + column / 64;
    uint32_t null_row = table->null_row, nulls = 0;
    uint8_t *restrict null = into->null;
    uint64_t words[MR_BATCH], *word = mr_type_is_text(into->type) ? words : into->numbers;
    for (size_t i = 0; i < rows; i++) /* a loop so short that its cache misses overlap */
        word[i] = values[held[i] * width];
    for (size_t i = 0; i < rows; i++)
        null[i] = held[i] == null_row;
    for (size_t i = 0; mask < width && i < rows; i++)
        null[i] |= table->values[held[i] * width + mask] >> column % 64 & 1;
    for (size_t i = 0; i < rows; i++)
        nulls += null[i];
    into->nulls = nulls;
    if (into->dictionary) {
        const mr_string *entries = into->dictionary->strings;
        uint32_t count = into->dictionary->count, *restrict codes = into->codes;
        mr_string *restrict strings = into->strings;
        for (size_t i = 0; i < rows; i++) {
            codes[i] = (uint32_t)smaller(word[i], count - 1);
            strings[i] = entries[codes[i]];
        }
        for (size_t i = 0; nulls && i < rows; i++) {
            codes[i] = null[i] ? count : codes[i];
            strings[i].size = null[i] ? 0 : strings[i].size;
        }
    } else if (mr_type_is_text(into->type)) {
        for (size_t i = 0; i < rows; i++) {
            into->strings[i] = text_of(table->text, table->shape.text_bytes, word[i]);
            __builtin_prefetch(into->strings[i].at);
        }
    }
}

void mr_lookup_take(const mr_column *from, const uint32_t *rows, size_t count, mr_column *into)
{
    const mr_column source = *from, target = *into; /* so that stores cannot change the pointers */
    uint32_t nulls = 0;
    for (size_t i = 0; source.nulls && i < count; i++)
        nulls += target.null[i] = source.null[rows[i]];
    into->nulls = nulls;
    if (mr_type_is_text(source.type))
        for (size_t i = 0; i < count; i++)
            target.strings[i] = source.strings[rows[i]];
    else
        for (size_t i = 0; i < count; i++)
            target.numbers[i] = source.numbers[rows[i]];
    into->dictionary = target.codes ? source.dictionary : NULL;
    if (into->dictionary)
        for (size_t i = 0; i < count; i++)
            target.codes[i] = source.codes[rows[i]];
}
