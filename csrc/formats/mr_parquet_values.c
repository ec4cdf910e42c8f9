#include "formats/mr_parquet_values.h"

#include <string.h>

#include "base/mr_bytes.h"
#include "strings/mr_utf8_strings.h"
#include "values/mr_time.h"

#define JULIAN_EPOCH 2440588                   /* 1970-01-01 as a Julian day number, the unit of INT96 */
#define GREGORIAN_START_DAY ((int64_t)-141427) /* 1582-10-15 */
#define YEAR_1900_DAY ((int64_t)-25567)

int mr_parquet_leaf_is_valid(const mr_parquet_leaf *leaf)
{
    const mr_type type = leaf->type;
    int is_decimal = mr_type_is_decimal(type), is_bytes = type == MR_TYPE_STRING || type == MR_TYPE_BINARY;
    int is_integer = is_decimal || type == MR_TYPE_INT || type == MR_TYPE_DATE || type == MR_TYPE_TIMESTAMP;
    if (leaf->multiplier < 1 || (leaf->multiplier > 1 && !is_integer) || leaf->max_definition > UINT8_MAX)
        return 0;
    if (leaf->is_nanoseconds && leaf->type != MR_TYPE_TIMESTAMP)
        return 0;
    switch (leaf->physical) {
    case MR_PARQUET_BOOLEAN:
        return leaf->type == MR_TYPE_BOOL;
    case MR_PARQUET_INT32:
        return is_integer && (leaf->bits == 8 || leaf->bits == 16 || leaf->bits == 32);
    case MR_PARQUET_INT64:
        return is_integer;
    case MR_PARQUET_INT96:
        return leaf->type == MR_TYPE_TIMESTAMP;
    case MR_PARQUET_FLOAT:
    case MR_PARQUET_DOUBLE:
        return leaf->type == MR_TYPE_FLOAT;
    case MR_PARQUET_BYTE_ARRAY:
        return is_bytes || is_decimal;
    case MR_PARQUET_FIXED_LEN_BYTE_ARRAY:
        return (is_bytes || is_decimal) && leaf->length && leaf->length <= INT32_MAX;
    }
    return 0;
}

size_t mr_parquet_width(const mr_parquet_leaf *leaf)
{
    static const uint8_t widths[] = {4, 4, 8, 12, 4, 8, 4};
    return leaf->physical == MR_PARQUET_FIXED_LEN_BYTE_ARRAY ? leaf->length : widths[leaf->physical];
}

static inline uint32_t load32(const uint8_t *bytes)
{
    uint32_t value;
    memcpy(&value, bytes, sizeof value);
    return value;
}

/* Loads a float and returns the bit pattern of the equal double. */
static inline uint64_t double_of_float(const uint8_t *bytes)
{
    float narrow;
    uint64_t bits;
    memcpy(&narrow, bytes, sizeof narrow);
    double wide = narrow;
    memcpy(&bits, &wide, sizeof bits);
    return bits;
}

/* Sets each of `count` numbers to `expression`, in which `at` is the address of the source value. The loop without
 * indices vectorizes. */
#define CONVERT_EACH(width, expression)                               \
    do {                                                              \
        for (size_t i = 0; indices && i < count; i++) {               \
            const uint8_t *at = fixed + (size_t)indices[i] * (width); \
            numbers[i] = (expression);                                \
        }                                                             \
        for (size_t i = 0; !indices && i < count; i++) {              \
            const uint8_t *at = fixed + i * (width);                  \
            numbers[i] = (expression);                                \
        }                                                             \
    } while (0)

/* Widens booleans, integers and floats to 64 bits. */
static void widen(const mr_parquet_leaf *leaf, const uint8_t *restrict fixed, const uint32_t *restrict indices,
                  size_t count, uint64_t *restrict numbers)
{
    if (leaf->physical == MR_PARQUET_INT64 || leaf->physical == MR_PARQUET_DOUBLE) {
        CONVERT_EACH(8, mr_bytes_load(at, 8));
    } else if (leaf->physical == MR_PARQUET_FLOAT) {
        CONVERT_EACH(4, double_of_float(at));
    } else if (leaf->physical == MR_PARQUET_BOOLEAN || (leaf->bits == 32 && !leaf->is_unsigned)) {
        CONVERT_EACH(4, (uint64_t)(int64_t)(int32_t)load32(at));
    } else { /* writers disagree on the upper bits of narrow unsigned integers, so these are ignored */
        const uint32_t mask = UINT32_MAX >> (32 - leaf->bits), sign = leaf->is_unsigned ? 0 : 1u << (leaf->bits - 1);
        CONVERT_EACH(4, (uint64_t)((load32(at) & mask) ^ sign) - sign);
    }
}

/* Returns the bytes of the value at `position`, or at indices[position] if there are indices. */
static inline mr_string string_at(mr_parquet_values values, size_t width, const uint32_t *indices, size_t position)
{
    size_t index = indices ? indices[position] : position;
    return values.strings ? values.strings[index] : (mr_string){values.fixed + index * width, width};
}

/* Reads a big-endian integer in two's complement. Returns 0 if it is empty, or needs more than 64 bits. */
static inline int read_big_endian(mr_string bytes, uint64_t *number)
{
    if (bytes.size < 8) {
        uint64_t value = bytes.size && bytes.at[0] >= 0x80 ? UINT64_MAX : 0;
        for (size_t i = 0; i < bytes.size; i++)
            value = value << 8 | bytes.at[i];
        *number = value;
        return bytes.size > 0;
    }
    size_t upper = bytes.size - 8;
    *number = __builtin_bswap64(mr_bytes_load(bytes.at + upper, 8));
    /* All bytes before the last 8 must be sign extension. */
    uint64_t sign = 0 - (*number >> 63), differs = 0;
    for (; upper > 8; upper -= 8)
        differs |= mr_bytes_load(bytes.at + upper - 8, 8) ^ sign;
    return !differs && (!upper || !((mr_bytes_load(bytes.at, 8) ^ sign) << (64 - 8 * upper)));
}

/* Converts big-endian decimals to int64. Returns the position of the first that does not fit, or `count`. */
static size_t convert_decimals(const mr_parquet_leaf *leaf, mr_parquet_values values, const uint32_t *indices,
                               size_t count, uint64_t *numbers)
{
    const size_t width = leaf->length;
    size_t done = 0;
    if (!values.strings && !indices && width < 8) /* an 8-byte load is safe for all but the last few values */
        for (; (count - done) * width >= 8; done++) {
            int64_t upper = (int64_t)__builtin_bswap64(mr_bytes_load(values.fixed + done * width, 8));
            numbers[done] = (uint64_t)(upper >> (64 - 8 * width));
        }
    while (done < count && read_big_endian(string_at(values, width, indices, done), &numbers[done]))
        done++;
    return done;
}

/* Converts INT96 timestamps (nanoseconds of the day, then the Julian day) to microseconds since 1970.
 *
 * The sum wraps around, as it does in Spark, which writes both parts as negative numbers for its latest years. The
 * caller checks the range.
 */
static void convert_int96(const uint8_t *fixed, const uint32_t *indices, size_t count, uint64_t *numbers,
                          int *lost_nanos)
{
    for (size_t i = 0; i < count; i++) {
        const uint8_t *bytes = fixed + 12 * (indices ? indices[i] : i);
        int64_t nanoseconds = (int64_t)mr_bytes_load(bytes, 8);
        int64_t day = (int32_t)load32(bytes + 8);
        numbers[i] = (uint64_t)(day - JULIAN_EPOCH) * (uint64_t)MR_DAY_US + (uint64_t)(nanoseconds / 1000);
        *lost_nanos |= nanoseconds % 1000 != 0;
    }
}

/* Rounds nanoseconds down to microseconds in place, and sets *lost_nanos if any precision is lost. */
static void nanos_to_micros(uint64_t *numbers, size_t count, int *lost_nanos)
{
    int64_t remainders = 0;
    for (size_t i = 0; i < count; i++) {
        int64_t nanoseconds = (int64_t)numbers[i], remainder = nanoseconds % 1000;
        numbers[i] = (uint64_t)(nanoseconds / 1000 - (remainder < 0));
        remainders |= remainder;
    }
    *lost_nanos |= remainders != 0;
}

/* Returns the number of leading values in [min, max]. The bounds must be less than 2^63 apart. */
static size_t count_within(const uint64_t *numbers, size_t count, int64_t min, int64_t max)
{
    /* First check all values without branches: a value out of range sets the sign bit. */
    uint64_t signs = 0;
    for (size_t i = 0; i < count; i++)
        signs |= (numbers[i] - (uint64_t)min) | ((uint64_t)max - numbers[i]);
    size_t within = signs >> 63 ? 0 : count;
    while (within < count && (int64_t)numbers[within] >= min && (int64_t)numbers[within] <= max)
        within++;
    return within;
}

/* Multiplies the numbers in place. Returns the position of the first overflow, or `count`. */
static size_t multiply(uint64_t *numbers, size_t count, int64_t multiplier)
{
    for (size_t i = 0; i < count; i++) {
        int64_t product;
        if (__builtin_mul_overflow((int64_t)numbers[i], multiplier, &product))
            return i;
        numbers[i] = (uint64_t)product;
    }
    return count;
}

/* Returns the day number whose Gregorian date equals the Julian-calendar date of `day`. */
static int64_t rebased_day(int64_t day)
{
    int64_t since_march_of_year_0 = day + MR_DATE_EPOCH + 2;
    int64_t year = since_march_of_year_0 < 0 ? 0 : (4 * since_march_of_year_0 + 3) / 1461;
    return day + 2 - year / 100 + year / 400; /* the calendars differ by the leap days of centuries */
}

/* Scales dates or timestamps to the column's unit, then rebases them from the Julian calendar and clamps them as the
 * leaf requires. Returns the position of the first value that cannot be read, or `count`. */
static size_t correct_times(const mr_parquet_leaf *leaf, uint64_t *numbers, size_t count, int64_t units_per_day)
{
    const int64_t min = MR_DATE_MIN * units_per_day;
    /* The latest time that the file's unit can express. */
    const int64_t max = (MR_DATE_MAX + 1) * units_per_day - leaf->multiplier;
    if (leaf->multiplier == 1 && count_within(numbers, count, YEAR_1900_DAY * units_per_day, max) == count)
        return count;
    for (size_t i = 0; i < count; i++) {
        int64_t time;
        if (__builtin_mul_overflow((int64_t)numbers[i], leaf->multiplier, &time))
            time = (int64_t)numbers[i] < 0 ? INT64_MIN : INT64_MAX;
        if (leaf->calendar == MR_PARQUET_JULIAN_LOCAL && time < YEAR_1900_DAY * units_per_day)
            return i;
        if (leaf->calendar == MR_PARQUET_JULIAN && time < GREGORIAN_START_DAY * units_per_day) {
            int64_t day = time / units_per_day - (time % units_per_day < 0);
            time += (rebased_day(day) - day) * units_per_day;
        }
        if ((time < min || time > max) && !leaf->is_clipped)
            return i;
        if (time < min)
            time = min;
        else if (time > max)
            time = max;
        numbers[i] = (uint64_t)time;
    }
    return count;
}

/* Returns whether the leaf's dates or timestamps must be rebased or clamped. */
static int has_corrections(const mr_parquet_leaf *leaf)
{
    return leaf->calendar != MR_PARQUET_GREGORIAN || leaf->is_clipped;
}

/* Scales integers in place to the unit of the leaf's type. Returns the position of the first value that the type cannot
 * hold, or `count`. */
static size_t scale(const mr_parquet_leaf *leaf, uint64_t *numbers, size_t count, int *lost_nanos)
{
    if (leaf->is_unsigned && leaf->physical == MR_PARQUET_INT64)
        count = count_within(numbers, count, 0, INT64_MAX);
    if (leaf->is_nanoseconds && leaf->physical == MR_PARQUET_INT64)
        nanos_to_micros(numbers, count, lost_nanos);
    const int is_time = leaf->type == MR_TYPE_DATE || leaf->type == MR_TYPE_TIMESTAMP;
    const int64_t units_per_day = leaf->type == MR_TYPE_DATE ? 1 : MR_DAY_US;
    if (is_time && has_corrections(leaf))
        return correct_times(leaf, numbers, count, units_per_day);
    if (leaf->multiplier > 1)
        count = multiply(numbers, count, leaf->multiplier);
    if (!is_time)
        return count;
    return count_within(numbers, count, MR_DATE_MIN * units_per_day, (MR_DATE_MAX + 1) * units_per_day - 1);
}

size_t mr_parquet_convert(const mr_parquet_leaf *leaf, mr_parquet_values values, const uint32_t *indices, size_t count,
                          uint64_t *numbers, mr_string *strings, int *lost_nanos)
{
    if (mr_type_is_text(leaf->type)) {
        if (indices || !values.strings)
            for (size_t i = 0; i < count; i++)
                strings[i] = string_at(values, leaf->length, indices, i);
        else if (strings != values.strings)
            memcpy(strings, values.strings, count * sizeof *strings);
        return leaf->type == MR_TYPE_STRING ? mr_utf8_count_valid(leaf->vector, strings, count) : count;
    }
    if (leaf->physical >= MR_PARQUET_BYTE_ARRAY)
        count = convert_decimals(leaf, values, indices, count, numbers);
    else if (leaf->physical == MR_PARQUET_INT96)
        convert_int96(values.fixed, indices, count, numbers, lost_nanos);
    else
        widen(leaf, values.fixed, indices, count, numbers);
    return scale(leaf, numbers, count, lost_nanos);
}

const uint8_t *mr_parquet_split(const uint8_t *cursor, const uint8_t *end, size_t count, mr_string *strings)
{
    /* Each length gives the position of the next, which forms a chain of dependent loads. As long as the lengths are
     * equal, as in codes and identifiers, the first loop lets the CPU predict the next position instead of waiting for
     * the load. */
    size_t done = 0, left = (size_t)(end - cursor);
    if (count && left >= 4) {
        const size_t size = load32(cursor);
        for (; done < count && left >= 4 + size && load32(cursor) == size; done++, cursor += 4 + size, left -= 4 + size)
            strings[done] = (mr_string){cursor + 4, size};
    }
    for (; done < count; done++) {
        if (left < 4 || load32(cursor) > left - 4)
            return NULL;
        /* A large page is evicted from the cache during decompression, so the chain would stall on each cache line. */
        __builtin_prefetch((const void *)((uintptr_t)cursor + 2048));
        __builtin_prefetch((const void *)((uintptr_t)cursor + 2048 + 64));
        size_t size = load32(cursor);
        strings[done] = (mr_string){cursor + 4, size};
        cursor += 4 + size;
        left -= 4 + size;
    }
    return cursor;
}

/* Returns whether the numbers in a dictionary page can be used in place, without conversion. */
static int is_verbatim(const mr_parquet_leaf *leaf)
{
    int is_wide = leaf->physical == MR_PARQUET_INT64 || leaf->physical == MR_PARQUET_DOUBLE;
    return is_wide && leaf->multiplier == 1 && !leaf->is_nanoseconds && !has_corrections(leaf);
}

/* Returns the bytes of a dictionary's mr_string array, including the null entry, or 0 if it needs no such array. */
static size_t string_array_size(const mr_parquet_leaf *leaf, size_t count)
{
    return leaf->physical == MR_PARQUET_BYTE_ARRAY || mr_type_is_text(leaf->type) ? (count + 1) * sizeof(mr_string) : 0;
}

size_t mr_parquet_dictionary_buffer_size(const mr_parquet_leaf *leaf, size_t count)
{
    int has_numbers = !mr_type_is_text(leaf->type) && !is_verbatim(leaf);
    return string_array_size(leaf, count) + (has_numbers ? (count + 1) * sizeof(uint64_t) : 0);
}

mr_status mr_parquet_dictionary_load(mr_parquet_dictionary *dictionary, const mr_parquet_leaf *leaf, uint8_t *page,
                                     size_t size, uint32_t count, void *buffer, int *lost_nanos)
{
    if (leaf->physical == MR_PARQUET_BOOLEAN || count > size / mr_parquet_width(leaf))
        return MR_CORRUPT;
    *dictionary = (mr_parquet_dictionary){.entries.count = count, .values.fixed = page};
    if (leaf->physical == MR_PARQUET_BYTE_ARRAY) {
        if (!mr_parquet_split(page, page + size, count, buffer))
            return MR_CORRUPT;
        dictionary->values = (mr_parquet_values){.strings = buffer};
    }
    size_t converted;
    if (mr_type_is_text(leaf->type)) {
        mr_string *strings = buffer;
        converted = mr_parquet_convert(leaf, dictionary->values, NULL, count, NULL, strings, lost_nanos);
        strings[count] = (mr_string){page, 0};
        dictionary->entries.strings = strings;
    } else {
        uint64_t *numbers = is_verbatim(leaf) ? (void *)page : (uint8_t *)buffer + string_array_size(leaf, count);
        converted = is_verbatim(leaf)
                        ? scale(leaf, numbers, count, lost_nanos)
                        : mr_parquet_convert(leaf, dictionary->values, NULL, count, numbers, NULL, lost_nanos);
        numbers[count] = 0;
        dictionary->entries.numbers = numbers;
    }
    dictionary->is_sound = converted == count;
    return MR_OK;
}
