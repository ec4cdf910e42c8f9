#include "shuffle/mr_bucket_sort.h"
#include "base/mr_bytes.h"
#include "shuffle/mr_word_code.h"
#include "values/mr_number.h"

#define INSERTION_MAX 40   /* up to this many entries, insertion sort is faster than counting */
#define CODED_MIN 1024     /* from this many entries, building a code for the words pays off */
#define SAMPLE 512         /* words sampled to build that code */
#define FULL_COMPARE_MAX 4 /* up to this many entries with equal words are sorted by their full keys */
#define TIES_TARGET 0.125  /* no more radix passes are added at this many expected ties per entry */
#define COPY 16            /* key bytes copied at a time */
#define AHEAD 12           /* prefetch distance, in entries */
#define OVERHEAD 48        /* maximum output bytes per record in addition to its key and value */

#define PREFETCH_MIN 16384 /* from this many entries, the keys may exceed the L2 cache */

typedef mr_bucket_entry entry;

/* Reads a LEB128 number, with a fast path for one byte. Returns its end, or NULL if it is invalid. The byte at `end`
 * must be readable. */
static inline const uint8_t *read_varint(const uint8_t *cursor, const uint8_t *end, uint64_t *value)
{
    *value = *cursor;
    return __builtin_expect(*value < 0x80 && cursor < end, 1) ? cursor + 1 : mr_varint_get(cursor, end, value);
}

/* Validates the `size` bytes of records that were just copied to the end of sorter->data, and adds a sort entry for
 * each. With `has_bytes`, values are byte strings; otherwise they are counts. */
static inline mr_status add_entries(mr_bucket_sorter *sorter, size_t size, const int has_bytes)
{
    const uint8_t *data = sorter->data, *cursor = data + sorter->used, *end = cursor + size;
    entry *next = sorter->entries + sorter->count, *stop = sorter->entries + sorter->capacity;
    while (cursor < end) {
        uint64_t len = *cursor, value;
        /* Fast path: if both varints are one byte, a single load locates the next record. */
        if (__builtin_expect(len < 0x80 && len + 2 <= (uint64_t)(end - cursor) && next != stop, 1) &&
            __builtin_expect(has_bytes ? !cursor[len + 1] : cursor[len + 1] < 0x80, 1)) {
            *next++ = (entry){mr_word_padded(cursor + 1, len), (uint32_t)(cursor + 1 - data), (uint32_t)len};
            cursor += len + 2;
            continue;
        }
        if (next == stop || !(cursor = read_varint(cursor, end, &len)) || len >= (uint64_t)(end - cursor))
            return MR_CORRUPT;
        *next++ = (entry){mr_word_padded(cursor, len), (uint32_t)(cursor - data), (uint32_t)len};
        if (!(cursor = read_varint(cursor + len, end, &value)) || (has_bytes && value > (uint64_t)(end - cursor)))
            return MR_CORRUPT;
        cursor += has_bytes ? value : 0;
    }
    sorter->used += size;
    sorter->count = (size_t)(next - sorter->entries);
    return MR_OK;
}

mr_status mr_bucket_load(mr_bucket_sorter *sorter, uint32_t range, const uint8_t **cursor, const uint8_t *end)
{
    while (*cursor < end) {
        if (end - *cursor <= MR_CHUNK_HEAD)
            return MR_CORRUPT;
        uint64_t header = mr_double_get(*cursor);
        size_t size = (size_t)(header >> 32), max_records = size / 2 < MR_CHUNK_RECORDS ? size / 2 : MR_CHUNK_RECORDS;
        if ((uint32_t)header != range)
            return (uint32_t)header > range ? MR_OK : MR_CORRUPT;
        if (!size || size > (size_t)(end - *cursor) - MR_CHUNK_HEAD)
            return MR_CORRUPT;
        if (size > sorter->room - sorter->used || max_records > sorter->capacity - sorter->count)
            return sorter->used ? MR_NEED_ROOM : MR_CORRUPT;
        memcpy(sorter->data + sorter->used, *cursor + MR_CHUNK_HEAD, size);
        if (sorter->format ? add_entries(sorter, size, 1) : add_entries(sorter, size, 0))
            return MR_CORRUPT;
        *cursor += MR_CHUNK_HEAD + size;
    }
    return MR_OK;
}

static void insertion_sort(entry *entries, size_t n)
{
    for (size_t i = 1; i < n; i++) {
        entry item = entries[i];
        size_t j = i;
        for (; j && entries[j - 1].word > item.word; j--)
            entries[j] = entries[j - 1];
        entries[j] = item;
    }
}

/* Sorts entries by `word` (a key prefix packed into an integer) in one counting pass. This needs at most WORDS_MAX
 * distinct words, as in names with common parts. With more, returns 0 early and leaves the entries unchanged. */
static __attribute__((noinline)) int sort_few_words(entry *entries, size_t n, entry *scratch)
{
    enum { BITS = 8, SLOTS = 1 << BITS, WORDS_MAX = 64 };
    uint64_t words[SLOTS] = {0};
    uint32_t positions[SLOTS] = {0};
    entry distinct[WORDS_MAX];
    size_t count = 0;
    /* Count each distinct word in a hash table, and remember each entry's slot. */
    for (size_t i = 0; i < n; i++) {
        const uint64_t word = entries[i].word;
        size_t slot = word * 0x9E3779B97F4A7C15u >> (64 - BITS);
        for (; words[slot] != word; slot = (slot + 1) % SLOTS) {
            if (words[slot])
                continue;
            if (count == WORDS_MAX)
                return 0;
            words[slot] = word;
            distinct[count++] = (entry){word, (uint32_t)slot, 0};
            break;
        }
        positions[slot]++;
        scratch[i] = (entry){slot, entries[i].at, entries[i].len};
    }
    /* Sort the distinct words, convert their counts to start positions, and scatter the entries. */
    insertion_sort(distinct, count);
    for (uint32_t i = 0, start = 0; i < count; i++) {
        uint32_t size = positions[distinct[i].at];
        positions[distinct[i].at] = start;
        start += size;
    }
    for (size_t i = 0; i < n; i++)
        entries[positions[scratch[i].word]++] = (entry){words[scratch[i].word], scratch[i].at, scratch[i].len};
    return 1;
}

/* Computes the histograms of up to four bytes of each entry's `word` (its key prefix), starting at bit `shift`. Four
 * bytes usually decide the order. */
static void count_bytes(const entry *entries, size_t n, int shift, int bytes, uint32_t (*out)[256])
{
    uint32_t counts[4][256] = {{0}};
    for (size_t i = 0; i < n; i++) {
        const uint32_t word = (uint32_t)(entries[i].word >> shift);
#pragma GCC unroll 4
        for (int byte = 0; byte < 4; byte++)
            counts[byte][word >> 8 * byte & 0xFF]++;
    }
    memcpy(out, counts, (size_t)bytes * sizeof *counts);
}

/* Radix-sorts entries by the leading bytes of `word`, their key prefix. Returns the number of low bits left unsorted.
 */
static __attribute__((noinline)) int radix_sort(entry *entries, size_t n, entry *scratch)
{
    uint64_t differing = 0; /* the bits in which some words differ */
    for (size_t i = 1; i < n; i++)
        differing |= entries[i].word ^ entries[0].word;
    uint32_t counts[8][256];
    int shifts[8], passes = 0, shift = 56, counted_from = 64; /* the lowest bit that has a histogram */
    /* Choose the bytes to sort by, from the top. Each byte multiplies the expected ties per entry by the probability
     * that two entries share that byte. */
    for (double ties = (double)n; shift >= 0 && ties > TIES_TARGET; shift -= 8) {
        if (!(differing >> shift & 0xFF))
            continue;
        if (shift < counted_from) {
            counted_from = shift > 24 ? shift - 24 : 0;
            count_bytes(entries, n, counted_from, (shift - counted_from) / 8 + 1, counts + counted_from / 8);
        }
        uint64_t pairs = 0; /* pairs of entries with the same byte */
        for (uint32_t digit = 0, start = 0, *count = counts[shift / 8]; digit < 256; digit++) {
            uint32_t size = count[digit];
            pairs += (uint64_t)size * size;
            count[digit] = start;
            start += size;
        }
        ties *= (double)pairs / ((double)n * (double)n);
        shifts[passes++] = shift;
    }
    /* Scatter by the chosen bytes, least significant first. */
    entry *from = entries, *to = scratch;
    while (passes--) {
        const int pass_shift = shifts[passes];
        uint32_t *positions = counts[pass_shift / 8];
        for (size_t i = 0; i < n; i++)
            to[positions[from[i].word >> pass_shift & 0xFF]++] = from[i];
        entry *sorted = to;
        to = from;
        from = sorted;
    }
    if (from != entries)
        memcpy(entries, from, n * sizeof *entries);
    return shift + 8;
}

/* An entry packed into eight bytes. From the top: the code of its word, the key length and the key offset. Two arrays
 * of these fit in the space of the entries, so that a large bucket and its records stay in the L2 cache. */
typedef uint64_t __attribute__((may_alias)) packed_entry;
enum {
    OFFSET_BITS = 27,
    LEN_BITS = 64 - MR_WORD_CODE_BITS - OFFSET_BITS,
    CODE_SHIFT = OFFSET_BITS + LEN_BITS,
    DIGIT_BITS = MR_WORD_CODE_BITS / 2,
    DIGITS = 1 << DIGIT_BITS,
};

/* Returns whether every key offset and length fits its bit field in a packed_entry. */
static int can_pack(const entry *entries, size_t n)
{
    uint32_t offsets = 0;
    uint32_t lengths = 0;
    for (size_t i = 0; i < n; i++) {
        offsets |= entries[i].at;
        lengths |= entries[i].len;
    }
    return !(offsets >> OFFSET_BITS) && !(lengths >> LEN_BITS);
}

/* Sorts entries by `word` (their key prefix), after compressing it to a short order-preserving code (mr_word_code.h)
 * that needs only two radix passes. Replaces each word with its code plus 1. */
static __attribute__((noinline)) void sort_by_codes(entry *entries, size_t n)
{
    uint64_t sample[SAMPLE];
    mr_word_code code;
    for (size_t i = 0; i < SAMPLE; i++)
        sample[i] = entries[i * n / SAMPLE].word;
    mr_word_code_build(&code, sample, SAMPLE);

    packed_entry *front = (packed_entry *)entries;
    packed_entry *back = front + n;
    uint32_t low_starts[DIGITS] = {0};
    uint32_t high_starts[DIGITS] = {0};
    /* Pack the entries in place, and count both digits of each code. */
    for (size_t i = 0; i < n; i++) {
        const uint32_t word_code = mr_word_code_of(&code, &entries[i].word);
        low_starts[word_code % DIGITS]++;
        high_starts[word_code / DIGITS]++;
        front[i] = (uint64_t)word_code << CODE_SHIFT | (uint64_t)entries[i].len << OFFSET_BITS | entries[i].at;
    }
    for (uint32_t digit = 0, low_before = 0, high_before = 0; digit < DIGITS; digit++) {
        low_before += low_starts[digit];
        low_starts[digit] = low_before - low_starts[digit];
        high_before += high_starts[digit];
        high_starts[digit] = high_before - high_starts[digit];
    }
#pragma GCC unroll 2
    for (size_t i = 0; i < n; i++) {
        const uint64_t item = front[i];
        back[low_starts[(item >> CODE_SHIFT) % DIGITS]++] = item;
    }
#pragma GCC unroll 2
    for (size_t i = 0; i < n; i++) {
        const uint64_t item = back[i];
        front[high_starts[item >> (CODE_SHIFT + DIGIT_BITS)]++] = item;
    }
    for (size_t i = n; i--;) { /* unpack backwards, because each entry overwrites two packed entries */
        const uint64_t packed = front[i];
        const uint32_t len = (packed >> OFFSET_BITS) % (1u << LEN_BITS);
        entries[i] = (entry){(packed >> CODE_SHIFT) + 1, packed % (1u << OFFSET_BITS), len};
    }
}

/* Skips bytes that all keys share after `depth`, and returns the new depth. The steps double, so the cost is linear in
 * the bytes skipped. */
static size_t skip_common(const uint8_t *data, const entry *entries, size_t n, size_t depth)
{
    for (size_t step = 32;; depth += step, step *= 2) {
        for (size_t i = 0; i < n; i++) {
            if (entries[i].len - depth < step ||
                memcmp(data + entries[i].at + depth, data + entries[0].at + depth, step))
                return depth;
        }
    }
}

/* Insertion-sorts a few entries by their full keys, which agree before `depth`. Sets `word` to 0 for duplicates. */
static void sort_by_keys(const uint8_t *data, entry *entries, size_t n, size_t depth)
{
    for (size_t i = 1; i < n; i++) {
        entry item = entries[i];
        size_t j = i;
        int order = 1;
        for (; j; j--) {
            const entry *previous = &entries[j - 1];
            order = mr_bytes_compare(data + previous->at + depth, previous->len - depth, data + item.at + depth,
                                     item.len - depth);
            if (order <= 0)
                break;
            entries[j] = *previous;
        }
        entries[j] = (entry){order != 0, item.at, item.len};
    }
}

/* Sets each entry's `word` to the seven key bytes at offset `depth`, followed by a length tag. */
static inline void load_words(const uint8_t *data, entry *entries, size_t n, size_t depth)
{
    for (size_t i = 0; i < n; i++)
        entries[i].word = mr_word_padded(data + entries[i].at + depth, entries[i].len - depth);
}

/* Sorts entries whose keys agree before offset `depth`. Each entry's `word` must hold the next seven bytes of its key
 * (see load_words()). Sets `word` to 0 in each entry whose key equals the previous key. */
static void sort_group(const uint8_t *data, entry *entries, size_t n, entry *scratch, size_t depth)
{
    int may_code = 1; /* a code that left most entries tied is not tried again at the same depth */
    while (n > 1) {
        /* If all words are equal, either the keys are duplicates or later bytes decide. */
        const uint64_t first = entries[0].word;
        size_t equal_count = 1;
        while (equal_count < n && entries[equal_count].word == first)
            equal_count++;
        if (equal_count == n && mr_word_is_whole(first)) {
            for (size_t i = 1; i < n; i++)
                entries[i].word = 0;
            return;
        }
        if (equal_count == n && n <= FULL_COMPARE_MAX) {
            sort_by_keys(data, entries, n, depth + MR_WORD_BYTES);
            return;
        }
        if (equal_count == n) {
            depth = skip_common(data, entries, n, depth + MR_WORD_BYTES);
            load_words(data, entries, n, depth);
            may_code = 1;
            continue;
        }
        /* Otherwise, sort by the words, at least partially. */
        int unsorted_bits = 0;
        int is_coded = 0;
        if (n <= INSERTION_MAX) {
            insertion_sort(entries, n);
        } else if (!sort_few_words(entries, n, scratch)) {
            is_coded = may_code && n >= CODED_MIN && can_pack(entries, n);
            if (is_coded)
                sort_by_codes(entries, n);
            else
                unsorted_bits = radix_sort(entries, n, scratch);
            may_code = 0;
        }
        /* Sort each group of ties. A group of more than half the entries is handled by the outer loop instead of by
         * recursion. */
        const uint64_t sorted_bits = UINT64_MAX << unsorted_bits;
        size_t large_start = 0, large_size = 0;
        size_t prefetched = 0;
        for (size_t to = 1; to < n; to++) {
            if (__builtin_expect(((entries[to].word ^ entries[to - 1].word) & sorted_bits) != 0, 1))
                continue;
            const size_t from = to - 1;
            while (to < n && !((entries[to].word ^ entries[from].word) & sorted_bits))
                to++;
            if (n >= PREFETCH_MIN) { /* otherwise each small group would stall on loading its keys */
                for (prefetched = prefetched > to ? prefetched : to; prefetched < n && prefetched < to + AHEAD;
                     prefetched++)
                    __builtin_prefetch(data + entries[prefetched].at + depth + MR_WORD_BYTES);
            }
            if (is_coded) /* the codes have replaced the words */
                load_words(data, entries + from, to - from, depth);
            if (to - from > n / 2) {
                large_start = from;
                large_size = to - from;
            } else {
                sort_group(data, entries + from, to - from, scratch, depth);
            }
        }
        entries += large_start;
        n = large_size;
    }
}

void mr_bucket_sort(mr_bucket_sorter *sorter)
{
    sort_group(sorter->data, sorter->entries, sorter->count, sorter->scratch, 0);
    sorter->next = 0;
}

/* Reads the varint after a record's key, which mr_bucket_load() has validated. Returns the end of the varint. */
static inline const uint8_t *value_of(const mr_bucket_sorter *sorter, const entry *record, uint64_t *value)
{
    return read_varint(sorter->data + record->at + record->len, sorter->data + sorter->used, value);
}

/* Fast path: writes "key TAB count" lines while keys are short, unique in the bucket, and have a count from 1 to 9.
 * That is typical when there are too many distinct keys for the combiner. Returns the first unwritten entry. */
static inline size_t write_small_counts(const mr_bucket_sorter *sorter, size_t next, uint8_t **out, const uint8_t *end)
{
    enum { LINE_MAX = COPY + 4 };
    const uint8_t *data = sorter->data;
    const entry *entries = sorter->entries;
    const size_t capacity_limit = next + (size_t)(end - *out) / LINE_MAX;
    const size_t prefetch_limit = sorter->count > AHEAD ? sorter->count - AHEAD : 0;
    const size_t stop = capacity_limit < prefetch_limit ? capacity_limit : prefetch_limit;
    uint8_t *cursor = *out;
    for (; next < stop; next++) {
        const uint8_t *key = data + entries[next].at;
        const size_t len = entries[next].len;
        const uint8_t zigzag = key[len];
        if (len > COPY || zigzag < 2 || zigzag > 2 * 9 || zigzag % 2 || !entries[next + 1].word)
            break;
        __builtin_prefetch(data + entries[next + AHEAD].at);
        __builtin_prefetch(data + entries[next + AHEAD].at + COPY - 1);
        memcpy(cursor, key, COPY);
        cursor[len] = '\t';
        cursor[len + 1] = (uint8_t)('0' + zigzag / 2);
        cursor[len + 2] = '\n';
        cursor += len + 3;
    }
    *out = cursor;
    return next;
}

/* Sums the counts of equal keys, starting at entry *next, and writes each key whose sum is at least `min_count`.
 * Advances *next and *out. */
static mr_status write_counts(const mr_bucket_sorter *sorter, mr_emit emit, int64_t min_count, uint8_t **out,
                              const uint8_t *end, size_t *next, uint64_t *records, size_t *bytes_needed)
{
    const entry *entries = sorter->entries;
    /* Back off from the fast path when it stops early: switching between the two loops costs more than it saves. */
    size_t next_fast_entry = 0;
    while (*next < sorter->count) {
        if (emit == MR_EMIT_LINES && min_count <= 1 && *next >= next_fast_entry) {
            const size_t first = *next;
            *next = write_small_counts(sorter, first, out, end);
            *records += *next - first;
            next_fast_entry = *next - first < 2 ? *next + 32 : 0;
        }
        const entry record = entries[*next];
        if ((*bytes_needed = (size_t)record.len + OVERHEAD) > (size_t)(end - *out))
            return MR_NEED_FLUSH;
        int64_t sum = 0;
        do {
            if (*next + AHEAD < sorter->count) {
                __builtin_prefetch(sorter->data + entries[*next + AHEAD].at);
                __builtin_prefetch(sorter->data + entries[*next + AHEAD].at + entries[*next + AHEAD].len);
            }
            uint64_t count;
            value_of(sorter, &entries[*next], &count);
            if (!mr_int64_add(sum, mr_unzigzag(count), &sum))
                return MR_OVERFLOW;
        } while (++*next < sorter->count && !entries[*next].word);
        if (sum < min_count)
            continue;
        ++*records;
        if (emit == MR_EMIT_NOTHING)
            continue;
        uint8_t *cursor = emit == MR_EMIT_RECORDS ? mr_varint_put(*out, record.len) : *out;
        if (record.len <= 2 * COPY)
            memcpy(cursor, sorter->data + record.at, 2 * COPY);
        else
            mr_bytes_copy(cursor, sorter->data + record.at, record.len);
        cursor += record.len;
        if (emit == MR_EMIT_RECORDS) {
            *out = mr_varint_put(cursor, mr_zigzag(sum));
            continue;
        }
        cursor[0] = '\t';
        cursor[1] = (uint8_t)('0' + (uint8_t)sum);
        cursor += (uint64_t)sum < 10 ? 2 : 1 + mr_int64_format(sum, cursor + 1);
        *cursor = '\n';
        *out = cursor + 1;
    }
    return MR_OK;
}

/* Writes sorted line records, starting at entry *next, as text or as records. Advances *next and *out. */
static mr_status write_lines(const mr_bucket_sorter *sorter, mr_emit emit, uint8_t **out, const uint8_t *end,
                             size_t *next, uint64_t *records, size_t *bytes_needed)
{
    for (; *next < sorter->count; ++*next) {
        const entry *record = &sorter->entries[*next];
        if (*next + AHEAD < sorter->count) {
            __builtin_prefetch(sorter->data + record[AHEAD].at);
            __builtin_prefetch(sorter->data + record[AHEAD].at + record[AHEAD].len);
        }
        if (sorter->unique && !record->word)
            continue;
        uint64_t value_len;
        const uint8_t *key = sorter->data + record->at, *value = value_of(sorter, record, &value_len);
        size_t size = (size_t)(value + value_len - key);
        if ((*bytes_needed = size + OVERHEAD) > (size_t)(end - *out))
            return MR_NEED_FLUSH;
        if (emit == MR_EMIT_RECORDS) {
            *out = (uint8_t *)memcpy(mr_varint_put(*out, record->len), key, size) + size;
        } else if (emit == MR_EMIT_LINES) {
            uint8_t *line_end = mr_line_of_record(sorter->format, key, record->len, value, (size_t)value_len, *out);
            if (!line_end)
                return MR_CORRUPT;
            *out = line_end;
        }
        ++*records;
    }
    return MR_OK;
}

mr_status mr_bucket_write(mr_bucket_sorter *sorter, mr_emit emit, int64_t min_count, uint8_t *out, size_t capacity,
                          size_t *written, size_t *bytes_needed)
{
    const mr_bucket_sorter local = *sorter; /* local copies, which byte stores cannot alias */
    size_t next = local.next, needed = 0;
    uint64_t records = 0;
    uint8_t *cursor = out;
    mr_status status = local.format
                           ? write_lines(&local, emit, &cursor, out + capacity, &next, &records, &needed)
                           : write_counts(&local, emit, min_count, &cursor, out + capacity, &next, &records, &needed);
    sorter->next = next;
    sorter->records_out += records;
    *written = (size_t)(cursor - out);
    *bytes_needed = needed;
    return status;
}
