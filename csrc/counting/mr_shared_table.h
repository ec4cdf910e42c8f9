/* A hash table that all threads of a process share. It gives each distinct key of a text a dense number, its id.
 *
 * A slot is written once and then only read, so the cores share the frequent keys without any traffic between their
 * caches (Xue and Marcus, "Global Hash Tables Strike Back!", 2025). What a thread learns about a key goes into memory
 * of its own, indexed by the id. mr_shared_sort.h continues with the distinct keys.
 *
 * A slot has two words. A key of 1 to 12 bytes is stored in them, with each byte XORed with LF, which no key contains,
 * so that zeros can pad it. Any other key is in the arena, and the slot has its hash and its offset:
 *
 *     head                meta, from the highest bit
 *     bytes 0 to 7        0, id (31 bits), bytes 8 to 11
 *     hash, made odd      1, id (31 bits), offset in the arena / 4
 *
 * Every match of a hash is compared with the stored key. The table does not resolve a collision of two such keys: it
 * reports MR_OVERFLOW, and the caller counts in another way.
 *
 * Memory ordering, which does not rely on that of x86:
 *
 * 1. A thread claims an empty slot by a compare-and-swap of `head`, and publishes it by a release store of `meta`,
 *    which is never 0. It writes the key into the arena before both.
 * 2. A reader uses a slot only after an acquire load of `meta` has returned a value other than 0. That load
 *    synchronizes with the store, so the reader's later loads of `head` and of the arena see what the writer wrote.
 * 3. `head` changes once, from 0. A relaxed load of another key's head therefore proves that the slot is taken for
 *    good, and the probe moves on. A stale 0 only leads to a compare-and-swap that fails and returns the real value.
 *    After an equal head, the reader waits for `meta`. Two threads with the same key thus pass the same slots, and
 *    agree on one id.
 * 4. The counters hand out disjoint ranges, and the totals are only added to, so relaxed operations suffice.
 * 5. Everything else is written by one thread, and read by others only after all calls of mr_shared_feed() have
 *    returned. The caller must order these with a lock or by joining the threads. The same holds for a change of the
 *    limits, and for mr_shared_rehash(), whose threads claim slots as in 1, but read no `meta`.
 */
#ifndef MR_SHARED_TABLE_H
#define MR_SHARED_TABLE_H

#include "base/mr_key.h"
#include "base/mr_status.h"
#include "text/mr_tokenize.h"

_Static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "the slots hold the bytes of keys in little-endian words");

#define MR_SHARED_INLINE 12          /* the longest key that a slot holds itself */
#define MR_SHARED_KEY_MAX (1u << 20) /* the longest key */
#define MR_SHARED_SLACK 64           /* bytes that may be accessed after a key in any buffer */
#define MR_SHARED_ID_BLOCK 256       /* ids that a thread takes at a time */
#define MR_SHARED_RECENT_BITS 13
#define MR_SHARED_CHUNK (1u << 15) /* entries in a chunk of the stream */
#define MR_SHARED_MARK (1u << 31)  /* see mr_shared_mode */
#define MR_SHARED_HASHED (1ull << 63)
#define MR_SHARED_LF 0x0A0A0A0A0A0A0A0Aull

/* What a thread records about each token.
 *
 * The last three modes append ids to a stream. Each chunk of the stream begins with the number of its entries,
 * including this one, and can be read without the others. */
typedef enum {
    MR_SHARED_KEYS,       /* nothing */
    MR_SHARED_COUNTS,     /* adds 1 to the thread's low byte of the key's count, and carries into the total */
    MR_SHARED_BIGRAMS,    /* every id, with MR_SHARED_MARK unless it forms a bigram with the previous entry */
    MR_SHARED_DOCUMENTS,  /* a document's number with MR_SHARED_MARK, followed by its ids without most repeats */
    MR_SHARED_OCCURRENCES /* the same with all repeats */
} mr_shared_mode;

typedef struct {
    uint64_t head, meta;
} mr_shared_slot;

typedef struct {
    size_t ids, arena_bytes, chunks;
} mr_shared_amounts;

/* The caller provides zeroed arrays that are large enough for `limit`, and starts `used.ids` at MR_SHARED_ID_BLOCK. */
typedef struct {
    mr_shared_mode mode;
    mr_shared_slot *slots;
    uint32_t slot_count;     /* more than limit.ids */
    mr_shared_slot *keys;    /* by id, a copy of the key's slot; zeros for an unused id */
    uint64_t *totals;        /* by id */
    uint8_t *arena;          /* a uint32_t length before each key; less than 16 GiB, and MR_SHARED_SLACK more */
    uint32_t *stream;        /* the chunks */
    mr_shared_amounts limit; /* limit.ids is at most 2^30 */
    _Alignas(64) mr_shared_amounts used;
    size_t rehashed_ids;
} mr_shared_table;

/* The tokens of a block that are either all inline or all hashed. */
typedef struct {
    size_t count;
    uint64_t head[MR_TOKEN_BLOCK];
    uint32_t low[MR_TOKEN_BLOCK]; /* the lower half of `meta` */
    uint32_t home[MR_TOKEN_BLOCK];
    uint16_t token[MR_TOKEN_BLOCK];
} mr_shared_probes;

/* The state of one thread. The caller zeroes it, and sets the fields up to `document`. */
typedef struct {
    mr_tokenizer tokenizer;
    mr_tokenize_fn tokenize, find_lines;
    int lower;
    int crosses_lines; /* for bigrams. Otherwise a line ends at an LF or, with the tokenizer `lines`, an empty token */
    uint8_t *bytes;    /* by id, zeroed: the low byte of a count, or the tag of the last document that had the key */
    uint8_t *long_key; /* room for key_max and MR_SHARED_SLACK bytes */
    size_t key_max;    /* at most MR_SHARED_KEY_MAX */
    uint32_t document; /* the caller may change it between calls */

    uint64_t tokens, added_keys;
    size_t longest;            /* the length of the longest key that this thread has added to the arena */
    mr_shared_amounts missing; /* after MR_NEED_ROOM, what the limits lack */

    size_t next_id, ids_end, arena_at, arena_end;
    uint32_t *chunk;
    uint32_t last_id;         /* the start of the next bigram, or 0 at the start of a line */
    uint32_t marked_document; /* the last document entry in the chunk, or 0 */
    uint8_t tag;
    uint8_t text[MR_TOKEN_BLOCK + MR_SHARED_SLACK];
    mr_token_block block, lines;
    uint8_t starts_line[MR_TOKEN_BLOCK + 1];
    uint32_t ids[MR_TOKEN_BLOCK];
    uint16_t missed[MR_TOKEN_BLOCK];
    mr_shared_probes inlined, hashed;
    /* Copies of the slots of recent inline keys. The frequent ones are scattered over the table, where each would take
     * a cache line and an entry of the TLB. */
    _Alignas(16) mr_shared_slot recent[1 << MR_SHARED_RECENT_BITS];
} mr_shared_thread;

/* Records the tokens that end in text[0, len). With `final`, the end of the text ends the last token and line. Many
 * threads may call this at once. It reads the text only to copy it, so a fault leaves no slot half written.
 *
 * *consumed is the offset at which the next call must begin. Returns MR_NEED_ROOM if a limit is reached. Returns
 * MR_OVERFLOW if the table cannot count this text: a key is too long, two keys have the same hash, too many have the
 * same home slot, or a token of a bigram contains a space.
 */
mr_status mr_shared_feed(mr_shared_table *table, mr_shared_thread *thread, const uint8_t *text, size_t len, int final,
                         size_t *consumed);

/* Estimates the share of a thread's keys that it has seen only once. Without counts, this is a lower bound. Only that
 * thread may call it. */
double mr_shared_singleton_share(const mr_shared_table *table, const mr_shared_thread *thread);

/* Fills the slots from `keys`, after the caller has zeroed them and `rehashed_ids`. Many threads may call this at once,
 * and share the work. Early keys are the frequent ones, and get their home slots. */
void mr_shared_rehash(mr_shared_table *table);

/* Returns what the threads have taken so far. They may still be running. */
static inline mr_shared_amounts mr_shared_used(const mr_shared_table *table)
{
    return (mr_shared_amounts){__atomic_load_n(&table->used.ids, __ATOMIC_RELAXED),
                               __atomic_load_n(&table->used.arena_bytes, __ATOMIC_RELAXED),
                               __atomic_load_n(&table->used.chunks, __ATOMIC_RELAXED)};
}

static inline uint32_t mr_shared_id(uint64_t meta)
{
    return (uint32_t)((meta & ~MR_SHARED_HASHED) >> 32);
}

/* Returns the text of a hashed key, given the lower half of its `meta`. Its length is in the four bytes before it. */
static inline const uint8_t *mr_shared_stored(const mr_shared_table *table, uint32_t low)
{
    return table->arena + 4 * (size_t)low + 4;
}

/* Returns the text of a key, and sets *len. An inline key is decoded into `scratch`. */
static inline const uint8_t *mr_shared_text(const mr_shared_table *table, mr_shared_slot key, uint8_t scratch[16],
                                            size_t *len)
{
    const uint64_t low = (uint32_t)key.meta;
    if (key.meta & MR_SHARED_HASHED) {
        const uint8_t *text = mr_shared_stored(table, (uint32_t)low);
        uint32_t stored_len;
        memcpy(&stored_len, text - 4, 4);
        *len = stored_len;
        return text;
    }
    const uint64_t words[2] = {key.head ^ MR_SHARED_LF, low ^ MR_SHARED_LF};
    memcpy(scratch, words, 16);
    *len = (low ? 16u : 8u) - (unsigned)__builtin_clzll(low ? low : key.head) / 8;
    return scratch;
}

#endif
