#include "values/mr_list.h"

#include <string.h>

#include "values/mr_lines.h"
#include "values/mr_number.h"
#include "values/mr_value.h"

#define NUMBER_SIZE_MAX (MR_VALUE_CHARS + 3) /* with quotes and a separator; a float needs less */
/* Stands in for commas until the list is closed, because JSON text never contains it. */
#define SEPARATOR 0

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
    if (!mr_text_has_room(text, 2)) /* includes the closing bracket of an empty list */
        return MR_NEED_ROOM;
    text->at[text->used++] = '[';
    return MR_OK;
}

/* Writes a value as JSON, with NaN and infinities according to `style`. Returns the end of the output. */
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
    const char *word;
    if (style == MR_LIST_NULLS)
        word = "null";
    else if (real != real)
        word = "NaN";
    else
        word = real > 0 ? "Infinity" : "-Infinity";
    memcpy(out, word, strlen(word));
    return out + strlen(word);
}

mr_status mr_list_add(mr_text *text, mr_list_style style, mr_value value, uint64_t times)
{
    size_t max_size = mr_type_is_text(value.type) ? mr_lines_json_size(value.type, value.text) + 1 : NUMBER_SIZE_MAX;
    if (!mr_text_has_room(text, max_size))
        return MR_NEED_ROOM;
    uint8_t *start = text->at + text->used, *end = put_value(value, style, start);
    *end++ = SEPARATOR;
    size_t size = (size_t)(end - start);
    /* If times * size is too large, the caller sees this capacity request, which no allocation can satisfy. */
    text->want = SIZE_MAX / 2;
    if (times > SIZE_MAX / 2 / size || !mr_text_has_room(text, times * size))
        return MR_NEED_ROOM;
    for (uint64_t i = 1; i < times; i++)
        memcpy(start + i * size, start, size);
    text->used += times * size;
    return MR_OK;
}

static void reverse_bytes(uint8_t *start, uint8_t *end)
{
    for (; start < end && start < --end; start++) {
        uint8_t byte = *start;
        *start = *end;
        *end = byte;
    }
}

void mr_list_end(mr_text *text, size_t start, int reversed)
{
    uint8_t *cursor = text->at + start + 1, *end = text->at + text->used;
    if (cursor == end) {
        text->at[text->used++] = ']';
        return;
    }
    /* To reverse the list in place, reverse all its bytes, and then the bytes of each value again. */
    if (reversed)
        reverse_bytes(cursor, end - 1);
    for (uint8_t *separator; cursor < end; cursor = separator + 1) {
        separator = memchr(cursor, SEPARATOR, (size_t)(end - cursor));
        if (reversed)
            reverse_bytes(cursor, separator);
        *separator = ',';
    }
    end[-1] = ']';
}
