#include "text/mr_runs.h"

#include "base/mr_lower.h"
#include "base/mr_utf8.h"
#include "strings/mr_characters.h"

#define INLINE static inline __attribute__((always_inline))

#define LANE 64   /* bytes that are loaded */
#define STRIDE 60 /* a lane has the characters that begin in so many bytes; they end before its last bit */

#define ESCAPED_BYTES 0xDC00
#define CAPITAL_SIGMA 0x3A3
#define FINAL_SIGMA 0x3C2

#define PLANE_SHIFT 26 /* a cache entry is a description, with the plane plus 1 from this bit on; so none is 0 */

/* The kind of a character that is written as it is. 0: it is replaced, or has not been seen. */
enum { KIND_REJECTING = 1, KIND_SEPARATOR = 2, KIND_MEMBER = 3 };

/* Masks with a bit for each byte of a lane. */
typedef struct {
    uint64_t members;
    uint64_t rejecting;
    uint64_t newlines;
    uint64_t high_bits[4]; /* bits 7 to 4 of the bytes, which tell their role in UTF-8 */
    uint64_t continuing;   /* the bytes of a character after its first */
} lane_masks;

/* Copies LANE bytes, lowers A-Z if the rule says so, and classifies the single bytes. */
typedef lane_masks (*load_lane_fn)(const mr_runs_rule *rule, const uint8_t *text, uint8_t *copy);

/* The output, and its last run, which may go on in the next lane. */
typedef struct {
    uint8_t *out;
    uint64_t is_open;
    uint8_t *run_start;
    size_t run_length;
    uint64_t run_rejecting;
} run_writer;

int mr_runs_prepare(mr_runs_rule *rule)
{
    memset(rule->byte_flags, 0, sizeof rule->byte_flags);
    memset(rule->bitmaps, 0, sizeof rule->bitmaps);
    for (uint32_t byte = 0; byte < (rule->is_bytes ? 256u : 128u); byte++) {
        const int32_t description = byte == '\n' ? 0 : rule->describe(rule->state, byte);
        if (description < 0)
            return 0;
        rule->byte_flags[byte] = description & (MR_RUNS_MEMBER | MR_RUNS_REJECTS);
        for (int flag = 0; flag < 2; flag++)
            rule->bitmaps[flag][byte / 128 * 16 + byte % 16] |= (uint8_t)((description >> flag & 1) << byte / 16 % 8);
    }
    return 1;
}

/* ---- characters beyond ASCII ---- */

INLINE uint64_t bits_below(size_t index)
{
    return ((uint64_t)1 << index) - 1;
}

INLINE uint32_t replacement_of(uint32_t entry)
{
    return (entry & bits_below(PLANE_SHIFT)) >> MR_RUNS_POINT_SHIFT;
}

/* Returns the cache entry of a code point, or 0 if `describe` failed. */
static uint32_t entry_of(const mr_runs_rule *rule, uint32_t point)
{
    const uint32_t tag = point / MR_RUNS_PLANE + 1;
    uint32_t entry = __atomic_load_n(&rule->cache->entries[point % MR_RUNS_PLANE], __ATOMIC_RELAXED);
    if (entry >> PLANE_SHIFT == tag)
        return entry;
    const int32_t description = rule->describe(rule->state, point);
    if (description < 0)
        return 0;
    entry = (uint32_t)description | tag << PLANE_SHIFT;
    __atomic_store_n(&rule->cache->entries[point % MR_RUNS_PLANE], entry, __ATOMIC_RELAXED);
    /* Only an invalid sequence of several bytes decodes to ASCII or to a surrogate. */
    if (replacement_of(entry) == point && tag == 1 && point >= 0x80 && (point & 0xF800) != 0xD800) {
        uint8_t *kinds = point < 0x800 ? rule->cache->two_byte_kinds : rule->cache->three_byte_kinds;
        const uint8_t kind = entry & MR_RUNS_REJECTS  ? KIND_REJECTING
                             : entry & MR_RUNS_MEMBER ? KIND_MEMBER
                                                      : KIND_SEPARATOR;
        __atomic_store_n(&kinds[point], kind, __ATOMIC_RELAXED);
    }
    return entry;
}

/* Returns the code point at the start of bytes[0, len), and sets its size. */
INLINE uint32_t decode(const uint8_t *bytes, size_t len, unsigned *size)
{
    *size = *bytes < 0x80 ? 1 : (unsigned)mr_utf8_size(bytes, len);
    if (*size)
        return mr_utf8_next(&bytes);
    *size = 1;
    return ESCAPED_BYTES + *bytes;
}

/* Returns the entry for the capital sigma at an offset, or 0. It is final if a cased letter precedes it and none
 * follows, apart from case-ignorable characters (Unicode 16.0, table 3-17). */
static __attribute__((noinline)) uint32_t entry_of_sigma(const mr_runs_rule *rule, mr_string text, size_t at)
{
    uint32_t before = MR_RUNS_CASE_IGNORABLE;
    uint32_t after = MR_RUNS_CASE_IGNORABLE;
    unsigned size;
    for (size_t end = at; end && before & MR_RUNS_CASE_IGNORABLE; end -= size) {
        size_t start = end - 1;
        while (start && end - start < 4 && mr_continues(text.at[start]))
            start--;
        const uint32_t point = decode(text.at + start, end - start, &size);
        before = entry_of(rule, start + size == end ? point : ESCAPED_BYTES);
    }
    for (size_t next = at + 2; next < text.size && after & MR_RUNS_CASE_IGNORABLE; next += size)
        after = entry_of(rule, decode(text.at + next, text.size - next, &size));
    if (!before || !after)
        return 0;
    return entry_of(rule, before & ~after & MR_RUNS_CASED ? FINAL_SIGMA : CAPITAL_SIGMA);
}

INLINE void add_character(lane_masks *masks, uint32_t entry, uint64_t first_bit, unsigned size)
{
    masks->members |= first_bit * bits_below(size) & -(uint64_t)(entry & MR_RUNS_MEMBER);
    masks->rejecting |= first_bit & -(uint64_t)(entry / MR_RUNS_REJECTS & 1);
    masks->continuing |= first_bit * (bits_below(size) - 1);
}

/* Adds the characters of two and three bytes that begin in lane[0, size) and have a kind. Returns their bytes. */
INLINE uint64_t add_known_characters(const mr_runs_cache *cache, const uint8_t *lane, lane_masks *masks, unsigned size)
{
    const uint64_t *high = masks->high_bits;
    const uint64_t continuations = high[0] & ~high[1];
    const uint64_t leads = high[0] & high[1] & continuations >> 1 & bits_below(size);
    const uint64_t leads_of_three = leads & high[2] & ~high[3] & continuations >> 2;
    uint64_t kinds = 0; /* two bits at each lead */
    for (uint64_t pending = leads & ~high[2]; pending; pending &= pending - 1) {
        const size_t index = (size_t)__builtin_ctzll(pending);
        const size_t point = (size_t)lane[index] * 64 + lane[index + 1] - (0xC0 * 64 + 0x80);
        kinds |= (uint64_t)__atomic_load_n(&cache->two_byte_kinds[point], __ATOMIC_RELAXED) << index;
    }
    for (uint64_t pending = leads_of_three; pending; pending &= pending - 1) {
        const size_t index = (size_t)__builtin_ctzll(pending);
        const size_t point =
            ((size_t)lane[index] * 64 + lane[index + 1]) * 64 + lane[index + 2] - (0xE0 * 4096 + 0x80 * 65);
        kinds |= (uint64_t)__atomic_load_n(&cache->three_byte_kinds[point], __ATOMIC_RELAXED) << index;
    }
    const uint64_t known = (kinds | kinds >> 1) & leads;
    const uint64_t members = kinds & leads;
    masks->members |= members | members << 1 | (members & leads_of_three) << 2;
    masks->rejecting |= members & ~(kinds >> 1);
    masks->continuing = known << 1 | (known & leads_of_three) << 2;
    return known | masks->continuing;
}

/* Adds the characters beyond ASCII that begin in lane[0, *size) to the masks, and replaces them in place. The lane is a
 * copy of the text from `at` on. Sets its new size, and returns how many bytes of text it stands for; 0 for an error.
 */
INLINE unsigned add_non_ascii(const mr_runs_rule *rule, mr_string text, size_t at, uint8_t *lane, lane_masks *masks,
                              unsigned *size)
{
    uint64_t pending = masks->high_bits[0] & bits_below(*size) & ~add_known_characters(rule->cache, lane, masks, *size);
    while (pending) {
        const unsigned index = (unsigned)__builtin_ctzll(pending);
        const uint64_t first_bit = pending & -pending;
        unsigned old_size;
        const uint32_t point = decode(lane + index, LANE - index, &old_size);
        const int needs_context = point == CAPITAL_SIGMA && rule->has_final_sigma;
        const uint32_t entry = needs_context ? entry_of_sigma(rule, text, at + index) : entry_of(rule, point);
        if (!entry)
            return 0;
        const unsigned new_size = old_size == 1 ? 1 : mr_utf8_point_size(replacement_of(entry));
        if (old_size > 1)
            mr_utf8_put(lane + index, replacement_of(entry), new_size);
        if (new_size != old_size) { /* the replacement may have overwritten the next character */
            masks->members &= first_bit - 1;
            masks->rejecting &= first_bit - 1;
            masks->newlines &= first_bit - 1;
            masks->continuing &= first_bit - 1;
            add_character(masks, entry, first_bit, new_size);
            *size = index + new_size;
            return index + old_size;
        }
        add_character(masks, entry, first_bit, new_size);
        pending &= ~bits_below(index + old_size);
    }
    *size += (unsigned)__builtin_ctzll(~(masks->continuing >> *size));
    return *size;
}

/* ---- runs ---- */

/* Appends lane[start, end) to the last run. Copies of a fixed size avoid a branch that short words would mispredict. */
INLINE void extend_run(run_writer *writer, const uint8_t *lane, const lane_masks *masks, size_t start, size_t end)
{
    const uint64_t range = bits_below(end) - bits_below(start);
    memcpy(writer->out, lane + start, LANE / 2);
    if (__builtin_expect(end - start > LANE / 2, 0))
        memcpy(writer->out + LANE / 2, lane + start + LANE / 2, LANE / 2);
    writer->out += end - start;
    writer->run_length += (size_t)__builtin_popcountll(range & ~masks->continuing);
    writer->run_rejecting |= range & masks->rejecting;
}

/* Writes the runs of lane[0, size). A marked LF that ends no run counts as the end of an empty one. */
INLINE void write_lane(const mr_runs_rule *rule, run_writer *writer, const uint8_t *lane, const lane_masks *masks,
                       unsigned size, int is_filtered, int mark_lines)
{
    const uint64_t marks = mark_lines ? masks->newlines : 0;
    const uint64_t after_member = masks->members << 1 | writer->is_open;
    uint64_t starts = (~after_member & (masks->members | marks) & bits_below(size)) | writer->is_open;
    uint64_t ends = ~masks->members & (after_member | marks) & bits_below(size);
    for (; ends; starts &= starts - 1, ends &= ends - 1) {
        const size_t end = (size_t)__builtin_ctzll(ends);
        extend_run(writer, lane, masks, (size_t)__builtin_ctzll(starts), end);
        if (!is_filtered) {
            memset(writer->out, '\n', 2);
            writer->out += 1 + ((marks & after_member) >> end & 1);
            continue;
        }
        const size_t is_kept = (writer->run_length >= rule->length_min) & (writer->run_length <= rule->length_max) &
                               !writer->run_rejecting;
        writer->out = writer->run_start + ((size_t)(writer->out - writer->run_start) & -is_kept);
        memset(writer->out, '\n', 2);
        writer->out += is_kept + (marks >> end & 1);
        writer->run_start = writer->out;
        writer->run_length = 0;
        writer->run_rejecting = 0;
    }
    writer->is_open = starts != 0;
    extend_run(writer, lane, masks, (size_t)__builtin_ctzll(starts | (uint64_t)1 << size), size);
}

INLINE uint8_t *write_runs(const mr_runs_rule *rule, mr_string text, uint8_t *out, load_lane_fn load, int is_filtered,
                           int mark_lines)
{
    _Alignas(LANE) uint8_t lane[2 * LANE] = {0};
    uint8_t padded[LANE];
    run_writer writer = {.out = out, .run_start = out};
    for (size_t at = 0; at < text.size;) {
        const size_t left = text.size - at;
        const uint8_t *source = text.at + at;
        __builtin_prefetch(source + 1024); /* the processor's own prefetching stops at the end of a page */
        if (left < LANE)
            source = memcpy(memset(padded, 0, LANE), source, left);
        lane_masks masks = load(rule, source, lane);
        unsigned size = left < STRIDE ? (unsigned)left : STRIDE;
        const int has_single_bytes = rule->is_bytes || !masks.high_bits[0];
        const unsigned consumed = has_single_bytes ? size : add_non_ascii(rule, text, at, lane, &masks, &size);
        if (!consumed)
            return NULL;
        write_lane(rule, &writer, lane, &masks, size, is_filtered, mark_lines);
        at += consumed;
    }
    write_lane(rule, &writer, lane, &(lane_masks){0}, 1, is_filtered, mark_lines); /* one separator ends the last run */
    return writer.out;
}

/* With constant options, the compiler drops the work that a variant does not need. */
INLINE uint8_t *write_text(const mr_runs_rule *rule, mr_string text, uint8_t *out, load_lane_fn load)
{
    if (rule->is_filtered)
        return write_runs(rule, text, out, load, 1, rule->mark_lines);
    return rule->mark_lines ? write_runs(rule, text, out, load, 0, 1) : write_runs(rule, text, out, load, 0, 0);
}

/* ---- instruction sets ---- */

/* Moves the lowest bit of byte k to bit k. No two partial products overlap, so nothing carries. */
INLINE uint64_t lowest_bits(uint64_t bytes)
{
    return (bytes & MR_EACH_BYTE) * 0x0102040810204080u >> 56;
}

INLINE lane_masks load_scalar(const mr_runs_rule *rule, const uint8_t *text, uint8_t *copy)
{
    lane_masks masks = {0};
    mr_copy_folded(copy, text, LANE, rule->lower);
    for (int at = 0; at < LANE; at += 8) {
        const uint64_t bytes = mr_bytes_load(copy + at, 8);
        const uint64_t no_newline =
            (((bytes & 0x7F * MR_EACH_BYTE) ^ '\n' * MR_EACH_BYTE) + 0x7F * MR_EACH_BYTE) | bytes;
        uint64_t flags = 0;
        for (int i = 0; i < 8; i++)
            flags |= (uint64_t)rule->byte_flags[copy[at + i]] << 8 * i;
        masks.members |= lowest_bits(flags) << at;
        masks.rejecting |= lowest_bits(flags / MR_RUNS_REJECTS) << at;
        masks.newlines |= lowest_bits(~no_newline >> 7) << at;
        for (int bit = 0; bit < 4; bit++)
            masks.high_bits[bit] |= lowest_bits(bytes >> (7 - bit)) << at;
    }
    return masks;
}

uint8_t *mr_runs_write_scalar(const mr_runs_rule *rule, mr_string text, uint8_t *out)
{
    return write_text(rule, text, out, load_scalar);
}

#define BIT_OF_EACH_BYTE 0x8040201008040201u /* byte k has bit k */

#if defined(__x86_64__)
#include <immintrin.h>

INLINE MR_TARGET_AVX2 uint64_t top_bits(__m256i bytes)
{
    return (uint32_t)_mm256_movemask_epi8(bytes);
}

/* A shuffle gives 0 for an index from 0x80 on, so each half of the bitmap answers only for its own bytes. */
INLINE MR_TARGET_AVX2 uint64_t in_bitmap(const uint8_t *bitmap, __m256i bytes)
{
    const __m256i low = _mm256_broadcastsi128_si256(_mm_loadu_si128((const __m128i *)bitmap));
    const __m256i high = _mm256_broadcastsi128_si256(_mm_loadu_si128((const __m128i *)(bitmap + 16)));
    const __m256i entries = _mm256_shuffle_epi8(low, bytes) | _mm256_shuffle_epi8(high, bytes ^ _mm256_set1_epi8(-128));
    const __m256i columns = _mm256_srli_epi16(bytes, 4) & _mm256_set1_epi8(15);
    const __m256i bits = _mm256_shuffle_epi8(_mm256_set1_epi64x((long long)BIT_OF_EACH_BYTE), columns);
    return top_bits(_mm256_cmpeq_epi8(entries & bits, bits));
}

INLINE MR_TARGET_AVX2 lane_masks load_avx2(const mr_runs_rule *rule, const uint8_t *text, uint8_t *copy)
{
    const __m256i case_bit = _mm256_set1_epi8(rule->lower ? 0x20 : 0);
    lane_masks masks = {0};
    for (int at = 0; at < LANE; at += 32) {
        __m256i bytes = _mm256_loadu_si256((const __m256i *)(text + at));
        const __m256i from_a = _mm256_cmpgt_epi8(bytes, _mm256_set1_epi8('A' - 1));
        bytes |= from_a & ~_mm256_cmpgt_epi8(bytes, _mm256_set1_epi8('Z')) & case_bit;
        _mm256_store_si256((__m256i *)(copy + at), bytes);
        masks.members |= in_bitmap(rule->bitmaps[0], bytes) << at;
        masks.rejecting |= in_bitmap(rule->bitmaps[1], bytes) << at;
        masks.newlines |= top_bits(_mm256_cmpeq_epi8(bytes, _mm256_set1_epi8('\n'))) << at;
        for (int bit = 0; bit < 4; bit++)
            masks.high_bits[bit] |= top_bits(_mm256_slli_epi16(bytes, bit)) << at;
    }
    return masks;
}

MR_TARGET_AVX2 uint8_t *mr_runs_write_avx2(const mr_runs_rule *rule, mr_string text, uint8_t *out)
{
    return write_text(rule, text, out, load_avx2);
}

#elif defined(__aarch64__)
#include <arm_neon.h>

INLINE lane_masks load_neon(const mr_runs_rule *rule, const uint8_t *text, uint8_t *copy)
{
    const uint8x16_t case_bit = vdupq_n_u8(rule->lower ? 0x20 : 0);
    const uint8x16_t places = vreinterpretq_u8_u64(vdupq_n_u64(BIT_OF_EACH_BYTE));
    uint8x16_t tests[7][LANE / 16]; /* in the order of lane_masks; each byte has the bit of its place among eight */
    uint64_t masks[7];
    for (int part = 0; part < LANE / 16; part++) {
        uint8x16_t bytes = vld1q_u8(text + 16 * part);
        bytes |= vcltq_u8(bytes - vdupq_n_u8('A'), vdupq_n_u8(26)) & case_bit;
        vst1q_u8(copy + 16 * part, bytes);
        const uint8x16_t rows = vsliq_n_u8(bytes, vshrq_n_u8(bytes, 7), 4);
        const uint8x16_t bits = vqtbl1q_u8(places, vshrq_n_u8(bytes, 4));
        for (int flag = 0; flag < 2; flag++)
            tests[flag][part] = vtstq_u8(vqtbl2q_u8(vld1q_u8_x2(rule->bitmaps[flag]), rows), bits) & places;
        tests[2][part] = vceqq_u8(bytes, vdupq_n_u8('\n')) & places;
        for (int bit = 0; bit < 4; bit++)
            tests[3 + bit][part] = vtstq_u8(bytes, vdupq_n_u8(0x80 >> bit)) & places;
    }
    for (int i = 0; i < 7; i++) { /* three rounds of pairwise sums bring eight bytes into one */
        const uint8x16_t sums = vpaddq_u8(vpaddq_u8(tests[i][0], tests[i][1]), vpaddq_u8(tests[i][2], tests[i][3]));
        masks[i] = vgetq_lane_u64(vreinterpretq_u64_u8(vpaddq_u8(sums, sums)), 0);
    }
    return (lane_masks){masks[0], masks[1], masks[2], {masks[3], masks[4], masks[5], masks[6]}, 0};
}

uint8_t *mr_runs_write_neon(const mr_runs_rule *rule, mr_string text, uint8_t *out)
{
    return write_text(rule, text, out, load_neon);
}
#endif
