/* The regex prefilter: finds the pieces of a text that may contain a match, and converts each to its *shape*.
 *
 * Characters that the pattern does not distinguish share a *symbol*. A shape is the UTF-8 string of the symbols of a
 * piece, and the regex library matches it in place of the text. A piece extends from a character with the flag
 * MR_SHAPE_BEGINS up to the next character with MR_SHAPE_ENDS. mrcore/engine/regex/search.py assigns the symbols and
 * flags.
 */
#ifndef MR_SHAPES_H
#define MR_SHAPES_H

#include "base/mr_column.h"
#include "base/mr_status.h"
#include "expr/mr_vector.h"

/* A character's *class* is its symbol in the lower 16 bits, combined with these flags. */
enum {
    MR_SHAPE_BEGINS = 1 << 16, /* a match may begin with this character */
    MR_SHAPE_ENDS = 1 << 17,   /* no match contains this character */
    MR_SHAPE_RUNS = 1 << 18,   /* consecutive characters of this class collapse into one symbol */
    MR_SHAPE_WIDE = 1 << 19    /* marks a non-ASCII byte */
};
#define MR_SHAPE_POINTS 65536
#define MR_SHAPE_PLANE_SHIFT 24 /* a `points` entry stores 1 + the character's Unicode plane at this bit */

typedef struct {
    uint32_t bytes[256]; /* the class of each byte */
    uint32_t *points;    /* a cache of non-ASCII classes with MR_SHAPE_POINTS entries, initially zeroed */
    int32_t (*classify)(void *state, uint32_t point); /* returns a code point's class, or -1 on error */
    void *state;
    const mr_vector *vector;
    mr_string required; /* a literal that every match contains */
    size_t shortest;    /* minimum match length in characters; if 0, the whole text is one piece */
    int is_anchored;    /* matches must begin at the start of the text */
    int has_context;    /* a shape includes one character before and one after its piece */
    int is_prefix;      /* every match begins with `required` */

    /* The ASCII classes as SIMD lookup tables, built by mr_shapes_prepare(). */
    int has_avx2;
    /* Indexed by high and low nibble, with MR_SHAPE_RUNS as the top bit; each row is XORed with the previous row. */
    uint8_t symbols[8][16];
    uint8_t begins[16], ends[16]; /* indexed by low nibble, with one bit per high nibble */
    uint8_t ones[256][8];         /* for each byte value, the indices of its set bits */
} mr_shapes;

/* Builds the SIMD lookup tables. `bytes` and `vector` must be set. */
void mr_shapes_prepare(mr_shapes *shapes);

/* Returns the class of the character at `offset`, or -1 if `classify` failed, and sets *size to its length. An invalid
 * byte has size 1 and is treated as U+FFFD. */
int32_t mr_shapes_class(const mr_shapes *shapes, mr_string text, size_t offset, size_t *size);

/* The inline fast path of mr_shapes_class(). Returns the regex class of a cached two- or three-byte character and sets
 * *size, or returns 0 for any other character. The result still has the cache's tag bits above the class. */
static inline __attribute__((always_inline)) uint32_t mr_shapes_cached_class(const mr_shapes *shapes, mr_string text,
                                                                             size_t offset, size_t *size)
{
    const uint8_t *bytes = text.at + offset;
    if (text.size - offset < 3 || bytes[0] < 0xC2 || (bytes[1] & 0xC0) != 0x80)
        return 0;
    uint32_t point = (bytes[0] & 31u) << 6 | (bytes[1] & 63u);
    *size = 2;
    if (bytes[0] >= 0xE0) {
        if (bytes[0] >= 0xF0 || (bytes[2] & 0xC0) != 0x80)
            return 0;
        point = point << 6 | (bytes[2] & 63u);
        *size = 3;
    }
    return shapes->points[point] >> MR_SHAPE_PLANE_SHIFT == 1 ? shapes->points[point] : 0;
}

/* The position of mr_shapes_next() in a text. Zero it for each new text. */
typedef struct {
    size_t at;    /* the offset at which to resume; beyond the end when the text is exhausted */
    size_t found; /* 1 + the offset of the latest occurrence of the required literal */
} mr_shape_cursor;

/* Returns the number of entries that each output buffer of mr_shapes_next() needs for a text of `size` bytes. */
static inline size_t mr_shapes_capacity(size_t size)
{
    return size + size / 2 + 64;
}

/* Finds the next stretch of text that may contain a regex match, and writes its shape to shape[0, *size). The shape is
 * a copy in which characters that the regex treats alike become the same symbol. places[i] receives the text offset of
 * shape byte i, and places[*size] the end offset.
 *
 * The text must be shorter than 4 GiB. Returns MR_NEED_INPUT if there are no more candidates, or MR_CORRUPT if
 * `classify` failed.
 */
mr_status mr_shapes_next(const mr_shapes *shapes, mr_string text, mr_shape_cursor *cursor, uint8_t *shape,
                         uint32_t *places, size_t *size);

/* Returns the first offset at or after `start` of the literal that every match contains, or SIZE_MAX. */
static inline size_t mr_shapes_find(const mr_shapes *shapes, mr_string text, size_t start)
{
    if (text.size - start < shapes->required.size)
        return SIZE_MAX;
    size_t match = shapes->vector->find((mr_string){text.at + start, text.size - start}, shapes->required);
    return match == SIZE_MAX ? match : start + match;
}

#endif
