#include <string.h>

#include "shuffle/mr_record.h"
#include "aggregates/mr_state.h"

int mr_states_load(const mr_state_folder *folder, const uint8_t *value, size_t len)
{
    const uint8_t *cursor = value, *end = value + len;
    mr_state_arena arena = {folder->limbs, folder->limbs + folder->states->limbs};
    memset(folder->row, 0, folder->states->words * sizeof *folder->row);
    while (cursor && cursor != end)
        cursor = mr_states_merge(folder->states, cursor, end, folder->row, &arena);
    return len && cursor;
}

/* Replaces a sequence of counts, each a 0 byte followed by a varint, with their total in the same format. Returns the
 * new size, or 0 if the input is corrupt. */
static size_t fold_counts(uint8_t *value, size_t len)
{
    const uint8_t *cursor = value, *end = value + len;
    uint64_t total = 0, count;
    while (cursor != end) {
        if (*cursor || !(cursor = mr_varint_get(cursor + 1, end, &count)))
            return 0;
        total += count;
    }
    return (size_t)(mr_varint_put(value + 1, total) - value);
}

size_t mr_states_fold(const mr_state_folder *folder, uint8_t *value, size_t len, uint8_t *scratch)
{
    /* A leading 0 byte marks the occurrence counts of a series (mr_series.h). */
    if (len && !*value)
        return fold_counts(value, len);
    /* Skip the first state row. If it is the only one, there is nothing to merge. */
    const uint8_t *first_end = mr_states_merge(folder->states, value, value + len, 0, 0);
    if (first_end == value + len)
        return len;
    if (!first_end || !mr_states_load(folder, value, len))
        return 0;
    size_t size = (size_t)(mr_states_encode(folder->states, folder->row, scratch) - scratch);
    memcpy(value, scratch, size);
    return size;
}
