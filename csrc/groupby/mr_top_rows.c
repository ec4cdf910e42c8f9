#include "groupby/mr_top_rows.h"

#include "shuffle/mr_rows.h"

#define SIZE_LONG 14 /* size code of a field whose size follows as a varint (mr_flat.h) */

typedef unsigned __int128 rank;

/* Returns the inverted first 16 bytes of a sort key, so that better rows have greater ranks. 16 bytes must be readable
 * at `key`. No key is a prefix of another, so the padding does not affect the order. */
static inline rank rank_of(const uint8_t *key, size_t size)
{
    const rank bytes = (rank)mr_load64_be(key) << 64 | mr_load64_be(key + 8);
    return size < MR_TOP_ROWS_RANK_BYTES ? ~bytes | ~(rank)0 >> 8 * size : ~bytes;
}

/* Returns the sort key, which is the first field of a serialized row (mr_flat.h), and sets *size. Returns NULL if the
 * row is malformed. */
static inline const uint8_t *sort_key_of(const uint8_t *value, size_t value_size, size_t header_size, size_t *size)
{
    if (!header_size || value_size <= header_size)
        return 0;
    const uint8_t *key = value + 1 + header_size, *end = value + value_size;
    uint64_t key_size = value[1] & 15;
    if (key_size == SIZE_LONG)
        key = mr_varint_get(key, end, &key_size);
    *size = (size_t)key_size;
    return key && key_size <= (uint64_t)(end - key) ? key : 0;
}

/* ---- map tasks ------------------------------------------------------------------------- */

/* Replaces the root of a min-heap with `better` and sifts it down. */
static void replace_root(rank *heap, size_t count, rank better)
{
    size_t parent = 0;
    for (size_t child; (child = 2 * parent + 1) < count; parent = child) {
        child += child + 1 < count && heap[child + 1] < heap[child];
        if (heap[child] >= better)
            break;
        heap[parent] = heap[child];
    }
    heap[parent] = better;
}

void mr_top_rows_filter(const mr_top_bounds *bounds, const uint32_t *group_ids, mr_flat_batch *batch)
{
    rank *const heaps = bounds->heaps;
    const size_t limit = bounds->limit, groups = bounds->groups;
    uint8_t candidates[MR_FLAT_ROWS];
    size_t count = 0, kept_count = 0;
    /* Upper halves of the heap roots, loaded in a separate loop so that cache misses overlap. */
    uint64_t roots[MR_FLAT_ROWS];
    const size_t n = batch->count;
    for (size_t i = 0; i < n; i++) {
        const size_t group = group_ids[batch->row[i]];
        roots[i] = group < groups ? (uint64_t)(heaps[group * limit] >> 64) : 0;
    }
    /* Reject most rows by the first 8 bytes of their sort key, without branches. */
    for (size_t i = 0; i < n; i++) {
        const size_t size = batch->key_size[i];
        candidates[count] = (uint8_t)i;
        count += (~mr_load64_be(batch->key[i]) | (size < 8 ? UINT64_MAX >> 8 * size : 0)) >= roots[i];
    }
    /* Compare the full ranks. A key longer than its rank may still be better despite a tie, so it is kept. */
    for (size_t c = 0; c < count; c++) {
        const size_t i = candidates[c], group = group_ids[batch->row[i]];
        if (group < groups) {
            rank *heap = heaps + group * limit, row_rank = rank_of(batch->key[i], batch->key_size[i]);
            if (row_rank > *heap)
                replace_root(heap, limit, row_rank);
            /* Among equal rows, the earlier wins. */
            else if (row_rank < *heap || batch->key_size[i] <= MR_TOP_ROWS_RANK_BYTES)
                continue;
        }
        mr_flat_move(batch, kept_count++, i);
    }
    batch->count = kept_count;
}

void mr_top_rows_take(const mr_column *from, uint32_t columns, const uint32_t *rows, size_t count, mr_column *to)
{
    for (uint32_t c = 0; c < columns; c++) {
        const mr_column source = from[c], target = to[c];
        uint32_t nulls = 0;
        for (size_t i = 0; source.nulls && i < count; i++)
            nulls += target.null[i] = source.null[rows[i]];
        to[c].nulls = nulls;
        for (size_t i = 0; mr_type_is_text(source.type) && i < count; i++)
            target.strings[i] = source.strings[rows[i]];
        for (size_t i = 0; !mr_type_is_text(source.type) && i < count; i++)
            target.numbers[i] = source.numbers[rows[i]];
    }
}

/* Returns whether a record ranks below every row in its group's heap. */
static inline int is_displaced(const mr_top_bounds *bounds, size_t group, const uint8_t *record, size_t header_size)
{
    size_t key_size, value_size, size = 0;
    const uint8_t *key = mr_buckets_value(record, &key_size), *value = mr_buckets_value(key + key_size, &value_size);
    const uint8_t *sort_key = sort_key_of(value, value_size, header_size, &size);
    return rank_of(sort_key, size) < ((const rank *)bounds->heaps)[group * bounds->limit];
}

void mr_top_rows_prune(const mr_top_bounds *bounds, const mr_flat_layout *layout, uint32_t *owners, size_t *owner_count,
                       mr_buckets_buffer *buffer)
{
    enum { AHEAD = 16 }; /* how many rows ahead a group's heap is prefetched */
    uint8_t *data = buffer->data;
    mr_buckets_start *starts = (mr_buckets_start *)(void *)(data + buffer->room) - 1; /* this array grows downwards */
    const size_t count = buffer->count, old_owner_count = *owner_count, header_size = (layout->first_count + 1) / 2,
                 end = buffer->used;
    size_t used = 0, kept_count = 0;
    for (size_t i = 0; i < count; i++) {
        const mr_buckets_start start = *(starts - i);
        const size_t size = (i + 1 < count ? (starts - i - 1)->at : end) - start.at;
        if (i + AHEAD < old_owner_count && owners[i + AHEAD] < bounds->groups)
            __builtin_prefetch((const rank *)bounds->heaps + owners[i + AHEAD] * bounds->limit);
        if (i < old_owner_count && owners[i] < bounds->groups &&
            is_displaced(bounds, owners[i], data + start.at, header_size)) {
            --*owner_count;
            continue;
        }
        if (i < old_owner_count)
            owners[kept_count] = owners[i];
        if (used != start.at)
            memmove(data + used, data + start.at, size);
        *(starts - kept_count++) = (mr_buckets_start){(uint32_t)used, start.bucket};
        used += size;
    }
    buffer->used = used;
    buffer->count = kept_count;
}

/* ---- reduce tasks ---------------------------------------------------------------------- */

/* Sorts one group's records by sort key, and writes the first `limit` entries to `out`, which may be `entries` or an
 * earlier address. Returns 0 if a record is corrupt. */
static int select_of_group(const mr_top_selector *selector, const uint8_t *data, const mr_bucket_entry *entries,
                           size_t count, size_t limit, mr_bucket_entry *out)
{
    mr_bucket_entry *sorted = selector->scratch;
    uint8_t *keys = selector->keys, *cursor = keys; /* each sort key is followed by its record's offset */
    for (size_t i = 0; i < count; i++) {
        size_t value_size, size = 0;
        const uint8_t *value = mr_buckets_value(data + entries[i].at + entries[i].len, &value_size), *key = 0;
        if (value_size && *value >= MR_FLAT_TAG)
            key = sort_key_of(value, value_size, selector->heads[*value - MR_FLAT_TAG], &size);
        else if (!mr_rows_get_sort_key(value, value + value_size, &key, &size))
            key = 0;
        if (!key)
            return 0;
        sorted[i] = (mr_bucket_entry){mr_word_padded(key, size), (uint32_t)(cursor - keys), (uint32_t)size};
        mr_bytes_copy(cursor, key, size);
        memcpy(cursor + size, &entries[i].at, 4);
        cursor += size + 4;
    }
    mr_bucket_sort(&(mr_bucket_sorter){.data = keys, .entries = sorted, .scratch = sorted + count, .count = count});
    const uint32_t len = entries->len;
    for (size_t i = 0; i < limit; i++) {
        out[i] = (mr_bucket_entry){!i, 0, len};
        memcpy(&out[i].at, keys + sorted[i].at + sorted[i].len, 4);
    }
    return 1;
}

mr_status mr_top_rows_select(const mr_top_selector *selector, const uint8_t *data, mr_bucket_entry *entries,
                             size_t *count)
{
    size_t kept_count = 0;
    for (size_t from = 0, to; from < *count; from = to) {
        /* After sorting, a nonzero `word` marks the first record of a group. */
        for (to = from + 1; to < *count && !entries[to].word; to++)
            ;
        const size_t group_limit = to - from < selector->limit ? to - from : selector->limit;
        if (to - from == 1)
            entries[kept_count] = entries[from];
        else if (!select_of_group(selector, data, entries + from, to - from, group_limit, entries + kept_count))
            return MR_CORRUPT;
        kept_count += group_limit;
    }
    *count = kept_count;
    return MR_OK;
}

size_t mr_top_rows_move(const uint8_t *data, mr_bucket_entry *entries, size_t count, uint8_t *out, size_t offset)
{
    for (size_t i = 0; i < count; i++) {
        size_t value_size;
        const uint8_t *key = data + entries[i].at, *value = mr_buckets_value(key + entries[i].len, &value_size);
        const size_t size = (size_t)(value + value_size - key);
        mr_bytes_copy(out + offset, key, size);
        entries[i].at = (uint32_t)offset;
        offset += size;
    }
    return offset;
}
