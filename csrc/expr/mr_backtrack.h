/* A backtracking regular expression matcher with a budget of steps.
 *
 * It is used for patterns whose shapes (mr_shapes.h) seldom repeat, such as a pattern that parses a URL. The budget is
 * proportional to the length of the text. A search that exceeds it gives up, and the caller falls back to a linear-time
 * library. The total time is therefore linear, and both return the same match: the leftmost, with ties broken by the
 * pattern's order of preference.
 *
 * mrcore/engine/regex/program.py compiles the pattern to instructions over numbered character sets. The matcher
 * interprets them, pushes a choice point wherever there is an alternative, and resumes the latest one on a mismatch.
 */
#ifndef MR_BACKTRACK_H
#define MR_BACKTRACK_H

#include "expr/mr_shapes.h"

#define MR_BACKTRACK_WORD 63     /* index of the set of word characters, for \b; a pattern's sets are below it */
#define MR_BACKTRACK_CHOICES 512 /* capacity of the backtracking stack; a search gives up if it fills */
#define MR_BACKTRACK_NONE UINT32_MAX

typedef enum {
    MR_REGEX_CHARACTER = 0,  /* matches one character of set `a` */
    MR_REGEX_GREEDY = 1,     /* matches up to `b` characters of set `a`, as many as possible */
    MR_REGEX_LAZY = 2,       /* like GREEDY, but as few as possible */
    MR_REGEX_SPLIT = 3,      /* continues at instruction `a`, and if that fails, at `b` */
    MR_REGEX_JUMP = 4,       /* continues at instruction `a` */
    MR_REGEX_SAVE = 5,       /* stores the current offset in capture slot `a` */
    MR_REGEX_TEXT_START = 6, /* TEXT_START to NO_BOUNDARY are zero-width assertions */
    MR_REGEX_TEXT_END = 7,
    MR_REGEX_LINE_START = 8,
    MR_REGEX_LINE_END = 9,
    MR_REGEX_LAST_LINE_END = 10, /* at the end of the text, or before a final LF */
    MR_REGEX_BOUNDARY = 11,
    MR_REGEX_NO_BOUNDARY = 12,
    MR_REGEX_MATCH = 13
} mr_regex_operation;

typedef struct {
    uint32_t operation, a, b;
} mr_regex_instruction;

typedef struct {
    const mr_shapes *shapes; /* classifies characters and finds possible match starts */
    const mr_regex_instruction *program;
    uint32_t slot_count;
    uint64_t byte_sets[256];     /* for each ASCII character, a mask of the sets that contain it; 0 for other bytes */
    const uint64_t *symbol_sets; /* such a mask for each symbol that `classify` has returned */
    int is_bytes;                /* every byte is a character, and `byte_sets` and `shapes` cover all 256 values */
    int skips_empty;             /* an empty match counts as a failure, so that a less preferred one is tried */
} mr_backtracker;

/* Returns the number of steps allowed for all regex searches in a text of `size` bytes. */
static inline int64_t mr_backtrack_budget(size_t size)
{
    return 16 * (int64_t)size + 512;
}

/* Searches a text shorter than 4 GiB, starting at offset `from`, and subtracts the steps used from *budget. Returns:
 *
 * - MR_OK: `bounds` holds the start and end of the match, and each capture slot an offset or MR_BACKTRACK_NONE.
 * - MR_NEED_INPUT: there is no match.
 * - MR_OVERFLOW: the search gave up, because the budget or the stack ran out or the text is not valid UTF-8.
 * - MR_CORRUPT: `classify` failed.
 */
mr_status mr_backtrack_search(const mr_backtracker *backtracker, mr_string text, size_t from, int64_t *budget,
                              uint32_t *bounds, uint32_t *slots);

#endif
