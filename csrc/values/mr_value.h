/* Values that are neither text nor plain numbers, as text: truth values, dates, timestamps and decimals. */
#ifndef MR_VALUE_H
#define MR_VALUE_H

#include "base/mr_column.h"
#include "values/mr_decimal.h"
#include "base/mr_status.h"
#include "values/mr_time.h"

/* Whether values of this type are an int64 that stands for something else than an int. */
static inline int mr_type_is_counted(mr_type type)
{
    return type == MR_TYPE_BOOL || (type >= MR_TYPE_DATE && type < MR_TYPE_BINARY);
}

/* Returns how many units of a number make 1: more than one only of decimals. */
static inline uint64_t mr_decimal_unit(mr_type type)
{
    return mr_type_is_decimal(type) ? mr_decimal_units[mr_type_scale(type)] : 1;
}

/* Parses a value of such a type. A truth value is true or false, t or f, 1 or 0, in any case. MR_CORRUPT: the text is
 * none. MR_OVERFLOW: it is too large. */
mr_status mr_value_parse(mr_type type, mr_string text, int64_t *value);

/* The same for a column, which may have a format. */
static inline mr_status mr_value_read(const mr_column *column, mr_string text, int64_t *value)
{
    if (!column->format)
        return mr_value_parse(column->type, text, value);
    mr_time_kind kind = column->type == MR_TYPE_DATE ? MR_TIME_DATE : MR_TIME_TIMESTAMP;
    return mr_time_parse(text.at, text.size, column->format, kind, value);
}

/* Writes a value of such a type, and returns the length of its text. */
#define MR_VALUE_CHARS MR_TIMESTAMP_CHARS
size_t mr_value_format(mr_type type, int64_t value, uint8_t *out);

#endif
