#include "formats/mr_parquet_values.h"

#include <string.h>

#include "base/mr_bytes.h"
#include "strings/mr_utf8_strings.h"
#include "values/mr_time.h"

#define JULIAN_EPOCH 2440588                   /* the Julian day of 1970-01-01, from which INT96 counts */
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

static inline uint32_t load32(const uint8_t *at)
{
    uint32_t value;
    memcpy(&value, at, sizeof value);
    return value;
}

static inline uint64_t double_of_float(const uint8_t *at)
{
    float narrow;
    uint64_t bits;
    memcpy(&narrow, at, sizeof narrow);
    double wide = narrow;
    memcpy(&bits, &wide, sizeof bits);
    return bits;
}

/* Sets each of `count` numbers to an expression of `at`, the address of its value. Without indices the loop
 * vectorizes. */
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
    uint64_t sign = 0 - (*number >> 63), differs = 0;
    for (; upper > 8; upper -= 8)
        differs |= mr_bytes_load(bytes.at + upper - 8, 8) ^ sign;
    return !differs && (!upper || !((mr_bytes_load(bytes.at, 8) ^ sign) << (64 - 8 * upper)));
}

static size_t convert_decimals(const mr_parquet_leaf *leaf, mr_parquet_values values, const uint32_t *indices,
                               size_t count, uint64_t *numbers)
{
    const size_t width = leaf->length;
    size_t done = 0;
    if (!values.strings && !indices && width < 8) /* all but the last few values have 8 bytes to read */
        for (; (count - done) * width >= 8; done++) {
            int64_t upper = (int64_t)__builtin_bswap64(mr_bytes_load(values.fixed + done * width, 8));
            numbers[done] = (uint64_t)(upper >> (64 - 8 * width));
        }
    while (done < count && read_big_endian(string_at(values, width, indices, done), &numbers[done]))
        done++;
    return done;
}

/* An INT96 has the nanoseconds of its day, then the Julian day. The sum wraps around, as it did in Spark, which writes
 * these: both parts are negative for its latest years. The caller checks the year. */
static void convert_int96(const uint8_t *fixed, const uint32_t *indices, size_t count, uint64_t *numbers, int *is_cut)
{
    for (size_t i = 0; i < count; i++) {
        const uint8_t *at = fixed + 12 * (indices ? indices[i] : i);
        int64_t nanoseconds = (int64_t)mr_bytes_load(at, 8);
        int64_t day = (int32_t)load32(at + 8);
        numbers[i] = (uint64_t)(day - JULIAN_EPOCH) * (uint64_t)MR_DAY_US + (uint64_t)(nanoseconds / 1000);
        *is_cut |= nanoseconds % 1000 != 0;
    }
}

static void cut_nanoseconds(uint64_t *numbers, size_t count, int *is_cut)
{
    int64_t cut = 0;
    for (size_t i = 0; i < count; i++) {
        int64_t nanoseconds = (int64_t)numbers[i], rest = nanoseconds % 1000;
        numbers[i] = (uint64_t)(nanoseconds / 1000 - (rest < 0));
        cut |= rest;
    }
    *is_cut |= cut != 0;
}

/* Returns how many numbers at the start are from `least` to `most`, which are less than 2^63 apart. */
static size_t count_within(const uint64_t *numbers, size_t count, int64_t least, int64_t most)
{
    uint64_t signs = 0;
    for (size_t i = 0; i < count; i++)
        signs |= (numbers[i] - (uint64_t)least) | ((uint64_t)most - numbers[i]);
    size_t within = signs >> 63 ? 0 : count;
    while (within < count && (int64_t)numbers[within] >= least && (int64_t)numbers[within] <= most)
        within++;
    return within;
}

/* Returns how many numbers at the start have a product. */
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

/* Returns the day that has, in the Gregorian calendar, the date that a day has in the Julian one. */
static int64_t rebased_day(int64_t day)
{
    int64_t since_march_of_year_0 = day + MR_DATE_EPOCH + 2;
    int64_t year = since_march_of_year_0 < 0 ? 0 : (4 * since_march_of_year_0 + 3) / 1461;
    return day + 2 - year / 100 + year / 400; /* the calendars differ by the leap days of centuries */
}

/* Does what scale() does behind the nanoseconds, for times that are rebased or clipped. A day has `day_units`. */
static size_t correct_times(const mr_parquet_leaf *leaf, uint64_t *numbers, size_t count, int64_t day_units)
{
    const int64_t least = MR_DATE_MIN * day_units;
    const int64_t most = (MR_DATE_MAX + 1) * day_units - leaf->multiplier; /* the last that the file's unit has */
    if (leaf->multiplier == 1 && count_within(numbers, count, YEAR_1900_DAY * day_units, most) == count)
        return count;
    for (size_t i = 0; i < count; i++) {
        int64_t time;
        if (__builtin_mul_overflow((int64_t)numbers[i], leaf->multiplier, &time))
            time = (int64_t)numbers[i] < 0 ? INT64_MIN : INT64_MAX;
        if (leaf->calendar == MR_PARQUET_JULIAN_LOCAL && time < YEAR_1900_DAY * day_units)
            return i;
        if (leaf->calendar == MR_PARQUET_JULIAN && time < GREGORIAN_START_DAY * day_units) {
            int64_t day = time / day_units - (time % day_units < 0);
            time += (rebased_day(day) - day) * day_units;
        }
        if ((time < least || time > most) && !leaf->is_clipped)
            return i;
        numbers[i] = (uint64_t)(time < least ? least : time > most ? most : time);
    }
    return count;
}

static int has_corrections(const mr_parquet_leaf *leaf)
{
    return leaf->calendar != MR_PARQUET_GREGORIAN || leaf->is_clipped;
}

/* Brings integers to the unit of the leaf's type. Returns how many at the start the type can hold. */
static size_t scale(const mr_parquet_leaf *leaf, uint64_t *numbers, size_t count, int *is_cut)
{
    if (leaf->is_unsigned && leaf->physical == MR_PARQUET_INT64)
        count = count_within(numbers, count, 0, INT64_MAX);
    if (leaf->is_nanoseconds && leaf->physical == MR_PARQUET_INT64)
        cut_nanoseconds(numbers, count, is_cut);
    const int is_time = leaf->type == MR_TYPE_DATE || leaf->type == MR_TYPE_TIMESTAMP;
    const int64_t day = leaf->type == MR_TYPE_DATE ? 1 : MR_DAY_US;
    if (is_time && has_corrections(leaf))
        return correct_times(leaf, numbers, count, day);
    if (leaf->multiplier > 1)
        count = multiply(numbers, count, leaf->multiplier);
    if (!is_time)
        return count;
    return count_within(numbers, count, MR_DATE_MIN * day, (MR_DATE_MAX + 1) * day - 1);
}

size_t mr_parquet_convert(const mr_parquet_leaf *leaf, mr_parquet_values values, const uint32_t *indices, size_t count,
                          uint64_t *numbers, mr_string *strings, int *is_cut)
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
        convert_int96(values.fixed, indices, count, numbers, is_cut);
    else
        widen(leaf, values.fixed, indices, count, numbers);
    return scale(leaf, numbers, count, is_cut);
}

const uint8_t *mr_parquet_split(const uint8_t *at, const uint8_t *end, size_t count, mr_string *strings)
{
    /* Each length says where the next one is, which makes a chain of loads. Where a length equals the one before it, as
     * those of codes and identifiers do, the processor predicts that and does not wait for the load. */
    size_t done = 0, left = (size_t)(end - at);
    if (count && left >= 4) {
        const size_t size = load32(at);
        for (; done < count && left >= 4 + size && load32(at) == size; done++, at += 4 + size, left -= 4 + size)
            strings[done] = (mr_string){at + 4, size};
    }
    for (; done < count; done++) {
        if (left < 4 || load32(at) > left - 4)
            return NULL;
        /* A large page has left the cache while it was decompressed, and the chain would wait for each line. */
        __builtin_prefetch((const void *)((uintptr_t)at + 2048));
        __builtin_prefetch((const void *)((uintptr_t)at + 2048 + 64));
        size_t size = load32(at);
        strings[done] = (mr_string){at + 4, size};
        at += 4 + size;
        left -= 4 + size;
    }
    return at;
}

/* Whether a dictionary's page has its numbers as a column has them. */
static int is_verbatim(const mr_parquet_leaf *leaf)
{
    int is_wide = leaf->physical == MR_PARQUET_INT64 || leaf->physical == MR_PARQUET_DOUBLE;
    return is_wide && leaf->multiplier == 1 && !leaf->is_nanoseconds && !has_corrections(leaf);
}

static size_t room_for_strings(const mr_parquet_leaf *leaf, size_t count)
{
    return leaf->physical == MR_PARQUET_BYTE_ARRAY || mr_type_is_text(leaf->type) ? (count + 1) * sizeof(mr_string) : 0;
}

size_t mr_parquet_dictionary_room(const mr_parquet_leaf *leaf, size_t count)
{
    int has_numbers = !mr_type_is_text(leaf->type) && !is_verbatim(leaf);
    return room_for_strings(leaf, count) + (has_numbers ? (count + 1) * sizeof(uint64_t) : 0);
}

mr_status mr_parquet_dictionary_load(mr_parquet_dictionary *dictionary, const mr_parquet_leaf *leaf, uint8_t *page,
                                     size_t size, uint32_t count, void *room, int *is_cut)
{
    if (leaf->physical == MR_PARQUET_BOOLEAN || count > size / mr_parquet_width(leaf))
        return MR_CORRUPT;
    *dictionary = (mr_parquet_dictionary){.entries.count = count, .values.fixed = page};
    if (leaf->physical == MR_PARQUET_BYTE_ARRAY) {
        if (!mr_parquet_split(page, page + size, count, room))
            return MR_CORRUPT;
        dictionary->values = (mr_parquet_values){.strings = room};
    }
    size_t sound;
    if (mr_type_is_text(leaf->type)) {
        mr_string *strings = room;
        sound = mr_parquet_convert(leaf, dictionary->values, NULL, count, NULL, strings, is_cut);
        strings[count] = (mr_string){page, 0};
        dictionary->entries.strings = strings;
    } else {
        uint64_t *numbers = is_verbatim(leaf) ? (void *)page : (uint8_t *)room + room_for_strings(leaf, count);
        sound = is_verbatim(leaf) ? scale(leaf, numbers, count, is_cut)
                                  : mr_parquet_convert(leaf, dictionary->values, NULL, count, numbers, NULL, is_cut);
        numbers[count] = 0;
        dictionary->entries.numbers = numbers;
    }
    dictionary->is_sound = sound == count;
    return MR_OK;
}
