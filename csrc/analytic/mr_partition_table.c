#include "analytic/mr_partition_table.h"

#include "base/mr_hash.h"
#include "values/mr_ordered.h"

enum {
    ENTRY_HEADER_SIZE = 16,
    CACHED_SLOT_BITS = 14, /* tables of up to 2^14 slots stay in the cache and need no prefetching */
    PREFETCH_ROWS = 16,
};

/* Mixes all bits of a word into both 32-bit halves. The upper half selects a slot, and the lower half a task. */
static inline uint64_t mix_bits(uint64_t word)
{
    const uint64_t multiplier = UINT64_C(0x9E3779B97F4A7C15);
    word *= multiplier;
    word = (word ^ word >> 32) * multiplier;
    return word;
}

size_t mr_partition_scratch_size(const mr_column *columns, const uint32_t *by, uint32_t count, size_t rows)
{
    if (count == 1)
        return 0;
    size_t size = (rows * count + 1) * MR_ORDERED_NUMBER_MAX;
    for (uint32_t part = 0; part < count; part++)
        for (size_t row = 0; mr_type_is_text(columns[by[part]].type) && row < rows; row++)
            size += 2 * columns[by[part]].strings[row].size; /* a zero byte is escaped as two bytes */
    return size;
}

void mr_partition_encode(const mr_column *columns, const uint32_t *by, uint32_t count, size_t rows, uint8_t *scratch,
                         mr_partition_keys *keys)
{
    keys->rows = rows;
    keys->nulls = NULL;
    keys->strings = keys->encoded;
    keys->text_size = 0;
    /* A single column serves as the key without being encoded. */
    if (count == 1) {
        const mr_column *column = &columns[*by];
        keys->nulls = column->nulls ? column->null : NULL;
        keys->strings = mr_type_is_text(column->type) ? column->strings : NULL;
        if (column->type == MR_TYPE_FLOAT)
            for (size_t row = 0; row < rows; row++)
                keys->words[row] = mr_ordered_of_float(column->numbers[row]);
        else if (!keys->strings)
            memcpy(keys->words, column->numbers, rows * sizeof *keys->words);
    }
    /* Several columns are encoded as one normalized key per row. */
    for (size_t row = 0; count != 1 && row < rows; row++) {
        uint8_t *end = scratch;
        for (uint32_t part = 0; part < count; part++)
            end = mr_ordered_put(&columns[by[part]], row, part + 1 == count, end);
        keys->encoded[row] = (mr_string){scratch, (size_t)(end - scratch)};
        scratch = end;
    }
    if (!keys->strings)
        return;
    /* The word of a string key is its hash. */
    const uint8_t *starts[MR_BATCH];
    size_t sizes[MR_BATCH];
    for (size_t row = 0; row < rows; row++) {
        starts[row] = keys->strings[row].at;
        sizes[row] = keys->strings[row].size;
        keys->text_size += ENTRY_HEADER_SIZE + sizes[row];
    }
    if (rows)
        mr_hash_xxh3_all(starts, sizes, rows, keys->words);
}

void mr_partition_assign_tasks(const mr_partition_keys *keys, uint32_t tasks, uint8_t *assigned)
{
    for (size_t row = 0; row < keys->rows; row++) {
        const uint64_t hash = keys->nulls && keys->nulls[row] ? 0 : (uint32_t)mix_bits(keys->words[row]);
        assigned[row] = (uint8_t)(hash * tasks >> 32);
    }
}

/* Returns whether the key stored at `offset` in the table's text equals `string`. */
static inline int stored_key_equals(const mr_partition_table *table, uint64_t offset, mr_string string)
{
    const uint8_t *entry = table->text + offset;
    return mr_load64(entry + 8) == string.size && mr_bytes_same(entry + ENTRY_HEADER_SIZE, string.at, string.size);
}

/* Returns the slot that holds a row's key, or the empty slot where it would be inserted. */
static inline mr_partition_slot *probe(const mr_partition_table *table, const mr_partition_keys *keys, size_t row)
{
    const unsigned shift = 64 - table->slot_bits;
    const uint64_t word = keys->words[row];
    if (table->slot_bits > CACHED_SLOT_BITS && row + PREFETCH_ROWS < keys->rows)
        __builtin_prefetch(table->slots + (mix_bits(keys->words[row + PREFETCH_ROWS]) >> shift));
    for (uint64_t index = mix_bits(word) >> shift;; index = (index + 1) & (UINT64_MAX >> shift)) {
        mr_partition_slot *slot = &table->slots[index];
        if (!slot->reference)
            return slot;
        if (slot->word == word && (!keys->strings || stored_key_equals(table, slot->reference, keys->strings[row])))
            return slot;
    }
}

/* Returns the partition number for a slot's reference, which is a text offset for string keys and otherwise the number
 * itself. */
static inline uint64_t partition_number(const mr_partition_table *table, const mr_partition_keys *keys,
                                        uint64_t reference)
{
    return keys->strings ? mr_load64(table->text + reference) : reference;
}

/* Assigns the next partition number to a row's key. Returns the reference to store in its slot: that number, or for a
 * string key the offset of its new text entry. */
static inline uint64_t add_key(mr_partition_table *table, const mr_partition_keys *keys, size_t row)
{
    const uint64_t number = table->count++;
    if (!keys->strings)
        return number;
    const uint64_t offset = table->text_size;
    const uint64_t header[2] = {number, keys->strings[row].size};
    memcpy(table->text + offset, header, sizeof header);
    mr_bytes_copy(table->text + offset + ENTRY_HEADER_SIZE, keys->strings[row].at, keys->strings[row].size);
    table->text_size += ENTRY_HEADER_SIZE + keys->strings[row].size;
    return offset;
}

void mr_partition_insert(mr_partition_table *table, const mr_partition_keys *restrict keys, uint64_t *restrict numbers)
{
    mr_partition_table local = *table; /* a local copy, which the stores below cannot alias */
    for (size_t row = 0; row < keys->rows; row++) {
        if (keys->nulls && keys->nulls[row]) {
            numbers[row] = 0;
            continue;
        }
        mr_partition_slot *slot = probe(&local, keys, row);
        if (!slot->reference)
            *slot = (mr_partition_slot){keys->words[row], add_key(&local, keys, row)};
        numbers[row] = partition_number(&local, keys, slot->reference);
    }
    *table = local;
}

void mr_partition_find(const mr_partition_table *restrict table, const mr_partition_keys *restrict keys,
                       uint64_t *restrict numbers)
{
    for (size_t row = 0; row < keys->rows; row++) {
        if (keys->nulls && keys->nulls[row]) {
            numbers[row] = 0;
            continue;
        }
        const uint64_t reference = probe(table, keys, row)->reference;
        numbers[row] = reference ? partition_number(table, keys, reference) : table->count;
    }
}

void mr_partition_rehash(mr_partition_table *table, mr_partition_slot *slots, unsigned slot_bits)
{
    const unsigned shift = 64 - slot_bits;
    for (size_t old = 0; table->slots && old < (size_t)1 << table->slot_bits; old++) {
        if (!table->slots[old].reference)
            continue;
        uint64_t index = mix_bits(table->slots[old].word) >> shift;
        while (slots[index].reference)
            index = (index + 1) & (UINT64_MAX >> shift);
        slots[index] = table->slots[old];
    }
    table->slots = slots;
    table->slot_bits = slot_bits;
}

size_t mr_partition_offsets(const uint64_t *restrict numbers, size_t rows, size_t count, uint64_t *restrict offsets)
{
    size_t largest = 0;
    for (size_t row = 0; row < rows; row++)
        offsets[numbers[row] + 1]++;
    for (size_t number = 1; number <= count; number++) {
        largest = offsets[number] > largest ? offsets[number] : largest;
        offsets[number] += offsets[number - 1];
    }
    return largest;
}

void mr_partition_order(const uint64_t *restrict numbers, size_t rows, size_t count, uint64_t *restrict offsets,
                        uint64_t *restrict order)
{
    for (size_t row = 0; row < rows; row++) {
        if (row + PREFETCH_ROWS < rows)
            mr_bytes_prefetch(order + offsets[numbers[row + PREFETCH_ROWS]]);
        order[offsets[numbers[row]]++] = row;
    }
    /* Restore the offsets: each has advanced to the start of the next partition. */
    memmove(offsets + 1, offsets, count * sizeof *offsets);
    offsets[0] = 0;
}
