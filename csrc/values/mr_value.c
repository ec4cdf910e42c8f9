#include "values/mr_value.h"

#include <string.h>

/* Returns whether the text is the lower-case `word` or its first letter, ignoring case. */
static int is_word_or_initial(mr_string text, const char *word)
{
    size_t size = strlen(word), i = 0;
    while (i < size && i < text.size && (text.at[i] | 0x20) == (uint8_t)word[i])
        i++;
    return i == text.size && (i == size || i == 1);
}

static mr_status parse_bool(mr_string text, int64_t *value)
{
    int is_digit = text.size == 1 && (*text.at == '0' || *text.at == '1');
    *value = is_digit ? *text.at == '1' : text.size && is_word_or_initial(text, "true");
    return is_digit || *value || (text.size && is_word_or_initial(text, "false")) ? MR_OK : MR_CORRUPT;
}

mr_status mr_value_parse(mr_type type, mr_string text, int64_t *value)
{
    switch (type) {
    case MR_TYPE_BOOL:
        return parse_bool(text, value);
    case MR_TYPE_DATE:
        return mr_date_parse(text.at, text.size, value);
    case MR_TYPE_TIMESTAMP:
        return mr_timestamp_parse(text.at, text.size, value);
    default:
        return mr_decimal_parse(text.at, text.size, mr_type_scale(type), value);
    }
}

size_t mr_value_format(mr_type type, int64_t value, uint8_t *out)
{
    switch (type) {
    case MR_TYPE_BOOL:
        memcpy(out, value ? "true" : "false", value ? 4 : 5);
        return value ? 4 : 5;
    case MR_TYPE_DATE:
        return mr_date_format(value, out);
    case MR_TYPE_TIMESTAMP:
        return mr_timestamp_format(value, out);
    default:
        return mr_decimal_format(value, mr_type_scale(type), out);
    }
}
