/* Converts text to lower or upper case with the simple (one-to-one) mappings of Unicode 16.0. */
#ifndef MR_CASE_H
#define MR_CASE_H

#include <stddef.h>
#include <stdint.h>

/* Output capacity needed for `size` bytes of text: some two-byte letters map to a three-byte letter. */
#define MR_CASE_ROOM(size) ((size) + (size) / 2)

/* Writes text in lower or upper case, and returns its size. Invalid UTF-8 is copied unchanged. */
size_t mr_case_change(uint8_t *out, const uint8_t *text, size_t size, int is_upper);

#endif
