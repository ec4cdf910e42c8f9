#include <string.h>

#include "shuffle/mr_record.h"
#include "aggregates/mr_state.h"

int mr_states_load(const mr_state_folder *folder, const uint8_t *value, size_t len)
{
    const uint8_t *at = value, *end = value + len;
    mr_state_arena arena = {folder->limbs, folder->limbs + folder->states->limbs};
    memset(folder->row, 0, folder->states->words * sizeof *folder->row);
    while (at && at != end)
        at = mr_states_merge(folder->states, at, end, folder->row, &arena);
    return len && at;
}

/* Adds up numbers of which each follows a 00. */
static size_t fold_counts(uint8_t *value, size_t len)
{
    const uint8_t *at = value, *end = value + len;
    uint64_t total = 0, count;
    while (at != end) {
        if (*at || !(at = mr_varint_get(at + 1, end, &count)))
            return 0;
        total += count;
    }
    return (size_t)(mr_varint_put(value + 1, total) - value);
}

size_t mr_states_fold(const mr_state_folder *folder, uint8_t *value, size_t len, uint8_t *spare)
{
    if (len && !*value)
        return fold_counts(value, len);
    const uint8_t *first = mr_states_merge(folder->states, value, value + len, 0, 0);
    if (first == value + len)
        return len;
    if (!first || !mr_states_load(folder, value, len))
        return 0;
    size_t size = (size_t)(mr_states_encode(folder->states, folder->row, spare) - spare);
    memcpy(value, spare, size);
    return size;
}
