/* The per-document index that the quality rules use: bit masks of byte classes, line boundaries and word hashes. */
#ifndef MR_QUALITY_TEXT_H
#define MR_QUALITY_TEXT_H

#include "base/mr_bytes.h"

#define MR_QUALITY_SLACK 16                          /* spare entries after each array of offsets */
#define MR_QUALITY_BASE UINT64_C(0x9E3779B97F4A7C15) /* base of the polynomial hash of word sequences */

/* Byte classes. Bytes past the end of the text belong to none. */
typedef enum {
    MR_BYTE_CHARACTER, /* begins a character */
    MR_BYTE_VISIBLE,   /* begins a character that is not white space */
    MR_BYTE_WORD,      /* begins a word */
    MR_BYTE_CHUNK,     /* begins a word after white space, or at the start of the text */
    MR_BYTE_COUNTED,   /* the number of classes above, which have running counts */
    MR_BYTE_IN_WORD = MR_BYTE_COUNTED,
    MR_BYTE_IN_LINE, /* is not LF */
    MR_BYTE_BREAK,   /* begins a line break of any kind; in CR LF, only the LF */
    MR_BYTE_CLASSES
} mr_byte_class;

/* The class masks of 64 bytes of text. */
typedef struct {
    uint64_t mask[MR_BYTE_CLASSES];
    uint32_t before[MR_BYTE_COUNTED]; /* number of bytes of each class in earlier lanes */
} mr_quality_lane;

typedef struct {
    const uint8_t *bytes;
    uint32_t size;

    /* Filled by scan(). */
    mr_quality_lane *lanes; /* size / 64 + 1 entries */
    uint32_t characters, hashes, ellipses;
    uint32_t words, alphabetic_words, alphanumeric_words, alphanumeric_word_chars;
    uint32_t lines, bullet_lines, ellipsis_lines;

    /* Filled by find_runs(). */
    uint32_t *edges; /* up to 2 * lines entries: the start and end of each run of bytes without LF */
    uint32_t runs;

    /* Filled by hash_words(). */
    uint32_t *starts;   /* the offset of each word, followed by four copies of `size` */
    uint64_t *prefixes; /* words + 1 entries: prefixes[i] is the polynomial hash of the first i words */

    /* Scratch for one step at a time: max(8 * mr_quality_slots(words), 16 * mr_quality_slots(lines)) bytes. */
    void *work;
} mr_quality_text;

/* The steps that are compiled for each instruction set (mr_dispatch.h). */
typedef struct mr_quality_path {
    void (*scan)(mr_quality_text *text, int punctuation);
    void (*find_runs)(mr_quality_text *text);
    void (*hash_words)(mr_quality_text *text);
} mr_quality_path;

extern const mr_quality_path mr_quality_scalar; /* uses the baseline instruction set, which includes NEON on arm64 */
#if defined(__x86_64__)
extern const mr_quality_path mr_quality_avx2;
#endif

typedef uint8_t mr_quality_bytes __attribute__((vector_size(16)));

static inline mr_quality_bytes mr_quality_load(const uint8_t *data)
{
    mr_quality_bytes bytes;
    memcpy(&bytes, data, sizeof bytes);
    return bytes;
}

/* Returns the number of bytes of a class in [from, to), in constant time. The class must be below MR_BYTE_COUNTED. */
static inline uint32_t mr_quality_count(const mr_quality_text *text, mr_byte_class class, uint32_t from, uint32_t to)
{
    const mr_quality_lane *first = text->lanes + from / 64, *last = text->lanes + to / 64;
    return last->before[class] + (uint32_t)__builtin_popcountll(last->mask[class] & ~(UINT64_MAX << to % 64)) -
           first->before[class] - (uint32_t)__builtin_popcountll(first->mask[class] & ~(UINT64_MAX << from % 64));
}

/* Returns the offset of the first byte of a class in [from, to), or `to`. */
static inline uint32_t mr_quality_first(const mr_quality_text *text, mr_byte_class class, uint32_t from, uint32_t to)
{
    for (; from < to; from = (from | 63) + 1) {
        uint64_t mask = text->lanes[from / 64].mask[class] >> from % 64;
        if (mask) {
            from += (uint32_t)__builtin_ctzll(mask);
            break;
        }
    }
    return from < to ? from : to;
}

/* Returns the offset after the last byte of a class in [from, to), or `from`. */
static inline uint32_t mr_quality_last(const mr_quality_text *text, mr_byte_class class, uint32_t from, uint32_t to)
{
    for (; from < to; to = (to - 1) & ~63u) {
        uint64_t mask = text->lanes[(to - 1) / 64].mask[class] << -to % 64;
        if (mask) {
            to -= (uint32_t)__builtin_clzll(mask);
            break;
        }
    }
    return from < to ? to : from;
}

/* Hashes two words by a folded multiplication. Each constant contains a byte that never occurs in UTF-8, so text cannot
 * turn a factor into 0. */
static inline uint64_t mr_quality_mix(uint64_t a, uint64_t b)
{
    a ^= 0xA24BAED4F93EE407u;
    b ^= 0x9FB21C651EFBDF25u;
    return a * b ^ (uint64_t)((__uint128_t)a * b >> 64);
}

/* Hashes a string, reading up to 16 bytes past its end. Unlike XXH3, it therefore need not branch on the size of a
 * short word. */
static inline uint64_t mr_quality_hash(const uint8_t *data, size_t size)
{
    static const uint64_t padding[4] = {0, 0, UINT64_MAX, UINT64_MAX};
    uint64_t hash = 0;
    for (; __builtin_expect(size > 16, 0); data += 16, size -= 16)
        hash = mr_quality_mix(mr_bytes_load(data, 8) ^ hash, mr_bytes_load(data + 8, 8));
    const uint8_t *pad = (const uint8_t *)padding + 16 - size;
    return mr_quality_mix((mr_bytes_load(data, 8) | mr_bytes_load(pad, 8)) ^ hash,
                          mr_bytes_load(data + 8, 8) | mr_bytes_load(pad + 8, 8));
}

/* Returns the slot count of a hash table for `keys` keys. Tables that fit in the cache are sparse, and larger ones at
 * most half full. */
static inline size_t mr_quality_slots(size_t keys)
{
    return 2 * keys + 6 * (keys < 8192 ? keys : 8192) + MR_QUALITY_SLACK;
}

/* Maps a hash to an index in [0, slots) without a division. */
static inline size_t mr_quality_slot(uint64_t hash, size_t slots)
{
    return (hash >> 32) * slots >> 32;
}

static inline double mr_quality_ratio(uint64_t part, uint32_t whole)
{
    return whole ? (double)part / whole : 0;
}

#endif
