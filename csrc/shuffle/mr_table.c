#include "base/mr_hash.h"
#include "base/mr_lower.h"
#include "shuffle/mr_table_probe.h"

#define BLOCK_TOKENS_MAX MR_TOKEN_BLOCK           /* empty lines: one token per byte */
#define BLOCK_LONGER_MAX (MR_TOKEN_BLOCK / 9 + 1) /* tokens of eight bytes or more, each with a separator */

#define CACHE_LINE 64
#define AHEAD 32       /* tokens between the prefetch of a slot and its probe */
#define READ_BEYOND 16 /* bytes loaded at the start of a token, regardless of its length */

typedef struct {
    uint64_t first, second; /* the bytes of mr_slot_middle.key */
} middle_key;

typedef struct {
    const uint8_t *text;
    size_t len;
    uint64_t hash;
} long_token;

/* ---- probing: find the key's slot, or take an empty one ---------------------------- */

/* Increments the count of a key of up to 7 bytes, probing from slot `i`. Returns 1 if the key is new. */
ALWAYS_INLINE int count_short(mr_slot_short *slots, uint64_t mask, uint64_t i, uint64_t word)
{
    for (; __builtin_expect(slots[i].word != word, 0); i = (i + 1) & mask) {
        if (!slots[i].word) {
            slots[i] = (mr_slot_short){word, 1};
            return 1;
        }
    }
    slots[i].count++;
    return 0;
}

/* Increments the count of a key of 8 to 15 bytes, probing from slot `i`. Returns 1 if the key is new. */
ALWAYS_INLINE int count_middle(mr_slot_middle *slots, uint64_t mask, uint64_t i, middle_key key)
{
    for (;; i = (i + 1) & mask) {
        uint64_t differs = (mr_load64(slots[i].key) ^ key.first) | (mr_load64(slots[i].key + 8) ^ key.second);
        if (__builtin_expect(!differs, 1)) {
            slots[i].count++;
            return 0;
        }
        if (!slots[i].key[15]) {
            memcpy(slots[i].key, &key, sizeof key);
            slots[i].count = 1;
            return 1;
        }
    }
}

/* Increments the count of a key of 16 bytes or more, copying the key to the arena if it is new. */
static void count_long(mr_table *table, const long_token *token)
{
    mr_slots *part = &table->part[MR_PART_LONG];
    mr_slot_long *slots = part->slots;
    uint64_t mask = ((uint64_t)1 << part->bits) - 1;
    for (uint64_t i = home(token->hash, part->bits);; i = (i + 1) & mask) {
        if (!slots[i].ref) {
            slots[i].hash = token->hash;
            slots[i].ref = keep(table, token->text, token->len);
            slots[i].count = 1;
            part->used++;
            return;
        }
        if (slots[i].hash == token->hash) {
            size_t len;
            const uint8_t *key = mr_ref_key(slots[i].ref, &len);
            if (len == token->len && mr_long_key_same(key, token->text, len)) {
                slots[i].count++;
                return;
            }
        }
    }
}

/* ---- one block: hash and prefetch, then probe --------------------------------------- */

/* Scratch arrays for the tokens of one block, separated by length. */
typedef struct {
    uint64_t words[BLOCK_TOKENS_MAX + AHEAD];
    uint16_t longer[BLOCK_LONGER_MAX + MR_TOKEN_WORDS_SLACK];
    middle_key middles[BLOCK_LONGER_MAX];
    uint64_t middle_homes[BLOCK_LONGER_MAX];
    uint16_t longest[BLOCK_LONGER_MAX];
    long_token tail[MR_TOKEN_BLOCK / 16 + 2];
    uint8_t copy[MR_TOKEN_BLOCK + READ_BEYOND];
} queues;

/* Hashes each long token and prefetches its first slots. */
static void prefetch_long_slots(const mr_slots *part, long_token *tokens, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        tokens[i].hash = mr_hash_xxh3(tokens[i].text, tokens[i].len, 0);
        const uint8_t *slot = (const uint8_t *)((const mr_slot_long *)part->slots + home(tokens[i].hash, part->bits));
        PREFETCH(slot);
        PREFETCH(slot + CACHE_LINE); /* a cache line holds fewer than three slots, so many probes reach the next */
    }
}

/* Prefetches the keys that will probably be compared: those with the same hash in one of the first two slots. */
static void prefetch_long_keys(const mr_slots *part, const long_token *tokens, size_t n)
{
    const mr_slot_long *slots = part->slots;
    const uint64_t mask = ((uint64_t)1 << part->bits) - 1;
    for (size_t i = 0; i < n; i++) {
        const uint64_t first = home(tokens[i].hash, part->bits);
        const mr_slot_long *slot = slots + ((first + (slots[first].hash != tokens[i].hash)) & mask);
        /* A branch would be unpredictable, so without a match the token itself is prefetched. */
        const uintptr_t matches = -(uintptr_t)(slot->hash == tokens[i].hash);
        const uintptr_t key = (slot->ref & 0xFFFFFFFFFFFFull & matches) | ((uintptr_t)tokens[i].text & ~matches);
        __builtin_prefetch((const void *)key);
        __builtin_prefetch((const void *)(key + tokens[i].len - 1));
    }
}

/* Returns the key of a token of 8 to 15 bytes. Reads 16 bytes. */
ALWAYS_INLINE middle_key middle_key_of(const uint8_t *token, size_t len)
{
    static const uint64_t first_bytes[8] = {
        0, 0xFF, 0xFFFF, 0xFFFFFF, 0xFFFFFFFF, 0xFFFFFFFFFF, 0xFFFFFFFFFFFF, 0xFFFFFFFFFFFFFF,
    };
    return (middle_key){mr_load64(token), (mr_load64(token + 8) & first_bytes[len % 8]) | (uint64_t)len << 56};
}

/* Counts `n` tokens of up to 7 bytes, each packed into an integer. `words` needs capacity for AHEAD more.
 *
 * Each probe is interleaved with the prefetch for a later token. A separate prefetch loop would stall once the CPU
 * reaches its limit of outstanding cache misses.
 */
static __attribute__((noinline)) void feed_short(mr_slots *part, uint64_t *words, size_t n)
{
    mr_slot_short *const slots = part->slots;
    const unsigned bits = part->bits;
    const uint64_t mask = ((uint64_t)1 << bits) - 1;
    uint64_t homes[AHEAD];
    uint64_t new_keys = 0;
    memset(words + n, 0, AHEAD * sizeof *words);
    for (size_t i = 0; i < AHEAD && i < n; i++) {
        homes[i] = home(hash_short(words[i]), bits);
        PREFETCH(slots + homes[i]);
    }
#pragma GCC unroll 2
    for (size_t i = 0; i < n; i++) {
        const uint64_t start_slot = homes[i % AHEAD];
        const uint64_t prefetch_slot = home(hash_short(words[i + AHEAD]), bits);
        homes[i % AHEAD] = prefetch_slot;
        PREFETCH(slots + prefetch_slot);
        new_keys += (uint64_t)count_short(slots, mask, start_slot, words[i]);
    }
    part->used += new_keys;
}

/* Counts `n` tokens of 8 to 15 bytes, prefetching AHEAD tokens in advance. `homes` is scratch space for `n` slot
 * indices. */
static __attribute__((noinline)) void feed_middle(mr_slots *part, const middle_key *keys, uint64_t *homes, size_t n)
{
    mr_slot_middle *const slots = part->slots;
    const unsigned bits = part->bits;
    const uint64_t mask = ((uint64_t)1 << bits) - 1;
    uint64_t new_keys = 0;
    for (size_t i = 0; i < n + AHEAD; i++) {
        if (i < n) {
            homes[i] = home(hash_middle(keys[i].first, keys[i].second), bits);
            PREFETCH(slots[homes[i]].key);
            PREFETCH((const uint8_t *)(slots + homes[i]) + CACHE_LINE); /* many probes reach the next cache line */
        }
        if (i >= AHEAD)
            new_keys += (uint64_t)count_middle(slots, mask, homes[i - AHEAD], keys[i - AHEAD]);
    }
    part->used += new_keys;
}

/* Counts the n tokens text[start[i], end[i]). READ_BEYOND bytes must be readable at the start of each. */
static void feed_tokens(mr_table *table, queues *q, const uint8_t *text, const uint16_t *start, const uint16_t *end,
                        size_t n)
{
    const mr_token_words_fn token_words = table->token_words ? table->token_words : mr_token_words_scalar;
    const size_t n_short = token_words(text, start, end, n, q->words, q->longer);
    size_t n_middle = 0;
    for (size_t i = 0; i < n - n_short; i++) { /* no branch on the length, which is unpredictable */
        const uint16_t token = q->longer[i];
        const size_t len = (size_t)end[token] - start[token];
        q->middles[n_middle] = middle_key_of(text + start[token], len);
        q->longest[i - n_middle] = token;
        n_middle += len <= 15;
    }
    const size_t n_long = n - n_short - n_middle;
    for (size_t i = 0; i < n_long; i++) {
        const uint16_t token = q->longest[i];
        q->tail[i] = (long_token){text + start[token], (size_t)end[token] - start[token], 0};
    }
    /* A long token misses the cache twice, for its slot and its key. Count the shorter tokens while those load. */
    prefetch_long_slots(&table->part[MR_PART_LONG], q->tail, n_long);
    if (n_short)
        feed_short(&table->part[MR_PART_SHORT], q->words, n_short);
    prefetch_long_keys(&table->part[MR_PART_LONG], q->tail, n_long);
    if (n_middle)
        feed_middle(&table->part[MR_PART_MIDDLE], q->middles, q->middle_homes, n_middle);
    for (size_t i = 0; i < n_long; i++)
        count_long(table, &q->tail[i]);
    table->long_tokens += n_long;
    table->tokens += n;
}

/* Counts the `n` tokens of the block text[0, len). Copies the block first if it must be lowercased, or if fixed-size
 * loads would pass `limit`. */
static void feed_block(mr_table *table, queues *q, const uint8_t *text, const uint8_t *limit, const uint16_t *start,
                       const uint16_t *end, size_t n, size_t len, int lower)
{
    if (!n)
        return;
    if (lower || (size_t)(limit - text) < len + READ_BEYOND) {
        mr_copy_folded(q->copy, text, len, lower);
        text = q->copy;
    }
    feed_tokens(table, q, text, start, end, n);
}

/* Counts a single token of any length, which may span blocks. */
static void feed_one(mr_table *table, queues *q, const uint8_t *token, size_t len, int lower)
{
    if (len > 15) {
        if (lower) { /* lowercase it directly at its future address in the arena */
            uint8_t *copy = table->arena + (len >= MR_REF_LONG ? 8 : 0);
            mr_copy_folded(copy, token, len, 1);
            token = copy;
        }
        count_long(table, &(long_token){token, len, mr_hash_xxh3(token, len, 0)});
        table->long_tokens++;
        table->tokens++;
        return;
    }
    uint16_t start = 0, end = (uint16_t)len;
    feed_block(table, q, token, token + len, &start, &end, 1, len, lower);
}

mr_status mr_table_feed(mr_table *table, mr_tokenize_fn tokenize, const uint8_t *text, size_t len, int final, int lower,
                        size_t *consumed)
{
    /* Thread-local, because 70 KiB is too much for a small stack. No state is kept between calls. */
    static _Thread_local struct scratch {
        mr_token_block block;
        queues q;
    } scratch;
    /* Hide the pointer's origin; otherwise the compiler looks up the thread-local address at every use. */
    struct scratch *volatile opaque = &scratch;
    struct scratch *const buffers = opaque;
    mr_token_block *const block = &buffers->block;
    queues *const q = &buffers->q;
    const uint8_t *limit = text + len;
    const uint8_t *open_token = 0; /* start of a token that continues from an earlier block */
    block->inside = 0;

    for (size_t offset = 0; offset < len;) {
        size_t size = len - offset < MR_TOKEN_BLOCK ? len - offset : MR_TOKEN_BLOCK;
        const uint8_t *base = text + offset;
        tokenize(base, size, block);

        size_t open_size = open_token ? (size_t)(base - open_token) : 0; /* bytes of the open token so far */
        if (!has_room(table, block->ends + 1, open_size + size + 16)) {
            *consumed = open_token ? (size_t)(open_token - text) : offset;
            return MR_NEED_ROOM;
        }
        const uint16_t *end = block->end;
        size_t ends = block->ends;
        if (open_token && ends) {
            feed_one(table, q, open_token, (size_t)(base + *end - open_token), lower);
            open_token = 0;
            end++;
            ends--;
        }
        feed_block(table, q, base, limit, block->start, end, ends, size, lower);
        if (block->starts > ends && !open_token)
            open_token = base + block->start[ends];
        offset += size;
    }
    *consumed = open_token ? (size_t)(open_token - text) : len;
    if (open_token && final) {
        size_t token_size = (size_t)(limit - open_token);
        if (!has_room(table, 1, token_size + 16))
            return MR_NEED_ROOM;
        feed_one(table, q, open_token, token_size, lower);
        *consumed = len;
    }
    return MR_OK;
}

void mr_table_rehash(mr_table *table, mr_table_part part, void *slots, unsigned bits)
{
    mr_slots *old = &table->part[part];
    uint64_t n = (uint64_t)1 << old->bits, mask = ((uint64_t)1 << bits) - 1;
    if (part == MR_PART_SHORT) {
        const mr_slot_short *from = old->slots;
        mr_slot_short *to = slots;
        for (uint64_t i = 0; i < n; i++) {
            if (!from[i].word)
                continue;
            uint64_t j = home(hash_short(from[i].word), bits);
            while (to[j].word)
                j = (j + 1) & mask;
            to[j] = from[i];
        }
    } else if (part == MR_PART_MIDDLE) {
        const mr_slot_middle *from = old->slots;
        mr_slot_middle *to = slots;
        for (uint64_t i = 0; i < n; i++) {
            if (!from[i].key[15])
                continue;
            uint64_t j = home(hash_middle(mr_load64(from[i].key), mr_load64(from[i].key + 8)), bits);
            while (to[j].key[15])
                j = (j + 1) & mask;
            to[j] = from[i];
        }
    } else {
        const mr_slot_long *from = old->slots;
        mr_slot_long *to = slots;
        for (uint64_t i = 0; i < n; i++) {
            if (!from[i].ref)
                continue;
            uint64_t j = home(from[i].hash, bits);
            while (to[j].ref)
                j = (j + 1) & mask;
            to[j] = from[i];
        }
    }
    old->slots = slots;
    old->bits = bits;
}

void mr_table_clear(mr_table *table)
{
    for (mr_table_part part = MR_PART_SHORT; part <= MR_PART_LONG; part++) {
        if (table->part[part].used)
            memset(table->part[part].slots, 0, mr_table_slot_size(part) << table->part[part].bits);
        table->part[part].used = 0;
    }
    table->tokens = table->long_tokens = 0;
}
