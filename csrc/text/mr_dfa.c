#include "text/mr_dfa.h"

#include <string.h>

/* Returns the DFA's next state after a byte, with the MR_DFA_ACCEPTS flag. */
static inline uint32_t step(const mr_dfa *dfa, uint32_t state, uint8_t byte)
{
    const uint32_t *column = dfa->transitions + dfa->classes[byte]; /* so that only one load depends on the state */
    return column[state];
}

int mr_dfa_find(const void *tables, mr_string text, size_t from, int is_longest, mr_match *match)
{
    (void)is_longest;
    const mr_dfa *dfa = tables;
    for (size_t pos = from; pos <= text.size; pos++) {
        const size_t line_start = pos;
        uint32_t state = dfa->starts['\n'];
        for (;; pos++) {
            if (pos == text.size) {
                state = step(dfa, state, '\n');
                break;
            }
            state = step(dfa, state, text.at[pos]);
            if (state == MR_DFA_DEAD || state & MR_DFA_ACCEPTS)
                break;
        }
        if (state & MR_DFA_ACCEPTS) {
            *match = (mr_match){line_start, pos};
            return 1;
        }
        /* The DFA died before the end of the line: skip to the LF. */
        if (pos < text.size && text.at[pos] != '\n') {
            const uint8_t *end = memchr(text.at + pos, '\n', text.size - pos);
            pos = end ? (size_t)(end - text.at) : text.size;
        }
    }
    return 0;
}

void mr_dfa_mark_starts(const mr_dfa *reversed, mr_string line, uint32_t *marks)
{
    if (!line.size)
        return;
    uint32_t state = step(reversed, reversed->starts['\n'], line.at[line.size - 1]);
    for (size_t pos = line.size; pos--;) {
        state = step(reversed, state & ~MR_DFA_ACCEPTS, mr_finder_byte(line, pos - 1));
        marks[pos] = state & MR_DFA_ACCEPTS;
    }
}

size_t mr_dfa_longest(const mr_dfa *anchored, mr_string line, size_t start, uint32_t *marks)
{
    size_t end = start;
    uint32_t state = step(anchored, anchored->starts[mr_finder_byte(line, start - 1)], line.at[start]);
    for (size_t pos = start + 1; (state &= ~MR_DFA_ACCEPTS) != MR_DFA_DEAD; pos++) {
        if (pos < line.size) {
            if ((marks[pos] & ~MR_DFA_ACCEPTS) == state)
                break;
            marks[pos] = (marks[pos] & MR_DFA_ACCEPTS) | state;
        }
        state = step(anchored, state, mr_finder_byte(line, pos));
        end = state & MR_DFA_ACCEPTS ? pos : end;
    }
    return end;
}
