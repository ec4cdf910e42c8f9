#include "counting/mr_shared_table.h"

#include <sched.h>

#include "base/mr_hash.h"
#include "base/mr_lower.h"

#define ARENA_BLOCK (32u << 10) /* bytes that a thread takes at a time */
#define PROBES_MAX 2000         /* random keys need at most about 100; more would make the time quadratic */
#define REHASH_AHEAD 24
#define REHASH_BLOCK 8192 /* ids that a thread takes at a time */

static const uint8_t MASKS[32] = {255, 255, 255, 255, 255, 255, 255, 255, 255, 255, 255, 255, 255, 255, 255, 255};

static inline uint64_t fold(uint64_t a, uint64_t b)
{
    const unsigned __int128 product = (unsigned __int128)a * b;
    return (uint64_t)product ^ (uint64_t)(product >> 64);
}

static inline uint32_t home_of_hash(uint64_t hash, uint32_t slot_count)
{
    return (uint32_t)((hash >> 32) * slot_count >> 32);
}

static inline uint32_t home_of_inline(uint64_t head, uint32_t low, uint32_t slot_count)
{
    return home_of_hash(fold(head ^ 0xA0761D6478BD642F, low ^ 0xE7037ED1A0B428DB) * 0x9E3779B97F4A7C15, slot_count);
}

/* Whether four loads of eight bytes cover a key: at 0, at step_of(len), and at the same distances from its end. */
static inline int is_medium(size_t len)
{
    return len - 8 <= 24;
}

static inline size_t step_of(size_t len)
{
    return len < 16 ? len - 8 : 8;
}

static inline uint64_t hash_of(const uint8_t *key, size_t len)
{
    if (!is_medium(len))
        return mr_hash_xxh3(key, len, 0) | 1;
    const uint8_t *last = key + len - 8;
    const uint64_t front =
        fold(mr_load64(key) ^ 0x9E3779B97F4A7C15, mr_load64(key + step_of(len)) ^ 0xD6E8FEB86659FD93);
    const uint64_t back =
        fold(mr_load64(last) ^ 0x8EBC6AF09C88C6E3, mr_load64(last - step_of(len)) ^ 0x589965CC75374CC3);
    return fold(front + back + len, 0xA0761D6478BD642F) | 1;
}

static inline int is_stored(const uint8_t *stored, const uint8_t *key, size_t len)
{
    uint32_t stored_len;
    memcpy(&stored_len, stored - 4, 4);
    if (stored_len != len)
        return 0;
    if (!is_medium(len))
        return !memcmp(stored, key, len);
    const size_t step = step_of(len), last = len - 8;
    return !((mr_load64(stored) ^ mr_load64(key)) | (mr_load64(stored + step) ^ mr_load64(key + step)) |
             (mr_load64(stored + last) ^ mr_load64(key + last)) |
             (mr_load64(stored + last - step) ^ mr_load64(key + last - step)));
}

/* Takes `amount` from a counter, and sets *start to the first unit. Returns 0 if that would exceed the limit. */
static int take(size_t *used, size_t amount, size_t limit, size_t *start)
{
    *start = __atomic_load_n(used, __ATOMIC_RELAXED);
    do {
        if (*start + amount > limit)
            return 0;
    } while (!__atomic_compare_exchange_n(used, start, *start + amount, 1, __ATOMIC_RELAXED, __ATOMIC_RELAXED));
    return 1;
}

/* ---- finding the ids of tokens */

/* Ensures that the thread has an unused id, and this many bytes of the arena. */
static inline mr_status make_room(mr_shared_table *table, mr_shared_thread *thread, size_t bytes)
{
    size_t start;
    if (thread->next_id == thread->ids_end) {
        if (!take(&table->used.ids, MR_SHARED_ID_BLOCK, table->limit.ids, &start)) {
            thread->missing.ids = MR_SHARED_ID_BLOCK;
            return MR_NEED_ROOM;
        }
        thread->next_id = start;
        thread->ids_end = start + MR_SHARED_ID_BLOCK;
    }
    if (thread->arena_end - thread->arena_at < bytes) {
        const size_t amount = bytes > ARENA_BLOCK / 4 ? bytes : ARENA_BLOCK;
        if (!take(&table->used.arena_bytes, amount, table->limit.arena_bytes, &start)) {
            thread->missing.arena_bytes = amount;
            return MR_NEED_ROOM;
        }
        thread->arena_at = start;
        thread->arena_end = start + amount;
    }
    return MR_OK;
}

/* Probes from slot `at` for a key, adds the key if it is new, and sets *found to its `meta`.
 *
 * `key` is NULL for an inline key, whose last bytes are `low`. The caller must compare any other with the stored one.
 */
static inline __attribute__((always_inline)) mr_status find_or_add(mr_shared_table *table, mr_shared_thread *thread,
                                                                   uint32_t at, uint64_t head, uint32_t low,
                                                                   const uint8_t *key, size_t len, uint64_t *found)
{
    for (int probes = 0; probes < PROBES_MAX; probes++, at = at + 1 < table->slot_count ? at + 1 : 0) {
        mr_shared_slot *slot = table->slots + at;
        uint64_t other = __atomic_load_n(&slot->head, __ATOMIC_RELAXED), meta;
        if (!other) {
            const size_t bytes = key ? (len + 7) & ~(size_t)3 : 0;
            if (make_room(table, thread, bytes) != MR_OK)
                return MR_NEED_ROOM;
            meta = (uint64_t)thread->next_id << 32 | (key ? MR_SHARED_HASHED | thread->arena_at / 4 : low);
            if (key) {
                memcpy(table->arena + thread->arena_at, &(uint32_t){(uint32_t)len}, 4);
                memcpy(table->arena + thread->arena_at + 4, key, len);
            }
            if (__atomic_compare_exchange_n(&slot->head, &other, head, 0, __ATOMIC_RELAXED, __ATOMIC_RELAXED)) {
                __atomic_store_n(&slot->meta, meta, __ATOMIC_RELEASE);
                table->keys[thread->next_id++] = (mr_shared_slot){head, meta};
                thread->arena_at += bytes;
                thread->added_keys++;
                thread->longest = len > thread->longest ? len : thread->longest;
                *found = meta;
                return MR_OK;
            }
        }
        if (other != head)
            continue;
        while (!(meta = __atomic_load_n(&slot->meta, __ATOMIC_ACQUIRE)))
            sched_yield();
        if (key ? (meta & MR_SHARED_HASHED) != 0 : (meta & (MR_SHARED_HASHED | UINT32_MAX)) == low) {
            *found = meta;
            return MR_OK;
        }
    }
    return MR_OVERFLOW;
}

static inline mr_shared_slot inline_key(const uint8_t *key, size_t len)
{
    const uint8_t *mask = MASKS + 16 - (len & 15);
    return (mr_shared_slot){(mr_load64(key) ^ MR_SHARED_LF) & mr_load64(mask),
                            (uint32_t)((mr_load64(key + 8) ^ MR_SHARED_LF) & mr_load64(mask + 8))};
}

static inline mr_shared_slot *recent_slot(mr_shared_thread *thread, uint64_t head, uint32_t low)
{
    return thread->recent + ((head + low * 0xD6E8FEB86659FD93) * 0x9E3779B97F4A7C15 >> (64 - MR_SHARED_RECENT_BITS));
}

/* Finds the ids of the inline tokens that the thread has seen recently. Lists the other inline tokens in `inlined`, and
 * all hashed ones in `hashed`. It has no branch to mispredict, and meanwhile fetches the next block from `ahead`. */
static void find_recent(mr_shared_thread *thread, size_t count, uintptr_t ahead)
{
    const mr_token_block *block = &thread->block;
    size_t inline_count = 0, hashed_count = 0;
    for (size_t i = 0; i < count; i++) {
        const size_t start = block->start[i], len = block->end[i] - start, is_inline = len - 1 < MR_SHARED_INLINE;
        const mr_shared_slot key = inline_key(thread->text + start, len);
        const mr_shared_slot recent = *recent_slot(thread, key.head, (uint32_t)key.meta);
        __builtin_prefetch((const void *)(ahead + start));
        thread->ids[i] = (uint32_t)(recent.meta >> 32);
        thread->inlined.token[inline_count] = thread->hashed.token[hashed_count] = (uint16_t)i;
        inline_count += is_inline & (((recent.head ^ key.head) | (uint32_t)(recent.meta ^ key.meta)) != 0);
        hashed_count += !is_inline;
    }
    thread->inlined.count = inline_count;
    thread->hashed.count = hashed_count;
}

/* Starts to fetch the home slots of the listed tokens. */
static void prepare_probes(const mr_shared_table *table, mr_shared_thread *thread)
{
    const mr_shared_slot *const slots = table->slots;
    const uint32_t slot_count = table->slot_count;
    const mr_token_block *block = &thread->block;
    mr_shared_probes *inlined = &thread->inlined, *hashed = &thread->hashed;
    for (size_t j = 0, count = hashed->count; j < count; j++) {
        const size_t i = hashed->token[j];
        hashed->head[j] = hash_of(thread->text + block->start[i], (size_t)(block->end[i] - block->start[i]));
        hashed->home[j] = home_of_hash(hashed->head[j], slot_count);
        __builtin_prefetch(slots + hashed->home[j]);
    }
    for (size_t j = 0, count = inlined->count; j < count; j++) {
        const size_t i = inlined->token[j];
        const mr_shared_slot key =
            inline_key(thread->text + block->start[i], (size_t)(block->end[i] - block->start[i]));
        const uint32_t home = home_of_inline(key.head, (uint32_t)key.meta, slot_count);
        __builtin_prefetch(slots + home);
        inlined->head[j] = key.head;
        inlined->low[j] = (uint32_t)key.meta;
        inlined->home[j] = home;
    }
}

/* Starts to fetch the slots that follow the home slots of the probes that have missed. */
static void prefetch_next_slots(const mr_shared_slot *slots, const mr_shared_probes *probes, const uint16_t *missed,
                                size_t count)
{
    for (size_t k = 0; k < count; k++)
        __builtin_prefetch((const void *)((uintptr_t)(slots + probes->home[missed[k]]) + 3 * sizeof *slots));
}

/* Starts to fetch the thread's byte of a key for record(). In modes without such bytes, this has no effect. */
static inline void prefetch_byte(const mr_shared_thread *thread, uint64_t id)
{
    __builtin_prefetch((const void *)((uintptr_t)thread->bytes + id), 1);
}

/* Finds the ids of the listed inline tokens. The first loop tries only the home slots, and has no branch to mispredict.
 */
static mr_status find_inline(mr_shared_table *table, mr_shared_thread *thread)
{
    const mr_shared_slot *const slots = table->slots;
    const mr_shared_probes *probes = &thread->inlined;
    size_t missed = 0;
    for (size_t j = 0, count = probes->count; j < count; j++) {
        const mr_shared_slot *slot = slots + probes->home[j];
        const uint64_t meta = __atomic_load_n(&slot->meta, __ATOMIC_ACQUIRE);
        const uint64_t head = __atomic_load_n(&slot->head, __ATOMIC_RELAXED);
        thread->ids[probes->token[j]] = (uint32_t)(meta >> 32);
        thread->missed[missed] = (uint16_t)j;
        missed += (((head ^ probes->head[j]) | ((uint32_t)meta ^ probes->low[j])) != 0) | ((int64_t)meta <= 0);
    }
    prefetch_next_slots(slots, probes, thread->missed, missed);
    for (size_t k = 0; k < missed; k++) {
        const size_t j = thread->missed[k];
        uint64_t meta;
        mr_status status = find_or_add(table, thread, probes->home[j], probes->head[j], probes->low[j], NULL, 0, &meta);
        if (status != MR_OK)
            return status;
        thread->ids[probes->token[j]] = mr_shared_id(meta);
    }
    for (size_t j = 0, count = probes->count; j < count; j++) {
        const uint64_t id = thread->ids[probes->token[j]];
        prefetch_byte(thread, id);
        *recent_slot(thread, probes->head[j], probes->low[j]) =
            (mr_shared_slot){probes->head[j], id << 32 | probes->low[j]};
    }
    return MR_OK;
}

/* Finds the ids of the hashed tokens, and starts to fetch the stored keys for compare_hashed(). */
static mr_status find_hashed(mr_shared_table *table, mr_shared_thread *thread)
{
    const mr_shared_slot *const slots = table->slots;
    const mr_token_block *block = &thread->block;
    mr_shared_probes *probes = &thread->hashed;
    size_t missed = 0;
    for (size_t j = 0, count = probes->count; j < count; j++) {
        const mr_shared_slot *slot = slots + probes->home[j];
        const uint64_t meta = __atomic_load_n(&slot->meta, __ATOMIC_ACQUIRE);
        const int is_hit = (__atomic_load_n(&slot->head, __ATOMIC_RELAXED) == probes->head[j]) & (int)(meta >> 63);
        probes->low[j] = (uint32_t)meta & -(uint32_t)is_hit;
        __builtin_prefetch(mr_shared_stored(table, probes->low[j]) - 4);
        __builtin_prefetch(mr_shared_stored(table, probes->low[j]) + 24);
        thread->ids[probes->token[j]] = mr_shared_id(meta);
        thread->missed[missed] = (uint16_t)j;
        missed += !is_hit;
    }
    prefetch_next_slots(slots, probes, thread->missed, missed);
    for (size_t k = 0; k < missed; k++) {
        const size_t j = thread->missed[k], i = probes->token[j], len = (size_t)(block->end[i] - block->start[i]);
        uint64_t meta;
        mr_status status =
            find_or_add(table, thread, probes->home[j], probes->head[j], 0, thread->text + block->start[i], len, &meta);
        if (status != MR_OK)
            return status;
        probes->low[j] = (uint32_t)meta;
        __builtin_prefetch(mr_shared_stored(table, probes->low[j]));
        thread->ids[i] = mr_shared_id(meta);
    }
    return MR_OK;
}

static mr_status compare_hashed(const mr_shared_table *table, const mr_shared_thread *thread)
{
    const mr_token_block *block = &thread->block;
    int are_equal = 1;
    for (size_t j = 0; j < thread->hashed.count; j++) {
        const size_t i = thread->hashed.token[j], len = (size_t)(block->end[i] - block->start[i]);
        prefetch_byte(thread, thread->ids[i]);
        are_equal &= is_stored(mr_shared_stored(table, thread->hashed.low[j]), thread->text + block->start[i], len);
    }
    return are_equal ? MR_OK : MR_OVERFLOW;
}

/* Sets `ids` for the tokens of the block. After MR_NEED_ROOM, it can simply be repeated. */
static mr_status find_ids(mr_shared_table *table, mr_shared_thread *thread, size_t count, uintptr_t ahead)
{
    find_recent(thread, count, ahead);
    prepare_probes(table, thread);
    mr_status status = find_hashed(table, thread);
    if (status == MR_OK)
        status = find_inline(table, thread);
    return status == MR_OK ? compare_hashed(table, thread) : status;
}

/* Sets the first of `ids` for a token that is longer than a block. */
static mr_status find_long_id(mr_shared_table *table, mr_shared_thread *thread, size_t len)
{
    const uint64_t hash = hash_of(thread->long_key, len);
    uint64_t meta;
    mr_status status =
        find_or_add(table, thread, home_of_hash(hash, table->slot_count), hash, 0, thread->long_key, len, &meta);
    if (status != MR_OK)
        return status;
    thread->ids[0] = mr_shared_id(meta);
    return is_stored(mr_shared_stored(table, (uint32_t)meta), thread->long_key, len) ? MR_OK : MR_OVERFLOW;
}

/* ---- recording the ids */

/* Sets `starts_line` for each of the block's tokens, and for the token after them. Returns how many tokens remain. */
static size_t mark_lines(mr_shared_thread *thread, size_t count, size_t size)
{
    mr_token_block *block = &thread->block;
    memset(thread->starts_line, 0, count + 1);
    if (thread->tokenizer == MR_TOKENIZER_LINES) {
        size_t kept = 0;
        for (size_t i = 0; i < count; i++) {
            const int is_empty = block->start[i] == block->end[i];
            thread->starts_line[kept] |= (uint8_t)(is_empty & !thread->crosses_lines);
            block->start[kept] = block->start[i];
            block->end[kept] = block->end[i];
            kept += !is_empty;
        }
        return kept;
    }
    if (thread->crosses_lines)
        return count;
    thread->lines.inside = 0;
    thread->find_lines(thread->text, size, &thread->lines);
    block->start[count] = UINT16_MAX;
    for (size_t line = 0, i = 0; line < thread->lines.ends; line++) {
        while (block->start[i] < thread->lines.end[line])
            i++;
        thread->starts_line[i] = 1;
    }
    return count;
}

/* Ensures that the thread's chunk has room for the entries of `count` tokens. */
static mr_status make_room_in_stream(mr_shared_table *table, mr_shared_thread *thread, size_t count)
{
    size_t number;
    if (thread->chunk && thread->chunk[0] + count + 2 <= MR_SHARED_CHUNK)
        return MR_OK;
    if (!take(&table->used.chunks, 1, table->limit.chunks, &number)) {
        thread->missing.chunks = 1;
        return MR_NEED_ROOM;
    }
    thread->chunk = table->stream + number * MR_SHARED_CHUNK;
    thread->chunk[0] = thread->last_id ? 2 : 1;
    thread->chunk[1] = thread->last_id | MR_SHARED_MARK;
    thread->marked_document = 0;
    return MR_OK;
}

static void append_bigrams(mr_shared_thread *thread, size_t count)
{
    uint32_t *restrict out = thread->chunk + thread->chunk[0];
    thread->starts_line[0] |= !thread->last_id;
    for (size_t i = 0; i < count; i++)
        out[i] = thread->ids[i] | (uint32_t)thread->starts_line[i] << 31;
    thread->last_id = thread->starts_line[count] ? 0 : count ? thread->ids[count - 1] : thread->last_id;
    thread->chunk[0] += (uint32_t)count;
}

static void append_postings(const mr_shared_table *table, mr_shared_thread *thread, size_t count)
{
    uint32_t *out = thread->chunk + thread->chunk[0];
    uint8_t *const tags = thread->bytes;
    if (thread->marked_document != (thread->document | MR_SHARED_MARK)) {
        *out++ = thread->marked_document = thread->document | MR_SHARED_MARK;
        if (table->mode == MR_SHARED_DOCUMENTS && !++thread->tag) {
            memset(tags, 0, mr_shared_used(table).ids);
            thread->tag = 1;
        }
    }
    if (table->mode == MR_SHARED_OCCURRENCES) {
        memcpy(out, thread->ids, count * sizeof *out);
        out += count;
    } else {
        const uint8_t tag = thread->tag;
        for (size_t i = 0; i < count; i++) {
            const uint32_t id = *out = thread->ids[i];
            out += tags[id] != tag;
            tags[id] = tag;
        }
    }
    thread->chunk[0] = (uint32_t)(out - thread->chunk);
}

/* Records the first `count` of `ids`, as the table's mode says. After MR_NEED_ROOM, nothing has been recorded. */
static mr_status record(mr_shared_table *table, mr_shared_thread *thread, size_t count)
{
    if (table->mode >= MR_SHARED_BIGRAMS && make_room_in_stream(table, thread, count) != MR_OK)
        return MR_NEED_ROOM;
    if (table->mode == MR_SHARED_COUNTS) {
        uint8_t *const counts = thread->bytes;
        for (size_t i = 0; i < count; i++)
            if (__builtin_expect(!++counts[thread->ids[i]], 0))
                __atomic_fetch_add(&table->totals[thread->ids[i]], 256, __ATOMIC_RELAXED);
    } else if (table->mode == MR_SHARED_BIGRAMS) {
        append_bigrams(thread, count);
    } else if (table->mode != MR_SHARED_KEYS) {
        append_postings(table, thread, count);
    }
    thread->tokens += count;
    return MR_OK;
}

/* ---- feeding text */

/* Whether different bigrams of these tokens could have the same text. Only a line can contain a space. */
static int is_ambiguous(const mr_shared_table *table, const mr_shared_thread *thread, const uint8_t *text, size_t len)
{
    return table->mode == MR_SHARED_BIGRAMS && thread->tokenizer == MR_TOKENIZER_LINES && memchr(text, ' ', len);
}

/* Records the token that starts the text and does not end in its first block. *used stays 0 if it may continue. */
static mr_status feed_long_token(mr_shared_table *table, mr_shared_thread *thread, const uint8_t *text, size_t len,
                                 int final, size_t *used)
{
    const size_t key_len = mr_tokenize_skip(thread->tokenize, text, len <= thread->key_max ? len : thread->key_max + 1);
    if (key_len > thread->key_max || key_len <= MR_SHARED_INLINE) /* it is short only if the file has just changed */
        return MR_OVERFLOW;
    if (key_len == len && !final)
        return MR_OK;
    mr_copy_folded(thread->long_key, text, key_len, thread->lower);
    if (is_ambiguous(table, thread, thread->long_key, key_len))
        return MR_OVERFLOW;
    thread->starts_line[0] = thread->starts_line[1] = 0;
    *used = key_len + (key_len < len && thread->tokenizer == MR_TOKENIZER_LINES);
    mr_status status = find_long_id(table, thread, key_len);
    return status == MR_OK ? record(table, thread, 1) : status;
}

/* Records the tokens that end in the first block of the text. *used stays 0 if more text is needed. */
static mr_status feed_block(mr_shared_table *table, mr_shared_thread *thread, const uint8_t *text, size_t len,
                            int final, size_t *used)
{
    mr_token_block *block = &thread->block;
    const size_t copied = len < MR_TOKEN_BLOCK ? len : MR_TOKEN_BLOCK - 1;
    mr_copy_folded(thread->text, text, copied, thread->lower);
    thread->text[copied] = '\n';
    block->inside = 0;
    thread->tokenize(thread->text, copied + (final && copied == len && thread->text[copied - 1] != '\n'), block);
    size_t count = block->ends;
    *used = block->starts > count ? block->start[count] : copied;
    if (!*used)
        return copied == len ? MR_OK : feed_long_token(table, thread, text, len, final, used);
    if (is_ambiguous(table, thread, thread->text, *used))
        return MR_OVERFLOW;
    if (table->mode == MR_SHARED_BIGRAMS)
        count = mark_lines(thread, count, *used);
    mr_status status = find_ids(table, thread, count, (uintptr_t)text + copied);
    return status == MR_OK ? record(table, thread, count) : status;
}

mr_status mr_shared_feed(mr_shared_table *table, mr_shared_thread *thread, const uint8_t *text, size_t len, int final,
                         size_t *consumed)
{
    thread->missing = (mr_shared_amounts){0, 0, 0};
    for (*consumed = 0; *consumed < len;) {
        size_t used = 0;
        mr_status status = feed_block(table, thread, text + *consumed, len - *consumed, final, &used);
        if (status != MR_OK || !used)
            return status;
        *consumed += used;
    }
    if (final)
        thread->last_id = 0;
    return MR_OK;
}

double mr_shared_singleton_share(const mr_shared_table *table, const mr_shared_thread *thread)
{
    if (table->mode != MR_SHARED_COUNTS) {
        const uint64_t repeats = thread->tokens - thread->added_keys;
        return repeats < thread->added_keys ? 1 - (double)repeats / (double)thread->added_keys : 0;
    }
    uint32_t seen = 0, singletons = 0;
    for (size_t id = 0, ids = mr_shared_used(table).ids; id < ids; id++) {
        seen += thread->bytes[id] != 0;
        singletons += thread->bytes[id] == 1;
    }
    return seen ? (double)singletons / seen : 0;
}

static inline uint32_t home_of_key(mr_shared_slot key, uint32_t slot_count)
{
    return key.meta & MR_SHARED_HASHED ? home_of_hash(key.head, slot_count)
                                       : home_of_inline(key.head, (uint32_t)key.meta, slot_count);
}

static void rehash_ids(mr_shared_table *table, size_t first, size_t stop)
{
    const uint32_t slot_count = table->slot_count;
    for (size_t id = first; id < stop; id++) {
        if (id + REHASH_AHEAD < stop)
            __builtin_prefetch(table->slots + home_of_key(table->keys[id + REHASH_AHEAD], slot_count), 1);
        const mr_shared_slot key = table->keys[id];
        if (!key.head)
            continue;
        for (uint32_t at = home_of_key(key, slot_count);; at = at + 1 < slot_count ? at + 1 : 0) {
            mr_shared_slot *slot = table->slots + at;
            uint64_t other = __atomic_load_n(&slot->head, __ATOMIC_RELAXED);
            if (!other &&
                __atomic_compare_exchange_n(&slot->head, &other, key.head, 0, __ATOMIC_RELAXED, __ATOMIC_RELAXED)) {
                slot->meta = key.meta;
                break;
            }
        }
    }
}

void mr_shared_rehash(mr_shared_table *table)
{
    const size_t ids = table->used.ids;
    for (size_t first; (first = __atomic_fetch_add(&table->rehashed_ids, REHASH_BLOCK, __ATOMIC_RELAXED)) < ids;)
        rehash_ids(table, first, first + REHASH_BLOCK < ids ? first + REHASH_BLOCK : ids);
}
