#include "expr/mr_shapes.h"

#include "base/mr_cpu.h"
#include "base/mr_utf8.h"

#if defined(__x86_64__)
#include <immintrin.h>
#endif

/* The output buffers of the shape being written. */
typedef struct {
    uint8_t *shape;
    uint32_t *places;
    size_t used;
    uint32_t run; /* the previous class | MR_SHAPE_RUNS; an equal class is not written again */
} shape_writer;

/* Decodes the character at `offset`, sets *size to its length, and returns its regex class, or -1 if `classify` fails.
 * Non-ASCII classes are cached. An invalid byte is treated as U+FFFD. */
static inline int32_t class_at(const mr_shapes *shapes, mr_string text, size_t offset, size_t *size)
{
    uint32_t point = text.at[offset];
    *size = 1;
    if (point < 0x80)
        return (int32_t)shapes->bytes[point];
    size_t expected_size = 2u + (point >= 0xE0) + (point >= 0xF0), decoded_size = 1;
    int is_lead = point >= 0xC2;
    for (point &= 0x7Fu >> expected_size; decoded_size < expected_size && offset + decoded_size < text.size;
         decoded_size++) {
        if ((text.at[offset + decoded_size] & 0xC0) != 0x80)
            break;
        point = point << 6 | (text.at[offset + decoded_size] & 0x3F);
    }
    if (is_lead && decoded_size == expected_size && point <= 0x10FFFF)
        *size = expected_size;
    else
        point = 0xFFFD;
    uint32_t *entry = &shapes->points[point % MR_SHAPE_POINTS], plane = 1 + point / MR_SHAPE_POINTS;
    if (*entry >> MR_SHAPE_PLANE_SHIFT != plane) {
        int32_t new_class = shapes->classify(shapes->state, point);
        if (new_class < 0)
            return new_class;
        *entry = (uint32_t)new_class | plane << MR_SHAPE_PLANE_SHIFT;
    }
    return (int32_t)(*entry & ((1u << MR_SHAPE_PLANE_SHIFT) - 1));
}

int32_t mr_shapes_class(const mr_shapes *shapes, mr_string text, size_t offset, size_t *size)
{
    return class_at(shapes, text, offset, size);
}

/* Appends a symbol for the `size`-byte character at text position `offset`. A symbol stands for all characters that the
 * regex treats alike. An invalid byte always gets a one-byte symbol, because a longer one could overflow the buffer. */
static inline void put_symbol(shape_writer *out, int32_t class, size_t offset, size_t size)
{
    uint32_t symbol = (uint32_t)class & (size == 1 ? 0x7F : 0xFFFF);
    unsigned count = mr_utf8_point_size(symbol);
    mr_utf8_put(out->shape + out->used, symbol, count);
    for (unsigned i = 0; i < count; i++)
        out->places[out->used++] = (uint32_t)offset;
}

/* Returns the earliest offset at which the next match could start, based on the next occurrence of the required
 * literal. Returns SIZE_MAX if there is no further occurrence. */
static inline size_t earliest_piece_start(const mr_shapes *shapes, mr_string text, mr_shape_cursor *cursor)
{
    size_t start = cursor->at;
    if (!shapes->required.size || cursor->found > start)
        return start;
    size_t position = mr_shapes_find(shapes, text, start);
    if (position == SIZE_MAX)
        return position;
    cursor->found = position + 1;
    if (shapes->is_anchored || shapes->is_prefix)
        return shapes->is_anchored ? start : position;
    /* Scan back to a character that no match can contain. */
    while (position > start && !(shapes->bytes[text.at[position]] & MR_SHAPE_ENDS))
        position--;
    return position;
}

void mr_shapes_prepare(mr_shapes *shapes)
{
#if defined(__x86_64__)
    shapes->has_avx2 = shapes->vector != &mr_vector_scalar;
#endif
    for (unsigned low = 0; low < 16; low++) {
        uint8_t previous_symbol = shapes->begins[low] = shapes->ends[low] = 0;
        for (unsigned high = 0; high < 8; high++) {
            uint32_t class = shapes->bytes[16 * high + low];
            uint8_t symbol = (uint8_t)(class | (class & MR_SHAPE_RUNS ? 0x80 : 0));
            shapes->symbols[high][low] = symbol ^ previous_symbol;
            shapes->begins[low] |= (uint8_t)(!!(class & MR_SHAPE_BEGINS) << high);
            shapes->ends[low] |= (uint8_t)(!!(class & MR_SHAPE_ENDS) << high);
            previous_symbol = symbol;
        }
    }
    for (unsigned byte = 0; byte < 256; byte++)
        for (unsigned bit = 0, count = 0; bit < 8; bit++)
            if (byte >> bit & 1)
                shapes->ones[byte][count++] = (uint8_t)bit;
}

#if defined(__x86_64__)

/* Loads a 16-byte shuffle table into both 128-bit lanes. */
MR_TARGET_AVX2 static inline __m256i broadcast_table(const uint8_t *table)
{
    return _mm256_broadcastsi128_si256(_mm_loadu_si128((const __m128i *)table));
}

/* Loads 32 bytes at `offset` without reading outside the text. Positions past the end get the non-ASCII byte 0x80. */
MR_TARGET_AVX2 static inline __m256i load_padded(mr_string text, size_t offset)
{
    size_t remaining = text.size - offset;
    if (remaining >= 32)
        return _mm256_loadu_si256((const __m256i *)(text.at + offset));
    if (text.size < 16) {
        uint8_t padded[32];
        memset(padded, 0x80, sizeof padded);
        mr_bytes_copy(padded, text.at + offset, remaining);
        return _mm256_loadu_si256((const __m256i *)padded);
    }
    /* Load the last 16 bytes of the text, and shift the unread part to the front with a shuffle. */
    const __m128i padding = _mm_set1_epi8((char)0x80);
    const __m128i steps = _mm_setr_epi8(0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15);
    __m128i indices = _mm_add_epi8(steps, _mm_set1_epi8((char)(0x80 - remaining % 16))); /* negative past the end */
    __m128i tail = _mm_shuffle_epi8(_mm_loadu_si128((const __m128i *)(text.at + text.size - 16)), indices);
    tail = _mm_or_si128(tail, _mm_and_si128(indices, padding));
    if (remaining < 16)
        return _mm256_set_m128i(padding, tail);
    return _mm256_set_m128i(tail, _mm_loadu_si128((const __m128i *)(text.at + offset)));
}

/* Returns a mask of the ASCII bytes that are in a set. set[low nibble] has one bit per high nibble. */
MR_TARGET_AVX2 static inline unsigned membership_mask(__m256i bytes, const uint8_t *set)
{
    const __m256i bits = _mm256_set1_epi64x((int64_t)0x8040201008040201);
    __m256i high = _mm256_and_si256(_mm256_srli_epi16(bytes, 4), _mm256_set1_epi8(7));
    __m256i matches =
        _mm256_and_si256(_mm256_shuffle_epi8(broadcast_table(set), bytes), _mm256_shuffle_epi8(bits, high));
    return ~(unsigned)_mm256_movemask_epi8(_mm256_cmpeq_epi8(matches, _mm256_setzero_si256()));
}

/* Returns the offset of the next byte that may start a regex match or is not ASCII, or the end of the text. Also skips
 * most starts where even the shortest match would include a byte that the regex never matches. */
MR_TARGET_AVX2 static size_t skip_to_candidate_avx2(const mr_shapes *shapes, mr_string text, size_t offset)
{
    for (unsigned count = 32; count == 32; offset += count) {
        __m256i bytes = load_padded(text, offset);
        unsigned begins = membership_mask(bytes, shapes->begins), ends = membership_mask(bytes, shapes->ends);
        for (unsigned ahead = 1; ahead < shapes->shortest && ahead < 6; ahead++)
            begins &= ~(ends >> ahead);
        count = _tzcnt_u32(begins | (unsigned)_mm256_movemask_epi8(bytes));
    }
    return offset;
}

/* Appends a symbol for each ASCII character, 32 at a time; characters that the regex treats alike share a symbol. Stops
 * at a byte that is not ASCII or that no match contains, and returns its offset. */
MR_TARGET_AVX2 static size_t put_ascii_avx2(const mr_shapes *shapes, mr_string text, size_t offset, shape_writer *out)
{
    size_t used = out->used, start = offset;
    __m256i previous_block = _mm256_set1_epi8((char)(out->run && (out->run & 0xFFFF) < 0x80 ? out->run | 0x80 : 0));
    for (unsigned count = 32; count == 32; offset += count) {
        __m256i bytes = load_padded(text, offset), symbols = _mm256_setzero_si256();
        count = _tzcnt_u32(membership_mask(bytes, shapes->ends) | (unsigned)_mm256_movemask_epi8(bytes));
        /* A 128-entry table lookup in eight shuffles. A negative index gives 0, so the XOR of the delta-coded rows ends
         * at the row of each byte's high nibble. */
        for (int high = 0; high < 8; high++) {
            symbols = _mm256_xor_si256(symbols, _mm256_shuffle_epi8(broadcast_table(shapes->symbols[high]), bytes));
            bytes = _mm256_sub_epi8(bytes, _mm256_set1_epi8(16));
        }
        /* Find the symbols that repeat their predecessor and may be collapsed (top bit set). */
        __m256i previous_symbols =
            _mm256_alignr_epi8(symbols, _mm256_permute2x128_si256(previous_block, symbols, 0x21), 15);
        __m256i in_runs = _mm256_and_si256(_mm256_cmpeq_epi8(symbols, previous_symbols), symbols);
        unsigned repeated = (unsigned)_mm256_movemask_epi8(in_runs);
        uint8_t symbol_bytes[32];
        _mm256_storeu_si256((__m256i *)symbol_bytes, _mm256_and_si256(symbols, _mm256_set1_epi8(0x7F)));
        /* Output the other symbols and their text offsets, eight at a time. */
        for (unsigned base = 0, keep_mask = _bzhi_u32(~repeated, count); base < count; base += 8, keep_mask >>= 8) {
            __m128i indices = _mm_loadl_epi64((const __m128i *)shapes->ones[keep_mask & 0xFF]);
            __m128i packed = _mm_shuffle_epi8(_mm_loadl_epi64((const __m128i *)(symbol_bytes + base)), indices);
            __m256i places = _mm256_add_epi32(_mm256_cvtepu8_epi32(indices), _mm256_set1_epi32((int)(offset + base)));
            _mm_storel_epi64((__m128i *)(out->shape + used), packed);
            _mm256_storeu_si256((__m256i *)(out->places + used), places);
            used += (size_t)__builtin_popcount(keep_mask & 0xFF);
        }
        previous_block = symbols;
    }
    out->used = used;
    out->run = offset > start ? shapes->bytes[text.at[offset - 1]] | MR_SHAPE_RUNS : out->run;
    return offset;
}

#endif

/* Returns the offset of the next byte that may start a match or is not ASCII, or the end of the text. */
static inline size_t skip_to_candidate(const mr_shapes *shapes, mr_string text, size_t offset)
{
#if defined(__x86_64__)
    if (shapes->has_avx2)
        return skip_to_candidate_avx2(shapes, text, offset);
#endif
    while (offset < text.size && !(shapes->bytes[text.at[offset]] & (MR_SHAPE_BEGINS | MR_SHAPE_WIDE)))
        offset++;
    return offset;
}

/* Appends a symbol for each ASCII character, collapsing runs where allowed; characters that the regex treats alike
 * share a symbol. Stops at the end of the text, or at a byte that is not ASCII or that no match contains, and returns
 * that offset. */
static inline size_t put_ascii(const mr_shapes *shapes, mr_string text, size_t offset, shape_writer *out)
{
#if defined(__x86_64__)
    if (shapes->has_avx2)
        return put_ascii_avx2(shapes, text, offset, out);
#endif
    shape_writer local = *out;
    for (; offset < text.size; offset++) {
        uint32_t class = shapes->bytes[text.at[offset]];
        if (class & (MR_SHAPE_ENDS | MR_SHAPE_WIDE))
            break;
        local.shape[local.used] = (uint8_t)class;
        local.places[local.used] = (uint32_t)offset;
        local.used += class != local.run;
        local.run = class | MR_SHAPE_RUNS;
    }
    *out = local;
    return offset;
}

mr_status mr_shapes_next(const mr_shapes *shapes, mr_string text, mr_shape_cursor *cursor, uint8_t *shape,
                         uint32_t *places, size_t *size)
{
    while (cursor->at <= text.size && text.size - cursor->at >= shapes->shortest) {
        size_t offset = earliest_piece_start(shapes, text, cursor), character_size = 0;
        shape_writer out = {shape, places, 0, 0};
        int32_t class = 0;
        if (offset == SIZE_MAX)
            break;
        /* Find a character that may start a match. */
        for (; offset < text.size; offset += character_size) {
            if (!shapes->is_anchored && !shapes->is_prefix &&
                (offset = skip_to_candidate(shapes, text, offset)) == text.size)
                break;
            if ((class = class_at(shapes, text, offset, &character_size)) < 0)
                return MR_CORRUPT;
            if (class & MR_SHAPE_BEGINS)
                break;
            if (shapes->is_anchored)
                return MR_NEED_INPUT;
        }
        if (offset == text.size && shapes->shortest)
            break;
        /* Write the preceding character as context. */
        if (shapes->has_context && offset) {
            size_t previous = offset - 1;
            while (previous && offset - previous < 4 && (text.at[previous] & 0xC0) == 0x80)
                previous--;
            if ((class = class_at(shapes, text, previous, &character_size)) < 0)
                return MR_CORRUPT;
            put_symbol(&out, class, previous, character_size);
        }
        /* Write symbols up to a character that no match contains. */
        size_t piece_start = offset;
        for (; offset < text.size; offset += character_size) {
            if (text.at[offset] < 0x80 && (offset = put_ascii(shapes, text, offset, &out)) == text.size)
                break;
            if ((class = class_at(shapes, text, offset, &character_size)) < 0)
                return MR_CORRUPT;
            if (class & MR_SHAPE_ENDS)
                break;
            if ((uint32_t)class != out.run)
                put_symbol(&out, class, offset, character_size);
            out.run = (uint32_t)class | MR_SHAPE_RUNS;
        }
        cursor->at = shapes->is_anchored || offset == text.size ? text.size + 1 : offset;
        /* Discard a piece that is too short. Otherwise add the following character as context. */
        if (offset - piece_start < shapes->shortest)
            continue;
        if (shapes->has_context && offset < text.size) {
            put_symbol(&out, class, offset, character_size);
            offset += character_size;
        }
        places[out.used] = (uint32_t)offset;
        *size = out.used;
        return MR_OK;
    }
    return MR_NEED_INPUT;
}
