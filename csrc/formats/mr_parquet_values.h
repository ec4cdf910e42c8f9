/* Converts the values of a Parquet column from their physical type to a column type, and loads dictionaries. */
#ifndef MR_PARQUET_VALUES_H
#define MR_PARQUET_VALUES_H

#include "base/mr_column.h"
#include "base/mr_status.h"

typedef enum {
    MR_PARQUET_BOOLEAN = 0,
    MR_PARQUET_INT32 = 1,
    MR_PARQUET_INT64 = 2,
    MR_PARQUET_INT96 = 3,
    MR_PARQUET_FLOAT = 4,
    MR_PARQUET_DOUBLE = 5,
    MR_PARQUET_BYTE_ARRAY = 6,
    MR_PARQUET_FIXED_LEN_BYTE_ARRAY = 7
} mr_parquet_type;

/* The calendar that the file's writer used. See mrcore/formats/parquet/spark_calendar.py. */
typedef enum {
    MR_PARQUET_GREGORIAN = 0,
    MR_PARQUET_JULIAN = 1,      /* Julian before 1582-10-15 */
    MR_PARQUET_JULIAN_LOCAL = 2 /* Julian in a time zone other than UTC: times before 1900 cannot be read */
} mr_parquet_calendar;

/* A non-repeated leaf of the schema, and the column type that it is read as. */
typedef struct {
    mr_parquet_type physical;
    mr_type type;
    uint32_t length;         /* bytes per FIXED_LEN_BYTE_ARRAY value */
    uint32_t max_definition; /* a row with a lower definition level is null */
    uint32_t bits;           /* significant bits of an INT32: 8, 16 or 32 */
    int is_unsigned;
    int is_nanoseconds; /* nanoseconds are rounded down to microseconds */
    int64_t multiplier; /* converts the file's unit to the unit of `type`; at least 1 */
    mr_parquet_calendar calendar;
    int is_clipped;                 /* clamp dates and timestamps to the years 1 to 9999 */
    const struct mr_vector *vector; /* the SIMD implementation for UTF-8 validation */
} mr_parquet_leaf;

/* Values in their physical type. Only one of the two pointers is set. */
typedef struct {
    const uint8_t *fixed;     /* mr_parquet_width() bytes per value */
    const mr_string *strings; /* at ascending addresses in one buffer */
} mr_parquet_values;

typedef struct {
    mr_dictionary entries;    /* converted entries, followed by an extra entry for null */
    mr_parquet_values values; /* the entries before conversion */
    int is_sound;             /* all entries fit the type; otherwise only `values` and the count are valid */
} mr_parquet_dictionary;

/* Returns whether a leaf's physical type can be converted to its column type. */
int mr_parquet_leaf_is_valid(const mr_parquet_leaf *leaf);

/* Returns the size of a value in bytes, or of its length prefix for BYTE_ARRAY. A BOOLEAN is unpacked to 32 bits. */
size_t mr_parquet_width(const mr_parquet_leaf *leaf);

/* Converts `count` values to the leaf's column type, into `numbers` or `strings`.
 *
 * `indices` selects the values; NULL selects the first `count`. Sets *lost_nanos if nanoseconds are dropped. Returns
 * the position of the first value that the type cannot hold, or `count`.
 */
size_t mr_parquet_convert(const mr_parquet_leaf *leaf, mr_parquet_values values, const uint32_t *indices, size_t count,
                          uint64_t *numbers, mr_string *strings, int *lost_nanos);

/* Points `strings` at the next `count` PLAIN byte arrays. Returns their end, or NULL if they extend past `end`. */
const uint8_t *mr_parquet_split(const uint8_t *cursor, const uint8_t *end, size_t count, mr_string *strings);

/* Returns the size in bytes of the buffer that mr_parquet_dictionary_load() needs in addition to the page. */
size_t mr_parquet_dictionary_buffer_size(const mr_parquet_leaf *leaf, size_t count);

/* Loads a dictionary from its decompressed page, which must outlive it. `page` and `buffer` must be 8-byte aligned, and
 * `page` needs 8 writable bytes after `size`. The caller sets the dictionary's serial number. */
mr_status mr_parquet_dictionary_load(mr_parquet_dictionary *dictionary, const mr_parquet_leaf *leaf, uint8_t *page,
                                     size_t size, uint32_t count, void *buffer, int *lost_nanos);

#endif
