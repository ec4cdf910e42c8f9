#include "shuffle/mr_distribute.h"
#include "base/mr_bytes.h"
#include "base/mr_hash.h"
#include "base/mr_lower.h"

#define COPY 16     /* bytes of a token that are copied at once; each chunk has so many spare bytes */
#define COUNT_ONE 2 /* the zigzag form of 1 */

/* Stands before the records of a chunk. */
typedef struct {
    uint32_t next; /* the records of the next chunk; 0: this is the newest, which ends at the tail's `at` */
    uint32_t size;
} link;

static link *link_of(const mr_distributor *to, uint32_t records)
{
    return (link *)(void *)(to->pool + records) - 1;
}

/* For a bucket's next record. It comes after those of many other buckets, which would evict it from the L1 cache. */
static inline void prefetch_to_l2(const uint8_t *at)
{
    __builtin_prefetch(at, 0, 2);
}

void mr_distribute_clear(mr_distributor *to)
{
    size_t buckets = (size_t)to->hashed * (to->splitters.count + 1);
    memset(to->chains, 0, buckets * sizeof *to->chains);
    memset(to->tails, 0, buckets * sizeof *to->tails);
    to->used = 0;
    to->tokens = 0;
}

/* Begins a chunk with a record of `size` bytes; see reserve(). */
static __attribute__((noinline)) uint8_t *open_chunk(mr_distributor *to, uint32_t bucket, size_t size)
{
    mr_chain *chain = &to->chains[bucket];
    mr_chain_tail *tail = &to->tails[bucket];
    size_t bytes = (sizeof(link) + size + COPY + 63) & ~(size_t)63;
    if (bytes < to->chunk_bytes)
        bytes = to->chunk_bytes;
    if (bytes > to->room - to->used) {
        to->wanted = bytes;
        return 0;
    }
    uint32_t records = (uint32_t)(to->used + sizeof(link));
    if (chain->first)
        *link_of(to, chain->last) = (link){records, tail->at - chain->last};
    else
        chain->first = records;
    *link_of(to, records) = (link){0, 0};
    to->used += bytes;
    chain->last = records;
    chain->records += tail->records;
    *tail = (mr_chain_tail){records + (uint32_t)size, (uint16_t)(bytes - sizeof(link) - COPY - size), 1};
    mr_bytes_prefetch(to->pool + records + 64);
    return to->pool + records;
}

/* Counts a record of `size` bytes, for which the chunk has room. */
static inline void advance(mr_chain_tail *tail, size_t size)
{
#if __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__ /* no field overflows, so one addition changes all three */
    const uint64_t fields = mr_load64((const uint8_t *)tail) + size - ((uint64_t)size << 32) + ((uint64_t)1 << 48);
    memcpy(tail, &fields, sizeof fields);
#else
    *tail = (mr_chain_tail){tail->at + (uint32_t)size, (uint16_t)(tail->room - size), (uint16_t)(tail->records + 1)};
#endif
}

/* Returns the place for a record of `size` bytes, or NULL if the pool is full. */
static inline uint8_t *reserve(mr_distributor *to, uint32_t bucket, size_t size)
{
    mr_chain_tail *tail = &to->tails[bucket];
    if (__builtin_expect(tail->room < size, 0))
        return open_chunk(to, bucket, size);
    uint8_t *at = to->pool + tail->at;
    advance(tail, size);
    prefetch_to_l2(at + size + 64);
    return at;
}

/* Replaces the ranges of the batch by buckets. `hashes` has the XXH3 of each key, or is NULL. */
static void find_buckets(const mr_distributor *to, mr_key_batch *batch, const uint64_t *hashes)
{
    const uint32_t hashed = to->hashed, ranges = to->splitters.count + 1;
    mr_splitters_find_all(&to->splitters, batch);
    if (hashed == 1)
        return;
    uint64_t computed[MR_KEY_BATCH];
    if (!hashes) {
        mr_hash_xxh3_all(batch->key, batch->len, batch->count, computed);
        hashes = computed;
    }
    const size_t n = batch->count;
    if (hashed & (hashed - 1)) {
        for (size_t i = 0; i < n; i++)
            batch->range[i] += (uint32_t)(hashes[i] % hashed) * ranges;
        return;
    }
    for (size_t i = 0; i < n; i++)
        batch->range[i] += ((uint32_t)hashes[i] & (hashed - 1)) * ranges;
}

/* Counted keys whose order does not matter need no splitters: `splitters.keys` is NULL, and only their count is set.
 * Each key then gets the upper half of its XXH3 as a big-endian prefix, and the ranges divide those values evenly. So
 * ranges still ascend by key, and the sort of a bucket reads past the prefix hardly ever except for equal keys. */
static inline int has_hash_ranges(const mr_distributor *to)
{
    return !to->splitters.keys;
}

/* Adds keys to hash ranges, and returns how many fitted. `hashes` may be NULL; without `counts`, each count is 1. */
static size_t add_prefixed(mr_distributor *to, mr_key_batch *batch, const uint64_t *hashes, const int64_t *counts)
{
    enum { PREFIX = 4, AHEAD = 4 };
    const size_t n = batch->count;
    uint64_t computed[MR_KEY_BATCH];
    if (!hashes) {
        mr_hash_xxh3_all(batch->key, batch->len, n, computed);
        hashes = computed;
    }
    for (size_t i = 0; i < n; i++)
        batch->range[i] = (uint32_t)((hashes[i] >> 32) * (to->splitters.count + 1) >> 32);
    for (size_t i = 0; i < n; i++) {
        const size_t len = PREFIX + batch->len[i];
        const uint64_t count = counts ? mr_zigzag(counts[i]) : COUNT_ONE;
        uint8_t *at = reserve(to, batch->range[i], mr_varint_size(len) + len + mr_varint_size(count));
        if (!at)
            return i;
        if (i + AHEAD < n) {
            const uint8_t *later = to->pool + to->tails[batch->range[i + AHEAD]].at;
            for (size_t offset = 0; offset <= 128; offset += 64)
                mr_bytes_prefetch(later + offset);
        }
        at = mr_varint_put(at, len);
        const uint64_t hash = hashes[i];
        for (int byte = 0; byte < PREFIX; byte++)
            at[byte] = (uint8_t)(hash >> (56 - 8 * byte));
        mr_bytes_copy(at + PREFIX, batch->key[i], len - PREFIX);
        mr_varint_put(at + len, count);
    }
    return n;
}

/* Adds the tokens from `first` on, for as long as they are short and fit their chunks. Returns the next one. */
static inline size_t add_short_tokens(const mr_distributor *to, const mr_key_batch *batch, size_t first)
{
    uint8_t *const pool = to->pool; /* copies, which the bytes that are written cannot alias */
    mr_chain_tail *const tails = to->tails;
    const size_t n = batch->count;
    for (size_t i = first; i < n; i++) {
        const size_t len = batch->len[i];
        const uint8_t *key = batch->key[i];
        mr_chain_tail *tail = &tails[batch->range[i]];
        if (__builtin_expect(len > COPY || tail->room < len + 2, 0))
            return i;
        uint8_t *at = pool + tail->at;
        advance(tail, len + 2);
        /* The end of the bucket's next record. This is mostly in the cache line that is being written anyway. */
        mr_bytes_prefetch(at + len + 2 + COPY);
        at[0] = (uint8_t)len;
        memcpy(at + 1, key, COPY);
        at[len + 1] = COUNT_ONE;
    }
    return n;
}

/* Adds tokens, behind which COPY bytes are readable. Returns how many fitted. */
static size_t add_tokens(mr_distributor *to, mr_key_batch *batch)
{
    size_t i = 0;
    find_buckets(to, batch, 0);
    for (; (i = add_short_tokens(to, batch, i)) < batch->count; i++) {
        size_t len = batch->len[i];
        uint8_t *at = reserve(to, batch->range[i], len + 2 + (len > 0x7F));
        if (!at)
            break;
        at = mr_varint_put(at, len);
        mr_bytes_copy(at, batch->key[i], len);
        at[len] = COUNT_ONE;
    }
    return i;
}

mr_status mr_distribute_tokens(mr_distributor *to, mr_tokenize_fn tokenize, const uint8_t *text, size_t len, int final,
                               int lower, size_t *consumed)
{
    mr_token_block block;
    mr_key_batch batch = {0};
    uint8_t copy[MR_TOKEN_BLOCK + COPY] = {0};
    to->long_size = 0;
    for (*consumed = 0; *consumed < len;) { /* a token that a block cuts begins the next block */
        const size_t left = len - *consumed, size = left < MR_TOKEN_BLOCK ? left : MR_TOKEN_BLOCK;
        const uint8_t *base = text + *consumed;
        const int is_copied = lower || left < size + COPY;
        if (is_copied)
            mr_copy_folded(copy, base, size, lower);
        const uint8_t *keys = is_copied ? copy : base;
        block.inside = 0;
        tokenize(keys, size, &block);
        if (final && size == left && block.starts > block.ends)
            block.end[block.ends++] = (uint16_t)size;
        for (size_t first = 0; first < block.ends; first += MR_KEY_BATCH) {
            batch.count = block.ends - first < MR_KEY_BATCH ? block.ends - first : MR_KEY_BATCH;
            for (size_t i = 0; i < batch.count; i++) {
                batch.key[i] = keys + block.start[first + i];
                batch.len[i] = (size_t)(block.end[first + i] - block.start[first + i]);
            }
            size_t added = has_hash_ranges(to) ? add_prefixed(to, &batch, 0, 0) : add_tokens(to, &batch);
            to->tokens += added;
            if (added < batch.count) {
                *consumed += block.start[first + added];
                return MR_NEED_ROOM;
            }
        }
        size_t done = block.starts > block.ends ? block.start[block.ends] : size;
        *consumed += done;
        if (size == left)
            break;
        if (!done) {
            to->long_size = size;
            return MR_NEED_ROOM;
        }
    }
    return MR_OK;
}

mr_status mr_distribute_table(mr_distributor *to, const mr_table *table, mr_table_cursor *cursor)
{
    mr_key_batch batch = {0};
    uint8_t words[MR_KEY_BATCH][8];
    uint64_t slots[MR_KEY_BATCH], hashes[MR_KEY_BATCH];
    int64_t counts[MR_KEY_BATCH];
    while (cursor->part <= MR_PART_LONG) {
        const mr_table_part part = (mr_table_part)cursor->part;
        const void *all = table->part[part].slots;
        const size_t n = batch.count = mr_table_used_slots(table, cursor, slots, MR_KEY_BATCH);
        for (size_t i = 0; i < n && part == MR_PART_SHORT; i++) {
            const mr_slot_short *slot = (const mr_slot_short *)all + slots[i];
            mr_word_store(slot->word, words[i]);
            batch.key[i] = words[i], batch.len[i] = mr_word_length(slot->word), counts[i] = slot->count;
        }
        for (size_t i = 0; i < n && part == MR_PART_MIDDLE; i++) {
            const mr_slot_middle *slot = (const mr_slot_middle *)all + slots[i];
            batch.key[i] = slot->key, batch.len[i] = slot->key[15], counts[i] = slot->count;
        }
        for (size_t i = 0; i < n && part == MR_PART_LONG; i++) {
            const mr_slot_long *slot = (const mr_slot_long *)all + slots[i];
            batch.key[i] = mr_ref_key(slot->ref, &batch.len[i]), counts[i] = slot->count, hashes[i] = slot->hash;
            __builtin_prefetch(batch.key[i]);
            __builtin_prefetch(batch.key[i] + batch.len[i] - 1);
        }
        if (has_hash_ranges(to)) {
            const size_t added = add_prefixed(to, &batch, part == MR_PART_LONG ? hashes : 0, counts);
            if (added == n)
                continue;
            *cursor = (mr_table_cursor){part, slots[added], 0};
            return MR_NEED_ROOM;
        }
        find_buckets(to, &batch, part == MR_PART_LONG ? hashes : 0);
        for (size_t i = 0; i < n; i++) {
            size_t len = batch.len[i];
            uint64_t count = mr_zigzag(counts[i]);
            uint8_t *at = reserve(to, batch.range[i], mr_varint_size(len) + len + mr_varint_size(count));
            if (!at) {
                *cursor = (mr_table_cursor){part, slots[i], 0};
                return MR_NEED_ROOM;
            }
            at = mr_varint_put(at, len);
            mr_key_copy(at, batch.key[i], len);
            mr_varint_put(at + len, count);
        }
    }
    return MR_OK;
}

/* Finds the line at text[at, len). Returns its size with the terminator, or 0 if it is not complete. */
static size_t next_line(const mr_line_order *order, const uint8_t *text, size_t len, int final, size_t *line_len)
{
    if (order->record_size)
        return len < order->record_size ? 0 : (*line_len = order->record_size);
    const uint8_t *end = memchr(text, order->terminator, len);
    *line_len = end ? (size_t)(end - text) : len;
    return end ? *line_len + 1 : final ? len : 0;
}

mr_status mr_distribute_lines(mr_distributor *to, const mr_line_feed *feed, const uint8_t *text, size_t len, int final,
                              size_t *consumed)
{
    enum { BATCH_BYTES = 16 << 10, SHORT_LINE = 1 << 10, AHEAD = 4 };
    const mr_line_order *order = feed->format.order;
    const size_t short_room = mr_line_key_bound(order, SHORT_LINE);
    const int is_plain = !order->field_count && !feed->format.reverse; /* the key is the line, and needs no copy */
    mr_key_batch batch = {.document = feed->document};
    size_t sizes[MR_KEY_BATCH], lines[MR_KEY_BATCH];
    to->long_size = 0;
    for (*consumed = 0; *consumed < len;) {
        size_t n = 0, filled = 0, at = *consumed, step;
        while (n < MR_KEY_BATCH && filled < BATCH_BYTES &&
               (step = next_line(order, text + at, len - at, final, &lines[n]))) {
            size_t key_room = lines[n] <= SHORT_LINE ? short_room : mr_line_key_room(order, text + at, lines[n]);
            size_t room = key_room + lines[n] + MR_LINE_RECORD_OVERHEAD;
            if (room > feed->room - filled) {
                to->long_size = n ? 0 : room;
                break;
            }
            __builtin_prefetch(text + at + 2048);
            __builtin_prefetch(text + at + 2048 + 64);
            batch.offset[n] = feed->offset + at;
            if (is_plain && len - at >= 8) {
                batch.key[n] = text + at;
                sizes[n] = (batch.len[n] = lines[n]) + 1;
            } else {
                batch.key[n] = feed->scratch + filled;
                sizes[n] = mr_line_record(&feed->format, text + at, lines[n], feed->scratch + filled, &batch.len[n]);
            }
            filled += sizes[n++];
            at += step;
        }
        if (!n)
            return to->long_size ? MR_NEED_ROOM : MR_OK;
        batch.count = n;
        find_buckets(to, &batch, 0);
        for (size_t i = 0; i < n; i++) {
            uint8_t *record = reserve(to, batch.range[i], mr_varint_size(batch.len[i]) + sizes[i]);
            if (!record) {
                *consumed = (size_t)(batch.offset[i] - feed->offset);
                return MR_NEED_ROOM;
            }
            prefetch_to_l2(record + sizes[i] + 128);
            if (i + AHEAD < n) {
                const uint8_t *later = to->pool + to->tails[batch.range[i + AHEAD]].at;
                for (size_t offset = 0; offset <= 128; offset += 64)
                    mr_bytes_prefetch(later + offset);
            }
            record = mr_varint_put(record, batch.len[i]);
            record[sizes[i] - 1] = 0; /* the empty value of a plain line */
            mr_bytes_copy(record, batch.key[i], sizes[i] - (size_t)is_plain);
            to->chains[batch.range[i]].text_bytes += lines[i] + !order->record_size;
            to->tokens++;
        }
        *consumed = at;
    }
    return MR_OK;
}

size_t mr_distribute_block(mr_distributor *to, uint32_t *bucket, uint32_t stop, uint8_t *out, size_t room, size_t *want)
{
    size_t filled = 0;
    for (; *bucket < stop; ++*bucket) {
        mr_chain *chain = &to->chains[*bucket];
        while (chain->first) {
            link chunk = *link_of(to, chain->first);
            uint32_t size = chunk.next ? chunk.size : to->tails[*bucket].at - chain->first;
            *want = MR_CHUNK_HEAD + (size_t)size;
            if (*want > room - filled)
                return filled;
            __builtin_prefetch(to->pool + chunk.next);
            mr_double_put(out + filled, (uint64_t)size << 32 | *bucket % (to->splitters.count + 1));
            memcpy(out + filled + MR_CHUNK_HEAD, to->pool + chain->first, size);
            filled += *want;
            chain->first = chunk.next;
        }
    }
    return filled;
}
