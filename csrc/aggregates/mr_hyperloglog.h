/* HyperLogLog: estimates how many distinct tokens a text has, in a few KiB of fixed size.
 *
 * The sketch (Flajolet, Fusy, Gandouet and Meunier, "HyperLogLog: the analysis of a near-optimal cardinality estimation
 * algorithm", AofA 2007) consists of m = 2^p one-byte registers. The first p bits of a token's 64-bit hash select a
 * register. The rank of the other q = 64 - p bits is the 1-based position of their first 1, or q + 1 if all are 0. A
 * register keeps the largest rank seen. A repeated token therefore changes nothing, and two sketches are merged by
 * taking the maximum of each register.
 *
 * The estimate needs only C[k], the number of registers that hold k (Ertl, "New cardinality estimation algorithms for
 * HyperLogLog sketches", arXiv:1702.01284, section 4):
 *
 *   n = m^2 / (2 ln 2) / (m sigma(C[0] / m) + sum over k = 1..q of C[k] 2^-k
 *                         + m tau(1 - C[q + 1] / m) 2^-q)
 *   sigma(x) = x + sum over k >= 1 of x^(2^k) 2^(k - 1), infinite at 1
 *   tau(x) = (1 - x - sum over k >= 1 of (1 - x^(2^-k))^2 2^-k) / 3
 *
 * sigma corrects for registers that are still 0, and tau for saturated registers. One formula therefore holds from 0 to
 * billions, without bias tables. Its standard error is 1.04 / sqrt(m).
 *
 * The hash is mr_hash_xxh3() with seed 0, so sketches from different machines can be merged.
 */
#ifndef MR_HYPERLOGLOG_H
#define MR_HYPERLOGLOG_H

#include "base/mr_hash.h"
#include "base/mr_status.h"
#include "text/mr_tokenize.h"

#define MR_HYPERLOGLOG_PRECISION_MIN 4  /* log2 of the smallest number of registers */
#define MR_HYPERLOGLOG_PRECISION_MAX 18 /* 256 KiB: registers stay in the L2 cache */
#define MR_HYPERLOGLOG_RANKS 62         /* distinct register values (0..q + 1) at the lowest precision */

typedef struct {
    uint8_t *registers; /* 2^precision registers, zeroed by the caller */
    unsigned precision; /* MR_HYPERLOGLOG_PRECISION_MIN to _MAX */
    uint8_t *room;      /* scratch buffer for lowercasing a long token; may be NULL if room_size is 0 */
    size_t room_size;   /* size of `room` in bytes */
    size_t want;        /* after MR_NEED_ROOM: the required size of `room` */
    uint64_t tokens;    /* number of tokens added; a repeated token counts each time */
} mr_hyperloglog;

/* Returns the largest value that a register can have: q + 1. */
static inline unsigned mr_hyperloglog_rank_max(unsigned precision)
{
    return 64 - precision + 1;
}

/* Returns the 1-based position of the first 1 bit after the top `precision` bits of the hash. */
static inline uint8_t mr_hyperloglog_rank(uint64_t hash, unsigned precision)
{
    /* The sentinel bit limits the rank to 64 - precision + 1 if all remaining bits are 0. */
    uint64_t rank_bits = hash << precision | (uint64_t)1 << (precision - 1);
    return (uint8_t)(__builtin_clzll(rank_bits) + 1);
}

/* Adds a hashed value to the sketch: the top `precision` bits select a register, which keeps the largest rank seen. */
static inline void mr_hyperloglog_add(uint8_t *registers, unsigned precision, uint64_t hash)
{
    uint8_t rank = mr_hyperloglog_rank(hash, precision);
    uint8_t *slot = registers + (hash >> (64 - precision));
    if (rank > *slot) /* updates quickly become rare, and a predicted branch costs less than a store */
        *slot = rank;
}

/* Adds the complete tokens of text[0, len) to the sketch. With `final`, a token that reaches the end counts as
 * complete. `lower` lowercases A-Z before hashing. Reads nothing past `len`.
 *
 * Sets *consumed to the offset from which the caller must feed again: `len`, or the start of an unfinished token.
 *
 * On MR_NEED_ROOM, grow sketch->room to at least sketch->want bytes, then resume at *consumed. This happens only with
 * `lower`, for a token longer than MR_TOKEN_BLOCK bytes.
 */
mr_status mr_hyperloglog_feed(mr_hyperloglog *sketch, mr_tokenize_fn tokenize, const uint8_t *text, size_t len,
                              int final, int lower, size_t *consumed);

/* Merges the registers `others` into `registers`. Returns MR_CORRUPT, and changes nothing, if a value in `others` is
 * too large for the precision. */
mr_status mr_hyperloglog_merge(uint8_t *registers, const uint8_t *others, unsigned precision);

/* Sets counts[k] to the number of registers that hold k. The registers must be valid. */
void mr_hyperloglog_count(const uint8_t *registers, unsigned precision, uint32_t counts[MR_HYPERLOGLOG_RANKS]);

/* Returns the estimated number of distinct values: 0 if all registers are 0, and infinity if all are saturated. */
double mr_hyperloglog_estimate(const uint32_t counts[MR_HYPERLOGLOG_RANKS], unsigned precision);

#endif
