#include "values/mr_ordered.h"

static const uint8_t *get_int(const uint8_t *at, const uint8_t *end, uint64_t *number)
{
    int size = *at++ - MR_ORDERED_INT, negative = size < 0;
    size = negative ? -size : size;
    if (size > 8 || end - at < size)
        return 0;
    uint64_t value = 0;
    for (int i = 0; i < size; i++)
        value = value << 8 | at[i];
    if (negative) /* the bytes that were left out are all FF */
        value = (size < 8 ? value | ~(uint64_t)0 << 8 * size : value) + 1;
    *number = value;
    return at + size;
}

static const uint8_t *get_string(const uint8_t *at, const uint8_t *end, int last, mr_string *text, size_t *escapes)
{
    *escapes = 0;
    text->at = at;
    text->size = (size_t)(end - at);
    if (last)
        return end;
    for (const uint8_t *zero = at; (zero = memchr(zero, 0, (size_t)(end - zero))); zero += 2, ++*escapes) {
        if (zero + 1 == end || zero[1] != 0xFF) {
            text->size = (size_t)(zero - at);
            return zero + 1;
        }
        if (zero + 2 == end)
            return 0;
    }
    return 0;
}

const uint8_t *mr_ordered_get(const uint8_t *at, const uint8_t *end, mr_type type, int last, int *null,
                              uint64_t *number, mr_string *text, size_t *escapes)
{
    *number = 0;
    *text = (mr_string){at, 0};
    *escapes = 0;
    if (at == end)
        return 0;
    *null = *at == MR_ORDERED_NULL;
    if (*null)
        return at + 1;
    if (type != MR_TYPE_FLOAT && !mr_type_is_text(type))
        return get_int(at, end, number);
    if (mr_type_is_text(type))
        return *at == mr_ordered_first(type) ? get_string(at + 1, end, last, text, escapes) : 0;
    if (*at != MR_ORDERED_FLOAT || end - at < 9)
        return 0;
    *number = mr_float_of_ordered(mr_load64_be(at + 1));
    return at + 9;
}

const uint8_t *mr_ordered_skip(const uint8_t *at, const uint8_t *end)
{
    uint64_t number;
    mr_string text;
    size_t escapes;
    if (at == end || *at == MR_ORDERED_NULL)
        return at == end ? 0 : at + 1;
    if (*at == MR_ORDERED_FLOAT)
        return end - at < 9 ? 0 : at + 9;
    return *at < MR_ORDERED_FLOAT ? get_int(at, end, &number) : get_string(at + 1, end, 0, &text, &escapes);
}
