#include "aggregates/mr_hyperloglog.h"

#include <math.h>
#include <string.h>

/* Copies bytes and lowercases A-Z. Compilers vectorize this loop. */
static void copy_lowercase(uint8_t *to, const uint8_t *from, size_t len)
{
    for (size_t i = 0; i < len; i++)
        to[i] = from[i] | ((uint8_t)(from[i] - 'A') < 26 ? 0x20 : 0);
}

static void add_token(const mr_hyperloglog *sketch, const uint8_t *token, size_t len)
{
    mr_hyperloglog_add(sketch->registers, sketch->precision, mr_hash_xxh3(token, len, 0));
}

/* Adds the n tokens text[start[i], end[i]). They are not sorted by length first. That would let the processor predict
 * the hash's branches and save 1 ns per token of mixed words, but cost 2 ns per token if all are ids of one length
 * (measured on AVX-512). */
static void add_tokens(const mr_hyperloglog *sketch, const uint8_t *text, const uint16_t *start, const uint16_t *end,
                       size_t n)
{
    uint8_t *registers = sketch->registers;
    unsigned precision = sketch->precision;
    for (size_t i = 0; i < n; i++)
        mr_hyperloglog_add(registers, precision, mr_hash_xxh3(text + start[i], (size_t)end[i] - start[i], 0));
}

/* Adds a token that may span several blocks. XXH3 needs the token in one piece, so with `lower` it is first copied to
 * `block_buffer` (MR_TOKEN_BLOCK bytes), or to sketch->room if it is longer. Returns MR_NEED_ROOM if it fits in
 * neither. */
static mr_status add_spanning_token(mr_hyperloglog *sketch, uint8_t *block_buffer, const uint8_t *token, size_t len,
                                    int lower)
{
    if (!lower) {
        add_token(sketch, token, len);
        return MR_OK;
    }
    uint8_t *copy = len <= MR_TOKEN_BLOCK ? block_buffer : sketch->room;
    if (len > MR_TOKEN_BLOCK && len > sketch->room_size) {
        sketch->want = len;
        return MR_NEED_ROOM;
    }
    copy_lowercase(copy, token, len);
    add_token(sketch, copy, len);
    return MR_OK;
}

mr_status mr_hyperloglog_feed(mr_hyperloglog *sketch, mr_tokenize_fn tokenize, const uint8_t *text, size_t len,
                              int final, int lower, size_t *consumed)
{
    mr_token_block block;
    uint8_t lowered[MR_TOKEN_BLOCK];
    const uint8_t *open_token = 0; /* start of a token that continues from an earlier block, or NULL */
    block.inside = 0;

    for (size_t offset = 0; offset < len;) {
        size_t size = len - offset < MR_TOKEN_BLOCK ? len - offset : MR_TOKEN_BLOCK;
        const uint8_t *base = text + offset;
        tokenize(base, size, &block);

        const uint16_t *end = block.end;
        size_t end_count = block.ends;
        /* The first token end in this block completes the open token. */
        if (open_token && end_count) {
            if (add_spanning_token(sketch, lowered, open_token, (size_t)(base + *end - open_token), lower)) {
                *consumed = (size_t)(open_token - text);
                return MR_NEED_ROOM;
            }
            open_token = 0;
            end++;
            end_count--;
            sketch->tokens++;
        }
        if (lower && end_count) { /* lowercase the whole block in one loop rather than token by token */
            copy_lowercase(lowered, base, size);
            add_tokens(sketch, lowered, block.start, end, end_count);
        } else {
            add_tokens(sketch, base, block.start, end, end_count);
        }
        sketch->tokens += end_count;
        if (block.starts > end_count && !open_token)
            open_token = base + block.start[end_count];
        offset += size;
    }
    *consumed = open_token ? (size_t)(open_token - text) : len;
    if (open_token && final) {
        if (add_spanning_token(sketch, lowered, open_token, (size_t)(text + len - open_token), lower))
            return MR_NEED_ROOM;
        sketch->tokens++;
        *consumed = len;
    }
    return MR_OK;
}

mr_status mr_hyperloglog_merge(uint8_t *registers, const uint8_t *others, unsigned precision)
{
    size_t n = (size_t)1 << precision;
    uint8_t largest = 0;
    for (size_t i = 0; i < n; i++)
        largest = others[i] > largest ? others[i] : largest;
    if (largest > mr_hyperloglog_rank_max(precision))
        return MR_CORRUPT;
    for (size_t i = 0; i < n; i++)
        registers[i] = others[i] > registers[i] ? others[i] : registers[i];
    return MR_OK;
}

void mr_hyperloglog_count(const uint8_t *registers, unsigned precision, uint32_t counts[MR_HYPERLOGLOG_RANKS])
{
    size_t n = (size_t)1 << precision;
    memset(counts, 0, MR_HYPERLOGLOG_RANKS * sizeof *counts);
    for (size_t i = 0; i < n; i++)
        counts[registers[i]]++;
}

/* ---- estimates ------------------------------------------------------------------------- */

#define ALPHA 0.7213475204444817 /* 1 / (2 ln 2); a literal, because log() may differ between machines */

/* Returns x + the sum of x^(2^k) 2^(k - 1) over k >= 1, iterating until the total stops changing. */
static double sigma(double x)
{
    double weight = 1, total = x, previous = -1;
    while (total != previous) {
        x *= x;
        previous = total;
        total += x * weight;
        weight *= 2;
    }
    return total;
}

/* Returns (1 - x - the sum of (1 - x^(2^-k))^2 2^-k over k >= 1) / 3, iterating until the total stops changing. */
static double tau(double x)
{
    double weight = 1, total = 1 - x, previous = -1;
    while (total != previous) {
        x = sqrt(x);
        previous = total;
        weight /= 2;
        total -= (1 - x) * (1 - x) * weight;
    }
    return total / 3;
}

double mr_hyperloglog_estimate(const uint32_t counts[MR_HYPERLOGLOG_RANKS], unsigned precision)
{
    unsigned q = 64 - precision;
    double m = (double)((uint64_t)1 << precision), empty_share = counts[0] / m,
           unsaturated_share = 1 - counts[q + 1] / m;
    if (empty_share == 1)
        return 0;
    double total = unsaturated_share > 0 && unsaturated_share < 1 ? m * tau(unsaturated_share) : 0;
    for (unsigned k = q; k; k--) /* Horner's method: each step halves the sum so far */
        total = (total + counts[k]) / 2;
    total += m * sigma(empty_share);
    return total > 0 ? ALPHA * m * m / total : INFINITY;
}
