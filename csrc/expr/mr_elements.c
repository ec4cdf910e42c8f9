#include "expr/mr_elements.h"

#include "values/mr_base64.h"
#include "formats/mr_json_text.h"
#include "values/mr_number.h"
#include "values/mr_value.h"

/* Returns a pointer past the closing quote of the JSON string whose contents start at `cursor`, or NULL if it is
 * unterminated or has a control character. Clears *is_plain if it has an escape. */
static const uint8_t *string_end(const uint8_t *cursor, const uint8_t *end, int *is_plain)
{
    for (; cursor < end && *cursor >= ' '; cursor++) {
        if (*cursor == '"')
            return cursor + 1;
        if (*cursor == '\\') {
            *is_plain = 0;
            cursor++;
        }
    }
    return NULL;
}

const uint8_t *mr_element_end(const uint8_t *cursor, const uint8_t *end, int *is_plain)
{
    *is_plain = *cursor == '"';
    if (*cursor == '"')
        return string_end(cursor + 1, end, is_plain);
    /* A number or keyword. Setting bit 0x20 maps [ to { and ] to }. */
    if ((*cursor | 0x20) != '{') {
        const uint8_t *first = cursor;
        while (cursor < end && *cursor != ',' && !mr_elements_is_blank(*cursor))
            cursor++;
        return cursor > first ? cursor : NULL;
    }
    for (size_t depth = 0; cursor && cursor < end;) {
        const uint8_t byte = *cursor++;
        if (byte == '"')
            cursor = string_end(cursor, end, is_plain);
        else if ((byte | 0x20) == '{')
            depth++;
        else if ((byte | 0x20) == '}' && !--depth)
            return cursor;
    }
    return NULL;
}

static int text_equals(mr_string text, const char *word)
{
    return text.size == strlen(word) && !memcmp(text.at, word, text.size);
}

/* Parses text as a value of `type`. Unlike mr_value_parse(), it accepts decimals with an exponent, such as 1.0E-7,
 * which Python writes for small values. The mantissa is parsed at a scale reduced by the exponent, which gives the same
 * unscaled integer. */
static mr_status parse_value(mr_type type, mr_string text, int64_t *value)
{
    const uint8_t *exponent_mark = mr_type_is_decimal(type) && text.size ? memchr(text.at, 'E', text.size) : NULL;
    if (!exponent_mark)
        return mr_value_parse(type, text, value);
    const size_t mantissa_size = (size_t)(exponent_mark - text.at);
    if (mr_int64_parse(exponent_mark + 1, text.size - mantissa_size - 1, value) || *value > 0 ||
        *value < -(int64_t)mr_type_scale(type))
        return MR_CORRUPT;
    return mr_value_parse((mr_type)(type + *value), (mr_string){text.at, mantissa_size}, value);
}

int mr_element_convert(mr_element element, mr_type type, int allow_casts, uint8_t **scratch, mr_item *item)
{
    mr_string text = element.text;
    const int is_string = *text.at == '"';
    *item = (mr_item){.is_null = text_equals(text, "null") != 0};
    if (item->is_null)
        return 1;
    /* Unquote and unescape a string. Binary values are also base64-decoded. */
    if (is_string && type != MR_TYPE_JSON) {
        const uint8_t *bad_escape = NULL;
        text = (mr_string){text.at + 1, text.size - 2};
        if (!element.is_plain)
            text = (mr_string){*scratch, mr_json_unescape(text.at, text.size, *scratch, &bad_escape)};
        if (bad_escape)
            return 0;
        if (type == MR_TYPE_BINARY) {
            if (mr_base64_get(text, *scratch, &text.size) != MR_OK)
                return 0;
            text.at = *scratch;
        }
        *scratch += text.at == *scratch ? text.size : 0;
    }
    int64_t int_value = 0;
    if (mr_type_is_text(type)) {
        *item = (mr_item){.at = text.at, .size = (uint32_t)text.size};
        return is_string || type == MR_TYPE_JSON ||
               (allow_casts && mr_int64_parse(text.at, text.size, &int_value) == MR_OK);
    }
    if (type == MR_TYPE_BOOL) {
        item->number = *element.text.at == 't';
        return text_equals(element.text, "true") || text_equals(element.text, "false");
    }
    if (type <= MR_TYPE_FLOAT && is_string && !allow_casts)
        return 0;
    if (type == MR_TYPE_FLOAT) {
        double float_value = 0;
        const mr_status status = mr_float64_parse(text.at, text.size, &float_value);
        memcpy(&item->number, &float_value, sizeof float_value);
        return status == MR_OK;
    }
    const mr_status status =
        type == MR_TYPE_INT ? mr_int64_parse(text.at, text.size, &int_value) : parse_value(type, text, &int_value);
    item->number = (uint64_t)int_value;
    return status == MR_OK;
}

int mr_member_convert(const mr_layout *layout, mr_string member, mr_type type, uint64_t *number)
{
    if (type == MR_TYPE_FLOAT) {
        double value;
        if (layout->kind == MR_LAYOUT_FLOAT)
            value = mr_cell_float(member);
        else if (layout->kind == MR_LAYOUT_INT)
            value = (double)mr_cell_int(member);
        else
            value = (double)mr_cell_uint(member);
        memcpy(number, &value, sizeof value);
        return 1;
    }
    if (layout->kind == MR_LAYOUT_DATE || layout->kind == MR_LAYOUT_TIMESTAMP)
        return mr_cell_time(layout, member, (int64_t *)number);
    const mr_string low = {member.at, member.size < sizeof *number ? member.size : sizeof *number};
    if (layout->kind == MR_LAYOUT_BOOL || layout->kind == MR_LAYOUT_UINT) {
        *number = layout->kind == MR_LAYOUT_BOOL ? *member.at != 0 : mr_cell_uint(low);
        return !(*number >> 63);
    }
    *number = (uint64_t)mr_cell_int(low);
    /* A decimal wider than 64 bits fits only if its upper words are just the sign extension. */
    for (size_t i = low.size; i < member.size; i += sizeof *number)
        if (mr_bytes_load(member.at + i, sizeof *number) != 0 - (*number >> 63))
            return 0;
    return 1;
}
