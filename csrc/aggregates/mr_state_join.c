#include <string.h>

#include "values/mr_ordered.h"
#include "aggregates/mr_state.h"

int mr_states_can_combine(const mr_states *states)
{
    for (uint32_t i = 0; i < states->count; i++)
        if (states->state[i].kind > MR_STATE_MAX)
            return 0;
    return 1;
}

/* Adds the exact float sum `from` to `into`, widening `into` into the arena if necessary. */
static void combine_float_sums(const uint64_t *from, uint64_t *into, mr_state_arena *arena)
{
    mr_sum sum, other;
    memcpy(&sum, into, sizeof sum);
    memcpy(&other, from, sizeof other);
    if (mr_sum_merge(&sum, &other) != MR_OK) {
        mr_sum_widen(&sum, arena->at);
        arena->at += MR_SUM_LIMBS;
        mr_sum_merge(&sum, &other);
    }
    memcpy(into, &sum, sizeof sum);
}

/* Compares the values of two non-empty min or max states. The result has the sign convention of memcmp(). */
static int compare_values(const mr_state *state, const uint64_t *a, const uint64_t *b)
{
    if (mr_type_is_text(state->type))
        return mr_bytes_compare((const uint8_t *)(uintptr_t)a[0], (size_t)a[1], (const uint8_t *)(uintptr_t)b[0],
                                (size_t)b[1]);
    int is_float = state->type == MR_TYPE_FLOAT;
    uint64_t left = is_float ? mr_ordered_of_float(a[1]) : a[1] ^ MR_ORDERED_SIGN;
    uint64_t right = is_float ? mr_ordered_of_float(b[1]) : b[1] ^ MR_ORDERED_SIGN;
    return (left > right) - (left < right);
}

/* Merges the min or max state `from` into `into`. A state whose first word is 0 has no value. */
static void combine_min_max(const mr_state *state, const uint64_t *from, uint64_t *into)
{
    if (!from[0])
        return;
    int order = into[0] ? compare_values(state, from, into) : 0;
    if (!into[0] || (state->kind == MR_STATE_MIN ? order < 0 : order > 0))
        memcpy(into, from, 2 * sizeof *into);
}

void mr_states_combine(const mr_states *states, const uint64_t *from, uint64_t *into, mr_state_arena *arena)
{
    for (uint32_t i = 0; i < states->count; i++) {
        const mr_state *state = &states->state[i];
        const uint64_t *source = from + state->at;
        uint64_t *words = into + state->at;
        if (state->kind == MR_STATE_ROWS) {
            *words += *source;
        } else if (state->kind == MR_STATE_NULLS) { /* two counts may share a word, but neither overflows its half */
            *words += *source & (uint64_t)0xFFFFFFFF << state->shift;
        } else if (mr_state_is_float_sum(state)) {
            combine_float_sums(source, words, arena);
        } else if (state->kind == MR_STATE_SUM) {
            words[0] += source[0];
            words[1] += source[1] + (words[0] < source[0]);
        } else {
            combine_min_max(state, source, words);
        }
    }
}
