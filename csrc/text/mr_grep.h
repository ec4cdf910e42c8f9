/* Finds the lines of a text that match, and writes the records from which mr_grep_print.h makes the output.
 *
 * Threads search different parts of a file, and know neither the numbers of their lines nor what was selected before.
 * So they number lines from 0, and keep all lines that may be context, and one printer does the rest in order.
 *
 *     records := (mr_grep_header (line LF)*)*
 *
 * A record has consecutive lines, which are all selected or all not. For -o it has the matches of one line instead.
 */
#ifndef MR_GREP_H
#define MR_GREP_H

#include "expr/mr_vector.h"
#include "text/mr_dfa.h"
#include "text/mr_finder.h"

typedef struct {
    uint64_t line;      /* the number of the first line, if lines are numbered */
    uint64_t size : 63; /* of the bytes behind the header */
    uint64_t is_selected : 1;
} mr_grep_header;

/* Some lines of a text. The text is not empty, and its last line may lack the LF. */
typedef struct {
    mr_string text;
    mr_match *lines; /* ascending, each without its LF */
    size_t count;
} mr_grep_lines;

/* One literal, which is not empty, for the search of mr_find.h. */
typedef struct {
    const mr_vector *vector;
    mr_string bytes;
} mr_grep_literal;

/* See mr_finder. */
int mr_grep_find_literal(const void *literal, mr_string text, size_t from, int is_longest, mr_match *match);

/* Returns the number of lines of a text. */
size_t mr_grep_count_lines(mr_string text);

/* Lists the lines that have a match; without a finder, all lines. If it reaches `count_max`, which is not 0, the text
 * is cut behind the last of them. */
void mr_grep_find(mr_grep_lines *found, const mr_finder *finder, size_t count_max);

/* Keeps the listed lines in which another finder has a match too. */
void mr_grep_narrow(mr_grep_lines *found, const mr_finder *finder);

/* ---- for RE2 ---- */

typedef enum {
    MR_GREP_PLAIN,      /* the bytes of each line */
    MR_GREP_TERMINATED, /* with the LF */
    MR_GREP_WRAPPED     /* each byte that is no letter, digit or underscore between two LFs */
} mr_grep_form;

/* Copies the lines, and writes count + 1 offsets. `out` has room for the text and an LF; wrapped, for three times
 * that. */
void mr_grep_gather(const mr_grep_lines *found, mr_grep_form form, uint8_t *out, int64_t *offsets);

/* Keeps the lines whose bit is set. Each bit, from the lowest of a byte on, stands for `group` lines. */
void mr_grep_keep(mr_grep_lines *found, const uint8_t *bits, size_t group);

/* ---- records ---- */

typedef struct {
    int is_inverted; /* the lines that are not listed are selected */
    int is_numbered;
    int is_bare;            /* there are no headers, so the records are the output itself */
    uint64_t before, after; /* lines of context; they need numbers */
} mr_grep_layout;

/* Bytes of headers that the records of so many listed lines have at most. */
static inline size_t mr_grep_header_bytes(size_t count)
{
    return 3 * (count + 1) * sizeof(mr_grep_header);
}

/* Writes the selected lines, and those that are context for them or for a line next to the text. Returns the size.
 * `out` has room for the text, an LF and the headers. */
size_t mr_grep_write_lines(const mr_grep_lines *found, const mr_grep_layout *layout, uint8_t *out);

/* Writes the matches that are not empty. `out` has room for twice the text, and the headers. */
size_t mr_grep_write_matches(const mr_grep_lines *found, const mr_grep_layout *layout, const mr_finder *finder,
                             uint8_t *out);

/* Does the same with the automata of mr_dfa.h. `marks` has one for each byte of the longest listed line. */
size_t mr_grep_write_dfa_matches(const mr_grep_lines *found, const mr_grep_layout *layout, const mr_dfa *reversed,
                                 const mr_dfa *anchored, uint32_t *marks, uint8_t *out);

/* Does the same, from gathered lines with a mark on both sides of each match. The mark is LF in plain lines, and a word
 * character between two LFs in wrapped ones. `out` has room for the marked lines and the headers. */
size_t mr_grep_write_marked(const mr_grep_lines *found, const mr_grep_layout *layout, mr_grep_form form,
                            const uint8_t *marked, const int64_t *offsets, uint8_t *out);

#endif
