/* Numbers in text: every way to read one agrees, reads nothing outside of what it may, and reads back what was
 * written. */
#include "driver.h"
#include "values/mr_number.h"
#include "values/mr_value.h"

enum { BEFORE = 16 };

/* The text ends where its memory ends, and begins where its memory begins or 16 bytes behind. */
static void check_text(dice *dice, const void *bytes, size_t len)
{
    uint8_t *alone = exact(bytes, len), *text = fresh(BEFORE + len), *at = text + BEFORE;
    for (size_t i = 0; i < BEFORE; i++)
        text[i] = roll(dice, 2) ? (uint8_t)"0123456789.-+e,\n"[roll(dice, 16)] : (uint8_t)roll(dice, 256);
    if (len)
        memcpy(at, bytes, len);

    int64_t integer = 0, other_integer = 0;
    mr_status status = mr_int64_parse(alone, len, &integer);
    CHECK(mr_int64_parse_before(at, len, &other_integer) == status);
    CHECK(status != MR_OK || integer == other_integer);
    CHECK(!mr_int64_read_word(at, len, &other_integer) || (status == MR_OK && integer == other_integer));

    double real = 0, other = 0;
    status = mr_float64_parse(alone, len, &real);
    CHECK(mr_float64_parse_before(at, len, &other) == status);
    CHECK(status == MR_CORRUPT || !memcmp(&real, &other, 8));
    CHECK(!mr_float64_read_word(at, len, &other) || (status == MR_OK && !memcmp(&real, &other, 8)));
    free(alone);
    free(text);
}

static void check_written(dice *dice, uint64_t bits)
{
    uint8_t *text = fresh(MR_INT64_CHARS);
    int64_t integer, same_integer;
    memcpy(&integer, &bits, 8);
    size_t len = mr_int64_format(integer, text);
    CHECK(len <= MR_INT64_CHARS && mr_int64_parse(text, len, &same_integer) == MR_OK && same_integer == integer);
    check_text(dice, text, len);
    free(text);

    text = fresh(MR_FLOAT64_CHARS);
    double real, same;
    memcpy(&real, &bits, 8);
    len = mr_float64_format(real, text);
    CHECK(len <= MR_FLOAT64_CHARS && mr_float64_parse(text, len, &same) == MR_OK);
    CHECK(real != real ? same != same : !memcmp(&real, &same, 8));
    check_text(dice, text, len);
    free(text);
}

/* Dates, timestamps and decimals: any int64 has a text that fits, and a text is read as it was written or refused. */
static void check_value(dice *dice, mr_type type, uint64_t bits)
{
    uint8_t *text = fresh(MR_VALUE_CHARS);
    int64_t value = type == MR_TYPE_BOOL ? (int64_t)(bits & 1) : (int64_t)bits, same = 0;
    size_t len = mr_value_format(type, value, text);
    CHECK(len <= MR_VALUE_CHARS);
    int is_time = type == MR_TYPE_DATE || type == MR_TYPE_TIMESTAMP;
    CHECK((mr_value_parse(type, (mr_string){text, len}, &same) == MR_OK && same == value) || is_time);
    for (size_t changes = roll(dice, 4); changes && len; changes--) {
        text[roll(dice, len)] = (uint8_t)"0123456789-:T .Z+"[roll(dice, 17)];
        len -= !roll(dice, 4);
        uint8_t *alone = exact(text, len);
        mr_value_parse(type, (mr_string){alone, len}, &same);
        free(alone);
    }
    free(text);
}

/* Times in all spellings and formats: each is read, and its pieces and damaged copies are read or refused. */
static void check_time_texts(dice *dice)
{
    static const char *const texts[][2] = {
        {"[01/Mar/2026:03:00:01 -0700]", "DMY"},
        {"Sun, 01 Mar 26 11:00:01 +0100 (CET)", "MDY"},
        {"Sunday, 01-Mar-26 05:00:01 EST", "YMD"},
        {"Sun Mar  1 10:00:01.0 UTC 2026", "DMY"},
        {"2026-W09-7T11:00:01,0+01:00[Europe/Berlin]", "DMY"},
        {"2026060T090001\xE2\x88\x92"
         "01",
         "DMY"},
        {"3/1/26, 10:00:01 AM", "MDY"},
        {"26.03.01 10:00:01Z", "YMD"},
        {"1772359201", "%s"},
        {"Sun March 01 26 10:00:01.0am +00:00", "%a %B %d %y %I:%M:%S.%f%p %z"},
        {"2026 09 7 10:00:01 GMT%", "%G %V %u %H:%M:%S %Z%%"},
        {"2026 09 0 100001", "%Y %U %w %H%M%S"},
        {"2026 60 100001", "%Y %j %H%M%S"},
    };
    enum { COUNT = sizeof texts / sizeof *texts };
    for (size_t round = 0; round < 300000; round++) {
        const char *const *one = texts[round % COUNT];
        int is_sound = round < COUNT;
        size_t whole = strlen(one[0]), first = is_sound || roll(dice, 4) ? 0 : roll(dice, whole);
        size_t len = whole - first - (is_sound || roll(dice, 2) ? 0 : roll(dice, whole - first + 1));
        uint8_t *text = exact(one[0] + first, len);
        for (size_t changes = is_sound ? 0 : roll(dice, 3); changes && len; changes--)
            text[roll(dice, len)] = roll(dice, 8) ? (uint8_t)"0099-/:.,+ TWZ[]("[roll(dice, 17)] : 0xE2;
        const char *format = is_sound || roll(dice, 8) ? one[1] : texts[roll(dice, COUNT)][roll(dice, 2)];
        int64_t us = 0;
        mr_status status = mr_time_parse(text, len, format, MR_TIME_TIMESTAMP, &us);
        CHECK(!is_sound || (status == MR_OK && us == INT64_C(1772359201000000)));
        CHECK(status || (mr_time_day(us) >= MR_DATE_MIN && mr_time_day(us) <= MR_DATE_MAX));
        mr_date_parse(text, len, &us);
        mr_timestamp_parse(text, len, &us);
        free(text);
    }
}

void check_number(void)
{
    static const char letters[] = "0123456789012345678901234567890123456789..--+eEinfaty";
    dice dice = {17};
    check_time_texts(&dice);
    for (size_t round = 0; round < 200000; round++) {
        char text[40];
        size_t len = roll(&dice, sizeof text), kinds = roll(&dice, 2) ? 42 : sizeof letters;
        for (size_t i = 0; i < len; i++)
            text[i] = letters[roll(&dice, kinds)];
        check_text(&dice, text, len);
        check_written(&dice, roll(&dice, UINT64_MAX) >> roll(&dice, 64));
        mr_type type = (mr_type)(MR_TYPE_DATE + roll(&dice, MR_TYPE_BINARY - MR_TYPE_DATE));
        check_value(&dice, roll(&dice, 9) ? type : MR_TYPE_BOOL, roll(&dice, UINT64_MAX) >> roll(&dice, 64));
    }
    for (size_t len = 1; len < 3000; len += 1 + len / 50) { /* many digits, below and above one */
        char *text = memset(fresh(len + 5), '0' + (int)roll(&dice, 10), len);
        text[roll(&dice, len)] = '.';
        check_text(&dice, text, len);
        memcpy(text + len, "e-310", 5);
        check_text(&dice, text, len + 5);
        free(text);
    }
}
