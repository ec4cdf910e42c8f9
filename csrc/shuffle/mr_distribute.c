#include "shuffle/mr_distribute.h"
#include "base/mr_bytes.h"
#include "base/mr_hash.h"
#include "base/mr_lower.h"

#define COPY 16     /* token bytes copied at a time; each chunk has this much padding */
#define COUNT_ONE 2 /* the zigzag form of 1 */

/* The header before the records of a chunk. */
typedef struct {
    uint32_t next; /* offset of the next chunk's records; 0 for the newest chunk, which ends at the tail's `at` */
    uint32_t size;
} link;

/* Returns the header of the chunk whose records start at pool offset `records`. */
static link *link_of(const mr_distributor *distributor, uint32_t records)
{
    return (link *)(void *)(distributor->pool + records) - 1;
}

/* Prefetches the space for a bucket's next record into L2. Writes to many other buckets come first, and would evict it
 * from L1. */
static inline void prefetch_to_l2(const uint8_t *address)
{
    __builtin_prefetch(address, 0, 2);
}

void mr_distribute_clear(mr_distributor *distributor)
{
    size_t buckets = (size_t)distributor->hashed * (distributor->splitters.count + 1);
    memset(distributor->chains, 0, buckets * sizeof *distributor->chains);
    memset(distributor->tails, 0, buckets * sizeof *distributor->tails);
    distributor->used = 0;
    distributor->tokens = 0;
}

/* Appends a chunk to a bucket and reserves `size` bytes in it. Returns their address, or NULL if the pool is full. */
static __attribute__((noinline)) uint8_t *open_chunk(mr_distributor *distributor, uint32_t bucket, size_t size)
{
    mr_chain *chain = &distributor->chains[bucket];
    mr_chain_tail *tail = &distributor->tails[bucket];
    size_t bytes = (sizeof(link) + size + COPY + 63) & ~(size_t)63;
    if (bytes < distributor->chunk_bytes)
        bytes = distributor->chunk_bytes;
    if (bytes > distributor->room - distributor->used) {
        distributor->wanted = bytes;
        return 0;
    }
    uint32_t records = (uint32_t)(distributor->used + sizeof(link));
    if (chain->first)
        *link_of(distributor, chain->last) = (link){records, tail->at - chain->last};
    else
        chain->first = records;
    *link_of(distributor, records) = (link){0, 0};
    distributor->used += bytes;
    chain->last = records;
    chain->records += tail->records;
    *tail = (mr_chain_tail){records + (uint32_t)size, (uint16_t)(bytes - sizeof(link) - COPY - size), 1};
    mr_bytes_prefetch(distributor->pool + records + 64);
    return distributor->pool + records;
}

/* Advances a chunk's write position past a record of `size` bytes, which must fit. */
static inline void advance(mr_chain_tail *tail, size_t size)
{
#if __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__ /* no field overflows, so one addition changes all three */
    const uint64_t fields = mr_load64((const uint8_t *)tail) + size - ((uint64_t)size << 32) + ((uint64_t)1 << 48);
    memcpy(tail, &fields, sizeof fields);
#else
    *tail = (mr_chain_tail){tail->at + (uint32_t)size, (uint16_t)(tail->room - size), (uint16_t)(tail->records + 1)};
#endif
}

/* Reserves `size` bytes for a record in a bucket. Returns their address, or NULL if the pool is full. */
static inline uint8_t *reserve(mr_distributor *distributor, uint32_t bucket, size_t size)
{
    mr_chain_tail *tail = &distributor->tails[bucket];
    if (__builtin_expect(tail->room < size, 0))
        return open_chunk(distributor, bucket, size);
    uint8_t *record = distributor->pool + tail->at;
    advance(tail, size);
    prefetch_to_l2(record + size + 64);
    return record;
}

/* Stores each key's bucket (hash partition * ranges + key range) in batch->range. `hashes` holds the XXH3 of each key,
 * or is NULL to compute them here. */
static void find_buckets(const mr_distributor *distributor, mr_key_batch *batch, const uint64_t *hashes)
{
    const uint32_t partitions = distributor->hashed, ranges = distributor->splitters.count + 1;
    mr_splitters_find_all(&distributor->splitters, batch);
    if (partitions == 1)
        return;
    uint64_t hash_buffer[MR_KEY_BATCH];
    if (!hashes) {
        mr_hash_xxh3_all(batch->key, batch->len, batch->count, hash_buffer);
        hashes = hash_buffer;
    }
    const size_t n = batch->count;
    if (partitions & (partitions - 1)) {
        for (size_t i = 0; i < n; i++)
            batch->range[i] += (uint32_t)(hashes[i] % partitions) * ranges;
        return;
    }
    for (size_t i = 0; i < n; i++)
        batch->range[i] += ((uint32_t)hashes[i] & (partitions - 1)) * ranges;
}

/* Returns whether ranges are chosen by hash, for counts whose output order does not matter.
 *
 * In that mode, `splitters.keys` is NULL and only `splitters.count` is set. Each key is prefixed with the upper half of
 * its XXH3, big-endian, and the ranges divide the prefixes evenly. Ranges thus still ascend by key, and sorting a
 * bucket rarely reads past the prefix, except for equal keys.
 */
static inline int has_hash_ranges(const mr_distributor *distributor)
{
    return !distributor->splitters.keys;
}

/* Adds each key, prefixed with its hash, to the bucket for that hash. Returns the number of keys that fit. If `hashes`
 * is NULL, they are computed; if `counts` is NULL, each count is 1. */
static size_t add_with_hash_prefix(mr_distributor *distributor, mr_key_batch *batch, const uint64_t *hashes,
                                   const int64_t *counts)
{
    enum { PREFIX = 4, AHEAD = 4 };
    const size_t n = batch->count;
    uint64_t hash_buffer[MR_KEY_BATCH];
    if (!hashes) {
        mr_hash_xxh3_all(batch->key, batch->len, n, hash_buffer);
        hashes = hash_buffer;
    }
    for (size_t i = 0; i < n; i++)
        batch->range[i] = (uint32_t)((hashes[i] >> 32) * (distributor->splitters.count + 1) >> 32);
    for (size_t i = 0; i < n; i++) {
        const size_t len = PREFIX + batch->len[i];
        const uint64_t count = counts ? mr_zigzag(counts[i]) : COUNT_ONE;
        uint8_t *out = reserve(distributor, batch->range[i], mr_varint_size(len) + len + mr_varint_size(count));
        if (!out)
            return i;
        if (i + AHEAD < n) {
            const uint8_t *upcoming = distributor->pool + distributor->tails[batch->range[i + AHEAD]].at;
            for (size_t offset = 0; offset <= 128; offset += 64)
                mr_bytes_prefetch(upcoming + offset);
        }
        out = mr_varint_put(out, len);
        const uint64_t hash = hashes[i];
        for (int byte = 0; byte < PREFIX; byte++)
            out[byte] = (uint8_t)(hash >> (56 - 8 * byte));
        mr_bytes_copy(out + PREFIX, batch->key[i], len - PREFIX);
        mr_varint_put(out + len, count);
    }
    return n;
}

/* Fast path: adds tokens, starting at `first`, while they are short and fit in their current chunk. Returns the index
 * of the first token not added. */
static inline size_t add_short_tokens(const mr_distributor *distributor, const mr_key_batch *batch, size_t first)
{
    uint8_t *const pool = distributor->pool; /* local copies, which byte stores cannot alias */
    mr_chain_tail *const tails = distributor->tails;
    const size_t n = batch->count;
    for (size_t i = first; i < n; i++) {
        const size_t len = batch->len[i];
        const uint8_t *key = batch->key[i];
        mr_chain_tail *tail = &tails[batch->range[i]];
        if (__builtin_expect(len > COPY || tail->room < len + 2, 0))
            return i;
        uint8_t *out = pool + tail->at;
        advance(tail, len + 2);
        /* Prefetch the end of the bucket's next record, which is usually in the cache line being written anyway. */
        mr_bytes_prefetch(out + len + 2 + COPY);
        out[0] = (uint8_t)len;
        memcpy(out + 1, key, COPY);
        out[len + 1] = COUNT_ONE;
    }
    return n;
}

/* Adds each token to its bucket with a count of 1, and returns the number that fit. COPY bytes must be readable after
 * each token. */
static size_t add_tokens(mr_distributor *distributor, mr_key_batch *batch)
{
    size_t i = 0;
    find_buckets(distributor, batch, 0);
    for (; (i = add_short_tokens(distributor, batch, i)) < batch->count; i++) {
        size_t len = batch->len[i];
        uint8_t *out = reserve(distributor, batch->range[i], len + 2 + (len > 0x7F));
        if (!out)
            break;
        out = mr_varint_put(out, len);
        mr_bytes_copy(out, batch->key[i], len);
        out[len] = COUNT_ONE;
    }
    return i;
}

mr_status mr_distribute_tokens(mr_distributor *distributor, mr_tokenize_fn tokenize, const uint8_t *text, size_t len,
                               int final, int lower, size_t *consumed)
{
    mr_token_block block;
    mr_key_batch batch = {0};
    uint8_t copy[MR_TOKEN_BLOCK + COPY] = {0};
    distributor->long_size = 0;
    for (*consumed = 0; *consumed < len;) { /* a token that crosses the end of a block starts the next block */
        const size_t remaining = len - *consumed, size = remaining < MR_TOKEN_BLOCK ? remaining : MR_TOKEN_BLOCK;
        const uint8_t *base = text + *consumed;
        /* Copy the block if it must be lowercased, or if fixed-size loads would run past the text. */
        const int is_copied = lower || remaining < size + COPY;
        if (is_copied)
            mr_copy_folded(copy, base, size, lower);
        const uint8_t *keys = is_copied ? copy : base;
        block.inside = 0;
        tokenize(keys, size, &block);
        if (final && size == remaining && block.starts > block.ends)
            block.end[block.ends++] = (uint16_t)size;
        for (size_t first = 0; first < block.ends; first += MR_KEY_BATCH) {
            batch.count = block.ends - first < MR_KEY_BATCH ? block.ends - first : MR_KEY_BATCH;
            for (size_t i = 0; i < batch.count; i++) {
                batch.key[i] = keys + block.start[first + i];
                batch.len[i] = (size_t)(block.end[first + i] - block.start[first + i]);
            }
            size_t added = has_hash_ranges(distributor) ? add_with_hash_prefix(distributor, &batch, 0, 0)
                                                        : add_tokens(distributor, &batch);
            distributor->tokens += added;
            if (added < batch.count) {
                *consumed += block.start[first + added];
                return MR_NEED_ROOM;
            }
        }
        size_t complete_bytes = block.starts > block.ends ? block.start[block.ends] : size;
        *consumed += complete_bytes;
        if (size == remaining)
            break;
        /* A single token fills the whole block. */
        if (!complete_bytes) {
            distributor->long_size = size;
            return MR_NEED_ROOM;
        }
    }
    return MR_OK;
}

mr_status mr_distribute_table(mr_distributor *distributor, const mr_table *table, mr_table_cursor *cursor)
{
    mr_key_batch batch = {0};
    uint8_t words[MR_KEY_BATCH][8];
    uint64_t slots[MR_KEY_BATCH], hashes[MR_KEY_BATCH];
    int64_t counts[MR_KEY_BATCH];
    while (cursor->part <= MR_PART_LONG) {
        const mr_table_part part = (mr_table_part)cursor->part;
        const void *slot_array = table->part[part].slots;
        const size_t n = batch.count = mr_table_used_slots(table, cursor, slots, MR_KEY_BATCH);
        /* Collect the keys and counts. Only the loop for the current sub-table runs. */
        for (size_t i = 0; i < n && part == MR_PART_SHORT; i++) {
            const mr_slot_short *slot = (const mr_slot_short *)slot_array + slots[i];
            mr_word_store(slot->word, words[i]);
            batch.key[i] = words[i], batch.len[i] = mr_word_length(slot->word), counts[i] = slot->count;
        }
        for (size_t i = 0; i < n && part == MR_PART_MIDDLE; i++) {
            const mr_slot_middle *slot = (const mr_slot_middle *)slot_array + slots[i];
            batch.key[i] = slot->key, batch.len[i] = slot->key[15], counts[i] = slot->count;
        }
        for (size_t i = 0; i < n && part == MR_PART_LONG; i++) {
            const mr_slot_long *slot = (const mr_slot_long *)slot_array + slots[i];
            batch.key[i] = mr_ref_key(slot->ref, &batch.len[i]), counts[i] = slot->count, hashes[i] = slot->hash;
            __builtin_prefetch(batch.key[i]);
            __builtin_prefetch(batch.key[i] + batch.len[i] - 1);
        }
        if (has_hash_ranges(distributor)) {
            const size_t added = add_with_hash_prefix(distributor, &batch, part == MR_PART_LONG ? hashes : 0, counts);
            if (added == n)
                continue;
            *cursor = (mr_table_cursor){part, slots[added], 0};
            return MR_NEED_ROOM;
        }
        find_buckets(distributor, &batch, part == MR_PART_LONG ? hashes : 0);
        for (size_t i = 0; i < n; i++) {
            size_t len = batch.len[i];
            uint64_t count = mr_zigzag(counts[i]);
            uint8_t *out = reserve(distributor, batch.range[i], mr_varint_size(len) + len + mr_varint_size(count));
            if (!out) {
                *cursor = (mr_table_cursor){part, slots[i], 0};
                return MR_NEED_ROOM;
            }
            out = mr_varint_put(out, len);
            mr_key_copy(out, batch.key[i], len);
            mr_varint_put(out + len, count);
        }
    }
    return MR_OK;
}

/* Finds the first line of text[0, len), and sets *line_len. Returns its size including the terminator, or 0 if it is
 * incomplete. */
static size_t next_line(const mr_line_order *order, const uint8_t *text, size_t len, int final, size_t *line_len)
{
    if (order->record_size)
        return len < order->record_size ? 0 : (*line_len = order->record_size);
    const uint8_t *end = memchr(text, order->terminator, len);
    *line_len = end ? (size_t)(end - text) : len;
    if (end)
        return *line_len + 1;
    return final ? len : 0;
}

mr_status mr_distribute_lines(mr_distributor *distributor, const mr_line_feed *feed, const uint8_t *text, size_t len,
                              int final, size_t *consumed)
{
    /* A batch ends once its records fill BATCH_BYTES. Lines of up to SHORT_LINE bytes share a precomputed bound on
     * their key size. The destination in a bucket is prefetched AHEAD records in advance. */
    enum { BATCH_BYTES = 16 << 10, SHORT_LINE = 1 << 10, AHEAD = 4 };
    const mr_line_order *order = feed->format.order;
    const size_t short_key_max = mr_line_key_bound(order, SHORT_LINE);
    const int is_plain = !order->field_count && !feed->format.reverse; /* the key is the line, and needs no copy */
    mr_key_batch batch = {.document = feed->document};
    size_t sizes[MR_KEY_BATCH], line_lens[MR_KEY_BATCH];
    distributor->long_size = 0;
    for (*consumed = 0; *consumed < len;) {
        /* Encode a batch of lines as records. */
        size_t n = 0, filled = 0, position = *consumed, step;
        while (n < MR_KEY_BATCH && filled < BATCH_BYTES &&
               (step = next_line(order, text + position, len - position, final, &line_lens[n]))) {
            size_t key_max = line_lens[n] <= SHORT_LINE ? short_key_max
                                                        : mr_line_key_tight_bound(order, text + position, line_lens[n]);
            size_t record_max = key_max + line_lens[n] + MR_LINE_RECORD_OVERHEAD;
            if (record_max > feed->room - filled) {
                distributor->long_size = n ? 0 : record_max;
                break;
            }
            __builtin_prefetch(text + position + 2048);
            __builtin_prefetch(text + position + 2048 + 64);
            batch.offset[n] = feed->offset + position;
            if (is_plain && len - position >= 8) {
                batch.key[n] = text + position;
                sizes[n] = (batch.len[n] = line_lens[n]) + 1;
            } else {
                batch.key[n] = feed->scratch + filled;
                sizes[n] =
                    mr_line_record(&feed->format, text + position, line_lens[n], feed->scratch + filled, &batch.len[n]);
            }
            filled += sizes[n++];
            position += step;
        }
        if (!n)
            return distributor->long_size ? MR_NEED_ROOM : MR_OK;
        /* Find their buckets together, then copy each record to its bucket. */
        batch.count = n;
        find_buckets(distributor, &batch, 0);
        for (size_t i = 0; i < n; i++) {
            uint8_t *record = reserve(distributor, batch.range[i], mr_varint_size(batch.len[i]) + sizes[i]);
            if (!record) {
                *consumed = (size_t)(batch.offset[i] - feed->offset);
                return MR_NEED_ROOM;
            }
            prefetch_to_l2(record + sizes[i] + 128);
            if (i + AHEAD < n) {
                const uint8_t *upcoming = distributor->pool + distributor->tails[batch.range[i + AHEAD]].at;
                for (size_t offset = 0; offset <= 128; offset += 64)
                    mr_bytes_prefetch(upcoming + offset);
            }
            record = mr_varint_put(record, batch.len[i]);
            record[sizes[i] - 1] = 0; /* the empty value of a plain line */
            mr_bytes_copy(record, batch.key[i], sizes[i] - (size_t)is_plain);
            distributor->chains[batch.range[i]].text_bytes += line_lens[i] + !order->record_size;
            distributor->tokens++;
        }
        *consumed = position;
    }
    return MR_OK;
}

size_t mr_distribute_block(mr_distributor *distributor, uint32_t *bucket, uint32_t stop, uint8_t *out, size_t capacity,
                           size_t *bytes_needed)
{
    size_t filled = 0;
    for (; *bucket < stop; ++*bucket) {
        mr_chain *chain = &distributor->chains[*bucket];
        while (chain->first) {
            link chunk = *link_of(distributor, chain->first);
            uint32_t size = chunk.next ? chunk.size : distributor->tails[*bucket].at - chain->first;
            *bytes_needed = MR_CHUNK_HEAD + (size_t)size;
            if (*bytes_needed > capacity - filled)
                return filled;
            __builtin_prefetch(distributor->pool + chunk.next);
            mr_double_put(out + filled, (uint64_t)size << 32 | *bucket % (distributor->splitters.count + 1));
            memcpy(out + filled + MR_CHUNK_HEAD, distributor->pool + chain->first, size);
            filled += *bytes_needed;
            chain->first = chunk.next;
        }
    }
    return filled;
}
