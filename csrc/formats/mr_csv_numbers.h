/* Converts numbers of up to 16 bytes in a column of CSV, several rows at a time.
 *
 * It takes the steps of mr_int64_read_word() and mr_float64_read_word() (mr_number.h), with a number in each 64-bit
 * lane of a vector, or of two vectors from the first number of more than 8 bytes on. It stops at the first value that
 * needs more, which mr_csv.c then reads alone. So a CPU path without such a function gives the same results.
 */
#ifndef MR_CSV_NUMBERS_H
#define MR_CSV_NUMBERS_H

#include <stddef.h>
#include <stdint.h>

typedef struct {
    const uint8_t *text;  /* the 16 bytes before each field must be readable */
    const uint32_t *ends; /* a row's field ends at ends[first[row]], and begins behind the end before */
    const uint32_t *first;
    int is_float;
    int is_last;        /* a CR may follow the value */
    int checks_zeros;   /* stop at zeros in front, as in 007 */
    int checks_padding; /* stop at a 0 at the end, unless it follows the point */
} mr_csv_numbers;

/* Writes the bits of numbers from a row on, and returns the first row that it has not converted, at most `rows`. It may
 * overwrite the numbers of later rows. */
typedef size_t (*mr_csv_numbers_fn)(const mr_csv_numbers *column, size_t row, size_t rows, uint64_t *numbers);

#if defined(__x86_64__)
size_t mr_csv_numbers_avx2(const mr_csv_numbers *column, size_t row, size_t rows, uint64_t *numbers);
#endif

#endif
