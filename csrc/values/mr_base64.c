#include "values/mr_base64.h"

static const char alphabet[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

#define FIRST '+' /* the lowest character of the alphabet */
#define INVALID 64

/* The 6-bit value of each character, indexed from FIRST. */
static const uint8_t values['z' - FIRST + 1] = {
    62, 64, 64, 64, 63, 52, 53, 54, 55, 56, 57, 58, 59, 60, 61, 64, 64, 64, 64, 64, 64, 64, 0,  1,  2,  3,  4,
    5,  6,  7,  8,  9,  10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 64, 64, 64, 64, 64, 64,
    26, 27, 28, 29, 30, 31, 32, 33, 34, 35, 36, 37, 38, 39, 40, 41, 42, 43, 44, 45, 46, 47, 48, 49, 50, 51,
};

/* Returns the 6-bit value of a base64 character, or INVALID. */
static uint32_t value_of(uint8_t letter)
{
    uint8_t index = (uint8_t)(letter - FIRST);
    return index < sizeof values ? values[index] : INVALID;
}

uint8_t *mr_base64_put(uint8_t *out, mr_string bytes)
{
    size_t left = bytes.size;
    for (const uint8_t *input = bytes.at; left; input += 3, out += 4) {
        uint32_t group =
            (uint32_t)input[0] << 16 | (left > 1 ? (uint32_t)input[1] << 8 : 0) | (left > 2 ? input[2] : 0);
        for (int i = 0; i < 4; i++)
            out[i] = (uint8_t)alphabet[group >> (18 - 6 * i) & 63];
        if (left < 3) {
            out[3] = '=';
            out[2] = left < 2 ? '=' : out[2];
            return out + 4;
        }
        left -= 3;
    }
    return out;
}

mr_status mr_base64_get(mr_string text, uint8_t *out, size_t *size)
{
    const uint8_t *input = text.at, *end = text.at + text.size;
    uint8_t *to = out;
    *size = 0;
    if (text.size % 4)
        return MR_CORRUPT;
    for (; input < end; input += 4) {
        /* Only the last group of four may end in one or two '='. */
        unsigned padding = end - input > 4 ? 0 : input[3] != '=' ? 0 : input[2] != '=' ? 1 : 2;
        uint32_t a = value_of(input[0]), b = value_of(input[1]);
        uint32_t c = padding == 2 ? 0 : value_of(input[2]), d = padding ? 0 : value_of(input[3]);
        if ((a | b | c | d) & INVALID)
            return MR_CORRUPT;
        uint32_t group = a << 18 | b << 12 | c << 6 | d;
        for (unsigned i = 0; i < 3 - padding; i++)
            *to++ = (uint8_t)(group >> (16 - 8 * i));
    }
    *size = (size_t)(to - out);
    return MR_OK;
}
