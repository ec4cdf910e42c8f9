/* Columns: the values of one field in a batch of rows, as kernels hand them to each other. */
#ifndef MR_COLUMN_H
#define MR_COLUMN_H

#include <stddef.h>
#include <stdint.h>

#define MR_BATCH 1024 /* most rows of a batch: with a few columns, it stays in the L1 and L2 caches */

typedef enum {
    MR_TYPE_INT = 0,
    MR_TYPE_FLOAT = 1,
    MR_TYPE_STRING = 2,
    MR_TYPE_BOOL = 3,      /* 0 or 1 */
    MR_TYPE_JSON = 4,      /* a string that is an object or an array, as written */
    MR_TYPE_DATE = 5,      /* days, see mr_time.h */
    MR_TYPE_TIMESTAMP = 6, /* microseconds */
    MR_TYPE_DECIMAL = 7,   /* of scale 0; behind it are those of scale 1 to 18, see mr_decimal.h */
    MR_TYPE_BINARY = 26,   /* a string of any bytes */
    MR_TYPES = 27
} mr_type;

/* Whether values of this type are strings. They are UTF-8, but for those of a binary column. */
static inline int mr_type_is_text(mr_type type)
{
    return type == MR_TYPE_STRING || type == MR_TYPE_JSON || type == MR_TYPE_BINARY;
}

static inline int mr_type_is_decimal(mr_type type)
{
    return type >= MR_TYPE_DECIMAL && type < MR_TYPE_BINARY;
}

/* Returns the places of a decimal type. */
static inline unsigned mr_type_scale(mr_type type)
{
    return (unsigned)(type - MR_TYPE_DECIMAL);
}

typedef struct {
    const uint8_t *at;
    size_t size;
} mr_string;

/* The values to which the codes of a column refer. They need not be different, and some may be in no row. */
typedef struct {
    uint64_t serial; /* not 0, and not that of another dictionary of this process: the key for what kernels cache */
    uint32_t count;
    const uint64_t *numbers; /* or */
    const mr_string *strings;
} mr_dictionary;

/* `numbers` holds an int64 or, of type float, the bits of a double; a column of text has `strings` instead.
 * The value of a null is 0, or the empty string. Strings point into the text that was read, or into memory of the
 * reader, so they are valid until the next batch is read.
 *
 * A column with a dictionary has its values too, so a kernel may ignore the codes. A kernel that moves or changes
 * values must do the same with the codes, or clear `dictionary`. */
typedef struct {
    mr_type type;
    uint32_t nulls; /* number of nulls */
    uint8_t *null;  /* for each row, whether it is null; valid only if there are nulls */
    uint64_t *numbers;
    mr_string *strings;
    const char *format; /* in which a reader finds dates or timestamps, see mr_time_parse(); 0: the common spellings */
    const mr_dictionary *dictionary; /* NULL: the batch has no codes */
    uint32_t *codes; /* for each row, the index of its value in the dictionary; of a null, the dictionary's count */
} mr_column;

#endif
