#include "counting/mr_shared_pairs.h"

#define AHEAD 24 /* how many entries ahead a loop prefetches */
#define DIGIT_BITS_MAX 11
#define INSERTION_MAX 24

static int spelling_sorts_below_space(const mr_spelling *longer, const mr_spelling *key)
{
    size_t longer_len, len;
    const uint8_t *longer_text = mr_spelling_text(longer, &longer_len), *text = mr_spelling_text(key, &len);
    return mr_sorts_below_space(longer_text, longer_len, text, len);
}

void mr_shared_order_firsts(const mr_shared_pairs *pairs, size_t count)
{
    const mr_spelling *spellings = pairs->sort->spellings;
    uint32_t *order = pairs->rank_of_first;
    /* Insertion from the end: the words that a word must pass follow it directly, and are already in order. */
    for (size_t rank = count; rank--;) {
        size_t place = rank;
        for (; place + 1 < count && spelling_sorts_below_space(spellings + order[place + 1], spellings + rank); place++)
            order[place] = order[place + 1];
        order[place] = (uint32_t)rank;
    }
    for (size_t first = 0; first < count; first++)
        pairs->first_of_rank[order[first]] = (uint32_t)first;
}

/* ---- from the stream to bins */

static inline uint32_t first_of(const uint32_t *first_of_rank, uint32_t rank)
{
    return first_of_rank ? first_of_rank[rank] : rank;
}

static void count_bigrams(const mr_shared_pairs *pairs, uint32_t *chunk, uint32_t *restrict counts)
{
    const uint32_t *const rank_of = pairs->sort->rank_of, *const first_of_rank = pairs->first_of_rank;
    const unsigned shift = pairs->bin_shift;
    uint32_t bin = pairs->bin_count;
    for (size_t i = 1, size = chunk[0]; i < size; i++) {
        __builtin_prefetch(rank_of + (chunk[i + AHEAD < size ? i + AHEAD : i] & ~MR_SHARED_MARK));
        const uint32_t mark = chunk[i] & MR_SHARED_MARK, rank = rank_of[chunk[i] ^ mark];
        chunk[i] = rank | mark;
        counts[bin] += !mark;
        bin = first_of(first_of_rank, rank) >> shift;
    }
}

static void count_postings(const mr_shared_pairs *pairs, uint32_t *chunk, uint32_t *restrict counts)
{
    const uint32_t *const rank_of = pairs->sort->rank_of;
    for (size_t i = 1, size = chunk[0]; i < size; i++)
        if (!(chunk[i] & MR_SHARED_MARK))
            counts[(chunk[i] = rank_of[chunk[i]]) >> pairs->bin_shift]++;
}

void mr_shared_count_pairs(const mr_shared_pairs *pairs, size_t first, size_t stop, uint32_t *counts)
{
    const mr_shared_table *table = pairs->sort->table;
    for (size_t number = first; number < stop; number++)
        (table->mode == MR_SHARED_BIGRAMS ? count_bigrams
                                          : count_postings)(pairs, table->stream + number * MR_SHARED_CHUNK, counts);
}

static inline uint32_t pair_of(uint32_t first, uint32_t second, unsigned shift, unsigned second_bits)
{
    return (first & ((1u << shift) - 1)) << second_bits | second;
}

static void group_bigrams(const mr_shared_pairs *pairs, const uint32_t *chunk, uint32_t *restrict positions)
{
    const uint32_t *const first_of_rank = pairs->first_of_rank;
    const unsigned shift = pairs->bin_shift, second_bits = pairs->second_bits;
    uint32_t *const all = pairs->pairs, unused;
    for (size_t i = 2, size = chunk[0]; i < size; i++) {
        const uint32_t first = first_of(first_of_rank, chunk[i - 1] & ~MR_SHARED_MARK), second = chunk[i];
        const uint32_t position = positions[first >> shift];
        uint32_t *const places[2] = {all + position, &unused}; /* a branch would be mispredicted for each line */
        __builtin_prefetch(all + position + 16, 1);
        *places[second >> 31] = pair_of(first, second, shift, second_bits);
        positions[first >> shift] = position + !(second >> 31);
    }
}

static void group_postings(const mr_shared_pairs *pairs, const uint32_t *chunk, uint32_t *restrict positions)
{
    const unsigned shift = pairs->bin_shift, second_bits = pairs->second_bits;
    uint32_t document = 0;
    for (size_t i = 1, size = chunk[0]; i < size; i++) {
        if (chunk[i] & MR_SHARED_MARK) {
            document = chunk[i] ^ MR_SHARED_MARK;
            continue;
        }
        uint32_t *place = pairs->pairs + positions[chunk[i] >> shift]++;
        __builtin_prefetch(place + 16, 1);
        *place = pair_of(chunk[i], document, shift, second_bits);
    }
}

void mr_shared_group_pairs(const mr_shared_pairs *pairs, size_t first, size_t stop, uint32_t *positions)
{
    const mr_shared_table *table = pairs->sort->table;
    for (size_t number = first; number < stop; number++)
        (table->mode == MR_SHARED_BIGRAMS ? group_bigrams
                                          : group_postings)(pairs, table->stream + number * MR_SHARED_CHUNK, positions);
}

/* ---- sorting a bin */

/* Sorts by the lowest `passes * digit_bits` bits, and returns the array that has the result. */
static inline __attribute__((always_inline)) const uint32_t *radix_sort(uint32_t *from, uint32_t *to, size_t count,
                                                                        unsigned passes, unsigned digit_bits)
{
    uint32_t counts[4][1u << DIGIT_BITS_MAX];
    const uint32_t mask = (1u << digit_bits) - 1;
    for (unsigned pass = 0; pass < passes; pass++)
        memset(counts[pass], 0, sizeof(uint32_t) << digit_bits);
    for (size_t i = 0; i < count; i++)
        for (unsigned pass = 0; pass < passes; pass++)
            counts[pass][from[i] >> digit_bits * pass & mask]++;
    for (unsigned pass = 0; pass < passes; pass++) {
        uint32_t *positions = counts[pass], *sorted = to;
        for (uint32_t digit = 0, position = 0; digit <= mask; digit++) {
            position += positions[digit];
            positions[digit] = position - positions[digit];
        }
        for (size_t i = 0; i < count; i++)
            to[positions[from[i] >> digit_bits * pass & mask]++] = from[i];
        to = from;
        from = sorted;
    }
    return from;
}

static const uint32_t *sort_pairs(uint32_t *pairs, uint32_t *scratch, size_t count, unsigned bits)
{
    if (count > INSERTION_MAX && count < 1u << DIGIT_BITS_MAX)
        return radix_sort(pairs, scratch, count, 4, 8);
    if (count > INSERTION_MAX)
        return bits > 2 * DIGIT_BITS_MAX ? radix_sort(pairs, scratch, count, 3, DIGIT_BITS_MAX)
                                         : radix_sort(pairs, scratch, count, 2, DIGIT_BITS_MAX);
    for (size_t i = 1; i < count; i++) {
        const uint32_t pair = pairs[i];
        size_t place = i;
        for (; place && pairs[place - 1] > pair; place--)
            pairs[place] = pairs[place - 1];
        pairs[place] = pair;
    }
    return pairs;
}

void mr_shared_sort_bin(const mr_shared_pairs *pairs, uint32_t number, size_t first, size_t count, uint32_t *scratch,
                        mr_shared_bin *bin)
{
    uint32_t *own = pairs->pairs + first;
    const uint32_t *sorted = sort_pairs(own, scratch, count, pairs->bin_shift + pairs->second_bits);
    size_t distinct = 0;
    for (size_t i = 0; i < count; i++) { /* `sorted` is one of the two arrays, which is written only up to index i */
        const uint32_t pair = sorted[i], is_last = i + 1 == count || sorted[i + 1] != pair;
        own[distinct] = pair;
        scratch[distinct] = (uint32_t)i + 1;
        distinct += is_last;
    }
    *bin = (mr_shared_bin){number << pairs->bin_shift, own, scratch, distinct, 0};
}

/* ---- writing a bin */

static inline uint8_t *put_word(uint8_t *out, const mr_spelling *word)
{
    if (word->len != MR_SPELLING_LONG) {
        memcpy(out, word, sizeof *word);
        return out + word->len;
    }
    size_t len;
    const uint8_t *text = mr_spelling_text(word, &len);
    return mr_put_text(out, text, len);
}

/* Starts to fetch the text of a long word. It has no branch. */
static inline void prefetch_text(const mr_spelling *word)
{
    const uintptr_t places[2] = {(uintptr_t)word, (uintptr_t)mr_load64(word->bytes)};
    __builtin_prefetch((const void *)places[word->len == MR_SPELLING_LONG]);
}

static inline uint32_t count_at(const mr_shared_bin *bin, size_t i)
{
    return bin->ends[i] - (i ? bin->ends[i - 1] : 0);
}

mr_status mr_shared_write_bigrams(const mr_shared_pairs *pairs, mr_shared_bin *state, mr_line_buffer *lines)
{
    const mr_spelling *const words = pairs->sort->spellings;
    const uint32_t *const rank_of_first = pairs->rank_of_first;
    const unsigned second_bits = pairs->second_bits;
    const uint32_t mask = (1u << second_bits) - 1;
    const mr_shared_bin bin = *state;
    mr_line_buffer buffer = *lines;
    size_t i = bin.next;
    for (; i < bin.count && mr_has_room(&buffer); i++) {
        if (count_at(&bin, i) < buffer.count_min)
            continue;
        __builtin_prefetch(words + (bin.pairs[i + AHEAD < bin.count ? i + AHEAD : i] & mask));
        prefetch_text(words + (bin.pairs[i + AHEAD / 2 < bin.count ? i + AHEAD / 2 : i] & mask));
        const uint32_t first = bin.first + (bin.pairs[i] >> second_bits);
        uint8_t *end = put_word(buffer.out, words + (rank_of_first ? rank_of_first[first] : first));
        *end = ' ';
        end = put_word(end + 1, words + (bin.pairs[i] & mask));
        mr_begin_line(&buffer, (uint32_t)(end - buffer.out));
        buffer.out = end;
        mr_end_line(&buffer, count_at(&bin, i));
    }
    *lines = buffer;
    state->next = i;
    return i < bin.count ? MR_NEED_FLUSH : MR_OK;
}

mr_status mr_shared_write_postings(const mr_shared_pairs *pairs, mr_shared_bin *state, mr_line_buffer *lines)
{
    const unsigned second_bits = pairs->second_bits;
    const uint32_t mask = (1u << second_bits) - 1;
    const mr_shared_bin bin = *state;
    const mr_spelling *const words = pairs->sort->spellings + bin.first;
    const uint8_t *const names = pairs->names;
    const uint64_t *const offsets = pairs->name_offsets;
    mr_line_buffer buffer = *lines;
    size_t i = bin.next;
    int starts_line = !i || (bin.pairs[i] ^ bin.pairs[i - 1]) > mask;
    if (!starts_line)
        mr_begin_line(&buffer, MR_LINE_CONTINUED);
    for (; i < bin.count && mr_has_room(&buffer); i++) {
        const uint32_t document = bin.pairs[i] & mask;
        if (starts_line) {
            prefetch_text(words + (bin.pairs[i + AHEAD < bin.count ? i + AHEAD : i] >> second_bits));
            uint8_t *end = put_word(buffer.out, words + (bin.pairs[i] >> second_bits));
            mr_begin_line(&buffer, (uint32_t)(end - buffer.out));
            *end = '\t';
            buffer.out = end + 1;
        }
        buffer.out = mr_put_text(buffer.out, names + offsets[document], offsets[document + 1] - offsets[document]);
        if (buffer.has_counts) {
            *buffer.out = ':';
            buffer.out = mr_put_count(buffer.out + 1, count_at(&bin, i));
        }
        starts_line = i + 1 == bin.count || (bin.pairs[i] ^ bin.pairs[i + 1]) > mask;
        *buffer.out++ = starts_line ? '\n' : ',';
    }
    *lines = buffer;
    state->next = i;
    return i < bin.count ? MR_NEED_FLUSH : MR_OK;
}
