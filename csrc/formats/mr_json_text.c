#include "formats/mr_json_text.h"

#include "expr/mr_vector.h"
#include "formats/mr_json_string.h"

static const uint8_t *skip_digits(const uint8_t *cursor, const uint8_t *end)
{
    while (cursor < end && *cursor >= '0' && *cursor <= '9')
        cursor++;
    return cursor;
}

int mr_json_is_number(mr_string text)
{
    const uint8_t *end = text.at + text.size, *digits = text.at + (text.size && *text.at == '-'), *digits_end;
    digits_end = skip_digits(digits, end);
    if (digits_end == digits || (*digits == '0' && digits_end > digits + 1))
        return 0;
    if (digits_end < end && *digits_end == '.') {
        digits = digits_end + 1;
        digits_end = skip_digits(digits, end);
        if (digits_end == digits)
            return 0;
    }
    if (digits_end < end && (*digits_end | 0x20) == 'e') {
        digits = digits_end + 1;
        digits += digits < end && (*digits == '+' || *digits == '-');
        digits_end = skip_digits(digits, end);
        if (digits_end == digits)
            return 0;
    }
    return digits_end == end;
}

int mr_json_has_control(mr_string text)
{
    int found = 0;
    for (size_t i = 0; i < text.size; i++) /* no early exit, so that the compiler can vectorize the loop */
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
        out[written++] = text[read++]; /* copy quotes and control characters; the caller checks for them */
    }
}
