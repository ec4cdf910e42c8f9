/* The operations of mr_compute.h on dates and timestamps. */
#include "values/mr_calendar.h"
#include "expr/mr_compute.h"
#include "expr/mr_nulls.h"
#include "values/mr_value.h"

/* Replaces each day number with its year, month or day of the month. */
static void date_parts(mr_operation operation, uint64_t *days, size_t rows)
{
    for (size_t i = 0; i < rows; i++) {
        mr_civil date = mr_civil_of((uint32_t)days[i]);
        uint32_t part = operation == MR_MONTH ? date.month : date.day;
        days[i] = (uint64_t)(operation == MR_YEAR ? date.year : (int32_t)part);
    }
}

/* Extracts one field, from the year down to the second, from each date or timestamp. */
static void time_parts(mr_operation operation, uint64_t *to, const mr_column *a, size_t rows)
{
    int is_date = a->type == MR_TYPE_DATE;
    for (size_t i = 0; i < rows; i++) {
        int64_t value = (int64_t)a->numbers[i], day = is_date ? value : mr_time_day(value);
        uint32_t second = is_date ? 0 : (uint32_t)(((uint64_t)value - (uint64_t)day * MR_DAY_US) / 1000000);
        to[i] = operation <= MR_DAY      ? (uint64_t)day
                : operation == MR_HOUR   ? second / 3600
                : operation == MR_MINUTE ? second / 60 % 60
                                         : second % 60;
    }
    if (operation <= MR_DAY)
        date_parts(operation, to, rows);
}

/* Converts between a date and a timestamp. Returns the value unchanged if both types are the same. */
static int64_t convert_time(mr_type to, mr_type from, int64_t value)
{
    if (to == from)
        return value;
    return to == MR_TYPE_DATE ? mr_time_day(value) : value * MR_DAY_US;
}

/* Parses text as a timestamp, or as a date by dropping the time of day. `format` may be NULL. Returns whether it
 * succeeded. */
static int parse_time(mr_type type, mr_string text, const char *format, int64_t *value)
{
    *value = 0;
    mr_time_kind kind = type == MR_TYPE_DATE ? MR_TIME_DAY : MR_TIME_TIMESTAMP;
    if (format)
        return mr_time_parse(text.at, text.size, format, kind, value) == MR_OK;
    if (mr_value_parse(MR_TYPE_TIMESTAMP, text, value) != MR_OK)
        return 0;
    *value = convert_time(type, MR_TYPE_TIMESTAMP, *value);
    return 1;
}

/* Parses text like parse_time(), but clamps times that are out of range. `first` is the first field of a date, or 0. */
static int parse_clamped_time(mr_type type, mr_string text, char first, int64_t *value)
{
    if (!first && parse_time(type, text, 0, value)) /* which is faster for ISO 8601 */
        return 1;
    mr_time_kind kind = type == MR_TYPE_DATE ? MR_TIME_DAY : MR_TIME_TIMESTAMP;
    return mr_time_parse_clamped(text.at, text.size, first, kind, value) == MR_OK;
}

/* Runs one operation on dates or timestamps: extracts a field, computes a difference in seconds, or converts to the
 * type of `out`. Text that is not a valid time gives null. */
void mr_compute_time(mr_operation operation, mr_column *out, const mr_column *a, const mr_column *b, size_t rows)
{
    char format[MR_FORMAT_BYTES + 1] = "";
    int is_parse = operation == MR_TO_TIME || operation == MR_CLAMPED_TIME;
    int has_format = is_parse && b != a && rows; /* b is then a constant format string */
    if (has_format && b->strings[0].size && b->strings[0].size <= MR_FORMAT_BYTES)
        memcpy(format, b->strings[0].at, b->strings[0].size);
    mr_nulls_join(out, a, operation == MR_SECONDS ? b : a, rows);
    uint64_t *to = out->numbers;
    if (operation <= MR_SECOND) {
        time_parts(operation, to, a, rows);
    } else if (operation == MR_SECONDS) {
        for (size_t i = 0; i < rows; i++) {
            double seconds = (double)(int64_t)(a->numbers[i] - b->numbers[i]) / 1e6;
            memcpy(&to[i], &seconds, sizeof seconds);
        }
    } else if (operation == MR_CLAMPED_TIME) {
        for (size_t i = 0; i < rows; i++)
            if (!mr_is_null(out, i) && !parse_clamped_time(out->type, a->strings[i], format[0], (int64_t *)&to[i]))
                mr_nulls_add(out, i, rows);
    } else if (mr_type_is_text(a->type)) {
        for (size_t i = 0; i < rows; i++)
            if (!mr_is_null(out, i) &&
                !parse_time(out->type, a->strings[i], has_format ? format : 0, (int64_t *)&to[i]))
                mr_nulls_add(out, i, rows);
    } else {
        for (size_t i = 0; i < rows; i++)
            to[i] = (uint64_t)convert_time(out->type, a->type, (int64_t)a->numbers[i]);
    }
    mr_nulls_zero_values(out, rows);
}
