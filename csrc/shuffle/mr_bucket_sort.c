#include "shuffle/mr_bucket_sort.h"
#include "base/mr_bytes.h"
#include "shuffle/mr_word_code.h"
#include "values/mr_number.h"

#define SMALL 40    /* up to this size, insertion is faster than counting */
#define CODED 1024  /* from this size on, making a code for the words pays */
#define SAMPLE 512  /* words from which a code is made */
#define TINY 4      /* up to this size, equal words are followed by whole comparisons */
#define TIES 0.125  /* expected ties for each entry at which no further byte gets a pass */
#define COPY 16     /* bytes of a key that are copied at once */
#define AHEAD 12    /* entries ahead whose records are prefetched */
#define OVERHEAD 48 /* most bytes written for a record besides its key and value */

#define UNCACHED 16384 /* from so many entries on, their keys may exceed the L2 cache */

typedef mr_bucket_entry entry;

/* Reads a LEB128 number, which is mostly one byte. The byte at `end` must be readable. */
static inline const uint8_t *number(const uint8_t *at, const uint8_t *end, uint64_t *value)
{
    *value = *at;
    return __builtin_expect(*value < 0x80 && at < end, 1) ? at + 1 : mr_varint_get(at, end, value);
}

static inline mr_status add_entries(mr_bucket_sorter *sorter, size_t size, const int has_bytes)
{
    const uint8_t *data = sorter->data, *at = data + sorter->used, *end = at + size;
    entry *next = sorter->entries + sorter->count, *stop = sorter->entries + sorter->capacity;
    while (at < end) {
        uint64_t len = *at, value;
        /* With one byte for each number, the next record is found by a single load. */
        if (__builtin_expect(len < 0x80 && len + 2 <= (uint64_t)(end - at) && next != stop, 1) &&
            __builtin_expect(has_bytes ? !at[len + 1] : at[len + 1] < 0x80, 1)) {
            *next++ = (entry){mr_word_padded(at + 1, len), (uint32_t)(at + 1 - data), (uint32_t)len};
            at += len + 2;
            continue;
        }
        if (next == stop || !(at = number(at, end, &len)) || len >= (uint64_t)(end - at))
            return MR_CORRUPT;
        *next++ = (entry){mr_word_padded(at, len), (uint32_t)(at - data), (uint32_t)len};
        if (!(at = number(at + len, end, &value)) || (has_bytes && value > (uint64_t)(end - at)))
            return MR_CORRUPT;
        at += has_bytes ? value : 0;
    }
    sorter->used += size;
    sorter->count = (size_t)(next - sorter->entries);
    return MR_OK;
}

mr_status mr_bucket_load(mr_bucket_sorter *sorter, uint32_t range, const uint8_t **at, const uint8_t *end)
{
    while (*at < end) {
        if (end - *at <= MR_CHUNK_HEAD)
            return MR_CORRUPT;
        uint64_t head = mr_double_get(*at);
        size_t size = (size_t)(head >> 32), most = size / 2 < MR_CHUNK_RECORDS ? size / 2 : MR_CHUNK_RECORDS;
        if ((uint32_t)head != range)
            return (uint32_t)head > range ? MR_OK : MR_CORRUPT;
        if (!size || size > (size_t)(end - *at) - MR_CHUNK_HEAD)
            return MR_CORRUPT;
        if (size > sorter->room - sorter->used || most > sorter->capacity - sorter->count)
            return sorter->used ? MR_NEED_ROOM : MR_CORRUPT;
        memcpy(sorter->data + sorter->used, *at + MR_CHUNK_HEAD, size);
        if (sorter->format ? add_entries(sorter, size, 1) : add_entries(sorter, size, 0))
            return MR_CORRUPT;
        *at += MR_CHUNK_HEAD + size;
    }
    return MR_OK;
}

static void insertion_sort(entry *entries, size_t n)
{
    for (size_t i = 1; i < n; i++) {
        entry moved = entries[i];
        size_t j = i;
        for (; j && entries[j - 1].word > moved.word; j--)
            entries[j] = entries[j - 1];
        entries[j] = moved;
    }
}

/* Sorts by whole words in one counting pass if there are few different ones, as in names with common parts. Otherwise
 * it soon returns 0. */
static __attribute__((noinline)) int sort_few_words(entry *entries, size_t n, entry *scratch)
{
    enum { BITS = 8, SLOTS = 1 << BITS, WORDS_MAX = 64 };
    uint64_t words[SLOTS] = {0};
    uint32_t places[SLOTS] = {0};
    entry found[WORDS_MAX];
    size_t count = 0;
    for (size_t i = 0; i < n; i++) {
        const uint64_t word = entries[i].word;
        size_t slot = word * 0x9E3779B97F4A7C15u >> (64 - BITS);
        for (; words[slot] != word; slot = (slot + 1) % SLOTS) {
            if (words[slot])
                continue;
            if (count == WORDS_MAX)
                return 0;
            words[slot] = word;
            found[count++] = (entry){word, (uint32_t)slot, 0};
            break;
        }
        places[slot]++;
        scratch[i] = (entry){slot, entries[i].at, entries[i].len};
    }
    insertion_sort(found, count);
    for (uint32_t i = 0, before = 0; i < count; i++) {
        uint32_t size = places[found[i].at];
        places[found[i].at] = before;
        before += size;
    }
    for (size_t i = 0; i < n; i++)
        entries[places[scratch[i].word]++] = (entry){words[scratch[i].word], scratch[i].at, scratch[i].len};
    return 1;
}

/* Counts the values of up to four bytes of the words, from bit `shift` up. Four usually decide the order. */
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

/* Sorts by the leading bytes of the words, and returns the number of lower bits that it has ignored. */
static __attribute__((noinline)) int radix_sort(entry *entries, size_t n, entry *scratch)
{
    uint64_t differing = 0; /* the bits in which some words differ */
    for (size_t i = 1; i < n; i++)
        differing |= entries[i].word ^ entries[0].word;
    uint32_t counts[8][256];
    int shifts[8], passes = 0, shift = 56, counted = 64; /* the lowest bit that is counted */
    for (double ties = (double)n; shift >= 0 && ties > TIES; shift -= 8) {
        if (!(differing >> shift & 0xFF))
            continue;
        if (shift < counted) {
            counted = shift > 24 ? shift - 24 : 0;
            count_bytes(entries, n, counted, (shift - counted) / 8 + 1, counts + counted / 8);
        }
        uint64_t pairs = 0; /* of entries with the same byte */
        for (uint32_t digit = 0, before = 0, *count = counts[shift / 8]; digit < 256; digit++) {
            uint32_t size = count[digit];
            pairs += (uint64_t)size * size;
            count[digit] = before;
            before += size;
        }
        ties *= (double)pairs / ((double)n * (double)n);
        shifts[passes++] = shift;
    }
    entry *from = entries, *to = scratch;
    while (passes--) {
        const int by = shifts[passes];
        uint32_t *place = counts[by / 8];
        for (size_t i = 0; i < n; i++)
            to[place[from[i].word >> by & 0xFF]++] = from[i];
        entry *sorted = to;
        to = from;
        from = sorted;
    }
    if (from != entries)
        memcpy(entries, from, n * sizeof *entries);
    return shift + 8;
}

/* An entry in eight bytes: from the top, the code of its word, the length of its key, and the key's offset. Two arrays
 * of these fit where the entries were, so that a large bucket and its records stay in the L2 cache. */
typedef uint64_t __attribute__((may_alias)) packed_entry;
enum {
    AT_BITS = 27,
    LEN_BITS = 64 - MR_WORD_CODE_BITS - AT_BITS,
    CODE_SHIFT = AT_BITS + LEN_BITS,
    DIGIT_BITS = MR_WORD_CODE_BITS / 2,
    DIGITS = 1 << DIGIT_BITS,
};

static int can_pack(const entry *entries, size_t n)
{
    uint32_t offsets = 0;
    uint32_t lengths = 0;
    for (size_t i = 0; i < n; i++) {
        offsets |= entries[i].at;
        lengths |= entries[i].len;
    }
    return !(offsets >> AT_BITS) && !(lengths >> LEN_BITS);
}

/* Sorts by the codes of the words (mr_word_code.h) in two passes, and replaces each word by its code plus 1. */
static __attribute__((noinline)) void sort_by_codes(entry *entries, size_t n)
{
    uint64_t sample[SAMPLE];
    mr_word_code code;
    for (size_t i = 0; i < SAMPLE; i++)
        sample[i] = entries[i * n / SAMPLE].word;
    mr_word_code_make(&code, sample, SAMPLE);

    packed_entry *front = (packed_entry *)entries;
    packed_entry *back = front + n;
    uint32_t low[DIGITS] = {0};
    uint32_t high[DIGITS] = {0};
    for (size_t i = 0; i < n; i++) {
        const uint32_t number = mr_word_code_of(&code, &entries[i].word);
        low[number % DIGITS]++;
        high[number / DIGITS]++;
        front[i] = (uint64_t)number << CODE_SHIFT | (uint64_t)entries[i].len << AT_BITS | entries[i].at;
    }
    for (uint32_t digit = 0, low_before = 0, high_before = 0; digit < DIGITS; digit++) {
        low_before += low[digit];
        low[digit] = low_before - low[digit];
        high_before += high[digit];
        high[digit] = high_before - high[digit];
    }
#pragma GCC unroll 2
    for (size_t i = 0; i < n; i++) {
        const uint64_t moved = front[i];
        back[low[(moved >> CODE_SHIFT) % DIGITS]++] = moved;
    }
#pragma GCC unroll 2
    for (size_t i = 0; i < n; i++) {
        const uint64_t moved = back[i];
        front[high[moved >> (CODE_SHIFT + DIGIT_BITS)]++] = moved;
    }
    for (size_t i = n; i--;) { /* backwards, because an entry overwrites two packed ones */
        const uint64_t packed = front[i];
        const uint32_t len = (packed >> AT_BITS) % (1u << LEN_BITS);
        entries[i] = (entry){(packed >> CODE_SHIFT) + 1, packed % (1u << AT_BITS), len};
    }
}

/* Returns a greater depth up to which all keys agree. The steps double, so the cost is linear in the bytes skipped. */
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

/* Sorts a few entries whose keys agree before `depth` by the rest of their keys, however many words that takes. */
static void sort_by_keys(const uint8_t *data, entry *entries, size_t n, size_t depth)
{
    for (size_t i = 1; i < n; i++) {
        entry moved = entries[i];
        size_t j = i;
        int order = 1;
        for (; j; j--) {
            const entry *before = &entries[j - 1];
            order = mr_bytes_compare(data + before->at + depth, before->len - depth, data + moved.at + depth,
                                     moved.len - depth);
            if (order <= 0)
                break;
            entries[j] = *before;
        }
        entries[j] = (entry){order != 0, moved.at, moved.len};
    }
}

static inline void load_words(const uint8_t *data, entry *entries, size_t n, size_t depth)
{
    for (size_t i = 0; i < n; i++)
        entries[i].word = mr_word_padded(data + entries[i].at + depth, entries[i].len - depth);
}

/* Sorts entries whose keys agree before `depth`, and which hold their words there. */
static void sort_group(const uint8_t *data, entry *entries, size_t n, entry *scratch, size_t depth)
{
    int may_code = 1; /* a code that left most entries tied is not tried again at the same depth */
    while (n > 1) {
        const uint64_t first = entries[0].word;
        size_t equal = 1;
        while (equal < n && entries[equal].word == first)
            equal++;
        if (equal == n && mr_word_is_whole(first)) {
            for (size_t i = 1; i < n; i++)
                entries[i].word = 0;
            return;
        }
        if (equal == n && n <= TINY) {
            sort_by_keys(data, entries, n, depth + MR_WORD_BYTES);
            return;
        }
        if (equal == n) {
            depth = skip_common(data, entries, n, depth + MR_WORD_BYTES);
            load_words(data, entries, n, depth);
            may_code = 1;
            continue;
        }
        int ignored = 0;
        int is_coded = 0;
        if (n <= SMALL) {
            insertion_sort(entries, n);
        } else if (!sort_few_words(entries, n, scratch)) {
            is_coded = may_code && n >= CODED && can_pack(entries, n);
            if (is_coded)
                sort_by_codes(entries, n);
            else
                ignored = radix_sort(entries, n, scratch);
            may_code = 0;
        }
        const uint64_t sorted_bits = UINT64_MAX << ignored;
        size_t large = 0, large_size = 0;
        size_t prefetched = 0;
        for (size_t to = 1; to < n; to++) {
            if (__builtin_expect(((entries[to].word ^ entries[to - 1].word) & sorted_bits) != 0, 1))
                continue;
            const size_t from = to - 1;
            while (to < n && !((entries[to].word ^ entries[from].word) & sorted_bits))
                to++;
            if (n >= UNCACHED) { /* small groups of ties would each wait for their keys */
                for (prefetched = prefetched > to ? prefetched : to; prefetched < n && prefetched < to + AHEAD;
                     prefetched++)
                    __builtin_prefetch(data + entries[prefetched].at + depth + MR_WORD_BYTES);
            }
            if (is_coded) /* the codes have replaced the words */
                load_words(data, entries + from, to - from, depth);
            if (to - from > n / 2) {
                large = from;
                large_size = to - from;
            } else {
                sort_group(data, entries + from, to - from, scratch, depth);
            }
        }
        entries += large;
        n = large_size;
    }
}

void mr_bucket_sort(mr_bucket_sorter *sorter)
{
    sort_group(sorter->data, sorter->entries, sorter->count, sorter->scratch, 0);
    sorter->next = 0;
}

/* Reads the number behind a key, which mr_bucket_load() has checked. */
static inline const uint8_t *value_of(const mr_bucket_sorter *sorter, const entry *record, uint64_t *value)
{
    return number(sorter->data + record->at + record->len, sorter->data + sorter->used, value);
}

/* Writes lines for as long as keys are short, occur once in the bucket, and have a count from 1 to 9. Most do where
 * a table could not combine them, which is when there are many. Returns the first entry that it has not written. */
static inline size_t write_small_counts(const mr_bucket_sorter *sorter, size_t next, uint8_t **out, const uint8_t *end)
{
    enum { LINE_MAX = COPY + 4 };
    const uint8_t *data = sorter->data;
    const entry *entries = sorter->entries;
    const size_t fitting = next + (size_t)(end - *out) / LINE_MAX;
    const size_t last = sorter->count > AHEAD ? sorter->count - AHEAD : 0;
    const size_t stop = fitting < last ? fitting : last;
    uint8_t *at = *out;
    for (; next < stop; next++) {
        const uint8_t *key = data + entries[next].at;
        const size_t len = entries[next].len;
        const uint8_t zigzag = key[len];
        if (len > COPY || zigzag < 2 || zigzag > 2 * 9 || zigzag % 2 || !entries[next + 1].word)
            break;
        __builtin_prefetch(data + entries[next + AHEAD].at);
        __builtin_prefetch(data + entries[next + AHEAD].at + COPY - 1);
        memcpy(at, key, COPY);
        at[len] = '\t';
        at[len + 1] = (uint8_t)('0' + zigzag / 2);
        at[len + 2] = '\n';
        at += len + 3;
    }
    *out = at;
    return next;
}

static mr_status write_counts(const mr_bucket_sorter *sorter, mr_emit emit, int64_t least, uint8_t **out,
                              const uint8_t *end, size_t *next, uint64_t *records, size_t *want)
{
    const entry *entries = sorter->entries;
    size_t retry =
        0; /* where small counts are mixed with others, changing between the two loops costs more than it saves */
    while (*next < sorter->count) {
        if (emit == MR_EMIT_LINES && least <= 1 && *next >= retry) {
            const size_t first = *next;
            *next = write_small_counts(sorter, first, out, end);
            *records += *next - first;
            retry = *next - first < 2 ? *next + 32 : 0;
        }
        const entry record = entries[*next];
        if ((*want = (size_t)record.len + OVERHEAD) > (size_t)(end - *out))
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
        if (sum < least)
            continue;
        ++*records;
        if (emit == MR_EMIT_NOTHING)
            continue;
        uint8_t *at = emit == MR_EMIT_RECORDS ? mr_varint_put(*out, record.len) : *out;
        if (record.len <= 2 * COPY)
            memcpy(at, sorter->data + record.at, 2 * COPY);
        else
            mr_bytes_copy(at, sorter->data + record.at, record.len);
        at += record.len;
        if (emit == MR_EMIT_RECORDS) {
            *out = mr_varint_put(at, mr_zigzag(sum));
            continue;
        }
        at[0] = '\t';
        at[1] = (uint8_t)('0' + (uint8_t)sum);
        at += (uint64_t)sum < 10 ? 2 : 1 + mr_int64_format(sum, at + 1);
        *at = '\n';
        *out = at + 1;
    }
    return MR_OK;
}

static mr_status write_lines(const mr_bucket_sorter *sorter, mr_emit emit, uint8_t **out, const uint8_t *end,
                             size_t *next, uint64_t *records, size_t *want)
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
        if ((*want = size + OVERHEAD) > (size_t)(end - *out))
            return MR_NEED_FLUSH;
        if (emit == MR_EMIT_RECORDS) {
            *out = (uint8_t *)memcpy(mr_varint_put(*out, record->len), key, size) + size;
        } else if (emit == MR_EMIT_LINES) {
            uint8_t *after = mr_line_of_record(sorter->format, key, record->len, value, (size_t)value_len, *out);
            if (!after)
                return MR_CORRUPT;
            *out = after;
        }
        ++*records;
    }
    return MR_OK;
}

mr_status mr_bucket_write(mr_bucket_sorter *sorter, mr_emit emit, int64_t least, uint8_t *out, size_t room,
                          size_t *written, size_t *want)
{
    const mr_bucket_sorter held = *sorter; /* copies, which the bytes that are written cannot alias */
    size_t next = held.next, needed = 0;
    uint64_t records = 0;
    uint8_t *at = out;
    mr_status status = held.format ? write_lines(&held, emit, &at, out + room, &next, &records, &needed)
                                   : write_counts(&held, emit, least, &at, out + room, &next, &records, &needed);
    sorter->next = next;
    sorter->records_out += records;
    *written = (size_t)(at - out);
    *want = needed;
    return status;
}
