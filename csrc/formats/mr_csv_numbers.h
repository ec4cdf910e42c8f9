/* Parses numbers of up to 16 bytes in a CSV column, several rows at a time.
 *
 * This is a SIMD version of mr_int64_read_word() and mr_float64_read_word() (mr_number.h), with one number per 64-bit
 * lane. It switches to two vectors at the first number longer than 8 bytes. It stops at the first value that it cannot
 * handle, which mr_csv.c parses with scalar code, so CPUs without this kernel get the same results.
 */
#ifndef MR_CSV_NUMBERS_H
#define MR_CSV_NUMBERS_H

#include <stddef.h>
#include <stdint.h>

typedef struct {
    const uint8_t *text;  /* the 16 bytes before each field must be readable */
    const uint32_t *ends; /* a row's field ends at ends[first[row]] and starts after the previous entry */
    const uint32_t *first;
    int is_float;
    int is_last;        /* a CR may follow the value */
    int checks_zeros;   /* stop at leading zeros, as in 007 */
    int checks_padding; /* stop at a trailing 0, unless it directly follows the point */
} mr_csv_numbers;

/* Parses the rows in [row, rows) and stores the bit patterns of their values in `numbers`. Returns the first row that
 * it did not parse, at most `rows`. It may overwrite the entries of later rows. */
typedef size_t (*mr_csv_numbers_fn)(const mr_csv_numbers *column, size_t row, size_t rows, uint64_t *numbers);

#if defined(__x86_64__)
size_t mr_csv_numbers_avx2(const mr_csv_numbers *column, size_t row, size_t rows, uint64_t *numbers);
#endif

#endif
