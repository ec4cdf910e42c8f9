#include "formats/mr_json_text.h"

#include <string.h>

#include "base/mr_utf8.h"

static const uint8_t *skip_digits(const uint8_t *at, const uint8_t *end)
{
    while (at < end && *at >= '0' && *at <= '9')
        at++;
    return at;
}

int mr_json_is_number(mr_string text)
{
    const uint8_t *end = text.at + text.size, *at = text.at + (text.size && *text.at == '-'), *behind;
    behind = skip_digits(at, end);
    if (behind == at || (*at == '0' && behind > at + 1))
        return 0;
    if (behind < end && *behind == '.') {
        at = behind + 1;
        behind = skip_digits(at, end);
        if (behind == at)
            return 0;
    }
    if (behind < end && (*behind | 0x20) == 'e') {
        at = behind + 1;
        at += at < end && (*at == '+' || *at == '-');
        behind = skip_digits(at, end);
        if (behind == at)
            return 0;
    }
    return behind == end;
}

int mr_json_has_control(mr_string text)
{
    int found = 0;
    for (size_t i = 0; i < text.size; i++) /* no early end, so that the compiler makes it SIMD */
        found |= text.at[i] < ' ';
    return found;
}

static int hex_digit(uint8_t byte)
{
    return byte >= '0' && byte <= '9'                     ? byte - '0'
           : (byte | 0x20) >= 'a' && (byte | 0x20) <= 'f' ? (byte | 0x20) - 'a' + 10
                                                          : -1;
}

/* Returns the code unit that four digits at `at` stand for, or -1. */
static int32_t code_unit(const uint8_t *at, const uint8_t *end)
{
    int32_t unit = 0;
    if (end - at < 4)
        return -1;
    for (int i = 0; i < 4; i++) {
        int digit = hex_digit(at[i]);
        if (digit < 0)
            return -1;
        unit = unit << 4 | digit;
    }
    return unit;
}

static uint8_t *put_utf8(uint8_t *out, uint32_t point)
{
    unsigned size = mr_utf8_point_size(point);
    mr_utf8_put(out, point, size);
    return out + size;
}

/* Writes what a \u stands for; *at is behind the u, and afterwards behind the digits. Returns NULL for half of a
 * surrogate pair. */
static uint8_t *put_unit(uint8_t *out, const uint8_t **at, const uint8_t *end)
{
    int32_t unit = code_unit(*at, end), low;
    if (unit < 0 || (unit >= 0xDC00 && unit < 0xE000))
        return 0;
    *at += 4;
    if (unit < 0xD800 || unit >= 0xE000)
        return put_utf8(out, (uint32_t)unit);
    if (end - *at < 6 || (*at)[0] != '\\' || (*at)[1] != 'u')
        return 0;
    low = code_unit(*at + 2, end);
    if (low < 0xDC00 || low >= 0xE000)
        return 0;
    *at += 6;
    return put_utf8(out, 0x10000 + ((uint32_t)(unit - 0xD800) << 10) + (uint32_t)(low - 0xDC00));
}

size_t mr_json_unescape(const uint8_t *text, size_t len, uint8_t *out, const uint8_t **bad)
{
    static const char letters[] = "\"\\/bfnrt", bytes[] = "\"\\/\b\f\n\r\t";
    const uint8_t *at = text, *end = text + len, *slash;
    uint8_t *begin = out;
    *bad = 0;
    while ((slash = memchr(at, '\\', (size_t)(end - at)))) {
        memcpy(out, at, (size_t)(slash - at));
        out += slash - at;
        at = slash + 2;
        const char *letter = slash + 1 < end && slash[1] ? strchr(letters, slash[1]) : 0;
        if (letter) {
            *out++ = (uint8_t)bytes[letter - letters];
        } else if (slash + 1 == end || slash[1] != 'u' || !(out = put_unit(out, &at, end))) {
            *bad = slash;
            return 0;
        }
    }
    memcpy(out, at, (size_t)(end - at));
    return (size_t)(out + (end - at) - begin);
}
