/* The operations of mr_compute.h on dates and timestamps. */
#include "mr_compute.h"
#include "mr_nulls.h"
#include "mr_time.h"
#include "mr_value.h"

/* Returns a part of a time, from the year to the second. */
static int64_t part_of(mr_operation operation, mr_type type, int64_t value)
{
    int64_t day = type == MR_TYPE_DATE ? value : mr_time_day(value);
    int64_t second = type == MR_TYPE_DATE ? 0 : (value - day * MR_DAY_US) / 1000000;
    mr_date date = mr_date_of(day);
    switch (operation) {
    case MR_YEAR: return date.year;
    case MR_MONTH: return date.month;
    case MR_DAY: return date.day;
    case MR_HOUR: return second / 3600;
    case MR_MINUTE: return second / 60 % 60;
    default: return second % 60;
    }
}

/* Returns a date or timestamp as the other of the two. */
static int64_t converted(mr_type to, mr_type from, int64_t value)
{
    if (to == from)
        return value;
    return to == MR_TYPE_DATE ? mr_time_day(value) : value * MR_DAY_US;
}

/* Reads a time, of which a date takes only the day. Returns whether the text is one. */
static int read_time(mr_type type, mr_string text, const char *format, int64_t *value)
{
    *value = 0;
    mr_time_kind kind = type == MR_TYPE_DATE ? MR_TIME_DAY : MR_TIME_TIMESTAMP;
    if (format)
        return mr_time_parse(text.at, text.size, format, kind, value) == MR_OK;
    if (mr_value_parse(MR_TYPE_TIMESTAMP, text, value) != MR_OK)
        return 0;
    *value = converted(type, MR_TYPE_TIMESTAMP, *value);
    return 1;
}

void mr_compute_time(mr_operation operation, mr_column *out, const mr_column *a, const mr_column *b, size_t rows)
{
    char format[MR_FORMAT_BYTES + 1] = "";
    int has_format = operation == MR_TO_TIME && b != a && rows; /* which is a constant */
    if (has_format && b->strings[0].size && b->strings[0].size <= MR_FORMAT_BYTES)
        memcpy(format, b->strings[0].at, b->strings[0].size);
    mr_nulls_join(out, a, operation == MR_SECONDS ? b : a, rows);
    for (size_t i = 0; i < rows; i++) {
        int64_t value;
        if (mr_is_null(out, i))
            continue;
        if (mr_type_is_text(a->type)) {
            if (!read_time(out->type, a->strings[i], has_format ? format : 0, &value))
                mr_nulls_add(out, i, rows);
        } else if (operation == MR_SECONDS) {
            double seconds = (double)((int64_t)a->numbers[i] - (int64_t)b->numbers[i]) / 1e6;
            memcpy(&value, &seconds, sizeof value);
        } else if (operation == MR_TO_TIME) {
            value = converted(out->type, a->type, (int64_t)a->numbers[i]);
        } else {
            value = part_of(operation, a->type, (int64_t)a->numbers[i]);
        }
        out->numbers[i] = (uint64_t)value;
    }
    mr_nulls_clear(out, rows);
}
