#include "groupby/mr_group_blocks.h"

#define FOLD_BYTES 2048 /* concatenated states up to this size are not folded */
#define COPY 16         /* bytes copied at a time */
#define OVERHEAD 64     /* reserved for two length prefixes, the growth of a prefix, and the overrun of a copy */
#define AHEAD 12        /* prefetch distance, in records */

/* Copies `size` bytes and returns out + size. May read and write up to COPY extra bytes. */
static inline uint8_t *copy_padded(uint8_t *out, const uint8_t *from, size_t size)
{
    memcpy(out, from, COPY);
    for (size_t offset = COPY; offset < size; offset += COPY)
        memcpy(out + offset, from + offset, COPY);
    return out + size;
}

/* Returns the extra bytes that merging aggregate states in place may need. */
static size_t fold_slack(const mr_group_blocks *blocks)
{
    return blocks->folder->states->count * MR_STATE_FOLD_SLACK;
}

/* Returns the start of the open record's value. */
static inline uint8_t *open_value(const mr_group_blocks *blocks)
{
    return blocks->out + blocks->done + blocks->open - blocks->size;
}

/* Merges the concatenated aggregate states of the open record in place. Returns 0 if they are corrupt. */
static inline int fold_open_value(mr_group_blocks *blocks)
{
    uint8_t *value = open_value(blocks);
    blocks->folded = mr_states_fold(blocks->folder, value, blocks->size, value + blocks->size + fold_slack(blocks));
    blocks->open += blocks->folded - blocks->size;
    return (blocks->size = blocks->folded) != 0;
}

/* Finishes the record being built. If its value has changed size, rewrites the length prefix. A value that starts with
 * a 0 byte is a list of occurrence counts, which are summed first. */
static inline mr_status close_record(mr_group_blocks *blocks)
{
    if (blocks->size != blocks->first) {
        uint8_t *value = open_value(blocks), *length = value - mr_varint_size(blocks->first);
        if (!*value && !fold_open_value(blocks))
            return MR_CORRUPT;
        uint8_t *new_value = length + mr_varint_size(blocks->size);
        if (new_value != value)
            memmove(new_value, value, blocks->size);
        mr_varint_put(length, blocks->size);
        blocks->open = (size_t)(new_value + blocks->size - blocks->out) - blocks->done;
    }
    blocks->done += blocks->open;
    blocks->open = blocks->first = blocks->size = 0;
    return MR_OK;
}

/* Appends a record's value to the open record if their keys are equal, and otherwise starts a new record. */
static inline mr_status add_record(mr_group_blocks *blocks, const uint8_t *key, const mr_bucket_entry entry,
                                   size_t slack)
{
    size_t size;
    const uint8_t *value = mr_buckets_value(key + entry.len, &size);
    if (!size)
        return MR_CORRUPT;
    /* After sorting, a nonzero `word` marks a new key. A value that starts with 00 00 is a packed array of values for a
     * quantile, which is never combined. */
    if (entry.word || !blocks->open || !(value[0] | value[1])) {
        if (close_record(blocks) != MR_OK)
            return MR_CORRUPT;
        if ((blocks->want = entry.len + size + OVERHEAD) > blocks->room - blocks->done)
            return MR_NEED_FLUSH;
        uint8_t *record = blocks->out + blocks->done,
                *key_end = copy_padded(mr_varint_put(record, entry.len), key, entry.len);
        blocks->open = (size_t)(copy_padded(mr_varint_put(key_end, size), value, size) - record);
        blocks->first = blocks->size = blocks->folded = size;
        return MR_OK;
    }
    if ((blocks->want = blocks->open + blocks->size + 2 * (size + slack) + OVERHEAD) > blocks->room - blocks->done)
        return MR_NEED_FLUSH;
    copy_padded(blocks->out + blocks->done + blocks->open, value, size);
    blocks->open += size;
    blocks->size += size;
    if (blocks->size > FOLD_BYTES && blocks->size > 2 * blocks->folded && !fold_open_value(blocks))
        return MR_CORRUPT;
    return MR_OK;
}

mr_status mr_group_blocks_add(mr_group_blocks *blocks, mr_bucket_sorter *sorter)
{
    mr_group_blocks local = *blocks; /* a local copy, which byte stores cannot alias */
    const mr_bucket_entry *entries = sorter->entries;
    const uint8_t *data = sorter->data;
    const size_t count = sorter->count, slack = fold_slack(blocks);
    size_t next = sorter->next;
    mr_status status = MR_OK;
    for (; next < count; next++) {
        if (next + AHEAD < count)
            __builtin_prefetch(data + entries[next + AHEAD].at + entries[next + AHEAD].len);
        if ((status = add_record(&local, data + entries[next].at, entries[next], slack)) != MR_OK)
            break;
    }
    sorter->next = next;
    *blocks = local;
    return status;
}

mr_status mr_group_blocks_finish(mr_group_blocks *blocks)
{
    return close_record(blocks);
}
