/* Parses and formats booleans, dates, timestamps and decimals. */
#ifndef MR_VALUE_H
#define MR_VALUE_H

#include "base/mr_column.h"
#include "values/mr_decimal.h"
#include "base/mr_status.h"
#include "values/mr_time.h"

/* Returns whether a type is stored as an int64 without being an int: a boolean, date, timestamp or decimal. */
static inline int mr_type_is_int_backed(mr_type type)
{
    return type == MR_TYPE_BOOL || (type >= MR_TYPE_DATE && type < MR_TYPE_BINARY);
}

/* Returns the stored value that represents 1: 10^scale for a decimal type, and 1 for any other. */
static inline uint64_t mr_decimal_unit(mr_type type)
{
    return mr_type_is_decimal(type) ? mr_decimal_units[mr_type_scale(type)] : 1;
}

/* Parses a boolean, date, timestamp or decimal. A boolean is true, false, t, f, 1 or 0, in any case. Returns MR_CORRUPT
 * if the text is invalid, or MR_OVERFLOW if the value is too large. */
mr_status mr_value_parse(mr_type type, mr_string text, int64_t *value);

/* Parses a column's value like mr_value_parse(), but with the column's time format if it has one. */
static inline mr_status mr_value_read(const mr_column *column, mr_string text, int64_t *value)
{
    if (!column->format)
        return mr_value_parse(column->type, text, value);
    mr_time_kind kind = column->type == MR_TYPE_DATE ? MR_TIME_DATE : MR_TIME_TIMESTAMP;
    return mr_time_parse(text.at, text.size, column->format, kind, value);
}

/* Formats a boolean, date, timestamp or decimal in at most MR_VALUE_CHARS bytes, and returns the length. */
#define MR_VALUE_CHARS MR_TIMESTAMP_CHARS
size_t mr_value_format(mr_type type, int64_t value, uint8_t *out);

#endif
