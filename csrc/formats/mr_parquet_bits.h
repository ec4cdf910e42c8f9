/* Decodes Parquet's integer encodings: bit packing, the RLE/bit-packing hybrid, and DELTA_BINARY_PACKED.
 *
 *   hybrid    := run*
 *   run       := varint(count << 1) value | varint(groups << 1 | 1) packed     a group has 8 values
 *   delta     := varint(block size) varint(miniblocks) varint(count) zigzag(first value) block*
 *   block     := zigzag(min delta) width{miniblocks} packed{miniblocks}
 *
 * Packed values begin at the lowest bit. No function reads a byte outside of its input.
 */
#ifndef MR_PARQUET_BITS_H
#define MR_PARQUET_BITS_H

#include <stddef.h>
#include <stdint.h>

#include "base/mr_status.h"

#define MR_UNPACK_SLACK 40 /* bytes that an mr_unpack_fn may read from the start of a group */
#define MR_HYBRID_SLACK 8  /* extra values that mr_hybrid_read() may write past the requested count */

/* Unpacks groups of 8 values of 1 to 32 bits. Returns the largest value. */
typedef uint32_t (*mr_unpack_fn)(const uint8_t *packed, unsigned width, size_t groups, uint32_t *out);

uint32_t mr_unpack_scalar(const uint8_t *packed, unsigned width, size_t groups, uint32_t *out);
uint32_t mr_unpack_avx2(const uint8_t *packed, unsigned width, size_t groups, uint32_t *out);

/* A decoder for the RLE/bit-packing hybrid encoding. */
typedef struct {
    const uint8_t *at, *end; /* the next run, and the end of the input */
    mr_unpack_fn unpack;
    unsigned width;        /* bits per value, 0 to 32 */
    const uint8_t *packed; /* values of the current bit-packed run, or NULL for a run that repeats `value` */
    uint32_t value;
    uint64_t next, count; /* index of the next value in the current run, and the run's length */
} mr_hybrid;

/* Returns a decoder for the runs of `width`-bit values in data[0, size). */
mr_hybrid mr_hybrid_of(const uint8_t *data, size_t size, unsigned width, mr_unpack_fn unpack);

/* Returns a decoder for a plain bitmap, which has no run headers. */
mr_hybrid mr_hybrid_of_bits(const uint8_t *data, size_t size, mr_unpack_fn unpack);

/* Decodes the next `count` values, and stores their maximum in *largest. */
mr_status mr_hybrid_read(mr_hybrid *decoder, size_t count, uint32_t *out, uint32_t *largest);

mr_status mr_hybrid_skip(mr_hybrid *decoder, size_t count);

/* Skips the next `count` values if they all belong to one repeated run of `value`. Returns whether it did. */
int mr_hybrid_skip_equal(mr_hybrid *decoder, size_t count, uint32_t value);

/* A decoder for DELTA_BINARY_PACKED. */
typedef struct {
    const uint8_t *at, *end; /* the next miniblock or block, and the end of the input */
    mr_unpack_fn unpack;
    uint64_t left;        /* number of unread values */
    uint64_t value;       /* the last value read; initially the first value */
    uint64_t least_delta; /* minimum delta of the current block */
    int is_first;
    uint32_t miniblocks, miniblock_values;
    const uint8_t *widths, *widths_end; /* bit widths of the current block's remaining miniblocks */
    const uint8_t *packed;              /* the current miniblock */
    unsigned width;
    uint32_t next, count; /* index of the next value in the current miniblock, and its length */
} mr_delta;

/* Reads the header. Returns MR_CORRUPT if it is invalid or declares more than `count_max` values. */
mr_status mr_delta_begin(mr_delta *decoder, const uint8_t *data, size_t size, size_t count_max, mr_unpack_fn unpack);

/* Decodes the next `count` values. The sums wrap around, so 32-bit values are correct in the low half of each word. */
mr_status mr_delta_read(mr_delta *decoder, size_t count, uint64_t *out);

/* Returns the end of the encoded values, or NULL if they are corrupt. */
const uint8_t *mr_delta_end(const mr_delta *decoder);

#endif
