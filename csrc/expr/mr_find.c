#include "expr/mr_find.h"

#include "base/mr_bytes.h"
#include "base/mr_cpu.h"
#include "strings/mr_adjacent.h"

#if defined(__x86_64__)
#include <immintrin.h>
#endif

#define PART_MAX 32  /* comparing each candidate for a longer part could take quadratic time */
#define HITS_SHARE 4 /* if more than one in so many strings has the part, each is searched alone */
#define HITS_FREE 8  /* hits before that is asked */

#if defined(__x86_64__)

MR_TARGET_AVX2 static inline __m256i equal_bytes(const uint8_t *at, __m256i byte)
{
    return _mm256_cmpeq_epi8(_mm256_loadu_si256((const __m256i *)at), byte);
}

/* Searches a long text. Candidates are the offsets at which the first, the middle and the last byte match. */
MR_TARGET_AVX2 static size_t find_avx2(const mr_vector *vector, mr_string text, mr_string part)
{
    const size_t middle = part.size / 2, last = part.size - 1;
    const __m256i first_byte = _mm256_set1_epi8((char)part.at[0]), last_byte = _mm256_set1_epi8((char)part.at[last]);
    const __m256i middle_byte = _mm256_set1_epi8((char)part.at[middle]);
    size_t base = 0;
    for (; base + last + 32 <= text.size; base += 32) {
        const uint8_t *at = text.at + base;
        __builtin_prefetch(at + 2048); /* the processor's own prefetching stops at the end of a page */
        __m256i equal = _mm256_and_si256(equal_bytes(at, first_byte), equal_bytes(at + last, last_byte));
        equal = _mm256_and_si256(equal, equal_bytes(at + middle, middle_byte));
        for (unsigned candidates = (unsigned)_mm256_movemask_epi8(equal); candidates; candidates &= candidates - 1)
            if (mr_bytes_same(at + _tzcnt_u32(candidates), part.at, part.size))
                return base + _tzcnt_u32(candidates);
    }
    const size_t rest = vector->find((mr_string){text.at + base, text.size - base}, part);
    return rest == SIZE_MAX ? rest : base + rest;
}

#endif

size_t mr_find_in_long(const mr_vector *vector, mr_string text, mr_string part)
{
#if defined(__x86_64__)
    if (vector != &mr_vector_scalar && part.size <= PART_MAX)
        return find_avx2(vector, text, part);
#endif
    return vector->find(text, part);
}

/* Searches adjacent strings, whose offsets are SIZE_MAX so far. Returns how many of them it has finished. */
static size_t find_in_adjacent(const mr_vector *vector, const mr_string *strings, size_t count, mr_string part,
                               size_t *offsets)
{
    const uint8_t *end = strings[count - 1].at + strings[count - 1].size;
    size_t next = 0;
    for (size_t hits = 0; next < count && hits <= HITS_FREE + next / HITS_SHARE; hits++) {
        const uint8_t *from = strings[next].at;
        const size_t found = mr_find_in_long(vector, (mr_string){from, (size_t)(end - from)}, part);
        if (found == SIZE_MAX)
            return count;
        while (strings[next].at + strings[next].size <= from + found)
            next++;
        const mr_string text = strings[next];
        if (from + found < text.at) /* it begins between two strings */
            continue;
        /* else it is cut, and so is any later one in this string */
        if (from + found + part.size <= text.at + text.size)
            offsets[next] = (size_t)(from + found - text.at);
        next++;
    }
    return next;
}

void mr_find_in_all(const mr_vector *vector, const mr_string *strings, size_t count, mr_string part, size_t *offsets)
{
    memset(offsets, 0xFF, count * sizeof *offsets);
    for (size_t row = 0; row < count;) {
        if (strings[row].size < part.size) {
            row++;
            continue;
        }
        const size_t stop = mr_adjacent_end(strings, row, count, SIZE_MAX);
        if (stop > row + 1)
            row += find_in_adjacent(vector, strings + row, stop - row, part, offsets + row);
        for (; row < stop; row++)
            offsets[row] = strings[row].size < part.size ? SIZE_MAX : vector->find(strings[row], part);
    }
}
