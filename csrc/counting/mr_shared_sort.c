#include "counting/mr_shared_sort.h"

#define AHEAD 12 /* how many keys ahead a loop prefetches */
#define SUMS 1024
#define IS_TOTAL (1u << 30) /* a bit that no id has */

void mr_shared_add_up(const mr_shared_table *table, uint8_t *const *bytes, size_t threads, size_t first, size_t stop,
                      uint32_t *histogram)
{
    for (; first < stop; first += SUMS) {
        const size_t count = stop - first < SUMS ? stop - first : SUMS;
        uint32_t sums[SUMS] = {0};
        for (size_t thread = 0; thread < threads; thread++)
            for (size_t i = 0; i < count; i++)
                sums[i] += bytes[thread][first + i];
        for (size_t i = 0; i < count; i++) {
            const uint64_t total = table->totals[first + i] += sums[i];
            histogram[total < MR_SHARED_COUNT_CLASSES ? total : MR_SHARED_COUNT_CLASSES - 1]++;
        }
    }
}

void mr_shared_classify(const mr_shared_sort *sort, size_t first, size_t stop, uint32_t *counts, uint64_t *sizes)
{
    const mr_shared_table *table = sort->table;
    mr_key_batch batch = {0};
    uint8_t decoded[MR_KEY_BATCH][16];
    uint32_t ids[MR_KEY_BATCH];
    for (size_t id = first; id < stop;) {
        for (batch.count = 0; batch.count < MR_KEY_BATCH && id < stop; id++) {
            const size_t i = batch.count;
            sort->bucket_of[id] = MR_SHARED_NO_BUCKET;
            if (!table->keys[id].head || (sort->count_min > 1 && table->totals[id] < sort->count_min))
                continue;
            batch.key[i] = mr_shared_text(table, table->keys[id], decoded[i], &batch.len[i]);
            ids[batch.count++] = (uint32_t)id;
        }
        if (sort->splitters.count)
            mr_splitters_find_all(&sort->splitters, &batch);
        for (size_t i = 0; i < batch.count; i++) {
            sort->bucket_of[ids[i]] = (uint16_t)batch.range[i];
            counts[batch.range[i]]++;
            sizes[batch.range[i]] += batch.len[i];
        }
    }
}

/* In `grouped`, a total replaces the key's id if it fits. The totals are thus read in the order of the ids. */
static inline mr_shared_slot with_total(mr_shared_slot key, uint64_t total)
{
    if (total < IS_TOTAL)
        key.meta = (key.meta & (MR_SHARED_HASHED | UINT32_MAX)) | (IS_TOTAL | total) << 32;
    return key;
}

static inline uint64_t total_of(const mr_shared_table *table, mr_shared_slot key)
{
    const uint32_t id = mr_shared_id(key.meta);
    return id & IS_TOTAL ? id ^ IS_TOTAL : table->totals[id];
}

void mr_shared_group(const mr_shared_sort *sort, size_t first, size_t stop, uint32_t *positions)
{
    const mr_shared_table *table = sort->table;
    for (size_t id = first; id < stop; id++) {
        if (sort->bucket_of[id] != MR_SHARED_NO_BUCKET) {
            mr_shared_slot *place = sort->grouped + positions[sort->bucket_of[id]]++;
            __builtin_prefetch(place + 4, 1);
            *place = table->mode == MR_SHARED_COUNTS ? with_total(table->keys[id], table->totals[id]) : table->keys[id];
        }
    }
}

/* In the sorter's data, each key follows the index of its entry in `grouped`. */
static inline mr_shared_slot key_at(const mr_shared_sort *sort, const uint8_t *text)
{
    uint32_t index;
    memcpy(&index, text - 4, 4);
    return sort->grouped[index];
}

void mr_shared_sort_bucket(const mr_shared_sort *sort, size_t first, size_t count, mr_bucket_sorter *sorter)
{
    const mr_shared_table *table = sort->table;
    const mr_shared_slot *keys = sort->grouped + first;
    uint8_t *out = sorter->data;
    for (size_t i = 0; i < count; i++) {
        const uint64_t later = keys[i + AHEAD < count ? i + AHEAD : i].meta;
        const uint8_t *stored = mr_shared_stored(table, (uint32_t)later & -(uint32_t)(later >> 63));
        __builtin_prefetch(stored - 4);
        __builtin_prefetch(stored + 60);
        uint8_t decoded[32] = {0};
        size_t len;
        const uint8_t *text = mr_shared_text(table, keys[i], decoded, &len);
        memcpy(out, &(uint32_t){(uint32_t)(first + i)}, 4);
        sorter->entries[i] =
            (mr_bucket_entry){mr_word_padded(text, len), (uint32_t)(out + 4 - sorter->data), (uint32_t)len};
        out = mr_put_text(out + 4, text, len);
    }
    sorter->count = count;
    sorter->next = 0;
    mr_bucket_sort(sorter);
}

mr_status mr_shared_write_keys(const mr_shared_sort *sort, mr_bucket_sorter *sorter, mr_line_buffer *lines)
{
    const mr_bucket_entry *const entries = sorter->entries;
    const size_t count = sorter->count;
    mr_line_buffer buffer = *lines;
    size_t i = sorter->next;
    for (; i < count && mr_has_room(&buffer); i++) {
        const uint8_t *text = sorter->data + entries[i].at;
        const uint64_t total = buffer.has_counts ? total_of(sort->table, key_at(sort, text)) : 0;
        if (buffer.has_counts && total < buffer.count_min)
            continue;
        mr_begin_line(&buffer, entries[i].len);
        buffer.out = mr_put_text(buffer.out, text, entries[i].len);
        mr_end_line(&buffer, total);
    }
    *lines = buffer;
    sorter->next = i;
    return i < count ? MR_NEED_FLUSH : MR_OK;
}

int mr_shared_rank(const mr_shared_sort *sort, size_t first, const mr_bucket_sorter *sorter)
{
    const mr_bucket_entry *const entries = sorter->entries;
    int has_control = 0;
    for (size_t i = 0; i < sorter->count; i++) {
        const uint8_t *text = sorter->data + entries[i].at;
        const uint32_t len = entries[i].len;
        const mr_shared_slot key = key_at(sort, text);
        mr_spelling *spelling = sort->spellings + first + i;
        sort->rank_of[mr_shared_id(key.meta)] = (uint32_t)(first + i);
        if (len <= sizeof spelling->bytes) {
            memcpy(spelling, text, sizeof *spelling);
            spelling->len = (uint8_t)len;
        } else {
            const uint8_t *stored = mr_shared_stored(sort->table, (uint32_t)key.meta);
            memcpy(spelling->bytes, &stored, sizeof stored);
            memcpy(spelling->bytes + 8, &len, 4);
            spelling->len = MR_SPELLING_LONG;
        }
        if (i)
            has_control |= mr_sorts_below_space(text, len, sorter->data + entries[i - 1].at, entries[i - 1].len);
    }
    return has_control;
}
