#include "expr/mr_elements.h"

#include "values/mr_base64.h"
#include "formats/mr_json_text.h"
#include "values/mr_number.h"
#include "values/mr_value.h"

/* `at` is behind the opening quote. */
static const uint8_t *string_end(const uint8_t *at, const uint8_t *end, int *is_plain)
{
    for (; at < end && *at >= ' '; at++) {
        if (*at == '"')
            return at + 1;
        if (*at == '\\') {
            *is_plain = 0;
            at++;
        }
    }
    return NULL;
}

const uint8_t *mr_element_end(const uint8_t *at, const uint8_t *end, int *is_plain)
{
    *is_plain = *at == '"';
    if (*at == '"')
        return string_end(at + 1, end, is_plain);
    if ((*at | 0x20) != '{') {
        const uint8_t *first = at;
        while (at < end && *at != ',' && !mr_elements_is_blank(*at))
            at++;
        return at > first ? at : NULL;
    }
    for (size_t depth = 0; at && at < end;) {
        const uint8_t byte = *at++;
        if (byte == '"')
            at = string_end(at, end, is_plain);
        else if ((byte | 0x20) == '{')
            depth++;
        else if ((byte | 0x20) == '}' && !--depth)
            return at;
    }
    return NULL;
}

static int is_word(mr_string text, const char *word)
{
    return text.size == strlen(word) && !memcmp(text.at, word, text.size);
}

/* Python writes small decimals with an exponent, as 1.0E-7. Their digits are the units of a type with fewer places. */
static mr_status parse_value(mr_type type, mr_string text, int64_t *value)
{
    const uint8_t *mark = mr_type_is_decimal(type) && text.size ? memchr(text.at, 'E', text.size) : NULL;
    if (!mark)
        return mr_value_parse(type, text, value);
    const size_t size = (size_t)(mark - text.at);
    if (mr_int64_parse(mark + 1, text.size - size - 1, value) || *value > 0 || *value < -(int64_t)mr_type_scale(type))
        return MR_CORRUPT;
    return mr_value_parse((mr_type)(type + *value), (mr_string){text.at, size}, value);
}

int mr_element_convert(mr_element element, mr_type type, int converts, uint8_t **spare, mr_item *item)
{
    mr_string text = element.text;
    const int is_string = *text.at == '"';
    *item = (mr_item){.is_null = is_word(text, "null") != 0};
    if (item->is_null)
        return 1;
    if (is_string && type != MR_TYPE_JSON) {
        const uint8_t *bad = NULL;
        text = (mr_string){text.at + 1, text.size - 2};
        if (!element.is_plain)
            text = (mr_string){*spare, mr_json_unescape(text.at, text.size, *spare, &bad)};
        if (bad)
            return 0;
        if (type == MR_TYPE_BINARY) {
            if (mr_base64_get(text, *spare, &text.size) != MR_OK)
                return 0;
            text.at = *spare;
        }
        *spare += text.at == *spare ? text.size : 0;
    }
    int64_t whole = 0;
    if (mr_type_is_text(type)) {
        *item = (mr_item){.at = text.at, .size = (uint32_t)text.size};
        return is_string || type == MR_TYPE_JSON || (converts && mr_int64_parse(text.at, text.size, &whole) == MR_OK);
    }
    if (type == MR_TYPE_BOOL) {
        item->number = *element.text.at == 't';
        return is_word(element.text, "true") || is_word(element.text, "false");
    }
    if (type <= MR_TYPE_FLOAT && is_string && !converts)
        return 0;
    if (type == MR_TYPE_FLOAT) {
        double real = 0;
        const mr_status status = mr_float64_parse(text.at, text.size, &real);
        memcpy(&item->number, &real, sizeof real);
        return status == MR_OK;
    }
    const mr_status status =
        type == MR_TYPE_INT ? mr_int64_parse(text.at, text.size, &whole) : parse_value(type, text, &whole);
    item->number = (uint64_t)whole;
    return status == MR_OK;
}

int mr_member_convert(const mr_layout *layout, mr_string member, mr_type type, uint64_t *number)
{
    if (type == MR_TYPE_FLOAT) {
        const double real = layout->kind == MR_LAYOUT_FLOAT ? mr_cell_float(member)
                            : layout->kind == MR_LAYOUT_INT ? (double)mr_cell_int(member)
                                                            : (double)mr_cell_uint(member);
        memcpy(number, &real, sizeof real);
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
    /* a decimal may have more bits than its value needs */
    for (size_t i = low.size; i < member.size; i += sizeof *number)
        if (mr_bytes_load(member.at + i, sizeof *number) != 0 - (*number >> 63))
            return 0;
    return 1;
}
