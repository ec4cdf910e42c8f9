#include "shuffle/mr_radix.h"
#include "base/mr_bytes.h"
#define ALWAYS_INLINE static inline __attribute__((always_inline))
#define HEADER sizeof(chunk_header)
#define KEY_COPY 16 /* key bytes copied at a time */
#define COUNT_ONE 2 /* the zigzag form of 1 */
#define BATCH 64    /* keys read from a table at a time */
#define OVERHEAD 40 /* maximum bytes in a record in addition to its key: two lengths and the value */

typedef struct {
    uint32_t next; /* next chunk of the same bucket, or MR_RADIX_NONE */
    uint32_t span; /* number of adjacent chunks that this header covers */
    uint64_t size; /* bytes of records; set when the next chunk is opened */
} chunk_header;

static chunk_header *header_of(const mr_radix *radix, uint32_t chunk)
{
    return (chunk_header *)(void *)(radix->pool + (size_t)chunk * MR_RADIX_CHUNK);
}

static uint8_t *payload_of(const mr_radix *radix, uint32_t chunk)
{
    return radix->pool + (size_t)chunk * MR_RADIX_CHUNK + HEADER;
}

/* ---- ranges ------------------------------------------------------------------------- */

void mr_radix_index(mr_radix *radix)
{
    uint32_t range = 0;
    for (uint32_t top = 0; top < 65536; top++) {
        while (range + 1 < radix->ranges && radix->splitters[range] <= (uint64_t)top << 48)
            range++;
        radix->first_range[top] = (uint16_t)range;
    }
}

/* Returns the index of a key's range: the number of splitters (range boundaries) that are at most `word`, the key's
 * first bytes packed into an integer. */
ALWAYS_INLINE uint32_t range_of(const mr_radix *radix, uint64_t word)
{
    uint32_t top = (uint32_t)(word >> 48), range = radix->first_range[top];
    uint32_t last = top < 65535 ? radix->first_range[top + 1] : radix->ranges - 1;
    for (uint32_t width = last - range; width; width /= 2) /* a binary search without a branch on the comparison */
        range += (width - width / 2) & -(uint32_t)(radix->splitters[range + (width - 1) / 2] <= word);
    return range;
}

/* ---- chunks ------------------------------------------------------------------------- */

void mr_radix_clear(mr_radix *radix)
{
    for (uint32_t i = 0; i < radix->hashed * radix->ranges; i++)
        radix->buckets[i] = (mr_bucket){0, 0, MR_RADIX_NONE, MR_RADIX_NONE, 0};
    radix->used = radix->spares = 0;
    radix->spare = MR_RADIX_NONE;
    radix->tokens = 0;
}

void mr_radix_clear_bucket(mr_radix *radix, uint32_t bucket)
{
    for (uint32_t chunk = radix->buckets[bucket].first; chunk != MR_RADIX_NONE;) {
        chunk_header header = *header_of(radix, chunk);
        for (uint32_t i = 0; i < header.span; i++) {
            *header_of(radix, chunk + i) = (chunk_header){radix->spare, 1, 0};
            radix->spare = chunk + i;
            radix->spares++;
        }
        chunk = header.next;
    }
    radix->buckets[bucket] = (mr_bucket){0, 0, MR_RADIX_NONE, MR_RADIX_NONE, 0};
}

static uint32_t chunks_for(size_t size)
{
    return (uint32_t)((size + HEADER + MR_RADIX_CHUNK - 1) / MR_RADIX_CHUNK);
}

/* Appends a chunk with at least `size` free bytes to a bucket. Returns 0 if the pool is full. */
static int open_chunk(mr_radix *radix, mr_bucket *bucket, size_t size)
{
    uint32_t span = chunks_for(size), chunk;
    if (span == 1 && radix->spares) {
        chunk = radix->spare;
        radix->spare = header_of(radix, chunk)->next;
        radix->spares--;
    } else if (span <= radix->chunks && radix->used <= radix->chunks - span) {
        chunk = radix->used;
        radix->used += span;
    } else {
        return 0;
    }
    if (bucket->first == MR_RADIX_NONE) {
        bucket->first = chunk;
    } else {
        chunk_header *last = header_of(radix, bucket->last);
        last->next = chunk;
        last->size = (uint64_t)(bucket->at - payload_of(radix, bucket->last));
        bucket->bytes += (uint64_t)last->span * MR_RADIX_CHUNK;
    }
    *header_of(radix, chunk) = (chunk_header){MR_RADIX_NONE, span, 0};
    bucket->last = chunk;
    bucket->at = payload_of(radix, chunk);
    bucket->end = bucket->at + (size_t)span * MR_RADIX_CHUNK - HEADER;
    return 1;
}

uint64_t mr_radix_size(const mr_radix *radix, uint32_t bucket)
{
    const mr_bucket *b = &radix->buckets[bucket];
    return b->first == MR_RADIX_NONE ? 0 : b->bytes + (uint64_t)header_of(radix, b->last)->span * MR_RADIX_CHUNK;
}

/* Writes a length-prefixed key in the layout that mr_ref needs, using mr_key_copy(). Returns the end of the key. */
static uint8_t *put_key(uint8_t *out, const uint8_t *key, size_t len)
{
    uint64_t size = len;
    out = mr_varint_put(out, len);
    if (len >= MR_REF_LONG) {
        memcpy(out, &size, 8);
        out += 8;
    }
    mr_key_copy(out, key, len);
    return out + len;
}

/* ---- tokens ------------------------------------------------------------------------- */

/* Adds a token of at most MR_RADIX_KEY_MAX bytes with a count of 1. KEY_COPY bytes must be readable at `key`. Returns 0
 * if the pool is full. */
ALWAYS_INLINE int add_token(mr_radix *radix, const uint8_t *key, size_t len)
{
    uint32_t index = range_of(radix, mr_word_padded(key, len));
    if (radix->hashed > 1)
        index += (uint32_t)(mr_hash_xxh3(key, len, 0) % radix->hashed) * radix->ranges;
    mr_bucket *bucket = &radix->buckets[index];
    if ((size_t)(bucket->end - bucket->at) < len + KEY_COPY + 3 && !open_chunk(radix, bucket, len + KEY_COPY + 3))
        return 0;
    uint8_t *out = bucket->at;
    if (len <= KEY_COPY) {
        *out++ = (uint8_t)len;
        memcpy(out, key, KEY_COPY);
        out += len;
    } else {
        out = put_key(out, key, len);
    }
    *out++ = COUNT_ONE;
    bucket->at = out;
    __builtin_prefetch(out + 64, 0, 2); /* for the next record of the bucket */
    return 1;
}

static void copy_lowercase(uint8_t *out, const uint8_t *text, size_t len)
{
    for (size_t i = 0; i < len; i++)
        out[i] = text[i] | ((uint8_t)(text[i] - 'A') < 26 ? 0x20 : 0);
}

/* Adds a token through a padded copy, for tokens that must be lowercased, span blocks, or lie near the end of the text.
 * Returns 0 if the pool is full. */
static int add_token_copy(mr_radix *radix, const uint8_t *key, size_t len, int lower)
{
    uint8_t copy[MR_RADIX_KEY_MAX + KEY_COPY];
    if (lower)
        copy_lowercase(copy, key, len);
    else
        memcpy(copy, key, len);
    memset(copy + len, 0, KEY_COPY);
    return add_token(radix, copy, len);
}

/* Adds the complete tokens of one block, ignoring the first `skip` token ends. `readable` bytes can be read at `base`.
 * Returns the number of tokens added. */
static size_t add_block(mr_radix *radix, const mr_token_block *block, size_t skip, const uint8_t *base, size_t readable,
                        int lower)
{
    const uint16_t *start = block->start, *end = block->end + skip;
    size_t n = block->ends - skip, i = 0;
    for (; i < n; i++) {
        size_t len = (size_t)end[i] - start[i];
        const uint8_t *key = base + start[i];
        if (len > MR_RADIX_KEY_MAX) {
            radix->long_size = len;
            break;
        }
        int needs_copy = lower || start[i] + (size_t)KEY_COPY > readable;
        if (!(needs_copy ? add_token_copy(radix, key, len, lower) : add_token(radix, key, len)))
            break;
    }
    radix->tokens += i;
    return i;
}

/* Adds a token that spans blocks. Returns 0 if it is too long or the pool is full. */
static int add_spanning_token(mr_radix *radix, const uint8_t *token, size_t len, int lower)
{
    if (len > MR_RADIX_KEY_MAX) {
        radix->long_size = len;
        return 0;
    }
    if (!add_token_copy(radix, token, len, lower))
        return 0;
    radix->tokens++;
    return 1;
}

mr_status mr_radix_feed(mr_radix *radix, mr_tokenize_fn tokenize, const uint8_t *text, size_t len, int final, int lower,
                        size_t *consumed)
{
    mr_token_block block;
    const uint8_t *open_token = 0; /* start of a token that continues from an earlier block */
    block.inside = 0;
    radix->long_size = 0;
    for (size_t offset = 0; offset < len;) {
        size_t size = len - offset < MR_TOKEN_BLOCK ? len - offset : MR_TOKEN_BLOCK, skip = 0;
        const uint8_t *base = text + offset;
        tokenize(base, size, &block);
        if (open_token && block.ends) {
            if (!add_spanning_token(radix, open_token, (size_t)(base + block.end[0] - open_token), lower)) {
                *consumed = (size_t)(open_token - text);
                return MR_NEED_ROOM;
            }
            open_token = 0;
            skip = 1;
        }
        size_t added = add_block(radix, &block, skip, base, len - offset, lower);
        if (added < block.ends - skip) {
            *consumed = offset + block.start[added];
            return MR_NEED_ROOM;
        }
        if (block.starts > block.ends - skip && !open_token)
            open_token = base + block.start[block.ends - skip];
        offset += size;
    }
    *consumed = open_token ? (size_t)(open_token - text) : len;
    if (open_token && final) {
        if (!add_spanning_token(radix, open_token, (size_t)(text + len - open_token), lower))
            return MR_NEED_ROOM;
        *consumed = len;
    }
    return MR_OK;
}

/* ---- a table's keys ----------------------------------------------------------------- */

/* Returns the bucket of a key, after ensuring that it has `size` free bytes. If the pool is full, returns NULL and sets
 * *chunks_needed. `hash` may be NULL. */
ALWAYS_INLINE mr_bucket *bucket_for(mr_radix *radix, const uint8_t *key, size_t len, const uint64_t *hash, size_t size,
                                    uint32_t *chunks_needed)
{
    uint32_t index = range_of(radix, mr_word_padded(key, len));
    if (radix->hashed > 1)
        index += (uint32_t)((hash ? *hash : mr_hash_xxh3(key, len, 0)) % radix->hashed) * radix->ranges;
    mr_bucket *bucket = &radix->buckets[index];
    if ((size_t)(bucket->end - bucket->at) < size && !open_chunk(radix, bucket, size)) {
        *chunks_needed = chunks_for(size);
        return 0;
    }
    return bucket;
}

/* Adds a key and its count. If the pool is full, returns 0 and sets *chunks_needed. */
static int add_count(mr_radix *radix, const uint8_t *key, size_t len, const uint64_t *hash, int64_t count,
                     uint32_t document, uint32_t *chunks_needed)
{
    mr_bucket *bucket = bucket_for(radix, key, len, hash, len + OVERHEAD, chunks_needed);
    if (!bucket)
        return 0;
    uint8_t *out = put_key(bucket->at, key, len), varint[10];
    if (radix->kind == MR_VALUE_POSTING) {
        out = mr_varint_put(out, document);
        out = mr_varint_put(out, (uint64_t)count);
    } else if (radix->kind == MR_VALUE_BYTES) {
        size_t size = (size_t)(mr_varint_put(varint, mr_zigzag(count)) - varint);
        *out++ = (uint8_t)(1 + size);
        *out++ = radix->tag;
        memcpy(out, varint, size);
        out += size;
    } else {
        out = mr_varint_put(out, mr_zigzag(count));
    }
    bucket->at = out;
    __builtin_prefetch(out + 64, 0, 2); /* for the next record of the bucket */
    return 1;
}

mr_status mr_radix_add(mr_radix *radix, const uint8_t *key, size_t len, const uint64_t *hash, const uint8_t *value,
                       size_t value_len, uint32_t *chunks_needed)
{
    mr_bucket *bucket = bucket_for(radix, key, len, hash, len + value_len + OVERHEAD, chunks_needed);
    if (!bucket)
        return MR_NEED_ROOM;
    uint8_t *out = mr_varint_put(put_key(bucket->at, key, len), value_len);
    mr_bytes_copy(out, value, value_len);
    bucket->at = out + value_len;
    return MR_OK;
}

mr_status mr_radix_add_table(mr_radix *radix, const mr_table *table, uint32_t document, mr_table_cursor *cursor,
                             uint32_t *chunks_needed)
{
    uint8_t scratch[MR_TABLE_SCRATCH] = {0};
    uint64_t slots[BATCH];
    while (cursor->part <= MR_PART_LONG) {
        const uint32_t part = cursor->part;
        const size_t n = mr_table_used_slots(table, cursor, slots, BATCH);
        size_t len;
        for (size_t i = 0; i < n && part == MR_PART_LONG; i++) {
            const uint8_t *key = mr_ref_key(((const mr_slot_long *)table->part[part].slots)[slots[i]].ref, &len);
            __builtin_prefetch(key);
            __builtin_prefetch(key + len - 1);
        }
        for (size_t i = 0; i < n; i++) {
            int64_t count;
            mr_table_cursor slot = {part, slots[i], 0};
            const uint8_t *key = mr_table_next(table, &slot, scratch, &len, &count);
            if (!add_count(radix, key, len, part == MR_PART_LONG ? &slot.hash : 0, count, document, chunks_needed)) {
                *cursor = (mr_table_cursor){part, slots[i], 0};
                return MR_NEED_ROOM;
            }
        }
    }
    return MR_OK;
}

/* ---- reading a bucket --------------------------------------------------------------- */

/* Builds the sort entry of a key in the pool: its first 14 bytes packed into two integers, and a reference to the key
 * if it has more than 7 bytes. At least MR_RADIX_SLACK bytes must be readable after the key. */
ALWAYS_INLINE mr_entry entry_at(const uint8_t *key, size_t len)
{
    mr_entry entry = {mr_word_padded(key, len), 0, 0, 0};
    if (len > MR_WORD_BYTES) {
        size_t tail_len = len - MR_WORD_BYTES;
        uint64_t bytes = mr_load64_be(key + MR_WORD_BYTES);
        entry.next = tail_len < 8 ? mr_word_short(bytes, tail_len) : (bytes & ~(uint64_t)0xFF) | MR_WORD_MORE;
        entry.ref = (uint64_t)(len < MR_REF_LONG ? len : MR_REF_LONG) << 48 | (uint64_t)(uintptr_t)key;
    }
    return entry;
}

/* Reads a LEB128 number and advances *cursor. It needs no checks, because this file wrote the record. */
ALWAYS_INLINE uint64_t read_varint(const uint8_t **cursor)
{
    uint64_t value = *(*cursor)++;
    if (value < 0x80)
        return value;
    value &= 0x7F;
    for (int shift = 7;; shift += 7) {
        uint64_t byte = *(*cursor)++;
        value |= (byte & 0x7F) << shift;
        if (byte < 0x80)
            return value;
    }
}

/* Moves the cursor to the bucket's next chunk. Returns 0 at the end of the bucket. */
static int next_chunk(const mr_radix *radix, const mr_bucket *bucket, mr_radix_cursor *cursor)
{
    if (!cursor->begun) {
        cursor->begun = 1;
        cursor->chunk = bucket->first;
    }
    if (cursor->chunk == MR_RADIX_NONE)
        return 0;
    const chunk_header *header = header_of(radix, cursor->chunk);
    cursor->at = payload_of(radix, cursor->chunk);
    cursor->end = cursor->chunk == bucket->last ? bucket->at : cursor->at + header->size;
    cursor->chunk = header->next;
    /* Chunks are scattered over the pool, so prefetch the start of the next. The hardware prefetcher does the rest. */
    for (size_t offset = 0; header->next != MR_RADIX_NONE && offset < 512; offset += 64)
        __builtin_prefetch((const uint8_t *)header_of(radix, header->next) + offset);
    return 1;
}

size_t mr_radix_load(const mr_radix *radix, uint32_t bucket, mr_radix_cursor *cursor, mr_entry *entries,
                     size_t capacity)
{
    const mr_bucket *from = &radix->buckets[bucket];
    size_t n = 0;
    while (n < capacity) {
        if (cursor->at == cursor->end) {
            if (!next_chunk(radix, from, cursor))
                break;
            continue;
        }
        size_t len = (size_t)read_varint(&cursor->at);
        if (len >= MR_REF_LONG)
            cursor->at += 8;
        mr_entry entry = entry_at(cursor->at, len);
        cursor->at += len;
        const uint8_t *value = cursor->at;
        uint64_t first = read_varint(&cursor->at);
        if (radix->kind == MR_VALUE_SUM) {
            entry.value = mr_unzigzag(first);
        } else if (radix->kind == MR_VALUE_POSTING) {
            entry.value = (int64_t)(first << 32 | read_varint(&cursor->at));
        } else {
            entry.value = (int64_t)(uintptr_t)value;
            cursor->at += first;
        }
        entries[n++] = entry;
    }
    return n;
}

int mr_radix_at_end(const mr_radix *radix, uint32_t bucket, const mr_radix_cursor *cursor)
{
    if (!cursor->begun)
        return radix->buckets[bucket].first == MR_RADIX_NONE;
    return cursor->at == cursor->end && cursor->chunk == MR_RADIX_NONE;
}
