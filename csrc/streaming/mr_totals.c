#include "streaming/mr_totals.h"

#include "base/mr_hash.h"
#include "values/mr_number.h"

#define BATCH 128                          /* records whose slots are prefetched before the first is probed */
#define LOAD_PERCENT 75                    /* maximum load factor of the slots */
#define LINE_OVERHEAD (MR_INT64_CHARS + 2) /* the tab, the sum and the LF of an output line */
#define STATE_HEADROOM 8                   /* bytes by which states may grow before they have to move */

typedef struct {
    const uint8_t *key, *value, *next; /* `next` is the end of the record */
    size_t len, value_len;
    int64_t sum;
    uint64_t hash;
} record;

/* Decodes one record into *decoded. Returns the end of the record, or NULL if it is corrupt. */
static const uint8_t *decode(mr_value_kind kind, const uint8_t *start, const uint8_t *end, record *decoded)
{
    decoded->value_len = 0;
    decoded->next = kind == MR_VALUE_SUM ? mr_record_decode(start, end, &decoded->key, &decoded->len, &decoded->sum)
                                         : mr_record_decode_bytes(start, end, &decoded->key, &decoded->len,
                                                                  &decoded->value, &decoded->value_len);
    return decoded->next;
}

/* Loads a key of up to 16 bytes into two zeroed words. Together with the length, they identify the key. */
static inline void load_short(const uint8_t *key, size_t len, uint64_t words[2])
{
    if (len >= 8) {
        memcpy(&words[0], key, 8);
        memcpy(&words[1], key + len - 8, 8);
    } else if (len >= 4) {
        memcpy(&words[0], key, 4);
        memcpy(&words[1], key + len - 4, 4);
    } else if (len) {
        words[0] = (uint64_t)key[0] << 16 | (uint64_t)key[len / 2] << 8 | key[len - 1];
    }
}

/* Hashes a key. Most keys are short words, and are hashed inline because a call would cost more than these few
 * instructions. The hashes are never written to a file. */
static inline uint64_t hash_of(const uint8_t *key, size_t len)
{
    if (len > 16)
        return mr_hash_xxh3(key, len, 0);
    uint64_t words[2] = {0, 0};
    load_short(key, len, words);
    uint64_t hash = (words[0] ^ len ^ 0x9E3779B97F4A7C15ull) * 0xD6E8FEB86659FD93ull;
    hash = (hash ^ hash >> 32 ^ words[1]) * 0xA0761D6478BD642Full;
    return hash ^ hash >> 32;
}

static inline int keys_equal(const uint8_t *a, const uint8_t *b, size_t len)
{
    uint64_t a_words[2] = {0, 0}, b_words[2] = {0, 0};
    if (len > 16)
        return !memcmp(a, b, len);
    load_short(a, len, a_words);
    load_short(b, len, b_words);
    return a_words[0] == b_words[0] && a_words[1] == b_words[1];
}

/* ---- slots and arena --------------------------------------------------------------- */

/* Returns the low 16 bits of a hash, shifted to the tag field of a slot. */
static inline uint64_t tag_of(uint64_t hash)
{
    return hash << 48;
}

/* Returns the index of the first slot to probe. Uses only the 32 hash bits that mr_total stores. */
static inline uint64_t home_slot(uint64_t hash, unsigned bits)
{
    return (hash & 0xFFFFFFFF) >> (32 - bits);
}

/* Returns the total that a non-empty slot points to. */
static inline mr_total *total_at(const mr_totals *totals, uint64_t slot)
{
    return (mr_total *)(void *)(totals->arena + ((slot & 0xFFFFFFFFFFFFull) - 1) * 8);
}

static inline uint8_t *key_of(mr_total *total)
{
    return (uint8_t *)(total + 1);
}

static inline uint8_t *value_of(mr_total *total)
{
    return key_of(total) + total->len;
}

/* Returns the arena bytes of a total, including its header and padding. */
static inline size_t total_size(size_t key_len, size_t value_capacity)
{
    return (sizeof(mr_total) + key_len + value_capacity + 7) / 8 * 8;
}

/* Returns the slot of a record's key, or the empty slot in which to insert it. */
static uint64_t *find_slot(const mr_totals *totals, const record *probe)
{
    uint64_t mask = ((uint64_t)1 << totals->bits) - 1, tag = tag_of(probe->hash);
    for (uint64_t i = home_slot(probe->hash, totals->bits);; i = (i + 1) & mask) {
        uint64_t *slot = &totals->slots[i];
        if (!*slot)
            return slot;
        if ((*slot ^ tag) >> 48)
            continue;
        mr_total *total = total_at(totals, *slot);
        if (total->len == probe->len && keys_equal(key_of(total), probe->key, probe->len))
            return slot;
    }
}

/* Allocates a total for a record's key at the end of the arena, and points the slot to it. Marks the key's previous
 * total as dead. Returns NULL if the arena or the slots are full. */
static mr_total *append(mr_totals *totals, uint64_t *slot, const record *source, size_t value_capacity)
{
    size_t size = total_size(source->len, value_capacity);
    if (value_capacity > MR_TOTAL_ROOM_MAX || totals->room - totals->filled < size)
        return 0;
    if (!*slot && (totals->used + 1) * 100 > ((uint64_t)LOAD_PERCENT << totals->bits))
        return 0;
    mr_total *total = (mr_total *)(void *)(totals->arena + totals->filled);
    *total = (mr_total){(uint32_t)source->hash, (uint32_t)(size - sizeof(mr_total) - source->len), source->len};
    memcpy(key_of(total), source->key, source->len);
    if (*slot) {
        mr_total *old = total_at(totals, *slot);
        total->room |= old->room & MR_TOTAL_CHANGED;
        totals->dead += total_size(old->len, old->room & MR_TOTAL_ROOM_MAX);
        old->room = (old->room & MR_TOTAL_ROOM_MAX) | MR_TOTAL_DEAD;
    } else {
        totals->used++;
    }
    *slot = tag_of(source->hash) | (totals->filled / 8 + 1);
    totals->filled += size;
    return total;
}

/* Stores aggregate states as the total of a record's key. Returns the total, or NULL if the table is full. */
static mr_total *set_states(mr_totals *totals, uint64_t *slot, const record *source, const uint8_t *states, size_t len)
{
    size_t need = mr_varint_size(len) + len;
    mr_total *total = *slot ? total_at(totals, *slot) : 0;
    if (!total || (total->room & MR_TOTAL_ROOM_MAX) < need)
        total = append(totals, slot, source, need + STATE_HEADROOM + len / 8);
    if (total)
        memcpy(mr_varint_put(value_of(total), len), states, len);
    return total;
}

static inline void mark_changed(mr_totals *totals, mr_total *total)
{
    totals->changed += !(total->room & MR_TOTAL_CHANGED);
    total->room |= MR_TOTAL_CHANGED;
}

/* ---- adding ------------------------------------------------------------------------ */

/* Adds a record's sum to the total of its key, and writes the new total as a record or as a line of text. */
static mr_status add_sum(mr_totals *totals, const record *change, mr_totals_output *output)
{
    if (output->room - output->done < change->len + LINE_OVERHEAD + MR_RECORD_OVERHEAD) {
        output->want = change->len + LINE_OVERHEAD + MR_RECORD_OVERHEAD;
        return MR_NEED_FLUSH;
    }
    int64_t sum = 0;
    uint64_t *slot = find_slot(totals, change);
    mr_total *total = *slot ? total_at(totals, *slot) : 0;
    if (total)
        memcpy(&sum, value_of(total), 8);
    if (!mr_int64_add(sum, change->sum, &sum))
        return MR_OVERFLOW;
    if (!total && !(total = append(totals, slot, change, 8)))
        return MR_NEED_ROOM;
    memcpy(value_of(total), &sum, 8);
    mark_changed(totals, total);
    if (sum < output->least || output->emit == MR_EMIT_NOTHING)
        return MR_OK;
    uint8_t *cursor = output->out + output->done;
    if (output->emit == MR_EMIT_RECORDS)
        cursor = mr_varint_put(cursor, change->len);
    memcpy(cursor, change->key, change->len);
    cursor += change->len;
    if (output->emit == MR_EMIT_RECORDS) {
        cursor = mr_varint_put(cursor, mr_zigzag(sum));
    } else {
        *cursor++ = '\t';
        cursor += mr_int64_format(sum, cursor);
        *cursor++ = '\n';
    }
    output->records++;
    output->done = (size_t)(cursor - output->out);
    return MR_OK;
}

/* Merges a record's aggregate states into the total of its key, and writes the new total as a record. */
static mr_status add_states(mr_totals *totals, const record *change, mr_totals_output *output)
{
    uint64_t *slot = find_slot(totals, change), old_len = 0;
    const uint8_t *old = 0;
    if (*slot) {
        mr_total *total = total_at(totals, *slot);
        old = mr_varint_get(value_of(total), value_of(total) + 10, &old_len);
    }
    size_t slack = totals->folder->states->count * MR_STATE_FOLD_SLACK, len = (size_t)old_len + change->value_len;
    size_t need = MR_RECORD_OVERHEAD + change->len + 2 * (len + slack);
    if (output->room - output->done < need) {
        output->want = need;
        return MR_NEED_FLUSH;
    }
    uint8_t *cursor = mr_varint_put(output->out + output->done, change->len);
    memcpy(cursor, change->key, change->len);
    cursor += change->len;
    /* Concatenate and fold the old and new states in the output buffer, leaving 10 bytes for their varint size. */
    uint8_t *states = cursor + 10;
    if (old)
        memcpy(states, old, (size_t)old_len);
    memcpy(states + old_len, change->value, change->value_len);
    len = mr_states_fold(totals->folder, states, len, states + len + slack);
    if (!len)
        return MR_CORRUPT;
    mr_total *total = set_states(totals, slot, change, states, len);
    if (!total)
        return MR_NEED_ROOM;
    mark_changed(totals, total);
    if (output->emit == MR_EMIT_NOTHING)
        return MR_OK;
    cursor = mr_varint_put(cursor, len);
    memmove(cursor, states, len);
    output->records++;
    output->done = (size_t)(cursor + len - output->out);
    return MR_OK;
}

/* Decodes and hashes up to BATCH records, and prefetches their slots and totals. Returns the number of records, or 0 if
 * the block is corrupt. */
static size_t decode_and_prefetch(const mr_totals *totals, const uint8_t *cursor, const uint8_t *end, record *records)
{
    size_t n = 0;
    for (; n < BATCH && cursor < end; n++) {
        if (!(cursor = decode(totals->kind, cursor, end, &records[n])))
            return 0;
        records[n].hash = hash_of(records[n].key, records[n].len);
        __builtin_prefetch(&totals->slots[home_slot(records[n].hash, totals->bits)]);
    }
    for (size_t i = 0; i < n; i++) {
        uint64_t slot = totals->slots[home_slot(records[i].hash, totals->bits)];
        if (slot)
            __builtin_prefetch(total_at(totals, slot), 1);
    }
    return n;
}

mr_status mr_totals_add(mr_totals *totals, const uint8_t *block, size_t size, mr_totals_output *output)
{
    record records[BATCH];
    while (output->at < size) {
        size_t n = decode_and_prefetch(totals, block + output->at, block + size, records);
        if (!n)
            return MR_CORRUPT;
        for (size_t i = 0; i < n; i++) {
            mr_status status = totals->kind == MR_VALUE_SUM ? add_sum(totals, &records[i], output)
                                                            : add_states(totals, &records[i], output);
            if (status)
                return status;
            output->at = (size_t)(records[i].next - block);
        }
    }
    return MR_OK;
}

mr_status mr_totals_put(mr_totals *totals, const uint8_t *block, size_t size, size_t *offset)
{
    record records[BATCH];
    while (*offset < size) {
        size_t n = decode_and_prefetch(totals, block + *offset, block + size, records);
        if (!n)
            return MR_CORRUPT;
        for (size_t i = 0; i < n; i++) {
            uint64_t *slot = find_slot(totals, &records[i]);
            if (!*slot) {
                mr_total *total = totals->kind == MR_VALUE_SUM
                                      ? append(totals, slot, &records[i], 8)
                                      : set_states(totals, slot, &records[i], records[i].value, records[i].value_len);
                if (!total)
                    return MR_NEED_ROOM;
                if (totals->kind == MR_VALUE_SUM)
                    memcpy(value_of(total), &records[i].sum, 8);
            }
            *offset = (size_t)(records[i].next - block);
        }
    }
    return MR_OK;
}

mr_status mr_totals_missing(const mr_totals *totals, const uint8_t *block, size_t size, uint8_t *out, size_t *out_size)
{
    record records[BATCH];
    const uint8_t *cursor = block;
    *out_size = 0;
    while (cursor < block + size) {
        size_t n = decode_and_prefetch(totals, cursor, block + size, records);
        if (!n)
            return MR_CORRUPT;
        for (size_t i = 0; i < n; cursor = records[i++].next) {
            if (*find_slot(totals, &records[i]))
                continue;
            memcpy(out + *out_size, cursor, (size_t)(records[i].next - cursor));
            *out_size += (size_t)(records[i].next - cursor);
        }
    }
    return MR_OK;
}

/* ---- the whole table ---------------------------------------------------------------- */

size_t mr_totals_changed(mr_totals *totals, size_t *from, mr_entry *entries, size_t n)
{
    size_t count = 0;
    while (count < n && *from < totals->filled) {
        mr_total *total = (mr_total *)(void *)(totals->arena + *from);
        size_t size = total_size(total->len, total->room & MR_TOTAL_ROOM_MAX);
        if (total->room & MR_TOTAL_CHANGED) {
            int64_t value = (int64_t)(uintptr_t)value_of(total);
            if (totals->kind == MR_VALUE_SUM)
                memcpy(&value, value_of(total), 8);
            entries[count++] = mr_entry_of(key_of(total), total->len, value);
            total->room &= ~MR_TOTAL_CHANGED;
            totals->changed--;
        }
        *from += size;
    }
    return count;
}

/* Inserts every live total of the arena into the slots, which must be zeroed. */
static void rebuild_slots(mr_totals *totals)
{
    uint64_t mask = ((uint64_t)1 << totals->bits) - 1;
    for (size_t offset = 0; offset < totals->filled;) {
        const mr_total *total = (const mr_total *)(const void *)(totals->arena + offset);
        if (!(total->room & MR_TOTAL_DEAD)) {
            uint64_t i = home_slot(total->hash, totals->bits);
            while (totals->slots[i])
                i = (i + 1) & mask;
            totals->slots[i] = tag_of(total->hash) | (offset / 8 + 1);
        }
        offset += total_size(total->len, total->room & MR_TOTAL_ROOM_MAX);
    }
}

void mr_totals_compact(mr_totals *totals)
{
    size_t live_bytes = 0;
    for (size_t offset = 0; offset < totals->filled;) {
        const mr_total *total = (const mr_total *)(const void *)(totals->arena + offset);
        size_t size = total_size(total->len, total->room & MR_TOTAL_ROOM_MAX);
        if (!(total->room & MR_TOTAL_DEAD)) {
            memmove(totals->arena + live_bytes, totals->arena + offset, size);
            live_bytes += size;
        }
        offset += size;
    }
    totals->filled = live_bytes;
    totals->dead = 0;
    memset(totals->slots, 0, sizeof(uint64_t) << totals->bits);
    rebuild_slots(totals);
}

void mr_totals_rehash(mr_totals *totals, uint64_t *slots, unsigned bits)
{
    totals->slots = slots;
    totals->bits = bits;
    rebuild_slots(totals);
}

/* ---- sorted blocks ------------------------------------------------------------------ */

mr_status mr_totals_match(mr_value_kind kind, const uint8_t *block, size_t size, const uint8_t *other,
                          size_t other_size, uint8_t *out, size_t *out_size)
{
    record current, other_record;
    const uint8_t *cursor = block, *end = block + size, *other_cursor = other, *other_end = other + other_size;
    *out_size = 0;
    if (other_cursor == other_end || cursor == end)
        return MR_OK;
    if (!decode(kind, other_cursor, other_end, &other_record) || !decode(kind, cursor, end, &current))
        return MR_CORRUPT;
    /* Merge join: advance the side with the smaller key, or both sides on a match. */
    for (;;) {
        int order = mr_bytes_compare(current.key, current.len, other_record.key, other_record.len);
        if (!order) {
            memcpy(out + *out_size, cursor, (size_t)(current.next - cursor));
            *out_size += (size_t)(current.next - cursor);
        }
        if (order >= 0) {
            other_cursor = other_record.next;
            if (other_cursor == other_end)
                return MR_OK;
            if (!decode(kind, other_cursor, other_end, &other_record))
                return MR_CORRUPT;
        }
        if (order <= 0) {
            cursor = current.next;
            if (cursor == end)
                return MR_OK;
            if (!decode(kind, cursor, end, &current))
                return MR_CORRUPT;
        }
    }
}

size_t mr_totals_seek(mr_value_kind kind, const uint8_t *block, size_t size, size_t offset, const uint8_t *key,
                      size_t len)
{
    record current;
    while (offset < size) {
        if (!decode(kind, block + offset, block + size, &current))
            return ~(size_t)0;
        if (mr_bytes_compare(current.key, current.len, key, len) >= 0)
            break;
        offset = (size_t)(current.next - block);
    }
    return offset;
}
