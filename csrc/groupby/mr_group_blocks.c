#include "groupby/mr_group_blocks.h"

#define FOLD_BYTES 2048 /* shorter states are not folded */
#define COPY 16         /* bytes that are copied at once */
#define OVERHEAD 64     /* for two lengths, a longer one later, and for COPY */
#define AHEAD 12        /* entries ahead whose records are prefetched */

static inline uint8_t *copy(uint8_t *out, const uint8_t *from, size_t size)
{
    memcpy(out, from, COPY);
    for (size_t at = COPY; at < size; at += COPY)
        memcpy(out + at, from + at, COPY);
    return out + size;
}

static size_t fold_slack(const mr_group_blocks *blocks)
{
    return blocks->folder->states->count * MR_STATE_FOLD_SLACK;
}

static inline uint8_t *value_of(const mr_group_blocks *blocks)
{
    return blocks->out + blocks->done + blocks->open - blocks->size;
}

static inline int fold(mr_group_blocks *blocks)
{
    uint8_t *value = value_of(blocks);
    blocks->folded = mr_states_fold(blocks->folder, value, blocks->size, value + blocks->size + fold_slack(blocks));
    blocks->open += blocks->folded - blocks->size;
    return (blocks->size = blocks->folded) != 0;
}

static inline mr_status finish(mr_group_blocks *blocks)
{
    if (blocks->size != blocks->first) {
        uint8_t *value = value_of(blocks), *length = value - mr_varint_size(blocks->first);
        if (!*value && !fold(blocks))
            return MR_CORRUPT;
        uint8_t *moved = length + mr_varint_size(blocks->size);
        if (moved != value)
            memmove(moved, value, blocks->size);
        mr_varint_put(length, blocks->size);
        blocks->open = (size_t)(moved + blocks->size - blocks->out) - blocks->done;
    }
    blocks->done += blocks->open;
    blocks->open = blocks->first = blocks->size = 0;
    return MR_OK;
}

static inline mr_status add(mr_group_blocks *blocks, const uint8_t *key, const mr_bucket_entry entry, size_t slack)
{
    size_t size;
    const uint8_t *value = mr_buckets_value(key + entry.len, &size);
    if (!size)
        return MR_CORRUPT;
    if (entry.word || !blocks->open || !(value[0] | value[1])) {
        if (finish(blocks) != MR_OK)
            return MR_CORRUPT;
        if ((blocks->want = entry.len + size + OVERHEAD) > blocks->room - blocks->done)
            return MR_NEED_FLUSH;
        uint8_t *record = blocks->out + blocks->done, *at = copy(mr_varint_put(record, entry.len), key, entry.len);
        blocks->open = (size_t)(copy(mr_varint_put(at, size), value, size) - record);
        blocks->first = blocks->size = blocks->folded = size;
        return MR_OK;
    }
    if ((blocks->want = blocks->open + blocks->size + 2 * (size + slack) + OVERHEAD) > blocks->room - blocks->done)
        return MR_NEED_FLUSH;
    copy(blocks->out + blocks->done + blocks->open, value, size);
    blocks->open += size;
    blocks->size += size;
    if (blocks->size > FOLD_BYTES && blocks->size > 2 * blocks->folded && !fold(blocks))
        return MR_CORRUPT;
    return MR_OK;
}

mr_status mr_group_blocks_add(mr_group_blocks *blocks, mr_bucket_sorter *sorter)
{
    mr_group_blocks held = *blocks; /* a copy, which the bytes that are written cannot alias */
    const mr_bucket_entry *entries = sorter->entries;
    const uint8_t *data = sorter->data;
    const size_t count = sorter->count, slack = fold_slack(blocks);
    size_t next = sorter->next;
    mr_status status = MR_OK;
    for (; next < count; next++) {
        if (next + AHEAD < count)
            __builtin_prefetch(data + entries[next + AHEAD].at + entries[next + AHEAD].len);
        if ((status = add(&held, data + entries[next].at, entries[next], slack)) != MR_OK)
            break;
    }
    sorter->next = next;
    *blocks = held;
    return status;
}

mr_status mr_group_blocks_finish(mr_group_blocks *blocks)
{
    return finish(blocks);
}
