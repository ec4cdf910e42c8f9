/* Normalized sort keys of lines: bytes that memcmp orders as GNU sort 9.1 orders the lines with LC_ALL=C.
 *
 * Two keys are equal if and only if GNU sort considers all their key fields equal. No key is a proper prefix of
 * another, so the caller can append the line for the last-resort comparison. mr_line_key.c describes the encodings.
 */
#ifndef MR_LINE_KEY_H
#define MR_LINE_KEY_H

#include <stddef.h>
#include <stdint.h>

typedef enum {
    MR_ORDERING_TEXT,
    MR_ORDERING_NUMERIC,
    MR_ORDERING_GENERAL,
    MR_ORDERING_HUMAN,
    MR_ORDERING_MONTH,
    MR_ORDERING_VERSION
} mr_ordering;

typedef enum { MR_IGNORE_NOTHING, MR_IGNORE_NONDICTIONARY, MR_IGNORE_NONPRINTING } mr_ignore;

/* One -k option; mirrors SortKey in mrcore/formats/text/line_order.py. Only text and versions may ignore bytes. */
typedef struct {
    size_t start_field, start_char; /* 1-based */
    size_t end_field, end_char;     /* 1-based; 0 means the end of the line or of the field */
    mr_ordering ordering;
    mr_ignore ignore;
    uint8_t skip_start_blanks, skip_end_blanks, ignore_case, reverse;
} mr_key_field;

/* The key fields and line format of a sort; mirrors LineOrder in mrcore/formats/text/line_order.py. */
typedef struct {
    const mr_key_field *fields;
    size_t field_count;
    int separator;      /* a byte, or -1 for blanks */
    uint8_t terminator; /* no line may contain it, unless record_size is set */
    size_t record_size; /* if not 0, every line has this size, and each field is a fixed range of it */
} mr_line_order;

/* Returns the buffer size that mr_line_key() needs for any line of up to `len` bytes. Per field, that is len + 1 for
 * text, about len / 2 for -n and -h, about 1.5 * len for -V, and a constant for -g and -M. */
size_t mr_line_key_bound(const mr_line_order *order, size_t len);

/* Returns the buffer size that mr_line_key() needs for this line. It locates the fields, so it is slower than
 * mr_line_key_bound(), but much tighter for a long line with short fields. */
size_t mr_line_key_tight_bound(const mr_line_order *order, const uint8_t *line, size_t len);

/* Writes the key of a line, passed without its terminator. Returns the key's size, which is 0 if the order has no
 * fields. Reads only line[0, len), but may overwrite the whole buffer at `out`. */
size_t mr_line_key(const mr_line_order *order, const uint8_t *line, size_t len, uint8_t *out);

#endif
