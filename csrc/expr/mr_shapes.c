#include "expr/mr_shapes.h"

#include "base/mr_cpu.h"
#include "base/mr_utf8.h"

#if defined(__x86_64__)
#include <immintrin.h>
#endif

/* A shape while it is written. */
typedef struct {
    uint8_t *shape;
    uint32_t *places;
    size_t used;
    uint32_t run; /* the last class, with the flag RUNS */
} writer;

static inline int32_t class_at(const mr_shapes *shapes, mr_string text, size_t at, size_t *size)
{
    uint32_t point = text.at[at];
    *size = 1;
    if (point < 0x80)
        return (int32_t)shapes->bytes[point];
    size_t count = 2u + (point >= 0xE0) + (point >= 0xF0), taken = 1;
    int is_lead = point >= 0xC2;
    for (point &= 0x7Fu >> count; taken < count && at + taken < text.size; taken++) {
        if ((text.at[at + taken] & 0xC0) != 0x80)
            break;
        point = point << 6 | (text.at[at + taken] & 0x3F);
    }
    if (is_lead && taken == count && point <= 0x10FFFF)
        *size = count;
    else
        point = 0xFFFD;
    uint32_t *entry = &shapes->points[point % MR_SHAPE_POINTS], plane = 1 + point / MR_SHAPE_POINTS;
    if (*entry >> MR_SHAPE_PLANE_SHIFT != plane) {
        int32_t found = shapes->classify(shapes->state, point);
        if (found < 0)
            return found;
        *entry = (uint32_t)found | plane << MR_SHAPE_PLANE_SHIFT;
    }
    return (int32_t)(*entry & ((1u << MR_SHAPE_PLANE_SHIFT) - 1));
}

int32_t mr_shapes_class(const mr_shapes *shapes, mr_string text, size_t at, size_t *size)
{
    return class_at(shapes, text, at, size);
}

/* Appends the symbol of a class. A stray byte gets none of several bytes, which might not fit into the room. */
static inline void put(writer *out, int32_t class, size_t at, size_t size)
{
    uint32_t symbol = (uint32_t)class & (size == 1 ? 0x7F : 0xFFFF);
    unsigned count = mr_utf8_point_size(symbol);
    mr_utf8_put(out->shape + out->used, symbol, count);
    for (unsigned i = 0; i < count; i++)
        out->places[out->used++] = (uint32_t)at;
}

/* Returns where the next piece may begin at the earliest, or SIZE_MAX. */
static inline size_t earliest(const mr_shapes *shapes, mr_string text, mr_shape_cursor *cursor)
{
    size_t at = cursor->at;
    if (!shapes->required.size || cursor->found > at)
        return at;
    size_t found = mr_shapes_find(shapes, text, at);
    if (found == SIZE_MAX)
        return found;
    cursor->found = found + 1;
    if (shapes->is_anchored || shapes->is_prefix)
        return shapes->is_anchored ? at : found;
    while (found > at && !(shapes->bytes[text.at[found]] & MR_SHAPE_ENDS))
        found--;
    return found;
}

void mr_shapes_prepare(mr_shapes *shapes)
{
#if defined(__x86_64__)
    shapes->has_avx2 = shapes->vector != &mr_vector_scalar;
#endif
    for (unsigned low = 0; low < 16; low++) {
        uint8_t last = shapes->begins[low] = shapes->ends[low] = 0;
        for (unsigned high = 0; high < 8; high++) {
            uint32_t class = shapes->bytes[16 * high + low];
            uint8_t symbol = (uint8_t)(class | (class & MR_SHAPE_RUNS ? 0x80 : 0));
            shapes->symbols[high][low] = symbol ^ last;
            shapes->begins[low] |= (uint8_t)(!!(class & MR_SHAPE_BEGINS) << high);
            shapes->ends[low] |= (uint8_t)(!!(class & MR_SHAPE_ENDS) << high);
            last = symbol;
        }
    }
    for (unsigned byte = 0; byte < 256; byte++)
        for (unsigned bit = 0, count = 0; bit < 8; bit++)
            if (byte >> bit & 1)
                shapes->ones[byte][count++] = (uint8_t)bit;
}

#if defined(__x86_64__)

MR_TARGET_AVX2 static inline __m256i both_lanes(const uint8_t *table)
{
    return _mm256_broadcastsi128_si256(_mm_loadu_si128((const __m128i *)table));
}

/* Loads the next 32 bytes. Behind the end of the text, it has bytes that are not ASCII. */
MR_TARGET_AVX2 static inline __m256i load(mr_string text, size_t at)
{
    size_t left = text.size - at;
    if (left >= 32)
        return _mm256_loadu_si256((const __m256i *)(text.at + at));
    if (text.size < 16) {
        uint8_t padded[32];
        memset(padded, 0x80, sizeof padded);
        mr_bytes_copy(padded, text.at + at, left);
        return _mm256_loadu_si256((const __m256i *)padded);
    }
    const __m128i padding = _mm_set1_epi8((char)0x80);
    const __m128i steps = _mm_setr_epi8(0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15);
    __m128i indices = _mm_add_epi8(steps, _mm_set1_epi8((char)(0x80 - left % 16))); /* negative behind the end */
    __m128i rest = _mm_shuffle_epi8(_mm_loadu_si128((const __m128i *)(text.at + text.size - 16)), indices);
    rest = _mm_or_si128(rest, _mm_and_si128(indices, padding));
    if (left < 16)
        return _mm256_set_m128i(padding, rest);
    return _mm256_set_m128i(rest, _mm_loadu_si128((const __m128i *)(text.at + at)));
}

/* Returns a bit for each byte that is ASCII and in a set. */
MR_TARGET_AVX2 static inline unsigned members(__m256i bytes, const uint8_t *set)
{
    const __m256i bits = _mm256_set1_epi64x((int64_t)0x8040201008040201);
    __m256i high = _mm256_and_si256(_mm256_srli_epi16(bytes, 4), _mm256_set1_epi8(7));
    __m256i found = _mm256_and_si256(_mm256_shuffle_epi8(both_lanes(set), bytes), _mm256_shuffle_epi8(bits, high));
    return ~(unsigned)_mm256_movemask_epi8(_mm256_cmpeq_epi8(found, _mm256_setzero_si256()));
}

/* This one also skips most pieces that are too short for a match. */
MR_TARGET_AVX2 static size_t skip_avx2(const mr_shapes *shapes, mr_string text, size_t at)
{
    for (unsigned count = 32; count == 32; at += count) {
        __m256i bytes = load(text, at);
        unsigned begins = members(bytes, shapes->begins), ends = members(bytes, shapes->ends);
        for (unsigned ahead = 1; ahead < shapes->shortest && ahead < 6; ahead++)
            begins &= ~(ends >> ahead);
        count = _tzcnt_u32(begins | (unsigned)_mm256_movemask_epi8(bytes));
    }
    return at;
}

MR_TARGET_AVX2 static size_t put_ascii_avx2(const mr_shapes *shapes, mr_string text, size_t at, writer *out)
{
    size_t used = out->used, first = at;
    __m256i last = _mm256_set1_epi8((char)(out->run && (out->run & 0xFFFF) < 0x80 ? out->run | 0x80 : 0));
    for (unsigned count = 32; count == 32; at += count) {
        __m256i bytes = load(text, at), symbols = _mm256_setzero_si256();
        count = _tzcnt_u32(members(bytes, shapes->ends) | (unsigned)_mm256_movemask_epi8(bytes));
        for (int high = 0; high < 8; high++) { /* a shuffle gives 0 for a negative index */
            symbols = _mm256_xor_si256(symbols, _mm256_shuffle_epi8(both_lanes(shapes->symbols[high]), bytes));
            bytes = _mm256_sub_epi8(bytes, _mm256_set1_epi8(16));
        }
        __m256i before = _mm256_alignr_epi8(symbols, _mm256_permute2x128_si256(last, symbols, 0x21), 15);
        __m256i in_runs = _mm256_and_si256(_mm256_cmpeq_epi8(symbols, before), symbols);
        unsigned repeated = (unsigned)_mm256_movemask_epi8(in_runs);
        uint8_t plain[32];
        _mm256_storeu_si256((__m256i *)plain, _mm256_and_si256(symbols, _mm256_set1_epi8(0x7F)));
        for (unsigned base = 0, kept = _bzhi_u32(~repeated, count); base < count; base += 8, kept >>= 8) {
            __m128i indices = _mm_loadl_epi64((const __m128i *)shapes->ones[kept & 0xFF]);
            __m128i some = _mm_shuffle_epi8(_mm_loadl_epi64((const __m128i *)(plain + base)), indices);
            __m256i places = _mm256_add_epi32(_mm256_cvtepu8_epi32(indices), _mm256_set1_epi32((int)(at + base)));
            _mm_storel_epi64((__m128i *)(out->shape + used), some);
            _mm256_storeu_si256((__m256i *)(out->places + used), places);
            used += (size_t)__builtin_popcount(kept & 0xFF);
        }
        last = symbols;
    }
    out->used = used;
    out->run = at > first ? shapes->bytes[text.at[at - 1]] | MR_SHAPE_RUNS : out->run;
    return at;
}

#endif

/* Returns the offset of the next byte that BEGINS or is not ASCII, or of the end. */
static inline size_t skip(const mr_shapes *shapes, mr_string text, size_t at)
{
#if defined(__x86_64__)
    if (shapes->has_avx2)
        return skip_avx2(shapes, text, at);
#endif
    while (at < text.size && !(shapes->bytes[text.at[at]] & (MR_SHAPE_BEGINS | MR_SHAPE_WIDE)))
        at++;
    return at;
}

/* Writes the symbols up to the next byte that ENDS or is not ASCII, or up to the end, and returns that offset. */
static inline size_t put_ascii(const mr_shapes *shapes, mr_string text, size_t at, writer *out)
{
#if defined(__x86_64__)
    if (shapes->has_avx2)
        return put_ascii_avx2(shapes, text, at, out);
#endif
    writer own = *out;
    for (; at < text.size; at++) {
        uint32_t class = shapes->bytes[text.at[at]];
        if (class & (MR_SHAPE_ENDS | MR_SHAPE_WIDE))
            break;
        own.shape[own.used] = (uint8_t)class;
        own.places[own.used] = (uint32_t)at;
        own.used += class != own.run;
        own.run = class | MR_SHAPE_RUNS;
    }
    *out = own;
    return at;
}

mr_status mr_shapes_next(const mr_shapes *shapes, mr_string text, mr_shape_cursor *cursor, uint8_t *shape,
                         uint32_t *places, size_t *size)
{
    while (cursor->at <= text.size && text.size - cursor->at >= shapes->shortest) {
        size_t at = earliest(shapes, text, cursor), step = 0;
        writer out = {shape, places, 0, 0};
        int32_t class = 0;
        if (at == SIZE_MAX)
            break;
        for (; at < text.size; at += step) {
            if (!shapes->is_anchored && !shapes->is_prefix && (at = skip(shapes, text, at)) == text.size)
                break;
            if ((class = class_at(shapes, text, at, &step)) < 0)
                return MR_CORRUPT;
            if (class & MR_SHAPE_BEGINS)
                break;
            if (shapes->is_anchored)
                return MR_NEED_INPUT;
        }
        if (at == text.size && shapes->shortest)
            break;
        if (shapes->has_context && at) {
            size_t before = at - 1;
            while (before && at - before < 4 && (text.at[before] & 0xC0) == 0x80)
                before--;
            if ((class = class_at(shapes, text, before, &step)) < 0)
                return MR_CORRUPT;
            put(&out, class, before, step);
        }
        size_t first = at;
        for (; at < text.size; at += step) {
            if (text.at[at] < 0x80 && (at = put_ascii(shapes, text, at, &out)) == text.size)
                break;
            if ((class = class_at(shapes, text, at, &step)) < 0)
                return MR_CORRUPT;
            if (class & MR_SHAPE_ENDS)
                break;
            if ((uint32_t)class != out.run)
                put(&out, class, at, step);
            out.run = (uint32_t)class | MR_SHAPE_RUNS;
        }
        cursor->at = shapes->is_anchored || at == text.size ? text.size + 1 : at;
        if (at - first < shapes->shortest)
            continue;
        if (shapes->has_context && at < text.size) {
            put(&out, class, at, step);
            at += step;
        }
        places[out.used] = (uint32_t)at;
        *size = out.used;
        return MR_OK;
    }
    return MR_NEED_INPUT;
}
