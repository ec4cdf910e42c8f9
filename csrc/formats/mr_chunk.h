/* Column chunks: the values of one column in one batch of a column file (docs/reference/formats/columns.md).
 *
 *     chunk = check:u32 width:u8 has_nulls:u8 base:u64 null_bits? delta* text
 *
 * Numbers and string lengths use frame-of-reference encoding: each is `base` plus a delta of `width` bytes (0, 1, 2, 4
 * or 8). The encoding of a chunk depends only on its values.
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
    uint8_t *text; /* the concatenated strings */
    size_t text_size;
} mr_chunk;

/* Returns the total size of the strings in the listed rows of a column. */
size_t mr_chunk_text_size(const mr_column *column, const uint16_t *rows, size_t count);

/* Appends the listed rows of a column to a chunk that already has `chunk_rows` rows. The chunk must have capacity for
 * the rows and their strings. */
void mr_chunk_append(mr_chunk *chunk, size_t chunk_rows, const mr_column *column, const uint16_t *rows, size_t count);

/* Mixes a column into each row's hash, whose low bits select the row's partition. Ints in the same aligned range of
 * 4,096 share a hash, and adjacent ranges get consecutive hashes, so dense keys stay dense within a partition. */
void mr_chunk_hash(const mr_column *column, size_t rows, uint64_t *hashes);

/* Returns an upper bound on the bytes that mr_chunk_encode() writes. */
size_t mr_chunk_bound(const mr_chunk *chunk, size_t rows);

/* Encodes a non-empty chunk to `out`, then resets the chunk. `seed` is added to the checksum. Returns the number of
 * bytes written. */
size_t mr_chunk_encode(mr_chunk *chunk, size_t rows, uint64_t seed, uint8_t *out);

/* Decodes a chunk of at most MR_BATCH rows into a column. Strings are copied to `text`, which must have space for
 * `size` bytes. Returns MR_CORRUPT if the checksum does not match or the lengths are inconsistent. */
mr_status mr_chunk_decode(const uint8_t *data, size_t size, size_t rows, uint64_t seed, mr_column *column,
                          uint8_t *text);

#endif
