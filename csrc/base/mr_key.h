/* Keys: a representation of byte strings in which most comparisons take one instruction.
 *
 * The prefix word of a key has the key's first seven bytes, big-endian and zero-padded, in the upper 56 bits, and
 * min(length, 8) + 1 in the lowest byte. Therefore:
 *   - Comparing two words as integers orders keys with different words as memcmp would, and a key comes before
 *     its own extensions ("a" < "a\0" < "a\0\0", because the lengths differ).
 *   - A word whose lowest byte is less than MR_WORD_MORE holds the whole key, and equal words mean equal keys.
 *     If two words that end in MR_WORD_MORE are equal, only the first seven bytes are known to agree.
 *   - No key has the word 0, which marks an empty slot.
 * The word at depth d encodes the bytes from offset d in the same way, and continues a tied comparison. This is the
 * super-alphabet of Andersson and Nilsson, "A new efficient radix sort", FOCS 1994.
 *
 * A reference (mr_ref) points to a key that is longer than seven bytes. The lower 48 bits are the address, and the
 * upper 16 bits the length. For a key of 0xFFFF bytes or more, the length field is 0xFFFF and the real length is stored
 * in the eight bytes before the key.
 */
#ifndef MR_KEY_H
#define MR_KEY_H

#include <stddef.h>
#include <stdint.h>
#include <string.h>

#define MR_WORD_BYTES 7 /* key bytes that a prefix word holds */
#define MR_WORD_MORE 9  /* lowest byte of a prefix word if the key has 8 bytes or more */
#define MR_REF_LONG 0xFFFFu

typedef uint64_t mr_ref;

/* A key-value record that is being sorted from a hash table into a run. `word` is the key's prefix word. `next` (the
 * word at depth 7) and `ref` are valid only if `word` ends in MR_WORD_MORE. The two words decide most comparisons,
 * which avoids a cache miss on the key itself. */
typedef struct {
    uint64_t word, next;
    mr_ref ref;
    int64_t value;
} mr_entry;

static inline uint64_t mr_load64(const uint8_t *p)
{
    uint64_t word;
    memcpy(&word, p, 8);
    return word;
}

static inline uint64_t mr_load64_be(const uint8_t *p)
{
    uint64_t word = mr_load64(p);
#if __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__
    word = __builtin_bswap64(word);
#endif
    return word;
}

/* Returns the prefix word of a key of at most 7 bytes: the key, zero-padded, with len + 1 in the lowest byte. `loaded`
 * is a big-endian load of eight bytes from the start of the key. */
static inline uint64_t mr_word_short(uint64_t loaded, size_t len)
{
    /* Two shifts, because one shift by 64 - 8 * len would be undefined for an empty key. */
    return ((loaded >> 8 >> (8 * (MR_WORD_BYTES - len))) << (8 * (MR_WORD_BYTES - len)) << 8) | (len + 1);
}

/* Returns the prefix word of key[depth, len): its first seven bytes, big-endian, followed by min(length, 8) + 1. Reads
 * nothing outside that range. */
static inline uint64_t mr_word_at(const uint8_t *key, size_t len, size_t depth)
{
    size_t remaining = len - depth;
    if (remaining >= 8)
        return (mr_load64_be(key + depth) & ~(uint64_t)0xFF) | MR_WORD_MORE;
    uint8_t padded[8] = {0};
    for (size_t i = 0; i < remaining; i++)
        padded[i] = key[depth + i];
    return mr_load64_be(padded) | (remaining + 1);
}

/* Masks for the key bytes of a prefix word, indexed by min(length, 8). A lookup takes fewer instructions than a
 * variable shift. */
static const uint64_t mr_word_masks[9] = {
    0,
    ~(UINT64_MAX >> 8),
    ~(UINT64_MAX >> 16),
    ~(UINT64_MAX >> 24),
    ~(UINT64_MAX >> 32),
    ~(UINT64_MAX >> 40),
    ~(UINT64_MAX >> 48),
    ~(UINT64_MAX >> 56),
    ~(UINT64_MAX >> 56),
};

/* Returns the prefix word of a key (seven bytes and a length tag) without branching. Eight bytes must be readable at
 * `key`, even if it is shorter. */
static inline uint64_t mr_word_padded(const uint8_t *key, size_t len)
{
    size_t capped_len = len < 8 ? len : 8;
    return (mr_load64_be(key) & mr_word_masks[capped_len]) + capped_len + 1;
}

/* Returns whether a prefix word (a key's first seven bytes and a length tag) contains the entire key. */
static inline int mr_word_is_whole(uint64_t word)
{
    return (word & 0xFF) < MR_WORD_MORE;
}

/* Returns the length of a key of up to seven bytes that is packed into `word`, whose lowest byte is the length plus 1.
 */
static inline size_t mr_word_length(uint64_t word)
{
    return (word & 0xFF) - 1;
}

/* Unpacks a key of up to seven bytes from `word`. Writes eight bytes; the first mr_word_length() are the key. */
static inline void mr_word_store(uint64_t word, uint8_t out[8])
{
#if __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__
    word = __builtin_bswap64(word);
#endif
    memcpy(out, &word, 8);
}

/* Returns the address of the key that `ref` points to, and sets *len to its length. */
static inline const uint8_t *mr_ref_key(mr_ref ref, size_t *len)
{
    const uint8_t *key = (const uint8_t *)(uintptr_t)(ref & 0xFFFFFFFFFFFFull);
    uint64_t size = ref >> 48;
    if (size == MR_REF_LONG)
        memcpy(&size, key - 8, 8);
    *len = (size_t)size;
    return key;
}

/* Returns the key of an entry and sets *len. A key of up to seven bytes is stored in the entry itself, and is copied to
 * `scratch`. */
static inline const uint8_t *mr_entry_key(const mr_entry *entry, uint8_t scratch[8], size_t *len)
{
    if (mr_word_is_whole(entry->word)) {
        mr_word_store(entry->word, scratch);
        *len = mr_word_length(entry->word);
        return scratch;
    }
    return mr_ref_key(entry->ref, len);
}

/* Builds a sort entry that refers to `key` without copying it. A key of MR_REF_LONG bytes or more must have its length
 * stored in the eight bytes before it. */
static inline mr_entry mr_entry_of(const uint8_t *key, size_t len, int64_t value)
{
    mr_entry entry = {mr_word_at(key, len, 0), 0, 0, value};
    if (len > MR_WORD_BYTES) {
        entry.next = mr_word_at(key, len, MR_WORD_BYTES);
        entry.ref = (uint64_t)(len < MR_REF_LONG ? len : MR_REF_LONG) << 48 | (uint64_t)(uintptr_t)key;
    }
    return entry;
}

/* Returns whether two entries have equal keys. */
static inline int mr_entry_same(const mr_entry *a, const mr_entry *b)
{
    if (a->word != b->word)
        return 0;
    if (mr_word_is_whole(a->word))
        return 1;
    if (a->next != b->next)
        return 0;
    if (mr_word_is_whole(a->next))
        return 1;
    size_t a_len, b_len;
    const uint8_t *a_key = mr_ref_key(a->ref, &a_len), *b_key = mr_ref_key(b->ref, &b_len);
    return a_len == b_len && !memcmp(a_key, b_key, a_len);
}

/* Copies a key, reading and writing at least eight bytes even if it is shorter. Most keys are short, and two
 * fixed-size, possibly overlapping copies are cheaper than a call. */
static inline void mr_key_copy(uint8_t *to, const uint8_t *key, size_t len)
{
    if (len < 8) {
        memcpy(to, key, 8);
    } else if (len <= 16) {
        uint64_t first = mr_load64(key), last = mr_load64(key + len - 8);
        memcpy(to, &first, 8);
        memcpy(to + len - 8, &last, 8);
    } else {
        memcpy(to, key, len);
    }
}

/* Returns whether two keys of `len` bytes are equal. `len` must be at least 16. */
static inline int mr_long_key_same(const uint8_t *a, const uint8_t *b, size_t len)
{
    if (len > 32)
        return !memcmp(a, b, len);
    return !((mr_load64(a) ^ mr_load64(b)) | (mr_load64(a + 8) ^ mr_load64(b + 8)) |
             (mr_load64(a + len - 16) ^ mr_load64(b + len - 16)) | (mr_load64(a + len - 8) ^ mr_load64(b + len - 8)));
}

/* Compares two byte strings like memcmp(). If one is a prefix of the other, the shorter sorts first. */
static inline int mr_bytes_compare(const uint8_t *a, size_t a_len, const uint8_t *b, size_t b_len)
{
    size_t common_len = a_len < b_len ? a_len : b_len;
    if (common_len >= 8) { /* the first eight bytes decide most comparisons without a call */
        uint64_t left = mr_load64_be(a), right = mr_load64_be(b);
        if (left != right)
            return left < right ? -1 : 1;
    }
    if (common_len >= 8 && common_len <= 16) { /* one more load covers short keys, such as a few encoded numbers */
        uint64_t left = mr_load64_be(a + common_len - 8), right = mr_load64_be(b + common_len - 8);
        if (left != right)
            return left < right ? -1 : 1;
        return (a_len > b_len) - (a_len < b_len);
    }
    int order = memcmp(a, b, common_len);
    return order ? order : (a_len > b_len) - (a_len < b_len);
}

#endif
