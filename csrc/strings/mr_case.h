/* Lower and upper case: each letter becomes one letter, as the simple mappings of Unicode 16.0 have it. */
#ifndef MR_CASE_H
#define MR_CASE_H

#include <stddef.h>
#include <stdint.h>

/* Room for text of `size` bytes: some letters of two bytes become one of three. */
#define MR_CASE_ROOM(size) ((size) + (size) / 2)

/* Writes text in lower or upper case, and returns its size. What is no UTF-8 stays as it is. */
size_t mr_case_change(uint8_t *out, const uint8_t *text, size_t size, int is_upper);

#endif
