#include "streaming/mr_totals.h"

#include "base/mr_hash.h"
#include "values/mr_number.h"

#define BATCH 128 /* records whose slots are prefetched before the first is probed */
#define LOAD_PERCENT 75
#define LINE_OVERHEAD (MR_INT64_CHARS + 2)
#define SPARE 8 /* bytes by which states may grow before they have to move */

typedef struct {
    const uint8_t *key, *value, *next; /* `next` is behind the record */
    size_t len, value_len;
    int64_t sum;
    uint64_t hash;
} record;

static const uint8_t *decode(mr_value_kind kind, const uint8_t *at, const uint8_t *end, record *found)
{
    found->value_len = 0;
    found->next = kind == MR_VALUE_SUM
                      ? mr_record_decode(at, end, &found->key, &found->len, &found->sum)
                      : mr_record_decode_bytes(at, end, &found->key, &found->len, &found->value, &found->value_len);
    return found->next;
}

/* Loads a key of up to 16 bytes into two words that are 0. With its length they say what the key is. */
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

/* Most keys are short words, for which a call would cost more than these few instructions. No file has these hashes. */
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

static inline int is_same(const uint8_t *a, const uint8_t *b, size_t len)
{
    uint64_t here[2] = {0, 0}, there[2] = {0, 0};
    if (len > 16)
        return !memcmp(a, b, len);
    load_short(a, len, here);
    load_short(b, len, there);
    return here[0] == there[0] && here[1] == there[1];
}

/* ---- places ------------------------------------------------------------------------ */

static inline uint64_t tag_of(uint64_t hash)
{
    return hash << 48;
}

static inline uint64_t home(uint64_t hash, unsigned bits)
{
    return (hash & 0xFFFFFFFF) >> (32 - bits);
}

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

static inline size_t size_of(size_t len, size_t room)
{
    return (sizeof(mr_total) + len + room + 7) / 8 * 8;
}

/* Returns the slot of a key, or the empty one where it belongs. */
static uint64_t *find(const mr_totals *totals, const record *wanted)
{
    uint64_t mask = ((uint64_t)1 << totals->bits) - 1, tag = tag_of(wanted->hash);
    for (uint64_t i = home(wanted->hash, totals->bits);; i = (i + 1) & mask) {
        uint64_t *slot = &totals->slots[i];
        if (!*slot)
            return slot;
        if ((*slot ^ tag) >> 48)
            continue;
        mr_total *total = total_at(totals, *slot);
        if (total->len == wanted->len && is_same(key_of(total), wanted->key, wanted->len))
            return slot;
    }
}

/* Appends a total with room for a value, and lets the slot point to it. Returns NULL if there is no room. */
static mr_total *append(mr_totals *totals, uint64_t *slot, const record *of, size_t room)
{
    size_t size = size_of(of->len, room);
    if (room > MR_TOTAL_ROOM_MAX || totals->room - totals->filled < size)
        return 0;
    if (!*slot && (totals->used + 1) * 100 > ((uint64_t)LOAD_PERCENT << totals->bits))
        return 0;
    mr_total *total = (mr_total *)(void *)(totals->arena + totals->filled);
    *total = (mr_total){(uint32_t)of->hash, (uint32_t)(size - sizeof(mr_total) - of->len), of->len};
    memcpy(key_of(total), of->key, of->len);
    if (*slot) {
        mr_total *old = total_at(totals, *slot);
        total->room |= old->room & MR_TOTAL_CHANGED;
        totals->dead += size_of(old->len, old->room & MR_TOTAL_ROOM_MAX);
        old->room = (old->room & MR_TOTAL_ROOM_MAX) | MR_TOTAL_DEAD;
    } else {
        totals->used++;
    }
    *slot = tag_of(of->hash) | (totals->filled / 8 + 1);
    totals->filled += size;
    return total;
}

/* Sets the total of a key to states. Returns NULL if there is no room. */
static mr_total *set_states(mr_totals *totals, uint64_t *slot, const record *of, const uint8_t *states, size_t len)
{
    size_t need = mr_varint_size(len) + len;
    mr_total *total = *slot ? total_at(totals, *slot) : 0;
    if (!total || (total->room & MR_TOTAL_ROOM_MAX) < need)
        total = append(totals, slot, of, need + SPARE + len / 8);
    if (total)
        memcpy(mr_varint_put(value_of(total), len), states, len);
    return total;
}

static inline void note_change(mr_totals *totals, mr_total *total)
{
    totals->changed += !(total->room & MR_TOTAL_CHANGED);
    total->room |= MR_TOTAL_CHANGED;
}

/* ---- adding ------------------------------------------------------------------------ */

static mr_status add_sum(mr_totals *totals, const record *change, mr_totals_output *output)
{
    if (output->room - output->done < change->len + LINE_OVERHEAD + MR_RECORD_OVERHEAD) {
        output->want = change->len + LINE_OVERHEAD + MR_RECORD_OVERHEAD;
        return MR_NEED_FLUSH;
    }
    int64_t sum = 0;
    uint64_t *slot = find(totals, change);
    mr_total *total = *slot ? total_at(totals, *slot) : 0;
    if (total)
        memcpy(&sum, value_of(total), 8);
    if (!mr_int64_add(sum, change->sum, &sum))
        return MR_OVERFLOW;
    if (!total && !(total = append(totals, slot, change, 8)))
        return MR_NEED_ROOM;
    memcpy(value_of(total), &sum, 8);
    note_change(totals, total);
    if (sum < output->least || output->emit == MR_EMIT_NOTHING)
        return MR_OK;
    uint8_t *at = output->out + output->done;
    if (output->emit == MR_EMIT_RECORDS)
        at = mr_varint_put(at, change->len);
    memcpy(at, change->key, change->len);
    at += change->len;
    if (output->emit == MR_EMIT_RECORDS) {
        at = mr_varint_put(at, mr_zigzag(sum));
    } else {
        *at++ = '\t';
        at += mr_int64_format(sum, at);
        *at++ = '\n';
    }
    output->records++;
    output->done = (size_t)(at - output->out);
    return MR_OK;
}

/* The states are folded where they are written: behind the key and room for their size. */
static mr_status add_states(mr_totals *totals, const record *change, mr_totals_output *output)
{
    uint64_t *slot = find(totals, change), old_len = 0;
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
    uint8_t *at = mr_varint_put(output->out + output->done, change->len);
    memcpy(at, change->key, change->len);
    at += change->len;
    uint8_t *states = at + 10;
    if (old)
        memcpy(states, old, (size_t)old_len);
    memcpy(states + old_len, change->value, change->value_len);
    len = mr_states_fold(totals->folder, states, len, states + len + slack);
    if (!len)
        return MR_CORRUPT;
    mr_total *total = set_states(totals, slot, change, states, len);
    if (!total)
        return MR_NEED_ROOM;
    note_change(totals, total);
    if (output->emit == MR_EMIT_NOTHING)
        return MR_OK;
    at = mr_varint_put(at, len);
    memmove(at, states, len);
    output->records++;
    output->done = (size_t)(at + len - output->out);
    return MR_OK;
}

/* Decodes up to BATCH records, and prefetches what they need. Returns how many there are; 0: the block is corrupt. */
static size_t prepare(const mr_totals *totals, const uint8_t *at, const uint8_t *end, record *records)
{
    size_t n = 0;
    for (; n < BATCH && at < end; n++) {
        if (!(at = decode(totals->kind, at, end, &records[n])))
            return 0;
        records[n].hash = hash_of(records[n].key, records[n].len);
        __builtin_prefetch(&totals->slots[home(records[n].hash, totals->bits)]);
    }
    for (size_t i = 0; i < n; i++) {
        uint64_t slot = totals->slots[home(records[i].hash, totals->bits)];
        if (slot)
            __builtin_prefetch(total_at(totals, slot), 1);
    }
    return n;
}

mr_status mr_totals_add(mr_totals *totals, const uint8_t *block, size_t size, mr_totals_output *output)
{
    record records[BATCH];
    while (output->at < size) {
        size_t n = prepare(totals, block + output->at, block + size, records);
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

mr_status mr_totals_put(mr_totals *totals, const uint8_t *block, size_t size, size_t *at)
{
    record records[BATCH];
    while (*at < size) {
        size_t n = prepare(totals, block + *at, block + size, records);
        if (!n)
            return MR_CORRUPT;
        for (size_t i = 0; i < n; i++) {
            uint64_t *slot = find(totals, &records[i]);
            if (!*slot) {
                mr_total *total = totals->kind == MR_VALUE_SUM
                                      ? append(totals, slot, &records[i], 8)
                                      : set_states(totals, slot, &records[i], records[i].value, records[i].value_len);
                if (!total)
                    return MR_NEED_ROOM;
                if (totals->kind == MR_VALUE_SUM)
                    memcpy(value_of(total), &records[i].sum, 8);
            }
            *at = (size_t)(records[i].next - block);
        }
    }
    return MR_OK;
}

mr_status mr_totals_missing(const mr_totals *totals, const uint8_t *block, size_t size, uint8_t *out, size_t *done)
{
    record records[BATCH];
    const uint8_t *at = block;
    *done = 0;
    while (at < block + size) {
        size_t n = prepare(totals, at, block + size, records);
        if (!n)
            return MR_CORRUPT;
        for (size_t i = 0; i < n; at = records[i++].next) {
            if (*find(totals, &records[i]))
                continue;
            memcpy(out + *done, at, (size_t)(records[i].next - at));
            *done += (size_t)(records[i].next - at);
        }
    }
    return MR_OK;
}

/* ---- the whole table ---------------------------------------------------------------- */

size_t mr_totals_changed(mr_totals *totals, size_t *from, mr_entry *entries, size_t n)
{
    size_t found = 0;
    while (found < n && *from < totals->filled) {
        mr_total *total = (mr_total *)(void *)(totals->arena + *from);
        size_t size = size_of(total->len, total->room & MR_TOTAL_ROOM_MAX);
        if (total->room & MR_TOTAL_CHANGED) {
            int64_t value = (int64_t)(uintptr_t)value_of(total);
            if (totals->kind == MR_VALUE_SUM)
                memcpy(&value, value_of(total), 8);
            entries[found++] = mr_entry_of(key_of(total), total->len, value);
            total->room &= ~MR_TOTAL_CHANGED;
            totals->changed--;
        }
        *from += size;
    }
    return found;
}

static void place_all(mr_totals *totals)
{
    uint64_t mask = ((uint64_t)1 << totals->bits) - 1;
    for (size_t at = 0; at < totals->filled;) {
        const mr_total *total = (const mr_total *)(const void *)(totals->arena + at);
        if (!(total->room & MR_TOTAL_DEAD)) {
            uint64_t i = home(total->hash, totals->bits);
            while (totals->slots[i])
                i = (i + 1) & mask;
            totals->slots[i] = tag_of(total->hash) | (at / 8 + 1);
        }
        at += size_of(total->len, total->room & MR_TOTAL_ROOM_MAX);
    }
}

void mr_totals_compact(mr_totals *totals)
{
    size_t kept = 0;
    for (size_t at = 0; at < totals->filled;) {
        const mr_total *total = (const mr_total *)(const void *)(totals->arena + at);
        size_t size = size_of(total->len, total->room & MR_TOTAL_ROOM_MAX);
        if (!(total->room & MR_TOTAL_DEAD)) {
            memmove(totals->arena + kept, totals->arena + at, size);
            kept += size;
        }
        at += size;
    }
    totals->filled = kept;
    totals->dead = 0;
    memset(totals->slots, 0, sizeof(uint64_t) << totals->bits);
    place_all(totals);
}

void mr_totals_rehash(mr_totals *totals, uint64_t *slots, unsigned bits)
{
    totals->slots = slots;
    totals->bits = bits;
    place_all(totals);
}

/* ---- sorted blocks ------------------------------------------------------------------ */

mr_status mr_totals_match(mr_value_kind kind, const uint8_t *block, size_t size, const uint8_t *other,
                          size_t other_size, uint8_t *out, size_t *done)
{
    record here, there;
    const uint8_t *at = block, *end = block + size, *next = other, *other_end = other + other_size;
    *done = 0;
    if (next == other_end || at == end)
        return MR_OK;
    if (!decode(kind, next, other_end, &there) || !decode(kind, at, end, &here))
        return MR_CORRUPT;
    for (;;) {
        int order = mr_bytes_compare(here.key, here.len, there.key, there.len);
        if (!order) {
            memcpy(out + *done, at, (size_t)(here.next - at));
            *done += (size_t)(here.next - at);
        }
        if (order >= 0) {
            next = there.next;
            if (next == other_end)
                return MR_OK;
            if (!decode(kind, next, other_end, &there))
                return MR_CORRUPT;
        }
        if (order <= 0) {
            at = here.next;
            if (at == end)
                return MR_OK;
            if (!decode(kind, at, end, &here))
                return MR_CORRUPT;
        }
    }
}

size_t mr_totals_seek(mr_value_kind kind, const uint8_t *block, size_t size, size_t at, const uint8_t *key, size_t len)
{
    record found;
    while (at < size) {
        if (!decode(kind, block + at, block + size, &found))
            return ~(size_t)0;
        if (mr_bytes_compare(found.key, found.len, key, len) >= 0)
            break;
        at = (size_t)(found.next - block);
    }
    return at;
}
