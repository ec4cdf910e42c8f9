/* Sort keys of random lines under random orders, in exactly the room that the kernel asks for. */
#include "driver.h"
#include "shuffle/mr_line_key.h"

enum { ROUNDS = 40000, FIELDS_MAX = 3, LONG_LINE = 13000 /* more digits than -g copies */ };

static mr_key_field random_field(dice *dice, int is_record)
{
    mr_key_field field = {.start_field = 1, .start_char = 1, .ordering = (mr_ordering)roll(dice, 6)};
    if (roll(dice, 2)) {
        field.start_char += roll(dice, 8) ? roll(dice, 3) : INT64_MAX - 1;
        field.end_char = is_record + (roll(dice, 8) ? roll(dice, 12) : INT64_MAX - 1);
        field.end_field = is_record ? 1 : roll(dice, 4);
        field.start_field += is_record ? 0 : roll(dice, 3);
        field.skip_start_blanks = !is_record && roll(dice, 2);
        field.skip_end_blanks = !is_record && roll(dice, 2);
    }
    if (field.ordering == MR_ORDERING_TEXT || field.ordering == MR_ORDERING_VERSION)
        field.ignore = (mr_ignore)roll(dice, 3);
    field.ignore_case = (uint8_t)roll(dice, 2);
    field.reverse = (uint8_t)roll(dice, 2);
    return field;
}

/* Draws from a few pieces only, so that the longest encodings occur, such as that of "1a1a1a" as a version. */
static uint8_t *random_line(dice *dice, size_t size)
{
    static const char *const PIECES[] = {"1", "0",  "97", "1a", ".a1", ".",   "-",    "+", "e", "p-",  "0x",  "f",
                                         " ", "\t", ",",  "~",  "inf", "nan", "nan(", ")", "K", "dec", "\x80"};
    const char *chosen[6];
    size_t count = 1 + roll(dice, 6);
    for (size_t i = 0; i < count; i++)
        chosen[i] = PIECES[roll(dice, sizeof PIECES / sizeof *PIECES)];
    uint8_t *line = fresh(size);
    for (size_t at = 0; at < size;)
        for (const char *piece = chosen[roll(dice, count)]; *piece && at < size; piece++)
            line[at++] = (uint8_t)*piece;
    return line;
}

static uint8_t *key_of(const mr_line_order *order, const uint8_t *line, size_t len, size_t *size)
{
    size_t room = mr_line_key_tight_bound(order, line, len);
    uint8_t *key = fresh(room);
    CHECK(room <= mr_line_key_bound(order, len));
    CHECK(mr_line_key_bound(order, len) <= mr_line_key_bound(order, len + 1));
    *size = mr_line_key(order, line, len, key);
    CHECK(*size <= room);
    return key;
}

void check_line_key(void)
{
    dice dice = {1};
    for (int round = 0; round < ROUNDS; round++) {
        size_t len = round % 200 ? roll(&dice, round % 20 ? 24 : 600) : LONG_LINE, sizes[2];
        int is_record = len && !roll(&dice, 4);
        mr_key_field fields[FIELDS_MAX];
        mr_line_order order = {fields, 1 + roll(&dice, FIELDS_MAX), is_record || roll(&dice, 2) ? -1 : ',',
                               roll(&dice, 2) ? '\n' : 0, is_record ? len : 0};
        for (size_t i = 0; i < order.field_count; i++)
            fields[i] = random_field(&dice, is_record);
        uint8_t *keys[2];
        for (int i = 0; i < 2; i++) {
            uint8_t *line = random_line(&dice, len);
            keys[i] = key_of(&order, line, len, &sizes[i]);
            free(line);
        }
        size_t shared = sizes[0] < sizes[1] ? sizes[0] : sizes[1];
        CHECK(sizes[0] == sizes[1] || memcmp(keys[0], keys[1], shared)); /* neither is a prefix of the other */
        free(keys[0]);
        free(keys[1]);
    }
}
