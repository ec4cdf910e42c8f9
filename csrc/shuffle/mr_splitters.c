#include "shuffle/mr_splitters.h"

/* Returns the length of the common prefix of two splitters. It skips the scan if they are the same splitter, because
 * keys may be whole documents and most groups at deeper levels have only one. */
static uint32_t common_prefix(const mr_splitter *first, const mr_splitter *last)
{
    const size_t min_len = first->len < last->len ? first->len : last->len;
    size_t depth = first == last ? min_len : 0;
    while (min_len - depth >= 8 && mr_load64(first->key + depth) == mr_load64(last->key + depth))
        depth += 8;
    while (depth < min_len && first->key[depth] == last->key[depth])
        depth++;
    return (uint32_t)depth;
}

/* Builds one level of the search index for splitters [low, high). For each splitter, it stores the seven bytes after
 * their common prefix as an integer, `word`. Splitters with equal words are indexed again at the next level. */
static void index_group(mr_splitters *splitters, uint32_t level, uint32_t low, uint32_t high)
{
    const mr_splitter *keys = splitters->keys, *first = &keys[low], *last = &keys[high - 1];
    mr_splitter_word *words = splitters->words + (size_t)level * splitters->count;
    const uint32_t depth = common_prefix(first, last);
    for (uint32_t from = low, to; from < high; from = to) {
        uint64_t word = mr_word_at(keys[from].key, keys[from].len, depth);
        for (to = from + 1; to < high && mr_word_at(keys[to].key, keys[to].len, depth) == word; to++)
            ;
        for (uint32_t i = from; i < to; i++)
            words[i] = (mr_splitter_word){word, depth, to};
        if (level + 1 < MR_SPLITTER_LEVELS)
            index_group(splitters, level + 1, from, to);
    }
}

void mr_splitters_index(mr_splitters *splitters)
{
    const uint32_t count = splitters->count;
    if (!count)
        return;
    index_group(splitters, 0, 0, count);
    for (uint32_t i = 0; i < count + MR_SPLITTER_PAD; i++)
        splitters->top[i] = i < count ? splitters->words[i].word : UINT64_MAX;
    splitters->widest = 0;
    for (uint32_t prefix = 0, below = 0; prefix < MR_SPLITTER_TABLE; prefix++) {
        for (const uint32_t first = below; below < count && splitters->top[below] >> 48 < prefix;) {
            if (++below - first > splitters->widest)
                splitters->widest = below - first;
        }
        splitters->below[prefix] = (uint16_t)below;
    }
}

/* Returns whether `splitter` sorts after `key`, breaking ties by input position. */
static int is_after(const mr_splitter *splitter, const mr_splitter *key)
{
    int order = mr_bytes_compare(splitter->key, splitter->len, key->key, key->len);
    if (order)
        return order > 0;
    return splitter->document != key->document ? splitter->document > key->document : splitter->offset > key->offset;
}

/* Returns the range of a key among splitters [low, high), by binary search on whole keys. */
static uint32_t find_in(const mr_splitters *splitters, uint32_t low, uint32_t high, const mr_splitter *key)
{
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (is_after(&splitters->keys[middle], key))
            high = middle;
        else
            low = middle + 1;
    }
    return low;
}

uint32_t mr_splitters_find(const mr_splitters *splitters, const mr_splitter *key)
{
    return find_in(splitters, 0, splitters->count, key);
}

/* Packs up to seven key bytes from offset `depth` into an integer that sorts as they do, like mr_word_at() but
 * branch-free. Eight bytes must be readable at `key`. */
static inline uint64_t word_at(const uint8_t *key, size_t len, size_t depth)
{
    const size_t last_offset = len > 8 ? len - 8 : 0, offset = depth < last_offset ? depth : last_offset,
                 word_len = len - depth < 8 ? len - depth : 8;
    const uint64_t bytes = mr_load64_be(key + offset) << 4 * (depth - offset) << 4 * (depth - offset);
    return (bytes & ~(UINT64_MAX >> 8 * (word_len - word_len / 8))) | (word_len + 1);
}

/* Returns an integer for comparing a key with splitters that all share their first `depth` bytes with `first`.
 *
 * If the key has that prefix too, the integer holds its next seven bytes. Otherwise it is 0 if the key sorts before
 * those splitters, and UINT64_MAX if it sorts after them. The first `matched_len` bytes are known to be equal.
 */
static inline uint64_t word_after_prefix(const uint8_t *key, size_t len, const mr_splitter *first, size_t matched_len,
                                         size_t depth)
{
    int order;
    if (depth >= 8 && depth - matched_len <= 8 && len >= depth) {
        const uint64_t key_bytes = mr_load64_be(key + depth - 8), common = mr_load64_be(first->key + depth - 8);
        order = (key_bytes > common) - (key_bytes < common);
    } else {
        order = mr_bytes_compare(key + matched_len, (len < depth ? len : depth) - matched_len, first->key + matched_len,
                                 depth - matched_len);
    }
    if (order)
        return order < 0 ? 0 : UINT64_MAX;
    return word_at(key, len, depth);
}

/* Returns the number of words in `top` that are less than `word`, given that it is in [low, low + 7]. It multiplies by
 * booleans, because a branch in a binary search is mispredicted half of the time. */
static inline size_t search_eight(const uint64_t *top, size_t low, uint64_t word)
{
    low += 4 * (size_t)(top[low + 3] < word);
    low += 2 * (size_t)(top[low + 1] < word);
    return low + (top[low] < word);
}

/* Finds each key's range by comparing its first seven bytes with those of the splitters (range boundaries). Lists the
 * keys that tie with a splitter in `tied`, and returns their count.
 *
 * This fast path requires that the splitters have no common prefix, and that fewer than eight share any 2-byte prefix.
 */
static size_t search_top_fast(const mr_splitters *splitters, mr_key_batch *batch, uint16_t *tied)
{
    const uint64_t *top = splitters->top;
    const uint16_t *below = splitters->below;
    const size_t count = splitters->count, n = batch->count;
    size_t ties = 0;
#pragma GCC unroll 2
    for (size_t i = 0; i < n; i++) {
        const uint64_t word = mr_word_padded(batch->key[i], batch->len[i]);
        const size_t low = search_eight(top, below[word >> 48], word);
        batch->range[i] = (uint32_t)low;
        if (__builtin_expect(top[low] == word, 0) && low < count)
            tied[ties++] = (uint16_t)i;
    }
    return ties;
}

/* Finds each key's range among splitters (range boundaries) that all share their first `depth` bytes, by comparing the
 * next seven bytes. Lists the keys that tie with a splitter in `tied`, and returns their count. */
static inline __attribute__((always_inline)) size_t search_top(const mr_splitters *splitters, size_t depth,
                                                               mr_key_batch *batch, uint16_t *tied)
{
    const uint64_t *top = splitters->top;
    const uint16_t *below = splitters->below;
    const size_t count = splitters->count, n = batch->count;
    const uint64_t mask = depth < 8 ? ~(UINT64_MAX >> 8 * depth) : 0;
    const uint64_t common = mr_word_at(splitters->keys[0].key, splitters->keys[0].len, 0) & mask;
    uint64_t words[MR_KEY_BATCH];
    uint32_t widths[MR_KEY_BATCH], *range = batch->range;
    size_t ties = 0, wide_count = 0;
    /* Load each key's word after the common prefix, and look up its window of candidate splitters. For now, `tied`
     * lists the keys whose window is too wide for search_eight(). */
    for (size_t i = 0; i < n; i++) {
        const uint8_t *key = batch->key[i];
        const size_t len = batch->len[i];
        const uint64_t word = !depth ? mr_word_padded(key, len)
                              : mask && len >= depth && (mr_load64_be(key) & mask) == common
                                  ? word_at(key, len, depth)
                                  : word_after_prefix(key, len, splitters->keys, 0, depth);
        words[i] = word;
        range[i] = below[word >> 48];
        widths[i] = below[(word >> 48) + 1] - range[i];
        tied[wide_count] = (uint16_t)i;
        wide_count += widths[i] >= MR_SPLITTER_PAD;
    }
    for (size_t pending; (pending = wide_count);) {
        /* Halve the wide windows, which are common for numeric keys. Taking one step for all keys at a time lets their
         * searches overlap. */
        wide_count = 0;
        for (size_t t = 0; t < pending; t++) {
            const uint32_t i = tied[t], width = widths[i];
            range[i] += (width - width / 2) & -(uint32_t)(top[range[i] + (width - 1) / 2] < words[i]);
            widths[i] = width / 2;
            tied[wide_count] = (uint16_t)i;
            wide_count += width / 2 >= MR_SPLITTER_PAD;
        }
    }
    /* Finish each search, and list the ties. */
    for (size_t i = 0; i < n; i++) {
        const uint64_t word = words[i];
        const size_t low = search_eight(top, range[i], word);
        range[i] = (uint32_t)low;
        if (top[low] == word && low < count)
            tied[ties++] = (uint16_t)i;
    }
    return ties;
}

/* Refines the ranges of the `n` keys in `tied`, which so far compare equal to a splitter, by comparing later key bytes.
 *
 * Keeps the keys that tie again in `tied`, and returns their count. The last level compares whole keys, and returns 0.
 * Searching one level for all keys lets the searches overlap.
 */
static size_t search_level(const mr_splitters *splitters, uint32_t level, mr_key_batch *batch, uint16_t *tied, size_t n)
{
    const mr_splitter_word *above = splitters->words + (size_t)(level - 1) * splitters->count;
    const mr_splitter_word *words = above + splitters->count;
    uint32_t widest = 0;
    size_t ties = 0;
    for (size_t t = 0; t < n; t++)
        widest |= above[batch->range[tied[t]]].end - batch->range[tied[t]];
    for (size_t t = 0; t < n; t++) {
        const size_t i = tied[t];
        uint32_t low = batch->range[i];
        const mr_splitter_word group = above[low];
        if (level == MR_SPLITTER_LEVELS || mr_word_is_whole(group.word)) {
            const mr_splitter key = {batch->key[i], batch->len[i], batch->document, batch->offset[i]};
            batch->range[i] = find_in(splitters, low, group.end, &key);
            continue;
        }
        const uint64_t word = word_after_prefix(batch->key[i], batch->len[i], &splitters->keys[low],
                                                group.depth + MR_WORD_BYTES, words[low].depth);
        /* Branch-free binary search, with the same number of steps for every key. */
        for (uint32_t width = group.end - low, steps = widest; steps; steps /= 2, width -= width / 2)
            low += width / 2 & -(uint32_t)(words[low + width / 2].word < word);
        const uint32_t last = low;
        low += words[last].word < word;
        batch->range[i] = low;
        tied[ties] = (uint16_t)i;
        ties += words[low < group.end ? low : last].word == word;
    }
    return ties;
}

void mr_splitters_find_all(const mr_splitters *splitters, mr_key_batch *batch)
{
    uint16_t tied[MR_KEY_BATCH];
    if (!splitters->count) {
        memset(batch->range, 0, batch->count * sizeof *batch->range);
        return;
    }
    const size_t depth = splitters->words[0].depth;
    size_t ties;
    if (depth)
        ties = search_top(splitters, depth, batch, tied);
    else if (splitters->widest < MR_SPLITTER_PAD)
        ties = search_top_fast(splitters, batch, tied);
    else /* words of a text have no common prefix, so depth 0 gets its own inlined loop */
        ties = search_top(splitters, 0, batch, tied);
    for (uint32_t level = 1; ties; level++)
        ties = search_level(splitters, level, batch, tied, ties);
}
