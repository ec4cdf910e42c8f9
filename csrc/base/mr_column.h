/* Columns: the values of one field in a batch of rows. Kernels exchange data in this format. */
#ifndef MR_COLUMN_H
#define MR_COLUMN_H

#include <stddef.h>
#include <stdint.h>

#define MR_BATCH 1024 /* maximum rows per batch: a few columns of this size stay in the L1 and L2 caches */

typedef enum {
    MR_TYPE_INT = 0,
    MR_TYPE_FLOAT = 1,
    MR_TYPE_STRING = 2,
    MR_TYPE_BOOL = 3,      /* 0 or 1 */
    MR_TYPE_JSON = 4,      /* the source text of a JSON object or array */
    MR_TYPE_DATE = 5,      /* days, see mr_time.h */
    MR_TYPE_TIMESTAMP = 6, /* microseconds */
    MR_TYPE_DECIMAL = 7,   /* scale 0; MR_TYPE_DECIMAL + s has scale s, up to 18 (mr_decimal.h) */
    MR_TYPE_BINARY = 26,   /* a string of arbitrary bytes */
    MR_TYPES = 27
} mr_type;

/* Returns whether values of this type are stored as strings. They are UTF-8, except in a binary column. */
static inline int mr_type_is_text(mr_type type)
{
    return type == MR_TYPE_STRING || type == MR_TYPE_JSON || type == MR_TYPE_BINARY;
}

static inline int mr_type_is_decimal(mr_type type)
{
    return type >= MR_TYPE_DECIMAL && type < MR_TYPE_BINARY;
}

/* Returns the number of fractional digits of a decimal type. */
static inline unsigned mr_type_scale(mr_type type)
{
    return (unsigned)(type - MR_TYPE_DECIMAL);
}

typedef struct {
    const uint8_t *at;
    size_t size;
} mr_string;

/* The values of a dictionary-encoded column, indexed by code. It may contain duplicates and unused values. */
typedef struct {
    uint64_t serial; /* nonzero and unique within the process; kernels use it as a cache key */
    uint32_t count;
    const uint64_t *numbers; /* for numeric types; text types use `strings` */
    const mr_string *strings;
} mr_dictionary;

/* One column of a batch. `numbers` holds int64 values, or the bits of doubles for the float type. Text columns use
 * `strings` instead. A null is stored as 0 or the empty string. Strings point into the input or into the reader's
 * memory, so they are valid only until the next batch is read.
 *
 * A dictionary-encoded column also has its decoded values, so a kernel may ignore the codes. A kernel that moves or
 * changes values must update the codes to match, or clear `dictionary`.
 */
typedef struct {
    mr_type type;
    uint32_t nulls; /* number of nulls */
    uint8_t *null;  /* for each row, whether it is null; valid only if there are nulls */
    uint64_t *numbers;
    mr_string *strings;
    const char *format; /* format for parsing dates or timestamps (mr_time_parse()); NULL accepts the common ones */
    const mr_dictionary *dictionary; /* NULL: the batch has no codes */
    uint32_t *codes;                 /* each row's index in the dictionary; dictionary->count for a null */
} mr_column;

#endif
