/* The key format of a group table: fixed-width words, which are hashed and compared regardless of type.
 *
 *   key    := the value of each column, then a null bitmap for int columns, in whole words
 *   int    := the number; KEY_NULL for null, so that null and 0 hash differently
 *   float  := its order-preserving integer (mr_ordered.h); KEY_NULL for null, a NaN that the encoding never yields
 *   string := 15 zero-padded bytes, then a size byte                 up to 15 bytes
 *           | its hash, KEY_LONG + the address of its mr_string      longer strings
 *           | KEY_NULL, KEY_NULL                                     null
 *
 * Keys with equal words are equal. Keys with long strings can also be equal when their addresses differ. Private to
 * mr_grouping*.c.
 */
#ifndef MR_GROUPING_KEYS_H
#define MR_GROUPING_KEYS_H

#include "groupby/mr_grouping.h"
#include "values/mr_ordered.h"

#define KEY_NULL 0xFFFA6B3D9C51E7FEull /* neither its first nor its last byte is a valid short-string size */
#define KEY_SHORT 15
#define KEY_LONG ((uint64_t)0xFD << 56)
/* Maximum size of a normalized value (mr_ordered.h), except for long strings. */
#define KEY_VALUE_MAX (2 * KEY_SHORT + 2)

/* Converts a word between host and little-endian byte order. */
static inline uint64_t key_little(uint64_t word)
{
#if __BYTE_ORDER__ == __ORDER_BIG_ENDIAN__
    word = __builtin_bswap64(word);
#endif
    return word;
}

/* Returns whether the two key words of a string refer to a long string, which is stored out of line. */
static inline int key_is_long(const uint64_t *words)
{
    return key_little(words[1]) >> 56 == KEY_LONG >> 56;
}

/* Returns the out-of-line string that the two key words of a long string point to. */
static inline const mr_string *key_long_string(const uint64_t *words)
{
    return (const mr_string *)(uintptr_t)(key_little(words[1]) ^ KEY_LONG);
}

/* Returns the string that two key words hold or point to. */
static inline mr_string key_string(const uint64_t *words)
{
    if (key_is_long(words))
        return *key_long_string(words);
    return (mr_string){(const uint8_t *)words, (size_t)(key_little(words[1]) >> 56)};
}

/* Returns whether column `k` of a key is null. */
static inline int key_is_null(const mr_grouping_table *table, const uint64_t *key, uint32_t k)
{
    const mr_group_column *column = &table->key_column[k];
    if (mr_type_is_text(column->type))
        return key[column->at + 1] == KEY_NULL;
    return key[column->at] == KEY_NULL && (column->type == MR_TYPE_FLOAT || key[table->null_at + k / 64] >> k % 64 & 1);
}

/* Returns the key words of the group with this 1-based id. */
static inline uint64_t *key_of(const mr_grouping_table *table, uint64_t group_id)
{
    return table->key_words + group_id * table->width;
}

/* Returns the partitioning hash of a normalized key, which excludes its last table->inner columns. */
uint64_t mr_key_partition_hash(const mr_grouping_table *table, const uint8_t *key, size_t size);

#endif
