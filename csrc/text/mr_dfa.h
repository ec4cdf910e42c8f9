/* Matches a regular expression with a DFA table, which mrcore/engine/search/dfa.py builds.
 *
 * An anchor depends on the byte after it, so a transition reports whether a match ends *before* its byte. Every line
 * ends with a transition on LF, which leads to the dead state.
 */
#ifndef MR_DFA_H
#define MR_DFA_H

#include "text/mr_finder.h"

#define MR_DFA_DEAD 0u /* the state from which no match can be reached */
#define MR_DFA_ACCEPTS (1u << 31)

/* A state is the index of its row in `transitions`. */
typedef struct {
    const uint32_t *transitions; /* indexed by state + byte class: the next state, plus the MR_DFA_ACCEPTS flag */
    uint8_t classes[256];
    uint32_t starts[256]; /* start state, indexed by the preceding byte */
} mr_dfa;

/* Finds the first matching line with an unanchored DFA; implements mr_finder.find. `from` must be the start of a line.
 * The result identifies only the line: it extends from the line's start to the end of some match. */
int mr_dfa_find(const void *dfa, mr_string text, size_t from, int is_longest, mr_match *match);

/* For each byte of a line, sets marks[offset] to MR_DFA_ACCEPTS if a match starts there, and otherwise to 0. Running
 * the DFA of the reversed pattern finds all starts in one pass; trying each offset could take quadratic time. */
void mr_dfa_mark_starts(const mr_dfa *reversed, mr_string line, uint32_t *marks);

/* Returns the end of the longest match that begins at `start`, or `start` if there is none.
 *
 * Within a line, a call must not start before the end of the previous match. Each call records its DFA states in the
 * low bits of `marks`. It stops when it reaches an offset in the same state as an earlier call, because that call found
 * no match from there. Otherwise the pattern a|a.*b would scan the rest of the line for each a.
 */
size_t mr_dfa_longest(const mr_dfa *anchored, mr_string line, size_t start, uint32_t *marks);

#endif
