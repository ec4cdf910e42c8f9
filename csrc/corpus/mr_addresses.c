#include "corpus/mr_addresses.h"

#include <string.h>

static int is_digit(uint8_t byte)
{
    return byte >= '0' && byte <= '9';
}

static int is_ascii_letter(uint8_t byte)
{
    return (byte | 0x20) >= 'a' && (byte | 0x20) <= 'z';
}

/* Returns whether two bytes encode a character from U+00C0 to U+053F (Latin, Greek and Cyrillic). */
static int is_two_byte_letter(const uint8_t *bytes)
{
    return bytes[0] >= 0xC3 && bytes[0] <= 0xD4 && (bytes[1] & 0xC0) == 0x80;
}

static int is_punycode(const uint8_t *label, size_t size)
{
    return size > 4 && (label[0] | 0x20) == 'x' && (label[1] | 0x20) == 'n' && label[2] == '-' && label[3] == '-';
}

/* Scans backwards from the @ at `at_sign`, no further than `from`, and returns the offset at which the address starts.
 * Leading dots are excluded. Returns `at_sign` if there is no local part. */
static size_t start_of_local_part(const uint8_t *text, size_t from, size_t at_sign)
{
    size_t start = at_sign;
    while (start > from) {
        const uint8_t byte = text[start - 1];
        if (is_ascii_letter(byte) || is_digit(byte) || (byte && strchr("._%+-", byte)))
            start--;
        else if (start - from >= 2 && is_two_byte_letter(text + start - 2))
            start -= 2;
        else
            break;
    }
    while (start < at_sign && text[start] == '.')
        start++;
    return start;
}

/* Returns the end offset of the longest domain name that begins at `start`, or 0 if there is none. */
static size_t end_of_domain(const uint8_t *text, size_t size, size_t start)
{
    size_t end = 0;
    for (size_t label = start;;) {
        size_t offset = label;
        size_t letters = 0; /* number of letters at the start of the label */
        size_t letters_end = label;
        while (offset < size) {
            const size_t character_bytes = offset + 1 < size && is_two_byte_letter(text + offset) ? 2 : 1;
            const int is_letter = character_bytes == 2 || is_ascii_letter(text[offset]);
            if (!is_letter && !is_digit(text[offset]) && text[offset] != '-')
                break;
            if (is_letter && letters_end == offset) {
                letters++;
                letters_end += character_bytes;
            }
            offset += character_bytes;
        }
        /* Any label after the first may be the top-level domain. */
        if (label > start && letters >= 2)
            end = is_punycode(text + label, offset - label) ? offset : letters_end;
        if (offset == label || offset == size || text[offset] != '.')
            return end;
        label = offset + 1;
    }
}

static int is_alphanumeric(uint8_t byte)
{
    return is_ascii_letter(byte) || is_digit(byte);
}

/* Returns whether a label starts with the file extension of an image or other web asset. None of these extensions is a
 * top-level domain. */
static int is_asset_extension(const uint8_t *label, size_t size)
{
    static const char *const extensions[] = {
        "apng", "avif", "bmp",  "css",  "eot", "eps",  "gif",  "heic", "ico",   "jpeg",
        "jpg",  "js",   "json", "jxl",  "mjs", "mp3",  "mp4",  "otf",  "pdf",   "png",
        "psd",  "svg",  "tif",  "tiff", "ttf", "webm", "webp", "woff", "woff2",
    };
    char lower_case[sizeof "woff2" + 1] = {0}; /* one extra byte, so that longer words do not match */
    for (size_t i = 0; i < size && i + 1 < sizeof lower_case && is_alphanumeric(label[i]); i++)
        lower_case[i] = (char)(label[i] | 0x20);
    for (size_t i = 0; i < sizeof extensions / sizeof *extensions; i++)
        if (!strcmp(lower_case, extensions[i]))
            return 1;
    return 0;
}

/* Returns whether the apparent domain text[start, end) is really the end of a file name, as in logo@2x.png. */
static int is_asset_name(const uint8_t *text, size_t size, size_t start, size_t end)
{
    size_t extension = end;
    while (text[extension - 1] != '.')
        extension--;
    if (!is_asset_extension(text + extension, size - extension))
        return 0;
    /* After a scale or a version, any further labels are part of the file name: logo@2x.min.png, vue@2.6.min.js. */
    size_t digits_end = start;
    while (is_digit(text[digits_end]))
        digits_end++;
    const int is_scale = (text[digits_end] | 0x20) == 'x' && !is_alphanumeric(text[digits_end + 1]);
    const int is_version = text[digits_end] == '.' && is_digit(text[digits_end + 1]);
    if (digits_end > start && (is_scale || is_version))
        return 1;
    return !end_of_domain(text, extension - 1, start); /* ann@example.org.png holds a real address */
}

/* Returns whether text[start, end) is the user and host of git@host:path or ssh://git@host/path. */
static int is_git_remote(const uint8_t *text, size_t size, size_t start, size_t end)
{
    if (end + 1 >= size || memcmp(text + start, "git@", 4))
        return 0;
    if (text[end] == '/')
        return start >= 3 && !memcmp(text + start - 3, "://", 3);
    const uint8_t first = text[end + 1];
    return text[end] == ':' && (is_alphanumeric(first) || (first && strchr("/~._${", first)));
}

mr_string mr_find_email(const uint8_t *text, size_t size, size_t from)
{
    for (const uint8_t *match; from < size && (match = memchr(text + from, '@', size - from));) {
        const size_t at_sign = (size_t)(match - text);
        const size_t start = start_of_local_part(text, from, at_sign);
        const size_t end = start < at_sign ? end_of_domain(text, size, at_sign + 1) : 0;
        if (end && !is_asset_name(text, size, at_sign + 1, end) && !is_git_remote(text, size, start, end))
            return (mr_string){text + start, end - start};
        from = at_sign + 1;
    }
    return (mr_string){NULL, 0};
}

/* Returns whether an IPv4 address is outside the special-purpose ranges (RFC 6890) and the multicast range. */
static int is_public(uint32_t address)
{
    static const struct {
        uint32_t first;
        int prefix_bits;
    } special[] = {
        {0x00000000, 8},  {0x0A000000, 8},  {0x64400000, 10}, {0x7F000000, 8},  {0xA9FE0000, 16},
        {0xAC100000, 12}, {0xC0000000, 24}, {0xC0000200, 24}, {0xC0A80000, 16}, {0xC6120000, 15},
        {0xC6336400, 24}, {0xCB007100, 24}, {0xE0000000, 3},
    };
    for (size_t i = 0; i < sizeof special / sizeof *special; i++)
        if (!((address ^ special[i].first) >> (32 - special[i].prefix_bits)))
            return 0;
    return 1;
}

/* Returns the end of the public IPv4 address that starts at `offset`, or 0 if there is none. */
static size_t end_of_ipv4(const uint8_t *text, size_t size, size_t offset)
{
    uint32_t address = 0;
    for (int part = 0; part < 4; part++) {
        if (part && (offset == size || text[offset++] != '.'))
            return 0;
        const size_t number_start = offset;
        uint32_t number = 0;
        while (offset < size && offset - number_start < 4 && is_digit(text[offset]))
            number = 10 * number + (uint32_t)(text[offset++] - '0');
        if (offset == number_start || number > 255 || (text[number_start] == '0' && offset - number_start > 1))
            return 0;
        address = address << 8 | number;
    }
    const int is_in_word = offset < size && is_ascii_letter(text[offset]);
    const int has_fifth_number = offset + 1 < size && text[offset] == '.' && is_digit(text[offset + 1]);
    return is_in_word || has_fifth_number || !is_public(address) ? 0 : offset;
}

mr_string mr_find_ipv4(const uint8_t *text, size_t size, size_t from)
{
    const uint8_t *match;
    /* Try each dot as the first dot of an address. Skip it if its digits follow a letter or another dotted number. */
    for (size_t next = from; next < size && (match = memchr(text + next, '.', size - next));) {
        const size_t dot = (size_t)(match - text);
        next = dot + 1;
        size_t start = dot;
        while (start > from && dot - start < 4 && is_digit(text[start - 1]))
            start--;
        if (start == dot || (start > 0 && is_ascii_letter(text[start - 1])))
            continue;
        if (start > 1 && text[start - 1] == '.' && is_digit(text[start - 2]))
            continue;
        const size_t end = end_of_ipv4(text, size, start);
        if (end)
            return (mr_string){text + start, end - start};
    }
    return (mr_string){NULL, 0};
}
