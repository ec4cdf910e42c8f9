/* Parquet's encodings of integers: bit packing, its hybrid with run lengths, and DELTA_BINARY_PACKED.
 *
 *   hybrid    := run*
 *   run       := varint(count << 1) value | varint(groups << 1 | 1) packed     a group has 8 values
 *   delta     := varint(block size) varint(miniblocks) varint(count) zigzag(first value) block*
 *   block     := zigzag(least delta) width{miniblocks} packed{miniblocks}
 *
 * Packed values begin at the lowest bit. No function reads a byte outside of its input.
 */
#ifndef MR_PARQUET_BITS_H
#define MR_PARQUET_BITS_H

#include <stddef.h>
#include <stdint.h>

#include "base/mr_status.h"

#define MR_UNPACK_SLACK 40 /* bytes that an mr_unpack_fn may read from the start of a group */
#define MR_HYBRID_SLACK 8  /* values that mr_hybrid_read() may write behind those that are wanted */

/* Unpacks groups of 8 values of 1 to 32 bits. Returns the largest value. */
typedef uint32_t (*mr_unpack_fn)(const uint8_t *packed, unsigned width, size_t groups, uint32_t *out);

uint32_t mr_unpack_scalar(const uint8_t *packed, unsigned width, size_t groups, uint32_t *out);
uint32_t mr_unpack_avx2(const uint8_t *packed, unsigned width, size_t groups, uint32_t *out);

typedef struct {
    const uint8_t *at, *end; /* the next run, and the end of the input */
    mr_unpack_fn unpack;
    unsigned width;        /* 0 to 32 */
    const uint8_t *packed; /* the values of the current run; NULL: it repeats `value` */
    uint32_t value;
    uint64_t next, count; /* index of the next value in the current run, and the run's length */
} mr_hybrid;

mr_hybrid mr_hybrid_of(const uint8_t *at, size_t size, unsigned width, mr_unpack_fn unpack);

/* Returns a decoder for bits that are packed without any runs. */
mr_hybrid mr_hybrid_of_bits(const uint8_t *at, size_t size, mr_unpack_fn unpack);

/* Decodes the next `count` values, and sets `largest`. */
mr_status mr_hybrid_read(mr_hybrid *from, size_t count, uint32_t *out, uint32_t *largest);

mr_status mr_hybrid_skip(mr_hybrid *from, size_t count);

/* Skips the next `count` values if they are one run of `value`. Returns whether it did. */
int mr_hybrid_skip_equal(mr_hybrid *from, size_t count, uint32_t value);

typedef struct {
    const uint8_t *at, *end; /* the next miniblock or block, and the end of the input */
    mr_unpack_fn unpack;
    uint64_t left;        /* values that are not read yet */
    uint64_t value;       /* the last one that was read, or the first one */
    uint64_t least_delta; /* of the current block */
    int is_first;
    uint32_t miniblocks, miniblock_values;
    const uint8_t *widths, *widths_end; /* of the miniblocks that the current block has left */
    const uint8_t *packed;              /* the current miniblock */
    unsigned width;
    uint32_t next, count; /* index of the next value in the current miniblock, and its length */
} mr_delta;

/* Reads the header. MR_CORRUPT also if it announces more than `count_max` values. */
mr_status mr_delta_begin(mr_delta *from, const uint8_t *at, size_t size, size_t count_max, mr_unpack_fn unpack);

/* Decodes the next `count` values. They wrap around, so those of 32 bits are right in their lower half. */
mr_status mr_delta_read(mr_delta *from, size_t count, uint64_t *out);

/* Returns where the encoded values end, or NULL if they are damaged. */
const uint8_t *mr_delta_end(const mr_delta *from);

#endif
