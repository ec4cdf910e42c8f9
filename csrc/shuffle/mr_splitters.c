#include "shuffle/mr_splitters.h"

/* Keys may be whole documents, and most groups of the lower levels have a single one. */
static uint32_t common_prefix(const mr_splitter *first, const mr_splitter *last)
{
    const size_t both = first->len < last->len ? first->len : last->len;
    size_t depth = first == last ? both : 0;
    while (both - depth >= 8 && mr_load64(first->key + depth) == mr_load64(last->key + depth))
        depth += 8;
    while (depth < both && first->key[depth] == last->key[depth])
        depth++;
    return (uint32_t)depth;
}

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
    for (uint32_t bytes = 0, below = 0; bytes < MR_SPLITTER_TABLE; bytes++) {
        for (const uint32_t before = below; below < count && splitters->top[below] >> 48 < bytes;) {
            if (++below - before > splitters->widest)
                splitters->widest = below - before;
        }
        splitters->below[bytes] = (uint16_t)below;
    }
}

static int is_after(const mr_splitter *splitter, const mr_splitter *key)
{
    int order = mr_bytes_compare(splitter->key, splitter->len, key->key, key->len);
    if (order)
        return order > 0;
    return splitter->document != key->document ? splitter->document > key->document : splitter->offset > key->offset;
}

/* Returns the range of a key among the splitters [low, high), by whole comparisons. */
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

/* Does what mr_word_at() does for a key of a batch, without a branch. */
static inline uint64_t word_at(const uint8_t *key, size_t len, size_t depth)
{
    const size_t last = len > 8 ? len - 8 : 0, at = depth < last ? depth : last,
                 most = len - depth < 8 ? len - depth : 8;
    const uint64_t bytes = mr_load64_be(key + at) << 4 * (depth - at) << 4 * (depth - at);
    return (bytes & ~(UINT64_MAX >> 8 * (most - most / 8))) | (most + 1);
}

/* Returns the word of a key behind the common prefix of a group, whose first `known` bytes it is known to have. A key
 * without that prefix gets a word below or above all. */
static inline uint64_t word_behind(const uint8_t *key, size_t len, const mr_splitter *first, size_t known, size_t depth)
{
    int order;
    if (depth >= 8 && depth - known <= 8 && len >= depth) {
        const uint64_t own = mr_load64_be(key + depth - 8), common = mr_load64_be(first->key + depth - 8);
        order = (own > common) - (own < common);
    } else {
        order = mr_bytes_compare(key + known, (len < depth ? len : depth) - known, first->key + known, depth - known);
    }
    return order ? (order < 0 ? 0 : UINT64_MAX) : word_at(key, len, depth);
}

/* Returns the number of splitters with a smaller word, if that is from `low` to low + 7. It multiplies by truth
 * values, because a branch in a binary search is mispredicted half of the time. */
static inline size_t search_eight(const uint64_t *top, size_t low, uint64_t word)
{
    low += 4 * (size_t)(top[low + 3] < word);
    low += 2 * (size_t)(top[low + 1] < word);
    return low + (top[low] < word);
}

/* Does what search_top() does, in one pass, if the splitters have no common prefix and the table leaves few of them. */
static size_t search_spread(const mr_splitters *splitters, mr_key_batch *batch, uint16_t *tied)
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

/* Searches the first level, and lists the keys that have the word of the splitter at their range. Returns how many. */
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
    size_t ties = 0, wide = 0;
    for (size_t i = 0; i < n; i++) {
        const uint8_t *key = batch->key[i];
        const size_t len = batch->len[i];
        const uint64_t word = !depth ? mr_word_padded(key, len)
                              : mask && len >= depth && (mr_load64_be(key) & mask) == common
                                  ? word_at(key, len, depth)
                                  : word_behind(key, len, splitters->keys, 0, depth);
        words[i] = word;
        range[i] = below[word >> 48];
        widths[i] = below[(word >> 48) + 1] - range[i];
        tied[wide] = (uint16_t)i;
        wide += widths[i] >= MR_SPLITTER_PAD;
    }
    for (size_t listed; (listed = wide);) {
        /* the table tells few numbers apart; a step for all keys lets them overlap */
        wide = 0;
        for (size_t t = 0; t < listed; t++) {
            const uint32_t i = tied[t], left = widths[i];
            range[i] += (left - left / 2) & -(uint32_t)(top[range[i] + (left - 1) / 2] < words[i]);
            widths[i] = left / 2;
            tied[wide] = (uint16_t)i;
            wide += left / 2 >= MR_SPLITTER_PAD;
        }
    }
    for (size_t i = 0; i < n; i++) {
        const uint64_t word = words[i];
        const size_t low = search_eight(top, range[i], word);
        range[i] = (uint32_t)low;
        if (top[low] == word && low < count)
            tied[ties++] = (uint16_t)i;
    }
    return ties;
}

/* Searches a further level for the listed keys, and keeps those that tie again. Behind the last level none does. Taking
 * a level for all keys lets their searches overlap. */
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
        const uint64_t word = word_behind(batch->key[i], batch->len[i], &splitters->keys[low],
                                          group.depth + MR_WORD_BYTES, words[low].depth);
        for (uint32_t left = group.end - low, steps = widest; steps; steps /= 2, left -= left / 2)
            low += left / 2 & -(uint32_t)(words[low + left / 2].word < word);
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
    const size_t depth = splitters->words[0].depth; /* words have no common prefix, and get a loop of their own */
    size_t ties = depth                                 ? search_top(splitters, depth, batch, tied)
                  : splitters->widest < MR_SPLITTER_PAD ? search_spread(splitters, batch, tied)
                                                        : search_top(splitters, 0, batch, tied);
    for (uint32_t level = 1; ties; level++)
        ties = search_level(splitters, level, batch, tied, ties);
}
