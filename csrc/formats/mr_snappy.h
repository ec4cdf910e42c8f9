/* Decompresses raw Snappy (format_description.txt of Google's Snappy).
 *
 *   block   := varint(size) element*
 *   element := (length - 1 << 2 | 00) [length - 1, in 1 to 4 bytes] bytes        a literal
 *            | (offset >> 8 << 5 | length - 4 << 2 | 01) u8                      copies of earlier output
 *            | (length - 1 << 2 | 10) u16 | (length - 1 << 2 | 11) u32
 */
#ifndef MR_SNAPPY_H
#define MR_SNAPPY_H

#include <stddef.h>
#include <stdint.h>

#include "base/mr_status.h"

/* Decompresses a block that must expand to exactly `out_size` bytes. Never accesses memory outside the two buffers. */
mr_status mr_snappy_decompress(const uint8_t *in, size_t in_size, uint8_t *out, size_t out_size);

#endif
