/* Sorts the distinct keys of a shared table (mr_shared_table.h), and then writes them or gives them ranks.
 *
 * It is a sample sort. Each thread classifies a slice of the ids by splitters, and then copies these keys to their
 * buckets. A bucket is small enough for one thread to sort it in its cache (mr_bucket_sort.h).
 */
#ifndef MR_SHARED_SORT_H
#define MR_SHARED_SORT_H

#include "counting/mr_line_buffer.h"
#include "counting/mr_shared_table.h"
#include "shuffle/mr_bucket_sort.h"
#include "shuffle/mr_splitters.h"

#define MR_SHARED_NO_BUCKET UINT16_MAX
#define MR_SHARED_COUNT_CLASSES 4096 /* the size of a histogram of counts; the last entry has all higher ones */

/* A key's text, by its rank. If `len` is MR_SPELLING_LONG, `bytes` has a pointer to it, and its uint32_t length. */
typedef struct {
    uint8_t bytes[15], len;
} mr_spelling;

#define MR_SPELLING_LONG 255

typedef struct {
    const mr_shared_table *table;
    mr_splitters splitters;
    uint64_t count_min;      /* if above 1, keys with a lower total are left out */
    uint16_t *bucket_of;     /* by id */
    mr_shared_slot *grouped; /* the keys, by bucket */
    uint32_t *rank_of;       /* by id; this and the next are needed only for mr_shared_rank() */
    mr_spelling *spellings;
} mr_shared_sort;

/* Adds the low bytes of all threads to the totals of ids [first, stop), and counts these totals in `histogram`. */
void mr_shared_add_up(const mr_shared_table *table, uint8_t *const *bytes, size_t threads, size_t first, size_t stop,
                      uint32_t *histogram);

/* Finds the buckets of ids [first, stop), and adds their number and their lengths to `counts` and `sizes`. */
void mr_shared_classify(const mr_shared_sort *sort, size_t first, size_t stop, uint32_t *counts, uint64_t *sizes);

/* Copies the keys of ids [first, stop) to `grouped`, each at its bucket's entry of `positions`, which it advances. */
void mr_shared_group(const mr_shared_sort *sort, size_t first, size_t stop, uint32_t *positions);

/* Loads the keys grouped[first, first + count) into `sorter`, and sorts them. The sorter needs `count` entries and as
 * many for scratch. Its data needs the lengths of the keys, 4 more bytes for each, and MR_BUCKET_SLACK. */
void mr_shared_sort_bucket(const mr_shared_sort *sort, size_t first, size_t count, mr_bucket_sorter *sorter);

/* Writes lines for a sorted bucket, from `sorter->next` on. Returns MR_NEED_FLUSH if keys remain. */
mr_status mr_shared_write_keys(const mr_shared_sort *sort, mr_bucket_sorter *sorter, mr_line_buffer *lines);

/* Sets `rank_of` and `spellings` for a sorted bucket whose first key has the rank `first`. Returns whether any of its
 * keys is followed by one for which mr_sorts_below_space() holds. */
int mr_shared_rank(const mr_shared_sort *sort, size_t first, const mr_bucket_sorter *sorter);

/* Returns whether `longer` is `key` followed by a control character, so that it precedes the key followed by a space.
 */
static inline int mr_sorts_below_space(const uint8_t *longer, size_t longer_len, const uint8_t *key, size_t len)
{
    return (longer[longer_len > len ? len : 0] < ' ') && longer_len > len && !memcmp(longer, key, len);
}

static inline const uint8_t *mr_spelling_text(const mr_spelling *spelling, size_t *len)
{
    const uint8_t *text = spelling->bytes;
    uint32_t stored_len = spelling->len;
    if (stored_len == MR_SPELLING_LONG) {
        memcpy(&text, spelling->bytes, sizeof text);
        memcpy(&stored_len, spelling->bytes + 8, 4);
    }
    *len = stored_len;
    return text;
}

#endif
