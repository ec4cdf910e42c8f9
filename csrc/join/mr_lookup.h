/* The build-side table of a broadcast hash join: one pointer-free block of memory that processes can share as a file.
 *
 * An index maps each distinct key to a key id below shape.keys:
 *
 * - MR_LOOKUP_DIRECT: ints in a dense range. A bitmap holds the keys, and the id is the key's offset in the range.
 * - MR_LOOKUP_RANKED: ints in a sparse range. The id is the key's rank in the bitmap, using a running count per word.
 * - MR_LOOKUP_HASHED: any keys, in a hash table with linear probing.
 * - MR_LOOKUP_BLOOM: no ids, only a Bloom filter, with about 1 false positive in 200.
 *
 * If keys are unique, a key's id is also its row. Otherwise, key k has rows [starts[k], starts[k + 1]), in insertion
 * order. A row is `width` words: one per value, then a null bitmap if any value is null. A string is stored as its
 * offset and size, or as a dictionary code if its column has few distinct strings. An extra row at the end represents
 * "no match". Rows with a null key are not stored.
 *
 * A table is built in passes over its rows: measure, index the keys, count the rows of each key, and store the values.
 * Readers clamp every number that they load from a table, so a corrupt table cannot cause out-of-bounds accesses.
 *
 * Functions take keys as a single column; mr_lookup_encode() builds that column for float and multi-column keys. The
 * caller owns all memory. `rows` is at most MR_BATCH unless stated otherwise.
 */
#ifndef MR_LOOKUP_H
#define MR_LOOKUP_H

#include "base/mr_column.h"
#include "base/mr_status.h"

typedef enum { MR_LOOKUP_DIRECT = 0, MR_LOOKUP_RANKED = 1, MR_LOOKUP_HASHED = 2, MR_LOOKUP_BLOOM = 3 } mr_lookup_kind;
typedef enum { MR_LOOKUP_INNER = 0, MR_LOOKUP_LEFT = 1, MR_LOOKUP_SEMI = 2, MR_LOOKUP_ANTI = 3 } mr_lookup_how;

#define MR_LOOKUP_COUNT_MAX 0x7FFFFFFF /* limit on every count and size in a table */
#define MR_LOOKUP_UNKNOWN 0xFFFFFFFFu  /* marks an empty entry in the cache of mr_lookup_find_coded() */

/* The header of a table. It determines the offsets of all other sections. */
typedef struct {
    uint64_t kind, has_text_keys;
    int64_t least, most; /* minimum and maximum numeric key; least > most if there is none */
    uint64_t rows, keys;
    uint64_t slots;       /* size of the hash table */
    uint64_t bloom_words; /* 0: no Bloom filter */
    uint64_t key_bytes;   /* total size of the text keys */
    uint64_t has_starts;  /* a key may have several rows */
    uint64_t columns, width;
    uint64_t entries, text_bytes; /* total entries of all dictionaries; total size of all string values */
} mr_lookup_shape;

/* The range of a column's dictionary in `entries`. `count` is 0 if the column is not dictionary-encoded. */
typedef struct {
    uint32_t first, count;
} mr_lookup_coding;

typedef struct {
    uint32_t low, high; /* the key if it is a number, else its hash */
    uint32_t number;    /* key id + 1, or 0 if the slot is empty */
} mr_lookup_slot;

/* Pointers to the sections of a table, as mapped in this process. */
typedef struct {
    mr_lookup_shape shape;
    uint64_t span;     /* bits of the bitmap */
    uint32_t null_row; /* the extra row that represents "no match" */
    mr_lookup_coding *codings;
    uint64_t *bits, *bloom, *entries, *values;
    uint32_t *ranks, *key_ends, *starts;
    mr_lookup_slot *slots;
    uint8_t *key_text, *text;
} mr_lookup_table;

/* Returns the size in bytes of a table with table->shape, or 0 if the shape is invalid.
 *
 * If `base` is not NULL, it must be 8-byte aligned, and the section pointers are set from it. The index does not move
 * when `keys`, `key_bytes` or later fields of the shape change.
 */
size_t mr_lookup_layout(mr_lookup_table *table, uint8_t *base);

/* ---- keys ------------------------------------------------------------------------------ */

/* Returns the size of the `out` buffer that mr_lookup_encode() needs. */
size_t mr_lookup_encoded_size(const mr_column *columns, const uint32_t *by, uint32_t count, size_t rows);

/* Encodes the join key as a single column: one float column becomes integers, and several columns become strings stored
 * in `out`. A key is null if any of its columns is null. */
void mr_lookup_encode(const mr_column *columns, const uint32_t *by, uint32_t count, size_t rows, uint8_t *out,
                      mr_column *keys);

/* ---- building -------------------------------------------------------------------------- */

/* A dictionary under construction: the distinct strings of a column. */
typedef struct {
    uint32_t *slots; /* mask + 1 slots, more than `count`; each is an entry index + 1, or 0 */
    uint32_t mask, count;
    uint64_t *entries; /* offset << 32 | size */
    uint8_t *text;
    size_t text_bytes;
} mr_lookup_texts;

/* Writes the dictionary code of each row, adding new strings. The caller must have reserved capacity for them. */
void mr_lookup_intern(mr_lookup_texts *texts, const mr_column *column, size_t rows, uint32_t *codes);

/* Fills zeroed slots from the entries. */
void mr_lookup_rehash(mr_lookup_texts *texts);

/* Returns the bytes of a column's strings. */
size_t mr_lookup_text_bytes(const mr_column *column, size_t rows);

/* Adds a batch of keys to shape->rows and shape->key_bytes, and widens the key range to cover them. */
void mr_lookup_measure(mr_lookup_shape *shape, const mr_column *keys, size_t rows);

/* Inserts keys into the index of an initially zeroed table, and adds the number of new keys to *count. Returns
 * MR_CORRUPT if the keys exceed the shape from mr_lookup_measure(). */
mr_status mr_lookup_insert(const mr_lookup_table *table, const mr_column *keys, size_t rows, uint64_t *count);

/* Completes an MR_LOOKUP_RANKED index by computing the number of keys before each word of the bitmap. */
void mr_lookup_rank(const mr_lookup_table *table);

/* Counts the rows of each key id. Afterwards, mr_lookup_sum() converts the counts to row offsets. */
void mr_lookup_count(const mr_lookup_table *table, const uint32_t *key_ids, size_t rows);
void mr_lookup_sum(const mr_lookup_table *table, int will_place);

/* Assigns each build row its row in the table. Keys must arrive in the order of their insertion, and *placed must start
 * at 0. */
void mr_lookup_place(const mr_lookup_table *table, const mr_column *keys, size_t rows, uint64_t *placed,
                     uint32_t *table_rows);

/* Stores one column in the given table rows, as dictionary `codes` unless that is NULL. Otherwise strings are appended
 * at *text_end. Returns MR_CORRUPT if the values do not fit the table's shape. */
mr_status mr_lookup_put(const mr_lookup_table *table, uint32_t column, const mr_column *from, const uint32_t *codes,
                        const uint32_t *table_rows, size_t rows, uint64_t *text_end);

/* ---- probing --------------------------------------------------------------------------- */

/* Writes the key id of each row, or shape.keys if its key is absent. Not for MR_LOOKUP_BLOOM. */
void mr_lookup_find(const mr_lookup_table *table, const mr_column *keys, size_t rows, uint32_t *key_ids);

/* Writes the key id of each row of a dictionary-encoded column, or shape.keys if its key is absent. `cache` holds the
 * result for each dictionary code, initially MR_LOOKUP_UNKNOWN. */
void mr_lookup_find_coded(const mr_lookup_table *table, const mr_column *keys, size_t rows, uint32_t *cache,
                          uint32_t *key_ids);

/* Sets passes[i] if row i may have a match according to the bitmap or Bloom filter, and returns the number of such
 * rows. `rows` may exceed MR_BATCH. */
size_t mr_lookup_test(const mr_lookup_table *table, const mr_column *keys, size_t rows, uint8_t *passes);

/* Writes the indices of the rows that pass to `probe_rows`, and returns their count. */
size_t mr_lookup_select(const uint8_t *passes, size_t rows, uint32_t *probe_rows);

/* The position at which mr_lookup_pairs() resumes in a batch. Zero it for each new batch. */
typedef struct {
    size_t row;
    uint32_t partners; /* matches of `row` that have already been emitted */
    int is_identity;   /* the last call emitted every probe row exactly once */
} mr_lookup_cursor;

/* Writes up to MR_BATCH further pairs of a probe row and a build row, and returns their count. If it sets
 * cursor->is_identity, `probe_rows` may be left unwritten. */
size_t mr_lookup_pairs(const mr_lookup_table *table, mr_lookup_how how, const uint32_t *key_ids, size_t rows,
                       mr_lookup_cursor *cursor, uint32_t *probe_rows, uint32_t *build_rows);

/* Writes the entries of all dictionaries to `strings`. */
void mr_lookup_entries(const mr_lookup_table *table, mr_string *strings);

/* Gathers one column of the given table rows into `output`. For a dictionary-encoded column, output->dictionary must be
 * set. */
void mr_lookup_get(const mr_lookup_table *table, uint32_t column, const uint32_t *build_rows, size_t rows,
                   mr_column *output);

/* Copies the listed rows of `from` to `output`, which must hold `count` rows. Also copies their dictionary codes if
 * output->codes is not NULL. */
void mr_lookup_take(const mr_column *from, const uint32_t *rows, size_t count, mr_column *output);

#endif
