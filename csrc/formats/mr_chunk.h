/* Column chunks: the values of one column in one batch of a column file (docs/reference/formats/columns.md).
 *
 *     chunk = check:u32 width:u8 has_nulls:u8 base:u64 null_bits? delta* text
 *
 * Numbers, and the lengths of strings, are stored by frame of reference: each is `base` plus a delta of 0, 1, 2, 4 or 8
 * bytes. The bytes of a chunk depend only on its values.
 */
#ifndef MR_CHUNK_H
#define MR_CHUNK_H

#include "base/mr_column.h"
#include "base/mr_status.h"

/* The values of a chunk before it is encoded. */
typedef struct {
    uint64_t values[MR_BATCH]; /* numbers, or the lengths of strings */
    uint8_t null[MR_BATCH];    /* valid only if there are nulls */
    uint32_t nulls;
    uint8_t *text; /* the strings, one after the other */
    size_t text_size;
} mr_chunk;

/* Returns the bytes of the strings in some rows of a column. */
size_t mr_chunk_text_size(const mr_column *column, const uint16_t *rows, size_t count);

/* Appends some rows of a column to a chunk that has `held` rows. The chunk must have room for them and their text. */
void mr_chunk_append(mr_chunk *chunk, size_t held, const mr_column *column, const uint16_t *rows, size_t count);

/* Mixes the values of a column into the hash of each row, whose low bits are its partition. Ints of one aligned range
 * of 4,096 have one hash, and neighbouring ranges have consecutive ones, so that dense keys stay dense in a partition.
 */
void mr_chunk_hash(const mr_column *column, size_t rows, uint64_t *hashes);

/* Returns the most bytes that mr_chunk_encode() writes. */
size_t mr_chunk_bound(const mr_chunk *chunk, size_t rows);

/* Writes a chunk of at least one row, and empties it. Returns the bytes written. */
size_t mr_chunk_encode(mr_chunk *chunk, size_t rows, uint64_t seed, uint8_t *out);

/* Fills a column with at most MR_BATCH rows. Its strings are copied to `text`, which has room for `size` bytes.
 * Returns MR_CORRUPT if the checksum fails or the lengths disagree. */
mr_status mr_chunk_decode(const uint8_t *data, size_t size, size_t rows, uint64_t seed, mr_column *column,
                          uint8_t *text);

#endif
