#include "aggregates/mr_state.h"
#include "aggregates/mr_top.h"

static uint32_t words_of(const mr_state *state)
{
    if (state->kind == MR_STATE_ROWS || state->kind == MR_STATE_NULLS)
        return 1;
    if (state->kind == MR_STATE_TOP)
        return 1 + (mr_type_is_text(state->type) ? 2 : 1) * state->limit;
    if (mr_state_is_products(state))
        return MR_PRODUCTS_WORDS;
    return mr_state_is_float_sum(state) || mr_state_is_placed(state) ? 3 : 2;
}

/* Returns the most words that a state needs besides its own. */
static uint32_t limbs_of(const mr_state *state)
{
    return mr_state_is_products(state) ? MR_PRODUCTS_LIMBS : mr_state_is_float_sum(state) ? MR_SUM_LIMBS : 0;
}

void mr_states_place(mr_states *states)
{
    uint32_t half = 0; /* a word of which the upper half is free, behind the first state */
    states->words = states->limbs = 0;
    for (uint32_t i = 0; i < states->count; i++) {
        mr_state *state = &states->state[i];
        int halved = states->packed && state->kind == MR_STATE_NULLS;
        state->at = halved && half ? half : states->words;
        state->shift = halved && half ? 32 : 0;
        states->words += halved && half ? 0 : words_of(state);
        half = halved && !half ? state->at : halved ? 0 : half;
        states->limbs += limbs_of(state);
    }
}

size_t mr_state_room(const mr_state *state, const mr_column *columns, size_t from, size_t to)
{
    size_t words = (to - from) * limbs_of(state);
    if (state->kind >= MR_STATE_MIN && mr_type_is_text(state->type))
        for (size_t i = from; i < to; i++)
            words += mr_state_words(columns[state->column].strings[i].size);
    return words;
}
