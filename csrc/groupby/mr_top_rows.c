#include "groupby/mr_top_rows.h"

#include "shuffle/mr_rows.h"

#define SIZE_LONG 14 /* of a field, see mr_flat.h */

typedef unsigned __int128 rank;

/* Sixteen bytes must be readable at the key. No key begins with another, so the padding decides nothing. */
static inline rank rank_of(const uint8_t *key, size_t size)
{
    const rank bytes = (rank)mr_load64_be(key) << 64 | mr_load64_be(key + 8);
    return size < MR_TOP_ROWS_RANK_BYTES ? ~bytes | ~(rank)0 >> 8 * size : ~bytes;
}

/* Finds the sort key in the value of a flat row. Returns NULL if it is malformed. */
static inline const uint8_t *sort_key_of(const uint8_t *value, size_t value_size, size_t heads, size_t *size)
{
    if (!heads || value_size <= heads)
        return 0;
    const uint8_t *key = value + 1 + heads, *end = value + value_size;
    uint64_t found = value[1] & 15;
    if (found == SIZE_LONG)
        key = mr_varint_get(key, end, &found);
    *size = (size_t)found;
    return key && found <= (uint64_t)(end - key) ? key : 0;
}

/* ---- map tasks ------------------------------------------------------------------------- */

static void replace_root(rank *heap, size_t count, rank better)
{
    size_t at = 0;
    for (size_t child; (child = 2 * at + 1) < count; at = child) {
        child += child + 1 < count && heap[child + 1] < heap[child];
        if (heap[child] >= better)
            break;
        heap[at] = heap[child];
    }
    heap[at] = better;
}

void mr_top_rows_filter(const mr_top_bounds *bounds, const uint32_t *numbers, mr_flat_batch *batch)
{
    rank *const heaps = bounds->heaps;
    const size_t limit = bounds->limit, groups = bounds->groups;
    uint8_t candidates[MR_FLAT_ROWS];
    size_t count = 0, kept = 0;
    uint64_t roots[MR_FLAT_ROWS]; /* their upper halves, fetched in a loop of their own so that the misses overlap */
    const size_t n = batch->count;
    for (size_t i = 0; i < n; i++) {
        const size_t group = numbers[batch->row[i]];
        roots[i] = group < groups ? (uint64_t)(heaps[group * limit] >> 64) : 0;
    }
    for (size_t i = 0; i < n; i++) {
        const size_t size = batch->key_size[i];
        candidates[count] = (uint8_t)i;
        count += (~mr_load64_be(batch->key[i]) | (size < 8 ? UINT64_MAX >> 8 * size : 0)) >= roots[i];
    }
    for (size_t c = 0; c < count; c++) {
        const size_t i = candidates[c], group = numbers[batch->row[i]];
        if (group < groups) {
            rank *heap = heaps + group * limit, own = rank_of(batch->key[i], batch->key_size[i]);
            if (own > *heap)
                replace_root(heap, limit, own);
            else if (own < *heap || batch->key_size[i] <= MR_TOP_ROWS_RANK_BYTES) /* of equal rows, the earlier wins */
                continue;
        }
        mr_flat_move(batch, kept++, i);
    }
    batch->count = kept;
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

static inline int is_displaced(const mr_top_bounds *bounds, size_t group, const uint8_t *record, size_t heads)
{
    size_t key_size, value_size, size = 0;
    const uint8_t *key = mr_buckets_value(record, &key_size), *value = mr_buckets_value(key + key_size, &value_size);
    const uint8_t *sort_key = sort_key_of(value, value_size, heads, &size);
    return rank_of(sort_key, size) < ((const rank *)bounds->heaps)[group * bounds->limit];
}

void mr_top_rows_prune(const mr_top_bounds *bounds, const mr_flat_layout *layout, uint32_t *owners, size_t *known,
                       mr_buckets_buffer *buffer)
{
    enum { AHEAD = 16 };
    uint8_t *data = buffer->data;
    mr_buckets_start *starts = (mr_buckets_start *)(void *)(data + buffer->room) - 1; /* they descend */
    const size_t count = buffer->count, owned = *known, heads = (layout->first_count + 1) / 2, end = buffer->used;
    size_t used = 0, kept = 0;
    for (size_t i = 0; i < count; i++) {
        const mr_buckets_start start = *(starts - i);
        const size_t size = (i + 1 < count ? (starts - i - 1)->at : end) - start.at;
        if (i + AHEAD < owned && owners[i + AHEAD] < bounds->groups)
            __builtin_prefetch((const rank *)bounds->heaps + owners[i + AHEAD] * bounds->limit);
        if (i < owned && owners[i] < bounds->groups && is_displaced(bounds, owners[i], data + start.at, heads)) {
            --*known;
            continue;
        }
        if (i < owned)
            owners[kept] = owners[i];
        if (used != start.at)
            memmove(data + used, data + start.at, size);
        *(starts - kept++) = (mr_buckets_start){(uint32_t)used, start.bucket};
        used += size;
    }
    buffer->used = used;
    buffer->count = kept;
}

/* ---- reduce tasks ---------------------------------------------------------------------- */

/* Writes the first `wanted` of the records of a group to `out`, which may be the same place or an earlier one. */
static int select_of_group(const mr_top_selector *selector, const uint8_t *data, const mr_bucket_entry *entries,
                           size_t count, size_t wanted, mr_bucket_entry *out)
{
    mr_bucket_entry *sorted = selector->scratch;
    uint8_t *keys = selector->keys, *at = keys; /* each sort key, and behind it the place of its record */
    for (size_t i = 0; i < count; i++) {
        size_t value_size, size = 0;
        const uint8_t *value = mr_buckets_value(data + entries[i].at + entries[i].len, &value_size), *key = 0;
        if (value_size && *value >= MR_FLAT_TAG)
            key = sort_key_of(value, value_size, selector->heads[*value - MR_FLAT_TAG], &size);
        else if (!mr_rows_order(value, value + value_size, &key, &size))
            key = 0;
        if (!key)
            return 0;
        sorted[i] = (mr_bucket_entry){mr_word_padded(key, size), (uint32_t)(at - keys), (uint32_t)size};
        mr_bytes_copy(at, key, size);
        memcpy(at + size, &entries[i].at, 4);
        at += size + 4;
    }
    mr_bucket_sort(&(mr_bucket_sorter){.data = keys, .entries = sorted, .scratch = sorted + count, .count = count});
    const uint32_t len = entries->len;
    for (size_t i = 0; i < wanted; i++) {
        out[i] = (mr_bucket_entry){!i, 0, len};
        memcpy(&out[i].at, keys + sorted[i].at + sorted[i].len, 4);
    }
    return 1;
}

mr_status mr_top_rows_select(const mr_top_selector *selector, const uint8_t *data, mr_bucket_entry *entries,
                             size_t *count)
{
    size_t kept = 0;
    for (size_t from = 0, to; from < *count; from = to) {
        for (to = from + 1; to < *count && !entries[to].word; to++)
            ;
        const size_t wanted = to - from < selector->limit ? to - from : selector->limit;
        if (to - from == 1)
            entries[kept] = entries[from];
        else if (!select_of_group(selector, data, entries + from, to - from, wanted, entries + kept))
            return MR_CORRUPT;
        kept += wanted;
    }
    *count = kept;
    return MR_OK;
}

size_t mr_top_rows_move(const uint8_t *data, mr_bucket_entry *entries, size_t count, uint8_t *out, size_t at)
{
    for (size_t i = 0; i < count; i++) {
        size_t value_size;
        const uint8_t *key = data + entries[i].at, *value = mr_buckets_value(key + entries[i].len, &value_size);
        const size_t size = (size_t)(value + value_size - key);
        mr_bytes_copy(out + at, key, size);
        entries[i].at = (uint32_t)at;
        at += size;
    }
    return at;
}
