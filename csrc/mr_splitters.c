#include "mr_splitters.h"

static void index_group(mr_splitters *splitters, uint32_t level, uint32_t low, uint32_t high)
{
    const mr_splitter *keys = splitters->keys, *first = &keys[low], *last = &keys[high - 1];
    mr_splitter_word *words = splitters->words + (size_t)level * splitters->count;
    uint32_t depth = 0;
    while (depth < first->len && depth < last->len && first->key[depth] == last->key[depth])
        depth++;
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
    for (uint32_t bytes = 0, below = 0; bytes < MR_SPLITTER_TABLE; bytes++) {
        while (below < count && splitters->top[below] >> 48 < bytes)
            below++;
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

/* Compares a key with the common prefix of a group: 0 if the key begins with it. */
static int against_prefix(const uint8_t *key, size_t len, const uint8_t *prefix, size_t depth)
{
    return mr_bytes_compare(key, len < depth ? len : depth, prefix, depth);
}

/* Continues the search in the group of splitters [low, high) of a level. */
static uint32_t find_in(const mr_splitters *splitters, uint32_t level, uint32_t low, uint32_t high,
                        const mr_splitter *key)
{
    for (; level < MR_SPLITTER_LEVELS && high - low > 1; level++) {
        const mr_splitter_word *words = splitters->words + (size_t)level * splitters->count;
        int order = against_prefix(key->key, key->len, splitters->keys[low].key, words[low].depth);
        if (order)
            return order < 0 ? low : high;
        uint64_t word = mr_word_at(key->key, key->len, words[low].depth);
        for (uint32_t left = high - low; left > 1; left -= left / 2)
            low += left / 2 & -(uint32_t)(words[low + left / 2 - 1].word < word);
        if (words[low].word != word)
            return low + (words[low].word < word);
        high = words[low].end;
        if (mr_word_is_whole(word))
            break;
    }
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
    return find_in(splitters, 0, 0, splitters->count, key);
}

/* Returns the word of a key at the first level. A key without the common prefix gets a word below or above all. */
static inline uint64_t first_word(const uint8_t *key, size_t len, const uint8_t *prefix, size_t depth)
{
    if (!depth)
        return mr_word_padded(key, len);
    int order = against_prefix(key, len, prefix, depth);
    return order ? (order < 0 ? 0 : UINT64_MAX) : mr_word_at(key, len, depth);
}

void mr_splitters_find_all(const mr_splitters *splitters, mr_key_batch *batch)
{
    const size_t count = splitters->count, n = batch->count;
    if (!count) {
        memset(batch->range, 0, n * sizeof *batch->range);
        return;
    }
    const uint64_t *top = splitters->top;
    const uint16_t *below = splitters->below;
    const uint8_t *prefix = splitters->keys[0].key;
    const size_t depth = splitters->words[0].depth;
    for (size_t i = 0; i < n; i++) {
        uint64_t word = first_word(batch->key[i], batch->len[i], prefix, depth);
        size_t low = below[word >> 48];
        for (size_t left = below[(word >> 48) + 1] - low; left >= MR_SPLITTER_PAD; left /= 2)
            low += (left - left / 2) & -(size_t)(top[low + (left - 1) / 2] < word);
        low += 4 * (size_t)(top[low + 3] < word);
        low += 2 * (size_t)(top[low + 1] < word);
        low += top[low] < word;
        if (top[low] == word && low < count) {
            mr_splitter key = {batch->key[i], batch->len[i], batch->document, batch->offset[i]};
            low = find_in(splitters, 1, (uint32_t)low, splitters->words[low].end, &key);
        }
        batch->range[i] = (uint32_t)low;
    }
}
