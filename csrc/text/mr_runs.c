#include "text/mr_runs.h"

#include "base/mr_lower.h"
#include "base/mr_utf8.h"
#include "strings/mr_characters.h"

#define INLINE static inline __attribute__((always_inline))

#define LANE 64   /* bytes loaded at once, one per bit of a mask */
#define STRIDE 60 /* a lane handles the characters that start in this many bytes, so all end before bit 63 */

#define ESCAPED_BYTES 0xDC00
#define CAPITAL_SIGMA 0x3A3
#define FINAL_SIGMA 0x3C2

#define PLANE_SHIFT 26 /* a cache entry is description | (plane + 1) << PLANE_SHIFT, so it is never 0 */

/* The kinds of characters that are written unchanged. 0 means that a character is replaced, or is not cached yet. */
enum { KIND_REJECTING = 1, KIND_SEPARATOR = 2, KIND_MEMBER = 3 };

/* Masks with a bit for each byte of a lane. */
typedef struct {
    uint64_t members;
    uint64_t rejecting;
    uint64_t newlines;
    uint64_t high_bits[4]; /* bits 7 to 4 of the bytes, which determine their role in UTF-8 */
    uint64_t continuing;   /* the bytes of a character after its first */
} lane_masks;

/* Copies LANE bytes, lowercases A-Z if rule->lower is set, and classifies the single-byte characters. */
typedef lane_masks (*load_lane_fn)(const mr_runs_rule *rule, const uint8_t *text, uint8_t *copy);

/* The output position and the state of the last run, which may continue in the next lane. */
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

/* ---- non-ASCII characters ---- */

INLINE uint64_t bits_below(size_t index)
{
    return ((uint64_t)1 << index) - 1;
}

/* Returns the code point to write for a character, given its cache entry. */
INLINE uint32_t replacement_of(uint32_t entry)
{
    return (entry & bits_below(PLANE_SHIFT)) >> MR_RUNS_POINT_SHIFT;
}

/* Returns the cache entry of a code point, calling rule->describe on a miss. Returns 0 if that call failed. */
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
    /* Also enter unchanged characters in the fast tables. Leave out ASCII and surrogates, because only an invalid
     * multi-byte sequence decodes to them. */
    if (replacement_of(entry) == point && tag == 1 && point >= 0x80 && (point & 0xF800) != 0xD800) {
        uint8_t *kinds = point < 0x800 ? rule->cache->two_byte_kinds : rule->cache->three_byte_kinds;
        uint8_t kind = KIND_SEPARATOR;
        if (entry & MR_RUNS_REJECTS)
            kind = KIND_REJECTING;
        else if (entry & MR_RUNS_MEMBER)
            kind = KIND_MEMBER;
        __atomic_store_n(&kinds[point], kind, __ATOMIC_RELAXED);
    }
    return entry;
}

int mr_runs_is_member(const mr_runs_rule *rule, uint32_t point)
{
    const uint32_t entry = entry_of(rule, point);
    return entry ? (int)(entry & MR_RUNS_MEMBER) : -1;
}

/* Returns the code point at the start of bytes[0, len), and sets *size. An invalid byte b decodes to U+DC00 + b. */
INLINE uint32_t decode(const uint8_t *bytes, size_t len, unsigned *size)
{
    *size = *bytes < 0x80 ? 1 : (unsigned)mr_utf8_size(bytes, len);
    if (*size)
        return mr_utf8_next(&bytes);
    *size = 1;
    return ESCAPED_BYTES + *bytes;
}

/* Returns the cache entry for the capital sigma at `offset`, or 0 on error. It becomes a final sigma if a cased letter
 * precedes it and none follows, skipping case-ignorable characters (Unicode 16.0, table 3-17). */
static __attribute__((noinline)) uint32_t entry_of_sigma(const mr_runs_rule *rule, mr_string text, size_t offset)
{
    uint32_t before = MR_RUNS_CASE_IGNORABLE;
    uint32_t after = MR_RUNS_CASE_IGNORABLE;
    unsigned size;
    for (size_t end = offset; end && before & MR_RUNS_CASE_IGNORABLE; end -= size) {
        size_t start = end - 1;
        while (start && end - start < 4 && mr_is_continuation_byte(text.at[start]))
            start--;
        const uint32_t point = decode(text.at + start, end - start, &size);
        before = entry_of(rule, start + size == end ? point : ESCAPED_BYTES);
    }
    for (size_t next = offset + 2; next < text.size && after & MR_RUNS_CASE_IGNORABLE; next += size)
        after = entry_of(rule, decode(text.at + next, text.size - next, &size));
    if (!before || !after)
        return 0;
    return entry_of(rule, before & ~after & MR_RUNS_CASED ? FINAL_SIGMA : CAPITAL_SIGMA);
}

/* Sets the mask bits for a character of `size` bytes that starts at `first_bit`, according to its cache entry. */
INLINE void add_character(lane_masks *masks, uint32_t entry, uint64_t first_bit, unsigned size)
{
    masks->members |= first_bit * bits_below(size) & -(uint64_t)(entry & MR_RUNS_MEMBER);
    masks->rejecting |= first_bit & -(uint64_t)(entry / MR_RUNS_REJECTS & 1);
    masks->continuing |= first_bit * (bits_below(size) - 1);
}

/* Classifies the two-byte and three-byte characters that start in the text chunk lane[0, size), and sets their bits in
 * `masks`. Skips characters that are not in the cache. Returns a mask of the bytes that it classified. */
INLINE uint64_t add_cached_characters(const mr_runs_cache *cache, const uint8_t *lane, lane_masks *masks, unsigned size)
{
    const uint64_t *high = masks->high_bits;
    const uint64_t continuations = high[0] & ~high[1];
    const uint64_t leads = high[0] & high[1] & continuations >> 1 & bits_below(size);
    const uint64_t leads_of_three = leads & high[2] & ~high[3] & continuations >> 2;
    uint64_t kinds = 0; /* each character's two-bit kind, at the position of its lead byte */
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
    const uint64_t cached_leads = (kinds | kinds >> 1) & leads;
    const uint64_t members = kinds & leads;
    masks->members |= members | members << 1 | (members & leads_of_three) << 2;
    masks->rejecting |= members & ~(kinds >> 1);
    masks->continuing = cached_leads << 1 | (cached_leads & leads_of_three) << 2;
    return cached_leads | masks->continuing;
}

/* Classifies the non-ASCII characters that start in lane[0, *size), a copy of the text at `offset`, and sets their bits
 * in `masks`. Replaces them in place if the rule maps them, for example to lower case.
 *
 * Sets *size to the end of the last character processed. Returns the number of text bytes consumed, or 0 on error.
 */
INLINE unsigned add_non_ascii(const mr_runs_rule *rule, mr_string text, size_t offset, uint8_t *lane, lane_masks *masks,
                              unsigned *size)
{
    uint64_t pending =
        masks->high_bits[0] & bits_below(*size) & ~add_cached_characters(rule->cache, lane, masks, *size);
    while (pending) {
        const unsigned index = (unsigned)__builtin_ctzll(pending);
        const uint64_t first_bit = pending & -pending;
        unsigned old_size;
        const uint32_t point = decode(lane + index, LANE - index, &old_size);
        const int needs_context = point == CAPITAL_SIGMA && rule->has_final_sigma;
        const uint32_t entry = needs_context ? entry_of_sigma(rule, text, offset + index) : entry_of(rule, point);
        if (!entry)
            return 0;
        const unsigned new_size = old_size == 1 ? 1 : mr_utf8_point_size(replacement_of(entry));
        if (old_size > 1)
            mr_utf8_put(lane + index, replacement_of(entry), new_size);
        if (new_size != old_size) { /* end the lane here: the next character may have been overwritten */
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
    /* Extend the lane to the end of its last character. */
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

/* Writes each run of characters that are in the rule's class (such as \w) on its own line, for the text chunk lane[0,
 * size). With `mark_lines`, an LF that does not end a run is treated as the end of an empty run. */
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
        /* Branch-free filter: rewind the output to the start of the run if the run is dropped. */
        const size_t is_kept = (writer->run_length >= rule->length_min) & (writer->run_length <= rule->length_max) &
                               !writer->run_rejecting;
        writer->out = writer->run_start + ((size_t)(writer->out - writer->run_start) & -is_kept);
        memset(writer->out, '\n', 2);
        writer->out += is_kept + (marks >> end & 1);
        writer->run_start = writer->out;
        writer->run_length = 0;
        writer->run_rejecting = 0;
    }
    /* A remaining start belongs to a run that continues in the next lane. */
    writer->is_open = starts != 0;
    extend_run(writer, lane, masks, (size_t)__builtin_ctzll(starts | (uint64_t)1 << size), size);
}

/* Writes each run of characters that are in the rule's class (such as \w) on its own line. Works on chunks of about 60
 * bytes, called lanes. Returns the end of the output, or NULL if rule->describe failed. */
INLINE uint8_t *write_runs(const mr_runs_rule *rule, mr_string text, uint8_t *out, load_lane_fn load, int is_filtered,
                           int mark_lines)
{
    _Alignas(LANE) uint8_t lane[2 * LANE] = {0};
    uint8_t padded[LANE];
    run_writer writer = {.out = out, .run_start = out};
    for (size_t pos = 0; pos < text.size;) {
        const size_t left = text.size - pos;
        const uint8_t *source = text.at + pos;
        __builtin_prefetch(source + 1024); /* the processor's own prefetching stops at the end of a page */
        if (left < LANE)
            source = memcpy(memset(padded, 0, LANE), source, left);
        lane_masks masks = load(rule, source, lane);
        unsigned size = left < STRIDE ? (unsigned)left : STRIDE;
        const int has_single_bytes = rule->is_bytes || !masks.high_bits[0];
        const unsigned consumed = has_single_bytes ? size : add_non_ascii(rule, text, pos, lane, &masks, &size);
        if (!consumed)
            return NULL;
        write_lane(rule, &writer, lane, &masks, size, is_filtered, mark_lines);
        pos += consumed;
    }
    write_lane(rule, &writer, lane, &(lane_masks){0}, 1, is_filtered, mark_lines); /* one separator ends the last run */
    return writer.out;
}

/* Calls write_runs() with constant options, so that the compiler specializes it for each combination. */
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

/* Copies 64 bytes, lowercasing A-Z if rule->lower is set, and returns masks with one bit per byte that classify them.
 * Works on eight bytes at a time, without vector instructions. */
INLINE lane_masks load_scalar(const mr_runs_rule *rule, const uint8_t *text, uint8_t *copy)
{
    lane_masks masks = {0};
    mr_copy_folded(copy, text, LANE, rule->lower);
    for (int offset = 0; offset < LANE; offset += 8) {
        const uint64_t bytes = mr_bytes_load(copy + offset, 8);
        const uint64_t no_newline =
            (((bytes & 0x7F * MR_EACH_BYTE) ^ '\n' * MR_EACH_BYTE) + 0x7F * MR_EACH_BYTE) | bytes;
        uint64_t flags = 0;
        for (int i = 0; i < 8; i++)
            flags |= (uint64_t)rule->byte_flags[copy[offset + i]] << 8 * i;
        masks.members |= lowest_bits(flags) << offset;
        masks.rejecting |= lowest_bits(flags / MR_RUNS_REJECTS) << offset;
        masks.newlines |= lowest_bits(~no_newline >> 7) << offset;
        for (int bit = 0; bit < 4; bit++)
            masks.high_bits[bit] |= lowest_bits(bytes >> (7 - bit)) << offset;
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

/* Returns a mask of the bytes that are in a 256-bit set. A shuffle yields 0 for an index of 0x80 or more, so each half
 * of the bitmap contributes only for its own byte values. */
INLINE MR_TARGET_AVX2 uint64_t in_bitmap(const uint8_t *bitmap, __m256i bytes)
{
    const __m256i low = _mm256_broadcastsi128_si256(_mm_loadu_si128((const __m128i *)bitmap));
    const __m256i high = _mm256_broadcastsi128_si256(_mm_loadu_si128((const __m128i *)(bitmap + 16)));
    const __m256i entries = _mm256_shuffle_epi8(low, bytes) | _mm256_shuffle_epi8(high, bytes ^ _mm256_set1_epi8(-128));
    const __m256i columns = _mm256_srli_epi16(bytes, 4) & _mm256_set1_epi8(15);
    const __m256i bits = _mm256_shuffle_epi8(_mm256_set1_epi64x((long long)BIT_OF_EACH_BYTE), columns);
    return top_bits(_mm256_cmpeq_epi8(entries & bits, bits));
}

/* Copies 64 bytes with AVX2, lowercasing A-Z if rule->lower is set. Returns bit masks that classify the bytes. */
INLINE MR_TARGET_AVX2 lane_masks load_avx2(const mr_runs_rule *rule, const uint8_t *text, uint8_t *copy)
{
    const __m256i case_bit = _mm256_set1_epi8(rule->lower ? 0x20 : 0);
    lane_masks masks = {0};
    for (int offset = 0; offset < LANE; offset += 32) {
        __m256i bytes = _mm256_loadu_si256((const __m256i *)(text + offset));
        const __m256i from_a = _mm256_cmpgt_epi8(bytes, _mm256_set1_epi8('A' - 1));
        bytes |= from_a & ~_mm256_cmpgt_epi8(bytes, _mm256_set1_epi8('Z')) & case_bit;
        _mm256_store_si256((__m256i *)(copy + offset), bytes);
        masks.members |= in_bitmap(rule->bitmaps[0], bytes) << offset;
        masks.rejecting |= in_bitmap(rule->bitmaps[1], bytes) << offset;
        masks.newlines |= top_bits(_mm256_cmpeq_epi8(bytes, _mm256_set1_epi8('\n'))) << offset;
        for (int bit = 0; bit < 4; bit++)
            masks.high_bits[bit] |= top_bits(_mm256_slli_epi16(bytes, bit)) << offset;
    }
    return masks;
}

MR_TARGET_AVX2 uint8_t *mr_runs_write_avx2(const mr_runs_rule *rule, mr_string text, uint8_t *out)
{
    return write_text(rule, text, out, load_avx2);
}

#elif defined(__aarch64__)
#include <arm_neon.h>

/* Copies 64 bytes with NEON, lowercasing A-Z if rule->lower is set. Returns bit masks that classify the bytes. */
INLINE lane_masks load_neon(const mr_runs_rule *rule, const uint8_t *text, uint8_t *copy)
{
    const uint8x16_t case_bit = vdupq_n_u8(rule->lower ? 0x20 : 0);
    const uint8x16_t position_bits = vreinterpretq_u8_u64(vdupq_n_u64(BIT_OF_EACH_BYTE));
    uint8x16_t tests[7][LANE / 16]; /* in the order of lane_masks; byte k has its result in bit k % 8 */
    uint64_t masks[7];
    for (int part = 0; part < LANE / 16; part++) {
        uint8x16_t bytes = vld1q_u8(text + 16 * part);
        bytes |= vcltq_u8(bytes - vdupq_n_u8('A'), vdupq_n_u8(26)) & case_bit;
        vst1q_u8(copy + 16 * part, bytes);
        const uint8x16_t rows = vsliq_n_u8(bytes, vshrq_n_u8(bytes, 7), 4);
        const uint8x16_t bits = vqtbl1q_u8(position_bits, vshrq_n_u8(bytes, 4));
        for (int flag = 0; flag < 2; flag++)
            tests[flag][part] = vtstq_u8(vqtbl2q_u8(vld1q_u8_x2(rule->bitmaps[flag]), rows), bits) & position_bits;
        tests[2][part] = vceqq_u8(bytes, vdupq_n_u8('\n')) & position_bits;
        for (int bit = 0; bit < 4; bit++)
            tests[3 + bit][part] = vtstq_u8(bytes, vdupq_n_u8(0x80 >> bit)) & position_bits;
    }
    for (int i = 0; i < 7; i++) { /* three rounds of pairwise sums combine eight bytes into one */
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
