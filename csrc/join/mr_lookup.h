/* The table of a broadcast hash join: one block of memory without pointers, so that processes can share it as a file.
 *
 * An index gives each different key a number below `keys`:
 *
 *   MR_LOOKUP_DIRECT   ints in a dense range. A bitmap has the keys, and the number of a key is its offset in the
 * range. MR_LOOKUP_RANKED   ints in a sparse range. The number is the key's rank in the bitmap, from a count for each
 * word. MR_LOOKUP_HASHED   any keys, in a hash table with linear probing. MR_LOOKUP_BLOOM    no numbers, only a Bloom
 * filter, which lets about 1 of 200 other keys pass.
 *
 * If keys are unique, the row of a key has the key's number. Otherwise the rows of key k are those from starts[k] to
 * starts[k + 1], in the order in which they were added. A row is `width` words: a word for each value, then a bit for
 * each value that is null, if any is. A text is its offset and size, or a code if its column has few different texts.
 * An extra row at the end stands for a missing partner. Rows whose key is null are not stored.
 *
 * A table is built in passes over its rows: measure, index the keys, count the rows of each key, and place the values.
 * Readers clamp every number that they take from a table, so a damaged one cannot make them leave its memory.
 *
 * Functions take keys as one column; mr_lookup_encode() makes that of floats and of several columns. The caller owns
 * all memory. Functions with `rows` take MR_BATCH rows at most, unless they say otherwise.
 */
#ifndef MR_LOOKUP_H
#define MR_LOOKUP_H

#include "base/mr_column.h"
#include "base/mr_status.h"

typedef enum { MR_LOOKUP_DIRECT = 0, MR_LOOKUP_RANKED = 1, MR_LOOKUP_HASHED = 2, MR_LOOKUP_BLOOM = 3 } mr_lookup_kind;
typedef enum { MR_LOOKUP_INNER = 0, MR_LOOKUP_LEFT = 1, MR_LOOKUP_SEMI = 2, MR_LOOKUP_ANTI = 3 } mr_lookup_how;

#define MR_LOOKUP_COUNT_MAX 0x7FFFFFFF /* of anything in a table */
#define MR_LOOKUP_UNKNOWN 0xFFFFFFFFu  /* in the cache of mr_lookup_find_coded() */

/* The start of a table. It decides the place of everything else. */
typedef struct {
    uint64_t kind, has_text_keys;
    int64_t least, most; /* of keys that are numbers; least > most: there is none */
    uint64_t rows, keys;
    uint64_t slots;       /* of the hash table */
    uint64_t bloom_words; /* 0: no Bloom filter */
    uint64_t key_bytes;   /* of keys that are text */
    uint64_t has_starts;  /* a key may have several rows */
    uint64_t columns, width;
    uint64_t entries, text_bytes; /* of all dictionaries, and of all texts */
} mr_lookup_shape;

/* Where the dictionary of a column is among the entries; a count of 0: the column has no codes. */
typedef struct {
    uint32_t first, count;
} mr_lookup_coding;

typedef struct {
    uint32_t low, high; /* the key if it is a number, else its hash */
    uint32_t number;    /* 1 + that of the key; 0: the slot is empty */
} mr_lookup_slot;

/* The parts of a table in this process. */
typedef struct {
    mr_lookup_shape shape;
    uint64_t span;     /* bits of the bitmap */
    uint32_t null_row; /* the extra row */
    mr_lookup_coding *codings;
    uint64_t *bits, *bloom, *entries, *values;
    uint32_t *ranks, *key_ends, *starts;
    mr_lookup_slot *slots;
    uint8_t *key_text, *text;
} mr_lookup_table;

/* Returns the bytes of a table with table->shape, or 0 if no table has that shape. Unless `base` is NULL, it also sets
 * the pointers; `base` is aligned to 8 bytes. The index keeps its place when `keys`, `key_bytes` or later fields
 * change. */
size_t mr_lookup_layout(mr_lookup_table *table, uint8_t *base);

/* ---- keys ------------------------------------------------------------------------------ */

/* Returns the most bytes that mr_lookup_encode() writes. */
size_t mr_lookup_room(const mr_column *columns, const uint32_t *by, uint32_t count, size_t rows);

/* Makes one column of keys: numbers of one column of floats, or strings in `out` of several columns. */
void mr_lookup_encode(const mr_column *columns, const uint32_t *by, uint32_t count, size_t rows, uint8_t *out,
                      mr_column *keys);

/* ---- building -------------------------------------------------------------------------- */

/* The different texts of a column. */
typedef struct {
    uint32_t *slots; /* mask + 1 of them, more than entries: 1 + an entry, or 0 */
    uint32_t mask, count;
    uint64_t *entries; /* offset << 32 | size */
    uint8_t *text;
    size_t text_bytes;
} mr_lookup_texts;

/* Finds the code of each row, and adds new texts, for which there must be room. */
void mr_lookup_intern(mr_lookup_texts *texts, const mr_column *column, size_t rows, uint32_t *codes);

/* Fills zeroed slots from the entries. */
void mr_lookup_rehash(mr_lookup_texts *texts);

/* Returns the bytes of a column's strings. */
size_t mr_lookup_text_bytes(const mr_column *column, size_t rows);

/* Adds to `rows` and `key_bytes`, and widens the range. */
void mr_lookup_measure(mr_lookup_shape *shape, const mr_column *keys, size_t rows);

/* Adds keys to the index of a zeroed table, and counts the different ones in *count. MR_CORRUPT: they were not
 * measured. */
mr_status mr_lookup_insert(const mr_lookup_table *table, const mr_column *keys, size_t rows, uint64_t *count);

/* Completes the index of a table that is MR_LOOKUP_RANKED. */
void mr_lookup_rank(const mr_lookup_table *table);

/* Counts the rows of keys, by their numbers. Then mr_lookup_sum() makes the counts offsets. */
void mr_lookup_count(const mr_lookup_table *table, const uint32_t *numbers, size_t rows);
void mr_lookup_sum(const mr_lookup_table *table, int will_place);

/* Finds the next free row for each key, when all come again in the same order. *placed is 0 at first. */
void mr_lookup_place(const mr_lookup_table *table, const mr_column *keys, size_t rows, uint64_t *placed,
                     uint32_t *numbers);

/* Writes a column into these rows: `codes` unless that is NULL. Texts go to *text_end. MR_CORRUPT: they do not fit. */
mr_status mr_lookup_put(const mr_lookup_table *table, uint32_t column, const mr_column *from, const uint32_t *codes,
                        const uint32_t *places, size_t rows, uint64_t *text_end);

/* ---- probing --------------------------------------------------------------------------- */

/* Finds the number of each row's key; shape.keys if the table does not have it. Not for MR_LOOKUP_BLOOM. */
void mr_lookup_find(const mr_lookup_table *table, const mr_column *keys, size_t rows, uint32_t *numbers);

/* Does the same once for each entry of a dictionary. `cache` has a place for each code, at first MR_LOOKUP_UNKNOWN. */
void mr_lookup_find_coded(const mr_lookup_table *table, const mr_column *keys, size_t rows, uint32_t *cache,
                          uint32_t *numbers);

/* Sets whether each of any number of rows may have a partner, by the bitmap or Bloom filter; returns how many may. */
size_t mr_lookup_test(const mr_lookup_table *table, const mr_column *keys, size_t rows, uint8_t *passes);

/* Lists the rows that pass, and returns how many they are. */
size_t mr_lookup_select(const uint8_t *passes, size_t rows, uint32_t *mine);

/* Where mr_lookup_pairs() continues in a batch; zero at first. */
typedef struct {
    size_t row;
    uint32_t partners; /* of this row, that have been written */
    int is_identity;   /* the last pairs were all rows of the batch, each once */
} mr_lookup_cursor;

/* Writes the next pairs of a row of the batch and a row of the table, MR_BATCH at most, and returns how many. */
size_t mr_lookup_pairs(const mr_lookup_table *table, mr_lookup_how how, const uint32_t *numbers, size_t rows,
                       mr_lookup_cursor *cursor, uint32_t *mine, uint32_t *held);

/* Writes the texts of all dictionaries. */
void mr_lookup_entries(const mr_lookup_table *table, mr_string *strings);

/* Reads a column of these rows of the table. If the column has codes, `into` must have their dictionary. */
void mr_lookup_get(const mr_lookup_table *table, uint32_t column, const uint32_t *held, size_t rows, mr_column *into);

/* Copies these rows of a column into another one, which has room for them; their codes too, if it has room for
 * codes. */
void mr_lookup_take(const mr_column *from, const uint32_t *rows, size_t count, mr_column *into);

#endif
