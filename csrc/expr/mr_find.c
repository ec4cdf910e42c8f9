#include "expr/mr_find.h"

#include "base/mr_bytes.h"
#include "base/mr_cpu.h"
#include "strings/mr_adjacent.h"

#if defined(__x86_64__)
#include <immintrin.h>
#endif

#define NEEDLE_BYTES_MAX 32   /* for longer needles, verifying every candidate could take quadratic time */
#define STRINGS_PER_HIT_MIN 4 /* if matches are denser than this, the strings are searched individually */
#define WARMUP_HITS 8         /* matches allowed before that density limit applies */

#if defined(__x86_64__)

MR_TARGET_AVX2 static inline __m256i equal_bytes(const uint8_t *data, __m256i byte)
{
    return _mm256_cmpeq_epi8(_mm256_loadu_si256((const __m256i *)data), byte);
}

/* Returns the offset of the first occurrence of `needle`, or SIZE_MAX. Tests 32 offsets at a time for its first, middle
 * and last bytes, then verifies the candidates. */
MR_TARGET_AVX2 static size_t find_avx2(const mr_vector *vector, mr_string text, mr_string needle)
{
    const size_t middle = needle.size / 2, last = needle.size - 1;
    const __m256i first_byte = _mm256_set1_epi8((char)needle.at[0]),
                  last_byte = _mm256_set1_epi8((char)needle.at[last]);
    const __m256i middle_byte = _mm256_set1_epi8((char)needle.at[middle]);
    size_t base = 0;
    for (; base + last + 32 <= text.size; base += 32) {
        const uint8_t *block = text.at + base;
        __builtin_prefetch(block + 2048); /* the hardware prefetcher stops at page boundaries */
        __m256i equal = _mm256_and_si256(equal_bytes(block, first_byte), equal_bytes(block + last, last_byte));
        equal = _mm256_and_si256(equal, equal_bytes(block + middle, middle_byte));
        for (unsigned candidates = (unsigned)_mm256_movemask_epi8(equal); candidates; candidates &= candidates - 1)
            if (mr_bytes_same(block + _tzcnt_u32(candidates), needle.at, needle.size))
                return base + _tzcnt_u32(candidates);
    }
    const size_t tail_match = vector->find((mr_string){text.at + base, text.size - base}, needle);
    return tail_match == SIZE_MAX ? tail_match : base + tail_match;
}

#endif

size_t mr_find_in_long(const mr_vector *vector, mr_string text, mr_string needle)
{
#if defined(__x86_64__)
    if (vector != &mr_vector_scalar && needle.size <= NEEDLE_BYTES_MAX)
        return find_avx2(vector, text, needle);
#endif
    return vector->find(text, needle);
}

/* Searches strings that are adjacent in memory as one text, and sets `offsets`, initially SIZE_MAX, for each match.
 * Stops early if matches are frequent. Returns the number of strings processed. */
static size_t find_in_adjacent(const mr_vector *vector, const mr_string *strings, size_t count, mr_string needle,
                               size_t *offsets)
{
    const uint8_t *end = strings[count - 1].at + strings[count - 1].size;
    size_t next = 0;
    for (size_t hits = 0; next < count && hits <= WARMUP_HITS + next / STRINGS_PER_HIT_MIN; hits++) {
        const uint8_t *from = strings[next].at;
        const size_t match = mr_find_in_long(vector, (mr_string){from, (size_t)(end - from)}, needle);
        if (match == SIZE_MAX)
            return count;
        while (strings[next].at + strings[next].size <= from + match)
            next++;
        const mr_string text = strings[next];
        if (from + match < text.at) /* the match starts in the gap between two strings */
            continue;
        /* If the match crosses the end of the string, so would any later match in it. */
        if (from + match + needle.size <= text.at + text.size)
            offsets[next] = (size_t)(from + match - text.at);
        next++;
    }
    return next;
}

void mr_find_in_all(const mr_vector *vector, const mr_string *strings, size_t count, mr_string needle, size_t *offsets)
{
    memset(offsets, 0xFF, count * sizeof *offsets);
    for (size_t row = 0; row < count;) {
        if (strings[row].size < needle.size) {
            row++;
            continue;
        }
        const size_t stop = mr_adjacent_end(strings, row, count, SIZE_MAX);
        if (stop > row + 1)
            row += find_in_adjacent(vector, strings + row, stop - row, needle, offsets + row);
        for (; row < stop; row++)
            offsets[row] = strings[row].size < needle.size ? SIZE_MAX : vector->find(strings[row], needle);
    }
}
