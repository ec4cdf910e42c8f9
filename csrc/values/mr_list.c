#include "values/mr_list.h"

#include <string.h>

#include "values/mr_lines.h"
#include "values/mr_number.h"
#include "values/mr_value.h"

#define NUMBER_ROOM (MR_VALUE_CHARS + 3) /* with quotes and a separator; a float needs less */
#define SEPARATOR 0                      /* until the end of the list, because it is in no text of JSON */

mr_status mr_text_add(mr_text *text, mr_string string)
{
    if (!mr_text_has_room(text, string.size))
        return MR_NEED_ROOM;
    if (string.size)
        memcpy(text->at + text->used, string.at, string.size);
    text->used += string.size;
    return MR_OK;
}

mr_status mr_list_begin(mr_text *text)
{
    if (!mr_text_has_room(text, 2)) /* also for the bracket at the end, if there will be no value */
        return MR_NEED_ROOM;
    text->at[text->used++] = '[';
    return MR_OK;
}

static uint8_t *put_value(mr_value value, mr_list_style style, uint8_t *out)
{
    double real;
    memcpy(&real, &value.number, sizeof real);
    if (mr_type_is_text(value.type))
        return mr_lines_put_json(out, value.type, value.text);
    if (value.type == MR_TYPE_INT)
        return out + mr_int64_format((int64_t)value.number, out);
    if (value.type != MR_TYPE_FLOAT)
        return mr_lines_put_value(out, value.type, (int64_t)value.number, 1);
    if (real - real == 0)
        return out + mr_float64_format(real, out);
    const char *word = style == MR_LIST_NULLS ? "null" : real != real ? "NaN" : real > 0 ? "Infinity" : "-Infinity";
    memcpy(out, word, strlen(word));
    return out + strlen(word);
}

mr_status mr_list_add(mr_text *text, mr_list_style style, mr_value value, uint64_t times)
{
    size_t room = mr_type_is_text(value.type) ? mr_lines_json_size(value.type, value.text) + 1 : NUMBER_ROOM;
    if (!mr_text_has_room(text, room))
        return MR_NEED_ROOM;
    uint8_t *at = text->at + text->used, *end = put_value(value, style, at);
    *end++ = SEPARATOR;
    size_t size = (size_t)(end - at);
    text->want = SIZE_MAX / 2;
    if (times > SIZE_MAX / 2 / size || !mr_text_has_room(text, times * size))
        return MR_NEED_ROOM;
    for (uint64_t i = 1; i < times; i++)
        memcpy(at + i * size, at, size);
    text->used += times * size;
    return MR_OK;
}

static void reverse(uint8_t *at, uint8_t *end)
{
    for (; at < end && at < --end; at++) {
        uint8_t byte = *at;
        *at = *end;
        *end = byte;
    }
}

void mr_list_end(mr_text *text, size_t start, int reversed)
{
    uint8_t *at = text->at + start + 1, *end = text->at + text->used;
    if (at == end) {
        text->at[text->used++] = ']';
        return;
    }
    if (reversed)
        reverse(at, end - 1);
    for (uint8_t *separator; at < end; at = separator + 1) {
        separator = memchr(at, SEPARATOR, (size_t)(end - at));
        if (reversed)
            reverse(at, separator);
        *separator = ',';
    }
    end[-1] = ']';
}
