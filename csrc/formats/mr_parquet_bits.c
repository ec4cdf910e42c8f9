#include "formats/mr_parquet_bits.h"

#include <string.h>

#include "base/mr_bytes.h"
#include "base/mr_cpu.h"
#include "formats/mr_thrift.h"

#define DELTA_STEP 256 /* deltas that are unpacked at once */

static inline uint64_t least_of(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}
static inline uint32_t larger_of(uint32_t a, uint32_t b)
{
    return a > b ? a : b;
}

uint32_t mr_unpack_scalar(const uint8_t *packed, unsigned width, size_t groups, uint32_t *out)
{
    const uint32_t mask = UINT32_MAX >> (32 - width);
    uint32_t largest = 0;
    for (; groups; groups--, packed += width, out += 8) {
#pragma GCC unroll 8
        for (unsigned i = 0; i < 8; i++) {
            out[i] = (uint32_t)(mr_bytes_load(packed + i * width / 8, 8) >> i * width % 8) & mask;
            largest = larger_of(largest, out[i]);
        }
    }
    return largest;
}

#if defined(__x86_64__)
#include <immintrin.h>

/* Each half of a register takes four values: a shuffle gives each its four bytes, and a shift aligns it. That holds a
 * value of up to 25 bits at any bit offset. */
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

/* Returns one packed value of 1 to 64 bits, all of which are before `end`. */
static inline uint64_t value_at(const uint8_t *packed, const uint8_t *end, unsigned width, uint64_t index)
{
    const uint8_t *at = packed + index * width / 8;
    unsigned shift = (unsigned)(index * width % 8);
    uint64_t value = (end - at >= 8 ? mr_bytes_load(at, 8) : mr_bytes_load(at, (size_t)(end - at))) >> shift;
    if (shift + width > 64)
        value |= (uint64_t)at[8] << (64 - shift);
    return value & UINT64_MAX >> (64 - width);
}

/* Unpacks whole groups that end at `end` or before it. */
static inline uint32_t unpack_groups(mr_unpack_fn unpack, const uint8_t *packed, const uint8_t *end, unsigned width,
                                     size_t groups, uint32_t *out)
{
    size_t size = (size_t)(end - packed);
    if (groups * width + MR_UNPACK_SLACK <= size)
        return unpack(packed, width, groups, out);
    size_t safe = size > MR_UNPACK_SLACK ? (size - MR_UNPACK_SLACK) / width : 0;
    uint8_t padded[3 * MR_UNPACK_SLACK] = {0};
    memcpy(padded, packed + safe * width, (groups - safe) * width);
    return larger_of(unpack(packed, width, safe, out), unpack(padded, width, groups - safe, out + 8 * safe));
}

/* Unpacks `count` values of 1 to 32 bits from index `first` on. Returns the largest. */
static inline uint32_t unpack_values(mr_unpack_fn unpack, const uint8_t *packed, const uint8_t *end, unsigned width,
                                     uint64_t first, size_t count, uint32_t *out)
{
    uint32_t largest = 0;
    size_t done = 0;
    for (; done < count && (first + done) % 8; done++)
        largest = larger_of(largest, out[done] = (uint32_t)value_at(packed, end, width, first + done));
    size_t groups = (count - done) / 8;
    if (groups) {
        const uint8_t *at = packed + (first + done) / 8 * width;
        largest = larger_of(largest, unpack_groups(unpack, at, end, width, groups, out + done));
    }
    for (done += 8 * groups; done < count; done++)
        largest = larger_of(largest, out[done] = (uint32_t)value_at(packed, end, width, first + done));
    return largest;
}

mr_hybrid mr_hybrid_of(const uint8_t *at, size_t size, unsigned width, mr_unpack_fn unpack)
{
    return (mr_hybrid){.at = at, .end = at + size, .unpack = unpack, .width = width};
}

mr_hybrid mr_hybrid_of_bits(const uint8_t *at, size_t size, mr_unpack_fn unpack)
{
    return (mr_hybrid){
        .at = at + size, .end = at + size, .unpack = unpack, .width = 1, .packed = at, .count = 8 * size};
}

/* Moves to the next run, which may be empty. Returns 0 if there is none. */
static inline int next_run(mr_hybrid *from)
{
    mr_thrift in = {from->at, from->end, MR_OK};
    uint64_t head = in.at < in.end && *in.at < 0x80 ? *in.at++ : mr_thrift_varint(&in);
    size_t left = (size_t)(in.end - in.at), size = (from->width + 7) / 8;
    if (in.status != MR_OK || head > UINT32_MAX)
        return 0;
    from->packed = NULL;
    from->next = from->value = 0;
    if (head & 1) {
        from->count = (head >> 1) * 8;
        size = (head >> 1) * from->width;
        if (size > left) { /* some writers leave out the padding of the last group */
            size = left;
            from->count = 8 * left / from->width;
        }
        from->packed = from->width ? in.at : NULL;
    } else {
        if (size > left)
            return 0;
        from->count = head >> 1;
        for (size_t byte = 0; byte < size; byte++)
            from->value |= (uint32_t)in.at[byte] << 8 * byte;
    }
    from->at = in.at + size;
    return 1;
}

mr_status mr_hybrid_read(mr_hybrid *from, size_t count, uint32_t *out, uint32_t *largest)
{
    mr_hybrid runs = *from; /* a copy stays in registers */
    uint32_t most = 0;
    while (count) {
        while (runs.next == runs.count)
            if (!next_run(&runs))
                return MR_CORRUPT;
        size_t step = least_of(count, runs.count - runs.next);
        if (runs.packed) {
            most = larger_of(most, unpack_values(runs.unpack, runs.packed, runs.end, runs.width, runs.next, step, out));
        } else {
            const uint32_t value = runs.value, four[4] = {value, value, value, value};
            for (size_t i = 0; i < step; i += MR_HYBRID_SLACK) {
                memcpy(out + i, four, sizeof four);
                memcpy(out + i + 4, four, sizeof four);
            }
            most = larger_of(most, value);
        }
        runs.next += step;
        out += step;
        count -= step;
    }
    *from = runs;
    *largest = most;
    return MR_OK;
}

mr_status mr_hybrid_skip(mr_hybrid *from, size_t count)
{
    while (count > from->count - from->next) {
        count -= from->count - from->next;
        if (!next_run(from))
            return MR_CORRUPT;
    }
    from->next += count;
    return MR_OK;
}

int mr_hybrid_skip_equal(mr_hybrid *from, size_t count, uint32_t value)
{
    mr_hybrid runs = *from;
    if (runs.next == runs.count && !next_run(&runs))
        return 0;
    if (runs.packed || runs.value != value || count > runs.count - runs.next)
        return 0;
    runs.next += count;
    *from = runs;
    return 1;
}

mr_status mr_delta_begin(mr_delta *from, const uint8_t *at, size_t size, size_t count_max, mr_unpack_fn unpack)
{
    *from = (mr_delta){.at = at, .end = at + size, .unpack = unpack};
    if (!size) /* a page of nulls may have no header */
        return MR_OK;
    mr_thrift in = {at, at + size, MR_OK};
    uint64_t block_values = mr_thrift_varint(&in), miniblocks = mr_thrift_varint(&in);
    from->left = mr_thrift_varint(&in);
    from->value = (uint64_t)mr_thrift_zigzag(&in);
    if (in.status != MR_OK || from->left > count_max || block_values > INT32_MAX)
        return MR_CORRUPT;
    if (!miniblocks || miniblocks > block_values || block_values % (8 * miniblocks))
        return MR_CORRUPT;
    from->at = in.at;
    from->is_first = from->left > 0;
    from->miniblocks = (uint32_t)miniblocks;
    from->miniblock_values = (uint32_t)(block_values / miniblocks);
    return MR_OK;
}

/* Moves to the next miniblock. Returns 0 if the input lacks it. */
static int next_miniblock(mr_delta *from)
{
    if (from->widths == from->widths_end) {
        mr_thrift in = {from->at, from->end, MR_OK};
        from->least_delta = (uint64_t)mr_thrift_zigzag(&in);
        const uint8_t *widths = mr_thrift_bytes(&in, from->miniblocks);
        if (in.status != MR_OK)
            return 0;
        from->widths = widths;
        from->at = from->widths_end = in.at;
    }
    from->width = *from->widths++;
    from->next = 0;
    from->count = (uint32_t)least_of(from->left, from->miniblock_values);
    size_t left = (size_t)(from->end - from->at);
    if (from->width > 64 || (uint64_t)from->count * from->width > 8 * left)
        return 0;
    from->packed = from->at;
    from->at += least_of(left, (uint64_t)from->miniblock_values / 8 * from->width);
    return 1;
}

mr_status mr_delta_read(mr_delta *from, size_t count, uint64_t *out)
{
    if (count > from->left)
        return MR_CORRUPT;
    uint64_t value = from->value;
    if (count && from->is_first) {
        *out++ = value;
        from->is_first = 0;
        from->left--;
        count--;
    }
    while (count) {
        if (from->next == from->count && !next_miniblock(from))
            return MR_CORRUPT;
        const size_t step = least_of(least_of(count, DELTA_STEP), from->count - from->next);
        const uint64_t least = from->least_delta;
        if (!from->width) {
            for (size_t i = 0; i < step; i++)
                out[i] = value += least;
        } else if (from->width <= 32) {
            uint32_t deltas[DELTA_STEP];
            unpack_values(from->unpack, from->packed, from->end, from->width, from->next, step, deltas);
            for (size_t i = 0; i < step; i++)
                out[i] = value += least + deltas[i];
        } else {
            for (size_t i = 0; i < step; i++)
                out[i] = value += least + value_at(from->packed, from->end, from->width, from->next + i);
        }
        from->next += (uint32_t)step;
        from->left -= step;
        out += step;
        count -= step;
    }
    from->value = value;
    return MR_OK;
}

const uint8_t *mr_delta_end(const mr_delta *from)
{
    mr_delta rest = *from;
    for (rest.left -= (uint64_t)rest.is_first + (rest.count - rest.next); rest.left; rest.left -= rest.count)
        if (!next_miniblock(&rest))
            return NULL;
    return rest.at;
}
