#include "formats/mr_json_text.h"

#include "expr/mr_vector.h"
#include "formats/mr_json_string.h"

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

size_t mr_json_unescape(const uint8_t *text, size_t len, uint8_t *out, const uint8_t **bad)
{
    size_t read = 0, written = 0;
    *bad = 0;
    for (;;) {
        const mr_json_decoded decoded = mr_json_decode(&mr_vector_scalar, text + read, len - read, out + written);
        read += decoded.read;
        written += decoded.written;
        if (read == len)
            return written;
        if (text[read] == '\\') {
            *bad = text + read;
            return 0;
        }
        out[written++] = text[read++]; /* the caller decides about quotes and control characters */
    }
}
