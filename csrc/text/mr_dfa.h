/* Matches a regular expression by the table of a deterministic automaton, which mrcore/engine/search/dfa.py builds.
 *
 * An anchor depends on the byte behind it, so a transition says whether a match ends *before* its byte. Every line ends
 * with a transition on LF, which leads to the dead state.
 */
#ifndef MR_DFA_H
#define MR_DFA_H

#include "text/mr_finder.h"

#define MR_DFA_DEAD 0u /* the state from which no match can be reached */
#define MR_DFA_ACCEPTS (1u << 31)

/* A state is the index of its row in `transitions`. */
typedef struct {
    const uint32_t *transitions; /* at state + class: the next state, and MR_DFA_ACCEPTS */
    uint8_t classes[256];
    uint32_t starts[256]; /* by the byte before */
} mr_dfa;

/* See mr_finder, for an automaton whose matches may begin anywhere. `from` is the start of a line. It tells only the
 * line: the range goes from its start to the end of some match. */
int mr_dfa_find(const void *dfa, mr_string text, size_t from, int is_longest, mr_match *match);

/* Sets marks[offset] to MR_DFA_ACCEPTS if a match begins there, and else to 0, for each byte of a line. The automaton
 * is that of the reversed pattern. So one pass finds the starts, where trying each offset could take quadratic time. */
void mr_dfa_mark_starts(const mr_dfa *reversed, mr_string line, uint32_t *marks);

/* Returns the end of the longest match that begins at a byte of a line; the start itself if there is none.
 *
 * Calls for a line must not start before the end of the previous match. Each leaves its states in the low bits of the
 * marks, and stops where it meets that of an earlier call, which has found no match from there on. Otherwise a|a.*b
 * would read the rest of the line for each a. */
size_t mr_dfa_longest(const mr_dfa *anchored, mr_string line, size_t start, uint32_t *marks);

#endif
