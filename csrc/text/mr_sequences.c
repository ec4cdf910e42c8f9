#include "text/mr_sequences.h"

#include <string.h>

#if defined(__x86_64__)
#include <immintrin.h>
#endif

#define GROUPS 8           /* one per bit of a probe's table entry */
#define COMMON_SHARE 0.002 /* if a larger share of offsets passes the probes, filtering beats verifying each */

void mr_sequences_add(mr_sequences *sequences, const uint8_t *sets, size_t positions)
{
    const uint64_t bit = (uint64_t)1 << sequences->count;
    for (size_t position = 0; position < positions; position++)
        for (unsigned byte = 0; byte < 256; byte++)
            if (mr_byte_set_has(sets + position * MR_BYTE_SET, byte))
                sequences->accepting[position][byte] |= bit;
    sequences->ending[positions - 1] |= bit;
    if (!sequences->count++ || positions < sequences->shared_positions)
        sequences->shared_positions = positions;
}

/* ---- choosing the probes ---- */

/* Builds the nibble tables that show which groups of sequences may accept a byte at a position. */
static mr_probe build_probe(const mr_sequences *sequences, size_t position)
{
    mr_probe probe = {.position = position};
    for (unsigned byte = 0; byte < 256; byte++)
        for (uint64_t left = sequences->accepting[position][byte]; left; left &= left - 1) {
            /* Neighbours share a group: sorted sequences are similar, which keeps false positives rare. */
            const uint8_t group = (uint8_t)(1u << (size_t)__builtin_ctzll(left) * GROUPS / sequences->count);
            probe.first[byte & 15] |= group;
            probe.second[byte >> 4] |= group;
        }
    return probe;
}

/* Builds an exact bitmap of the bytes that any sequence accepts at a position. */
static mr_probe build_filter(const mr_sequences *sequences, size_t position)
{
    mr_probe filter = {.position = position};
    for (unsigned byte = 0; byte < 256; byte++)
        if (sequences->accepting[position][byte])
            (byte < 128 ? filter.first : filter.second)[byte & 15] |= (uint8_t)(1u << (byte >> 4 & 7));
    return filter;
}

void mr_sequences_tune(mr_sequences *sequences, mr_string sample)
{
    size_t occurrences[256], order[MR_SEQUENCE_POSITIONS] = {0};
    /* Share of the sample that each position accepts, averaged over the sequences. */
    double shares[MR_SEQUENCE_POSITIONS] = {0};
    for (unsigned byte = 0; byte < 256; byte++)
        occurrences[byte] = 1; /* so that without a sample the smallest sets come first */
    for (size_t i = 0; i < sample.size; i++)
        occurrences[sample.at[i]]++;
    /* Order the positions by ascending share, with an insertion sort. */
    const size_t positions = sequences->shared_positions;
    for (size_t position = 0; position < positions; position++) {
        size_t accepted = 0, slot = position;
        for (unsigned byte = 0; byte < 256; byte++)
            if (sequences->accepting[position][byte])
                accepted += occurrences[byte] * (size_t)__builtin_popcountll(sequences->accepting[position][byte]);
        shares[position] = (double)accepted / (double)((sample.size + 256) * sequences->count);
        for (; slot && shares[order[slot - 1]] > shares[position]; slot--)
            order[slot] = order[slot - 1];
        order[slot] = position;
    }
    /* Probe the rarest positions, and estimate the share of offsets that pass all probes. */
    double passing_share = (double)sequences->count;
    for (size_t rank = 0; rank < MR_SEQUENCE_PROBES; rank++) {
        sequences->probes[rank] = build_probe(sequences, order[rank < positions ? rank : 0]);
        passing_share *= rank < positions ? shares[order[rank]] : 1;
    }
    /* The probed positions are filtered too, because separate nibble tests cannot express a set such as [^,]. */
    sequences->filter_count = 0;
    for (size_t rank = 0; passing_share > COMMON_SHARE && rank < positions && shares[order[rank]] < 1; rank++)
        sequences->filters[sequences->filter_count++] = build_filter(sequences, order[rank]);
}

/* ---- searching ---- */

/* Returns whether any sequence matches at `start`, and sets *match to the shortest or, with `is_longest`, the longest
 * match. `alive` has one bit for each sequence that still matches. */
static inline int matches_at(const mr_sequences *sequences, mr_string text, size_t start, int is_longest,
                             mr_match *match)
{
    int is_found = 0;
    uint64_t alive = sequences->accepting[0][mr_finder_byte(text, start - 1)];
    for (size_t position = 1; alive; position++) {
        alive &= sequences->accepting[position][mr_finder_byte(text, start + position - 1)];
        if (alive & sequences->ending[position]) {
            *match = (mr_match){start, start + position - 1};
            is_found = 1;
            alive = is_longest ? alive & ~sequences->ending[position] : 0;
        }
    }
    return is_found;
}

#if defined(__x86_64__)

MR_TARGET_AVX2 static inline __m256i broadcast_table(const uint8_t *entries)
{
    return _mm256_broadcastsi128_si256(_mm_loadu_si128((const __m128i *)entries));
}

MR_TARGET_AVX2 static inline __m256i high_nibbles(__m256i bytes)
{
    return _mm256_and_si256(_mm256_srli_epi16(bytes, 4), _mm256_set1_epi8(15));
}

MR_TARGET_AVX2 static inline uint32_t nonzero_bytes(__m256i bytes)
{
    return ~(uint32_t)_mm256_movemask_epi8(_mm256_cmpeq_epi8(bytes, _mm256_setzero_si256()));
}

/* Returns a mask of the 32 offsets whose byte is in a filter's set. A shuffle yields 0 for an index of 128 or more. */
MR_TARGET_AVX2 static inline uint32_t apply_filter(const mr_probe *filter, const uint8_t *text)
{
    const __m256i bytes = _mm256_loadu_si256((const __m256i *)(text + filter->position));
    const __m256i flipped = _mm256_xor_si256(bytes, _mm256_set1_epi8(-128));
    const __m256i rows = _mm256_or_si256(_mm256_shuffle_epi8(broadcast_table(filter->first), bytes),
                                         _mm256_shuffle_epi8(broadcast_table(filter->second), flipped));
    const __m256i bits = _mm256_shuffle_epi8(_mm256_set1_epi64x((long long)0x8040201008040201), high_nibbles(bytes));
    return nonzero_bytes(_mm256_and_si256(rows, bits));
}

/* Finds the next match of any of the patterns, testing 32 offsets at a time from *from (at least 1). Returns whether
 * there is one. If not, sets *from to the first untested offset, near the end of the text. */
MR_TARGET_AVX2 int mr_sequences_probe_avx2(const mr_sequences *sequences, mr_string text, size_t *from, int is_longest,
                                           mr_match *match)
{
    __m256i by_low[MR_SEQUENCE_PROBES], by_high[MR_SEQUENCE_PROBES];
    size_t positions[MR_SEQUENCE_PROBES];
    for (size_t i = 0; i < MR_SEQUENCE_PROBES; i++) {
        by_low[i] = broadcast_table(sequences->probes[i].first);
        by_high[i] = broadcast_table(sequences->probes[i].second);
        positions[i] = sequences->probes[i].position;
    }
    const size_t reach = sequences->shared_positions + 30; /* bytes from `base` to the end of the last vector loaded */
    size_t base = *from;
    for (; base + reach <= text.size; base += 32) {
        const uint8_t *before = text.at + base - 1;
        __builtin_prefetch(before + 2048); /* the processor's own prefetching stops at the end of a page */
        __m256i groups = _mm256_set1_epi8(-1);
        for (size_t i = 0; i < MR_SEQUENCE_PROBES; i++) {
            const __m256i bytes = _mm256_loadu_si256((const __m256i *)(before + positions[i]));
            const __m256i low_nibbles = _mm256_and_si256(bytes, _mm256_set1_epi8(15));
            groups = _mm256_and_si256(groups, _mm256_and_si256(_mm256_shuffle_epi8(by_low[i], low_nibbles),
                                                               _mm256_shuffle_epi8(by_high[i], high_nibbles(bytes))));
        }
        uint32_t candidates = nonzero_bytes(groups);
        if (!candidates)
            continue;
        for (size_t i = 0; i < sequences->filter_count; i++) {
            candidates &= apply_filter(&sequences->filters[i], before);
            if (i % 8 == 7 && !candidates) /* a test after each filter would be mispredicted */
                break;
        }
        for (; candidates; candidates &= candidates - 1)
            if (matches_at(sequences, text, base + _tzcnt_u32(candidates), is_longest, match))
                return 1;
    }
    *from = base;
    return 0;
}

#endif

int mr_sequences_find(const void *tables, mr_string text, size_t from, int is_longest, mr_match *match)
{
    const mr_sequences *sequences = tables;
    if (!from && matches_at(sequences, text, from++, is_longest, match)) /* a probe would read before offset 0 */
        return 1;
    if (sequences->probe && sequences->probe(sequences, text, &from, is_longest, match))
        return 1;
    /* Scalar search of the remaining offsets, with the two rarest positions as a prefilter. */
    const size_t rarest = sequences->probes[0].position, second = sequences->probes[1].position;
    for (; from <= text.size; from++) {
        const uint64_t alive = sequences->accepting[rarest][mr_finder_byte(text, from + rarest - 1)] &
                               sequences->accepting[second][mr_finder_byte(text, from + second - 1)];
        if (alive && matches_at(sequences, text, from, is_longest, match))
            return 1;
    }
    return 0;
}
