#include "text/mr_dfa.h"

#include <string.h>

static inline uint32_t step(const mr_dfa *dfa, uint32_t state, uint8_t byte)
{
    const uint32_t *column = dfa->transitions + dfa->classes[byte]; /* so that only one load waits for the state */
    return column[state];
}

int mr_dfa_find(const void *tables, mr_string text, size_t from, int is_longest, mr_match *match)
{
    (void)is_longest;
    const mr_dfa *dfa = tables;
    for (size_t at = from; at <= text.size; at++) {
        const size_t line = at;
        uint32_t state = dfa->starts['\n'];
        for (;; at++) {
            if (at == text.size) {
                state = step(dfa, state, '\n');
                break;
            }
            state = step(dfa, state, text.at[at]);
            if (state == MR_DFA_DEAD || state & MR_DFA_ACCEPTS)
                break;
        }
        if (state & MR_DFA_ACCEPTS) {
            *match = (mr_match){line, at};
            return 1;
        }
        if (at < text.size && text.at[at] != '\n') {
            const uint8_t *end = memchr(text.at + at, '\n', text.size - at);
            at = end ? (size_t)(end - text.at) : text.size;
        }
    }
    return 0;
}

void mr_dfa_mark_starts(const mr_dfa *reversed, mr_string line, uint32_t *marks)
{
    if (!line.size)
        return;
    uint32_t state = step(reversed, reversed->starts['\n'], line.at[line.size - 1]);
    for (size_t at = line.size; at--;) {
        state = step(reversed, state & ~MR_DFA_ACCEPTS, mr_finder_byte(line, at - 1));
        marks[at] = state & MR_DFA_ACCEPTS;
    }
}

size_t mr_dfa_longest(const mr_dfa *anchored, mr_string line, size_t start, uint32_t *marks)
{
    size_t end = start;
    uint32_t state = step(anchored, anchored->starts[mr_finder_byte(line, start - 1)], line.at[start]);
    for (size_t at = start + 1; (state &= ~MR_DFA_ACCEPTS) != MR_DFA_DEAD; at++) {
        if (at < line.size) {
            if ((marks[at] & ~MR_DFA_ACCEPTS) == state)
                break;
            marks[at] = (marks[at] & MR_DFA_ACCEPTS) | state;
        }
        state = step(anchored, state, mr_finder_byte(line, at));
        end = state & MR_DFA_ACCEPTS ? at : end;
    }
    return end;
}
