/* HyperLogLog: estimates how many distinct tokens a text has, in a few KiB of fixed size.
 *
 * The sketch (Flajolet, Fusy, Gandouet and Meunier, "HyperLogLog: the analysis of a near-optimal cardinality
 * estimation algorithm", AofA 2007) is m = 2^p registers of one byte. The first p bits of a token's 64-bit hash
 * choose a register. The other q = 64 - p bits are read as coin tosses: their rank is the position of the first 1,
 * counted from 1, or q + 1 if there is none. A register keeps the largest rank that it has seen. So a repeated token
 * changes nothing, and the sketch of two texts together has the larger of each two registers.
 *
 * The estimate needs only C[k], the number of registers that hold k (Ertl, "New cardinality estimation algorithms for
 * HyperLogLog sketches", arXiv:1702.01284, section 4):
 *
 *   n = m^2 / (2 ln 2) / (m sigma(C[0] / m) + sum over k = 1..q of C[k] 2^-k
 *                         + m tau(1 - C[q + 1] / m) 2^-q)
 *   sigma(x) = x + sum over k >= 1 of x^(2^k) 2^(k - 1), infinite at 1
 *   tau(x) = (1 - x - sum over k >= 1 of (1 - x^(2^-k))^2 2^-k) / 3
 *
 * sigma corrects for registers that are still 0, and tau for those that are full. So one formula holds from 0 to
 * billions, without tables of biases. Its standard error is 1.04 / sqrt(m).
 *
 * The hash is mr_hash_xxh3() with seed 0, so sketches from different machines can be merged.
 */
#ifndef MR_HYPERLOGLOG_H
#define MR_HYPERLOGLOG_H

#include "base/mr_hash.h"
#include "base/mr_status.h"
#include "text/mr_tokenize.h"

#define MR_HYPERLOGLOG_PRECISION_MIN 4
#define MR_HYPERLOGLOG_PRECISION_MAX 18 /* 256 KiB: registers stay in the L2 cache */
#define MR_HYPERLOGLOG_RANKS 62         /* number of values that a register can have, at most: 0..q + 1 */

typedef struct {
    uint8_t *registers; /* 2^precision of them, which the caller has zeroed */
    unsigned precision; /* MR_HYPERLOGLOG_PRECISION_MIN to _MAX */
    uint8_t *room;      /* where a long token is folded; may be NULL if room_size is 0 */
    size_t room_size;   /* its size in bytes */
    size_t want;        /* set with MR_NEED_ROOM: bytes that `room` must have */
    uint64_t tokens;    /* number of tokens added; a repeated token counts each time */
} mr_hyperloglog;

/* Returns the largest value that a register can have: q + 1. */
static inline unsigned mr_hyperloglog_rank_max(unsigned precision)
{
    return 64 - precision + 1;
}

static inline uint8_t mr_hyperloglog_rank(uint64_t hash, unsigned precision)
{
    /* The bit that is set below the q tosses ends the count if the tosses are all 0. */
    uint64_t tosses = hash << precision | (uint64_t)1 << (precision - 1);
    return (uint8_t)(__builtin_clzll(tosses) + 1);
}

static inline void mr_hyperloglog_add(uint8_t *registers, unsigned precision, uint64_t hash)
{
    uint8_t rank = mr_hyperloglog_rank(hash, precision);
    uint8_t *at = registers + (hash >> (64 - precision));
    if (rank > *at) /* soon this is rare, and a well predicted branch costs less than a store */
        *at = rank;
}

/* Adds the tokens of text[0, len) that end inside it; with `final`, also a token that reaches the end. *consumed
 * becomes the offset of the first byte that the caller must feed again: the end, or the first byte of an unfinished
 * token. `lower` folds A-Z before hashing. Reads nothing past len. MR_NEED_ROOM: give `room` at least `want` bytes,
 * then feed from *consumed on. This happens only with `lower`, and only for a token of more than MR_TOKEN_BLOCK
 * bytes. */
mr_status mr_hyperloglog_feed(mr_hyperloglog *sketch, mr_tokenize_fn tokenize, const uint8_t *text, size_t len,
                              int final, int lower, size_t *consumed);

/* Merges the registers `others` into `registers`. MR_CORRUPT: a register of `others` has a value that the precision
 * does not allow, and nothing was changed. */
mr_status mr_hyperloglog_merge(uint8_t *registers, const uint8_t *others, unsigned precision);

/* Sets counts[k] to the number of registers that hold k. The registers must be valid. */
void mr_hyperloglog_count(const uint8_t *registers, unsigned precision, uint32_t counts[MR_HYPERLOGLOG_RANKS]);

/* Returns the estimate: 0 if all registers are 0, and infinity if all hold the largest value. */
double mr_hyperloglog_estimate(const uint32_t counts[MR_HYPERLOGLOG_RANKS], unsigned precision);

#endif
