/* Finds the maximal runs of a character class in a text, and writes them one per line, in lower case if asked.
 *
 * The Unicode tokenizer (mr_unicode.h) and patterns such as \w+ are rules for this kernel. It works on chunks of about
 * 60 bytes, called lanes. Vector instructions copy a lane, lowercase A-Z, and compute a bit mask of the ASCII members
 * of the class. A loop then visits only the non-ASCII characters, and looks each up in a cache. Finally, the runs of
 * the mask are copied out.
 *
 * A lane ends early at a character whose lower case has another length, so offsets within a lane never shift. Like
 * Python's "surrogateescape", the kernel reads a byte that begins no valid sequence as U+DC00 plus its value.
 */
#ifndef MR_RUNS_H
#define MR_RUNS_H

#include "base/mr_column.h"
#include "base/mr_dispatch.h"

#define MR_RUNS_PLANE 65536 /* code points of a plane of Unicode */
#define MR_RUNS_SLACK 80    /* bytes that may be overwritten after the end of the output */

/* The description of a character: these flags, plus the code point to write, shifted left by MR_RUNS_POINT_SHIFT. */
enum {
    MR_RUNS_MEMBER = 1,
    MR_RUNS_REJECTS = 2,        /* a run with this member is dropped */
    MR_RUNS_CASED = 4,          /* this flag and the next are needed only with `has_final_sigma` */
    MR_RUNS_CASE_IGNORABLE = 8, /* Unicode 16.0, section 3.13 */
    MR_RUNS_POINT_SHIFT = 5
};

/* Returns the description of a character, or -1 on error. The UTF-8 of its replacement may be at most 50% longer. The
 * replacement of a single-byte character is ignored. */
typedef int32_t (*mr_describe_fn)(void *state, uint32_t point);

/* A cache of character descriptions. It starts zeroed, and threads may share it. */
typedef struct {
    uint8_t two_byte_kinds[0x800]; /* by code point; an overlong sequence reads 0, so it needs no check */
    uint8_t three_byte_kinds[MR_RUNS_PLANE];
    uint32_t entries[MR_RUNS_PLANE]; /* descriptions, by the lower 16 bits of the code point */
} mr_runs_cache;

/* A character class, and the options for writing its runs. */
typedef struct {
    mr_describe_fn describe;
    void *state;
    mr_runs_cache *cache;
    int is_bytes;        /* each byte is a character; otherwise the text is UTF-8 */
    int lower;           /* lowercase A-Z */
    int has_final_sigma; /* a capital sigma that ends a word is read as U+03C2, as str.lower() does */
    int mark_lines;      /* write each LF of the text too, after the runs before it */
    int is_filtered;     /* whether MR_RUNS_REJECTS and the next two fields apply */
    size_t length_min;   /* minimum characters in a run; at least 1 */
    size_t length_max;

    /* mr_runs_prepare() sets the rest. */
    uint8_t byte_flags[256];
    uint8_t bitmaps[2][32]; /* for MEMBER and REJECTS; byte b is bit b / 16 % 8 of entry b / 128 * 16 + b % 16 */
} mr_runs_rule;

/* Fills the rule's tables for single-byte characters. LF is never a member. Returns 0 if `describe` failed. */
int mr_runs_prepare(mr_runs_rule *rule);

/* Returns 1 if a non-ASCII code point is in the class of a rule for UTF-8, 0 if not, and -1 if `describe` failed. */
int mr_runs_is_member(const mr_runs_rule *rule, uint32_t point);

/* Returns the output capacity needed for `size` bytes of text. */
static inline size_t mr_runs_room(size_t size)
{
    return size + size / 2 + MR_RUNS_SLACK;
}

/* Writes each run of a complete text, followed by LF. Returns the end of the output, or NULL if `describe` failed. */
typedef uint8_t *(*mr_runs_fn)(const mr_runs_rule *rule, mr_string text, uint8_t *out);

mr_runs_fn mr_dispatch_runs(const mr_dispatch *path); /* in mr_dispatch.c */

uint8_t *mr_runs_write_scalar(const mr_runs_rule *rule, mr_string text, uint8_t *out);
#if defined(__aarch64__)
uint8_t *mr_runs_write_neon(const mr_runs_rule *rule, mr_string text, uint8_t *out);
#elif defined(__x86_64__)
uint8_t *mr_runs_write_avx2(const mr_runs_rule *rule, mr_string text, uint8_t *out);
#endif

#endif
