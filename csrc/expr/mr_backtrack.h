/* Matches a regular expression directly in a text, by backtracking within a budget of steps.
 *
 * It serves the patterns whose shapes (mr_shapes.h) seldom repeat, such as one that takes a URL apart. The budget is
 * proportional to the length of the text. A search that exceeds it gives up, and the caller asks a linear-time library.
 * So the time stays linear, and the match is the same either way: the leftmost one, and of those the first in the order
 * of the pattern's preferences. mrcore/engine/regex/program.py writes the instructions.
 */
#ifndef MR_BACKTRACK_H
#define MR_BACKTRACK_H

#include "expr/mr_shapes.h"

#define MR_BACKTRACK_WORD 63     /* the number of the set of word characters, for \b; those of a pattern are lower */
#define MR_BACKTRACK_CHOICES 512 /* most choices that a search remembers */
#define MR_BACKTRACK_NONE UINT32_MAX

typedef enum {
    MR_REGEX_CHARACTER = 0,  /* one of the set `a` */
    MR_REGEX_GREEDY = 1,     /* up to `b` characters of the set `a`, as many as possible */
    MR_REGEX_LAZY = 2,       /* the same, as few as possible */
    MR_REGEX_SPLIT = 3,      /* goes on at instruction `a`, and if that fails, at `b` */
    MR_REGEX_JUMP = 4,       /* to `a` */
    MR_REGEX_SAVE = 5,       /* the offset, in slot `a` */
    MR_REGEX_TEXT_START = 6, /* this one and the following fail unless they are at such a position */
    MR_REGEX_TEXT_END = 7,
    MR_REGEX_LINE_START = 8,
    MR_REGEX_LINE_END = 9,
    MR_REGEX_LAST_LINE_END = 10, /* the end of the text, or before an LF that ends it */
    MR_REGEX_BOUNDARY = 11,
    MR_REGEX_NO_BOUNDARY = 12,
    MR_REGEX_MATCH = 13
} mr_regex_operation;

typedef struct {
    uint32_t operation, a, b;
} mr_regex_instruction;

typedef struct {
    const mr_shapes *shapes; /* classifies characters, and says where a match can begin */
    const mr_regex_instruction *program;
    uint32_t slot_count;
    uint64_t byte_sets[256];     /* for each ASCII character, a bit for each set that has it; 0 for other bytes */
    const uint64_t *symbol_sets; /* the same by symbol, for all symbols that `classify` has returned */
    int is_bytes;    /* each byte is a character, and has its sets in `byte_sets` and its class in `shapes` */
    int skips_empty; /* an empty match counts as a failure, so that a less preferred one is tried */
} mr_backtracker;

/* Returns the budget for all searches in a text. */
static inline int64_t mr_backtrack_budget(size_t size)
{
    return 16 * (int64_t)size + 512;
}

/* Searches a text of less than 4 GiB from the character at `from` on, and takes its steps from the budget.
 *
 * MR_OK: `bounds` has the start and end of the match, and each slot an offset or MR_BACKTRACK_NONE. MR_NEED_INPUT:
 * there is no match. MR_OVERFLOW: it has given up, also because of bytes that are no UTF-8. MR_CORRUPT: `classify`
 * failed. */
mr_status mr_backtrack_search(const mr_backtracker *backtracker, mr_string text, size_t from, int64_t *budget,
                              uint32_t *bounds, uint32_t *slots);

#endif
