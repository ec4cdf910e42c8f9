#include "formats/mr_parquet_bits.h"

#include <string.h>

#include "base/mr_bytes.h"
#include "base/mr_cpu.h"
#include "formats/mr_thrift.h"

#define DELTA_STEP 256 /* deltas unpacked at a time */

static inline uint64_t min_u64(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}
static inline uint32_t max_u32(uint32_t a, uint32_t b)
{
    return a > b ? a : b;
}

/* Unpacks groups of 8 bit-packed values of `width` bits each. Returns the largest value. */
uint32_t mr_unpack_scalar(const uint8_t *packed, unsigned width, size_t groups, uint32_t *out)
{
    const uint32_t mask = UINT32_MAX >> (32 - width);
    uint32_t largest = 0;
    for (; groups; groups--, packed += width, out += 8) {
#pragma GCC unroll 8
        for (unsigned i = 0; i < 8; i++) {
            out[i] = (uint32_t)(mr_bytes_load(packed + i * width / 8, 8) >> i * width % 8) & mask;
            largest = max_u32(largest, out[i]);
        }
    }
    return largest;
}

#if defined(__x86_64__)
#include <immintrin.h>

/* Unpacks four values per 128-bit half: a shuffle gathers the four bytes that contain each value, and a shift aligns
 * it. Four bytes cover up to 25 bits at any bit offset, so wider values fall back to scalar code. */
MR_TARGET_AVX2 uint32_t mr_unpack_avx2(const uint8_t *packed, unsigned width, size_t groups, uint32_t *out)
{
    if (width > 25)
        return mr_unpack_scalar(packed, width, groups, out);
    const int w = (int)width, odd = 4 * w % 8;
    const __m256i bits = _mm256_setr_epi32(0, w, 2 * w, 3 * w, odd, odd + w, odd + 2 * w, odd + 3 * w);
    const __m256i first_bytes = _mm256_mullo_epi32(_mm256_srli_epi32(bits, 3), _mm256_set1_epi32(0x01010101));
    const __m256i bytes = _mm256_add_epi32(first_bytes, _mm256_set1_epi32(0x03020100));
    const __m256i shifts = _mm256_and_si256(bits, _mm256_set1_epi32(7)), mask = _mm256_set1_epi32((1 << w) - 1);
    __m256i largest = _mm256_setzero_si256();
    for (; groups; groups--, packed += width, out += 8) {
        __m256i values = _mm256_loadu2_m128i((const __m128i *)(packed + width / 2), (const __m128i *)packed);
        values = _mm256_and_si256(_mm256_srlv_epi32(_mm256_shuffle_epi8(values, bytes), shifts), mask);
        largest = _mm256_max_epu32(largest, values);
        _mm256_storeu_si256((__m256i *)out, values);
    }
    __m128i half = _mm_max_epu32(_mm256_castsi256_si128(largest), _mm256_extracti128_si256(largest, 1));
    half = _mm_max_epu32(half, _mm_shuffle_epi32(half, 0x4E));
    return (uint32_t)_mm_cvtsi128_si32(_mm_max_epu32(half, _mm_shuffle_epi32(half, 0xB1)));
}
#endif

/* Returns the packed value with this index. `width` is 1 to 64, and the whole value must lie before `end`. */
static inline uint64_t value_at(const uint8_t *packed, const uint8_t *end, unsigned width, uint64_t index)
{
    const uint8_t *bytes = packed + index * width / 8;
    unsigned shift = (unsigned)(index * width % 8);
    uint64_t value =
        (end - bytes >= 8 ? mr_bytes_load(bytes, 8) : mr_bytes_load(bytes, (size_t)(end - bytes))) >> shift;
    if (shift + width > 64)
        value |= (uint64_t)bytes[8] << (64 - shift);
    return value & UINT64_MAX >> (64 - width);
}

/* Unpacks groups of 8 values without reading past `end`, by copying the last groups to a padded buffer. Returns the
 * largest value. */
static inline uint32_t unpack_groups(mr_unpack_fn unpack, const uint8_t *packed, const uint8_t *end, unsigned width,
                                     size_t groups, uint32_t *out)
{
    size_t size = (size_t)(end - packed);
    if (groups * width + MR_UNPACK_SLACK <= size)
        return unpack(packed, width, groups, out);
    size_t safe_groups = size > MR_UNPACK_SLACK ? (size - MR_UNPACK_SLACK) / width : 0;
    uint8_t padded[3 * MR_UNPACK_SLACK] = {0};
    memcpy(padded, packed + safe_groups * width, (groups - safe_groups) * width);
    return max_u32(unpack(packed, width, safe_groups, out),
                   unpack(padded, width, groups - safe_groups, out + 8 * safe_groups));
}

/* Unpacks `count` values of 1 to 32 bits, starting at index `first`. Returns the largest value. */
static inline uint32_t unpack_values(mr_unpack_fn unpack, const uint8_t *packed, const uint8_t *end, unsigned width,
                                     uint64_t first, size_t count, uint32_t *out)
{
    uint32_t largest = 0;
    size_t done = 0;
    /* Unpack single values up to a group boundary, then whole groups, then the remainder. */
    for (; done < count && (first + done) % 8; done++)
        largest = max_u32(largest, out[done] = (uint32_t)value_at(packed, end, width, first + done));
    size_t groups = (count - done) / 8;
    if (groups) {
        const uint8_t *first_group = packed + (first + done) / 8 * width;
        largest = max_u32(largest, unpack_groups(unpack, first_group, end, width, groups, out + done));
    }
    for (done += 8 * groups; done < count; done++)
        largest = max_u32(largest, out[done] = (uint32_t)value_at(packed, end, width, first + done));
    return largest;
}

mr_hybrid mr_hybrid_of(const uint8_t *data, size_t size, unsigned width, mr_unpack_fn unpack)
{
    return (mr_hybrid){.at = data, .end = data + size, .unpack = unpack, .width = width};
}

mr_hybrid mr_hybrid_of_bits(const uint8_t *data, size_t size, mr_unpack_fn unpack)
{
    return (mr_hybrid){
        .at = data + size, .end = data + size, .unpack = unpack, .width = 1, .packed = data, .count = 8 * size};
}

/* Advances to the next run, which may be empty. Returns 0 if the input has no further valid run. */
static inline int next_run(mr_hybrid *decoder)
{
    mr_thrift in = {decoder->at, decoder->end, MR_OK};
    uint64_t header = in.at < in.end && *in.at < 0x80 ? *in.at++ : mr_thrift_varint(&in);
    size_t remaining = (size_t)(in.end - in.at), size = (decoder->width + 7) / 8;
    if (in.status != MR_OK || header > UINT32_MAX)
        return 0;
    decoder->packed = NULL;
    decoder->next = decoder->value = 0;
    if (header & 1) {
        decoder->count = (header >> 1) * 8;
        size = (header >> 1) * decoder->width;
        if (size > remaining) { /* some writers omit the padding of the last group */
            size = remaining;
            decoder->count = 8 * remaining / decoder->width;
        }
        decoder->packed = decoder->width ? in.at : NULL;
    } else {
        if (size > remaining)
            return 0;
        decoder->count = header >> 1;
        for (size_t byte = 0; byte < size; byte++)
            decoder->value |= (uint32_t)in.at[byte] << 8 * byte;
    }
    decoder->at = in.at + size;
    return 1;
}

mr_status mr_hybrid_read(mr_hybrid *decoder, size_t count, uint32_t *out, uint32_t *largest)
{
    mr_hybrid runs = *decoder; /* a local copy can stay in registers */
    uint32_t max_value = 0;
    while (count) {
        while (runs.next == runs.count)
            if (!next_run(&runs))
                return MR_CORRUPT;
        size_t step = min_u64(count, runs.count - runs.next);
        if (runs.packed) {
            max_value =
                max_u32(max_value, unpack_values(runs.unpack, runs.packed, runs.end, runs.width, runs.next, step, out));
        } else {
            const uint32_t value = runs.value, four[4] = {value, value, value, value};
            for (size_t i = 0; i < step; i += MR_HYBRID_SLACK) {
                memcpy(out + i, four, sizeof four);
                memcpy(out + i + 4, four, sizeof four);
            }
            max_value = max_u32(max_value, value);
        }
        runs.next += step;
        out += step;
        count -= step;
    }
    *decoder = runs;
    *largest = max_value;
    return MR_OK;
}

mr_status mr_hybrid_skip(mr_hybrid *decoder, size_t count)
{
    while (count > decoder->count - decoder->next) {
        count -= decoder->count - decoder->next;
        if (!next_run(decoder))
            return MR_CORRUPT;
    }
    decoder->next += count;
    return MR_OK;
}

int mr_hybrid_skip_equal(mr_hybrid *decoder, size_t count, uint32_t value)
{
    mr_hybrid runs = *decoder;
    if (runs.next == runs.count && !next_run(&runs))
        return 0;
    if (runs.packed || runs.value != value || count > runs.count - runs.next)
        return 0;
    runs.next += count;
    *decoder = runs;
    return 1;
}

mr_status mr_delta_begin(mr_delta *decoder, const uint8_t *data, size_t size, size_t count_max, mr_unpack_fn unpack)
{
    *decoder = (mr_delta){.at = data, .end = data + size, .unpack = unpack};
    if (!size) /* a page of nulls may have no header */
        return MR_OK;
    mr_thrift in = {data, data + size, MR_OK};
    uint64_t block_values = mr_thrift_varint(&in), miniblocks = mr_thrift_varint(&in);
    decoder->left = mr_thrift_varint(&in);
    decoder->value = (uint64_t)mr_thrift_zigzag(&in);
    if (in.status != MR_OK || decoder->left > count_max || block_values > INT32_MAX)
        return MR_CORRUPT;
    if (!miniblocks || miniblocks > block_values || block_values % (8 * miniblocks))
        return MR_CORRUPT;
    decoder->at = in.at;
    decoder->is_first = decoder->left > 0;
    decoder->miniblocks = (uint32_t)miniblocks;
    decoder->miniblock_values = (uint32_t)(block_values / miniblocks);
    return MR_OK;
}

/* Advances to the next miniblock, reading a block header if needed. Returns 0 if the input is truncated or corrupt. */
static int next_miniblock(mr_delta *decoder)
{
    if (decoder->widths == decoder->widths_end) {
        mr_thrift in = {decoder->at, decoder->end, MR_OK};
        decoder->least_delta = (uint64_t)mr_thrift_zigzag(&in);
        const uint8_t *widths = mr_thrift_bytes(&in, decoder->miniblocks);
        if (in.status != MR_OK)
            return 0;
        decoder->widths = widths;
        decoder->at = decoder->widths_end = in.at;
    }
    decoder->width = *decoder->widths++;
    decoder->next = 0;
    decoder->count = (uint32_t)min_u64(decoder->left, decoder->miniblock_values);
    size_t bytes_left = (size_t)(decoder->end - decoder->at);
    if (decoder->width > 64 || (uint64_t)decoder->count * decoder->width > 8 * bytes_left)
        return 0;
    decoder->packed = decoder->at;
    decoder->at += min_u64(bytes_left, (uint64_t)decoder->miniblock_values / 8 * decoder->width);
    return 1;
}

mr_status mr_delta_read(mr_delta *decoder, size_t count, uint64_t *out)
{
    if (count > decoder->left)
        return MR_CORRUPT;
    uint64_t value = decoder->value;
    if (count && decoder->is_first) {
        *out++ = value;
        decoder->is_first = 0;
        decoder->left--;
        count--;
    }
    while (count) {
        if (decoder->next == decoder->count && !next_miniblock(decoder))
            return MR_CORRUPT;
        const size_t step = min_u64(min_u64(count, DELTA_STEP), decoder->count - decoder->next);
        const uint64_t min_delta = decoder->least_delta;
        if (!decoder->width) {
            for (size_t i = 0; i < step; i++)
                out[i] = value += min_delta;
        } else if (decoder->width <= 32) {
            uint32_t deltas[DELTA_STEP];
            unpack_values(decoder->unpack, decoder->packed, decoder->end, decoder->width, decoder->next, step, deltas);
            for (size_t i = 0; i < step; i++)
                out[i] = value += min_delta + deltas[i];
        } else {
            for (size_t i = 0; i < step; i++)
                out[i] = value +=
                    min_delta + value_at(decoder->packed, decoder->end, decoder->width, decoder->next + i);
        }
        decoder->next += (uint32_t)step;
        decoder->left -= step;
        out += step;
        count -= step;
    }
    decoder->value = value;
    return MR_OK;
}

const uint8_t *mr_delta_end(const mr_delta *decoder)
{
    mr_delta rest = *decoder;
    for (rest.left -= (uint64_t)rest.is_first + (rest.count - rest.next); rest.left; rest.left -= rest.count)
        if (!next_miniblock(&rest))
            return NULL;
    return rest.at;
}
