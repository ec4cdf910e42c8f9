/* Finds the matching lines of a text, and writes them as records that mr_grep_print.h formats.
 *
 * Threads search different parts of a file, so they know neither absolute line numbers nor which earlier lines were
 * selected. Each thread numbers its lines from 0 and keeps all lines that may be context. A single printer then
 * processes the records in order.
 *
 *     records := (mr_grep_header (line LF)*)*
 *
 * A record holds consecutive lines, either all selected or all unselected. For -o it holds the matches of one line.
 */
#ifndef MR_GREP_H
#define MR_GREP_H

#include "expr/mr_vector.h"
#include "text/mr_dfa.h"
#include "text/mr_finder.h"

typedef struct {
    uint64_t line;      /* the number of the first line, if lines are numbered */
    uint64_t size : 63; /* bytes that follow the header */
    uint64_t is_selected : 1;
} mr_grep_header;

/* A list of lines within a text. The text is not empty, and its last line may lack the LF. */
typedef struct {
    mr_string text;
    mr_match *lines; /* ascending, each without its LF */
    size_t count;
} mr_grep_lines;

/* A non-empty literal, for the substring search of mr_find.h. */
typedef struct {
    const mr_vector *vector;
    mr_string bytes;
} mr_grep_literal;

/* Finds the next occurrence of an mr_grep_literal; implements mr_finder.find. */
int mr_grep_find_literal(const void *literal, mr_string text, size_t from, int is_longest, mr_match *match);

/* Returns the number of lines of a text. */
size_t mr_grep_count_lines(mr_string text);

/* Fills `list` with the lines of its text that match, or with all lines if `finder` is NULL. On reaching `count_max`
 * lines (at least 1), truncates the text after the last of them. */
void mr_grep_find(mr_grep_lines *list, const mr_finder *finder, size_t count_max);

/* Removes the lines in which `finder` has no match from the list. */
void mr_grep_narrow(mr_grep_lines *list, const mr_finder *finder);

/* ---- for RE2 ---- */

typedef enum {
    MR_GREP_PLAIN,      /* the bytes of each line */
    MR_GREP_TERMINATED, /* with the LF */
    MR_GREP_WRAPPED     /* each byte other than a letter, digit or underscore is put between two LFs */
} mr_grep_form;

/* Copies the listed lines to `out` as an array of strings for RE2, and writes count + 1 offsets. `out` must hold the
 * text plus an LF, or three times as much for MR_GREP_WRAPPED. */
void mr_grep_gather(const mr_grep_lines *list, mr_grep_form form, uint8_t *out, int64_t *offsets);

/* Keeps only the listed lines whose bit is set. Each bit covers `group` lines, least significant bit first. */
void mr_grep_keep(mr_grep_lines *list, const uint8_t *bits, size_t group);

/* ---- records ---- */

typedef struct {
    int is_inverted; /* the lines that are not listed are selected */
    int is_numbered;
    int is_bare;            /* there are no headers, so the records are the output itself */
    uint64_t before, after; /* lines of context; they require is_numbered */
} mr_grep_layout;

/* Returns the maximum total size of the record headers for `count` listed lines. */
static inline size_t mr_grep_header_bytes(size_t count)
{
    return 3 * (count + 1) * sizeof(mr_grep_header);
}

/* Writes records of the selected lines, and of the lines that may be context for them or for a line outside the text.
 * Returns the bytes written. `out` must hold the text, an LF and the headers. */
size_t mr_grep_write_lines(const mr_grep_lines *list, const mr_grep_layout *layout, uint8_t *out);

/* Writes a record of the non-empty matches of each listed line, for -o. Returns the bytes written. `out` must hold
 * twice the text, plus the headers. */
size_t mr_grep_write_matches(const mr_grep_lines *list, const mr_grep_layout *layout, const mr_finder *finder,
                             uint8_t *out);

/* Writes the records for -o like mr_grep_write_matches(), but with the DFAs of mr_dfa.h. `marks` is scratch space with
 * one entry per byte of the longest listed line. */
size_t mr_grep_write_dfa_matches(const mr_grep_lines *list, const mr_grep_layout *layout, const mr_dfa *reversed,
                                 const mr_dfa *anchored, uint32_t *marks, uint8_t *out);

/* Writes the records for -o like mr_grep_write_matches(), but from gathered lines that have a marker on both sides of
 * each match. The marker is LF in plain lines, and a word character between two LFs in wrapped lines. `out` must hold
 * the marked lines and the headers. */
size_t mr_grep_write_marked(const mr_grep_lines *list, const mr_grep_layout *layout, mr_grep_form form,
                            const uint8_t *marked, const int64_t *offsets, uint8_t *out);

#endif
