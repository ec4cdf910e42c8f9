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

/* The calendar in which the writer has counted days; mrcore/formats/parquet/spark_calendar.py explains it. */
typedef enum {
    MR_PARQUET_GREGORIAN = 0,
    MR_PARQUET_JULIAN = 1,      /* before 1582-10-15 */
    MR_PARQUET_JULIAN_LOCAL = 2 /* the same in a time zone other than UTC: times before 1900 cannot be read */
} mr_parquet_calendar;

/* A leaf of the schema that is not repeated, and the type as which it is read. */
typedef struct {
    mr_parquet_type physical;
    mr_type type;
    uint32_t length;         /* of a FIXED_LEN_BYTE_ARRAY */
    uint32_t max_definition; /* a row with a lower definition level is null */
    uint32_t bits;           /* of an INT32 that count: 8, 16 or 32 */
    int is_unsigned;
    int is_nanoseconds; /* they are rounded down to microseconds */
    int64_t multiplier; /* at least 1: from the unit in the file to that of `type` */
    mr_parquet_calendar calendar;
    int is_clipped; /* a date or timestamp outside of the years 1 to 9999 becomes the nearest one inside */
    const struct mr_vector *vector; /* the CPU path on which text is checked */
} mr_parquet_leaf;

/* Values as the file has them. */
typedef struct {
    const uint8_t *fixed;     /* each has mr_parquet_width() bytes; or */
    const mr_string *strings; /* which ascend in one buffer */
} mr_parquet_values;

typedef struct {
    mr_dictionary entries;    /* behind them is one more, the value of a null */
    mr_parquet_values values; /* before their conversion */
    int is_sound;             /* all entries fit the type; otherwise only `values` and the count are valid */
} mr_parquet_dictionary;

/* Whether the values of a leaf can be read as its type. */
int mr_parquet_leaf_is_valid(const mr_parquet_leaf *leaf);

/* Returns the bytes of a value; of a BYTE_ARRAY those of its length. A BOOLEAN is unpacked to 32 bits. */
size_t mr_parquet_width(const mr_parquet_leaf *leaf);

/* Converts the values with these indices, or the first `count` if `indices` is NULL, to numbers or to strings, as the
 * leaf's type says. Sets `is_cut` if it drops nanoseconds. Returns the position of the first value that the type cannot
 * hold, or `count`. */
size_t mr_parquet_convert(const mr_parquet_leaf *leaf, mr_parquet_values values, const uint32_t *indices, size_t count,
                          uint64_t *numbers, mr_string *strings, int *is_cut);

/* Finds `count` PLAIN byte arrays. Returns where they end, or NULL if that is behind `end`. */
const uint8_t *mr_parquet_split(const uint8_t *at, const uint8_t *end, size_t count, mr_string *strings);

/* Returns how many bytes mr_parquet_dictionary_load() needs beside the page. */
size_t mr_parquet_dictionary_room(const mr_parquet_leaf *leaf, size_t count);

/* Loads a dictionary from its decompressed page, which it keeps using. `page` and `room` are aligned to 8 bytes, and
 * `page` has 8 bytes to spare behind `size`. The caller sets the serial number. */
mr_status mr_parquet_dictionary_load(mr_parquet_dictionary *dictionary, const mr_parquet_leaf *leaf, uint8_t *page,
                                     size_t size, uint32_t count, void *room, int *is_cut);

#endif
