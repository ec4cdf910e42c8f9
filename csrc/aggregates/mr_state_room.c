#include "aggregates/mr_state.h"
#include "aggregates/mr_top.h"

/* Returns the number of words that a state occupies in an unpacked state row. */
static uint32_t row_words(const mr_state *state)
{
    if (state->kind == MR_STATE_ROWS || state->kind == MR_STATE_NULLS)
        return 1;
    if (state->kind == MR_STATE_TOP)
        return 1 + (mr_type_is_text(state->type) ? 2 : 1) * state->limit;
    if (mr_state_is_products(state))
        return MR_PRODUCTS_WORDS;
    return mr_state_is_float_sum(state) || mr_state_has_order_key(state) ? 3 : 2;
}

/* Returns the arena words that a state needs if its exact sum outgrows its inline storage, or 0 if that cannot happen
 * to this kind of state. */
static uint32_t wide_sum_words(const mr_state *state)
{
    if (mr_state_is_products(state))
        return MR_PRODUCTS_LIMBS;
    return mr_state_is_float_sum(state) ? MR_SUM_LIMBS : 0;
}

void mr_states_compute_layout(mr_states *states)
{
    uint32_t half_free_word = 0; /* index of a word whose upper half is free; 0 (the row count) means none */
    states->words = states->limbs = 0;
    for (uint32_t i = 0; i < states->count; i++) {
        mr_state *state = &states->state[i];
        int is_half_word = states->packed && state->kind == MR_STATE_NULLS;
        if (is_half_word && half_free_word) {
            state->at = half_free_word;
            state->shift = 32;
            half_free_word = 0;
        } else {
            state->at = states->words;
            state->shift = 0;
            states->words += row_words(state);
            if (is_half_word)
                half_free_word = state->at;
        }
        states->limbs += wide_sum_words(state);
    }
}

size_t mr_state_arena_bound(const mr_state *state, const mr_column *columns, size_t from, size_t to)
{
    size_t words = (to - from) * wide_sum_words(state);
    if (state->kind >= MR_STATE_MIN && mr_type_is_text(state->type))
        for (size_t i = from; i < to; i++)
            words += mr_state_words(columns[state->column].strings[i].size);
    return words;
}
