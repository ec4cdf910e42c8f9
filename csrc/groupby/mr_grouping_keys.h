/* Keys as a group table keeps them: words of a fixed width, which are hashed and compared without looking at types.
 *
 *   key    := value of each column, a bit for each column of ints that is set for a null (in whole words)
 *   int    := the number; of a null KEY_NULL, so that it has another hash than 0
 *   float  := its integer of mr_ordered.h; of a null KEY_NULL, which is a NaN that this code does not have
 *   string := 15 bytes, padded with zeros, and its size in a byte                     up to 15 bytes
 *           | its hash, KEY_LONG with the address of its mr_string                 longer ones
 *           | KEY_NULL, KEY_NULL
 *
 * Keys with equal words are equal. Keys with long strings may be equal otherwise, too. Private to mr_grouping*.c.
 */
#ifndef MR_GROUPING_KEYS_H
#define MR_GROUPING_KEYS_H

#include "groupby/mr_grouping.h"
#include "values/mr_ordered.h"

#define KEY_NULL 0xFFFA6B3D9C51E7FEull /* neither of its end bytes is the size of a short string */
#define KEY_SHORT 15
#define KEY_LONG ((uint64_t)0xFD << 56)
#define KEY_VALUE_MAX (2 * KEY_SHORT + 2) /* most bytes of mr_ordered.h for a value, besides long strings */

/* Converts between a number and the word that has its lowest byte first in memory. */
static inline uint64_t key_little(uint64_t word)
{
#if __BYTE_ORDER__ == __ORDER_BIG_ENDIAN__
    word = __builtin_bswap64(word);
#endif
    return word;
}

/* `words` are those of a string. */
static inline int key_is_long(const uint64_t *words)
{
    return key_little(words[1]) >> 56 == KEY_LONG >> 56;
}

static inline const mr_string *key_long_string(const uint64_t *words)
{
    return (const mr_string *)(uintptr_t)(key_little(words[1]) ^ KEY_LONG);
}

static inline mr_string key_string(const uint64_t *words)
{
    if (key_is_long(words))
        return *key_long_string(words);
    return (mr_string){(const uint8_t *)words, (size_t)(key_little(words[1]) >> 56)};
}

/* Whether column k of a key is null. */
static inline int key_is_null(const mr_grouping_table *table, const uint64_t *key, uint32_t k)
{
    const mr_group_column *column = &table->key_column[k];
    if (mr_type_is_text(column->type))
        return key[column->at + 1] == KEY_NULL;
    return key[column->at] == KEY_NULL && (column->type == MR_TYPE_FLOAT || key[table->null_at + k / 64] >> k % 64 & 1);
}

/* Returns the key of a group, by its number inside the table. */
static inline uint64_t *key_of(const mr_grouping_table *table, uint64_t number)
{
    return table->key_words + number * table->width;
}

/* Returns the hash that decides the partition of a group with this key. */
uint64_t mr_key_partition_hash(const mr_grouping_table *table, const uint8_t *key, size_t size);

#endif
