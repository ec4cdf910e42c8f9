#include "values/mr_ordered.h"

/* Decodes an int of a normalized key, starting at its tag byte. Returns its end, or NULL if it is corrupt. */
static const uint8_t *decode_int(const uint8_t *key, const uint8_t *end, uint64_t *number)
{
    int size = *key++ - MR_ORDERED_INT, negative = size < 0;
    size = negative ? -size : size;
    if (size > 8 || end - key < size)
        return 0;
    uint64_t value = 0;
    for (int i = 0; i < size; i++)
        value = value << 8 | key[i];
    if (negative) /* the bytes that were left out are all FF */
        value = (size < 8 ? value | ~(uint64_t)0 << 8 * size : value) + 1;
    *number = value;
    return key + size;
}

/* Finds the extent of a string in a normalized key, starting after its tag byte, and counts its 00 FF escapes. Returns
 * the position after the terminator, or NULL if that is missing. The `last` column extends to `end`. */
static const uint8_t *decode_string(const uint8_t *key, const uint8_t *end, int last, mr_string *text, size_t *escapes)
{
    *escapes = 0;
    text->at = key;
    text->size = (size_t)(end - key);
    if (last)
        return end;
    for (const uint8_t *zero = key; (zero = memchr(zero, 0, (size_t)(end - zero))); zero += 2, ++*escapes) {
        if (zero + 1 == end || zero[1] != 0xFF) {
            text->size = (size_t)(zero - key);
            return zero + 1;
        }
        if (zero + 2 == end)
            return 0;
    }
    return 0;
}

const uint8_t *mr_ordered_get(const uint8_t *key, const uint8_t *end, mr_type type, int last, int *null,
                              uint64_t *number, mr_string *text, size_t *escapes)
{
    *number = 0;
    *text = (mr_string){key, 0};
    *escapes = 0;
    if (key == end)
        return 0;
    *null = *key == MR_ORDERED_NULL;
    if (*null)
        return key + 1;
    if (type != MR_TYPE_FLOAT && !mr_type_is_text(type))
        return decode_int(key, end, number);
    if (mr_type_is_text(type))
        return *key == mr_ordered_string_tag(type) ? decode_string(key + 1, end, last, text, escapes) : 0;
    if (*key != MR_ORDERED_FLOAT || end - key < 9)
        return 0;
    *number = mr_float_of_ordered(mr_load64_be(key + 1));
    return key + 9;
}

const uint8_t *mr_ordered_skip(const uint8_t *key, const uint8_t *end)
{
    uint64_t number;
    mr_string text;
    size_t escapes;
    if (key == end || *key == MR_ORDERED_NULL)
        return key == end ? 0 : key + 1;
    if (*key == MR_ORDERED_FLOAT)
        return end - key < 9 ? 0 : key + 9;
    return *key < MR_ORDERED_FLOAT ? decode_int(key, end, &number) : decode_string(key + 1, end, 0, &text, &escapes);
}
