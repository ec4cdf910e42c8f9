/* The prefilter of regular expressions: finds the pieces of a text that may hold matches, and writes their shapes.
 *
 * A shape has a symbol for each character, in UTF-8; characters that a pattern does not tell apart share one. A piece
 * goes from a character that BEGINS up to one that ENDS. mrcore/engine/regex/search.py decides symbols and flags.
 */
#ifndef MR_SHAPES_H
#define MR_SHAPES_H

#include "base/mr_column.h"
#include "base/mr_status.h"
#include "expr/mr_vector.h"

/* A class is a symbol in the lower 16 bits, and these flags. */
enum {
    MR_SHAPE_BEGINS = 1 << 16, /* a match may begin with it */
    MR_SHAPE_ENDS = 1 << 17,   /* no match has it */
    MR_SHAPE_RUNS = 1 << 18,   /* one symbol stands for a run of any length */
    MR_SHAPE_WIDE = 1 << 19    /* of a byte that is not ASCII */
};
#define MR_SHAPE_POINTS 65536
#define MR_SHAPE_PLANE_SHIFT 24 /* an entry of `points` has 1 + the plane of its character above the class */

typedef struct {
    uint32_t bytes[256]; /* the class of each byte */
    uint32_t *points;    /* MR_SHAPE_POINTS zeros at first: a cache of the classes of other characters */
    int32_t (*classify)(void *state, uint32_t point); /* returns a class, or -1 */
    void *state;
    const mr_vector *vector;
    mr_string required; /* each match has this text */
    size_t shortest;    /* characters of the shortest match; 0: the whole text is one piece */
    int is_anchored;    /* only a piece at the start of the text counts */
    int has_context;    /* a shape includes the characters before and behind its piece */
    int is_prefix;      /* each match begins with the required text */

    /* The same classes of ASCII for vectors; mr_shapes_prepare() sets them. */
    int has_avx2;
    uint8_t symbols[8][16]; /* by both halves of a byte, with RUNS as the upper bit; each row is XORed with the last */
    uint8_t begins[16], ends[16]; /* by the lower half of a byte, a bit for each upper half */
    uint8_t ones[256][8];         /* the indices of the bits that are set in a byte */
} mr_shapes;

/* Completes the tables when `bytes` and `vector` are set. */
void mr_shapes_prepare(mr_shapes *shapes);

/* Returns the class of the character at an offset, or -1 if `classify` failed, and sets its size. A byte that begins
 * none has the size 1, and counts as U+FFFD. */
int32_t mr_shapes_class(const mr_shapes *shapes, mr_string text, size_t at, size_t *size);

/* Does the same without a call, for a character of two or three bytes that is in the cache. Returns 0 for others. The
 * result has further bits above the class. */
static inline __attribute__((always_inline)) uint32_t mr_shapes_cached_class(const mr_shapes *shapes, mr_string text,
                                                                             size_t at, size_t *size)
{
    const uint8_t *bytes = text.at + at;
    if (text.size - at < 3 || bytes[0] < 0xC2 || (bytes[1] & 0xC0) != 0x80)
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

/* All zero at the start of a text. */
typedef struct {
    size_t at;    /* where to go on; behind the end: nothing is left */
    size_t found; /* 1 + the offset of the required text that was found last */
} mr_shape_cursor;

/* The room that the shapes of a text need, in bytes and in places. */
static inline size_t mr_shapes_room(size_t size)
{
    return size + size / 2 + 64;
}

/* Writes the shape of the next piece of a text of less than 4 GiB. `places` gets the offset in the text for each byte
 * of the shape, and for its end. MR_NEED_INPUT: there is no further piece. MR_CORRUPT: `classify` failed. */
mr_status mr_shapes_next(const mr_shapes *shapes, mr_string text, mr_shape_cursor *cursor, uint8_t *shape,
                         uint32_t *places, size_t *size);

/* Returns the offset of the required text from `at` on, or SIZE_MAX. */
static inline size_t mr_shapes_find(const mr_shapes *shapes, mr_string text, size_t at)
{
    if (text.size - at < shapes->required.size)
        return SIZE_MAX;
    size_t found = shapes->vector->find((mr_string){text.at + at, text.size - at}, shapes->required);
    return found == SIZE_MAX ? found : at + found;
}

#endif
