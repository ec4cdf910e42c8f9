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

/* Whether two bytes are a character from U+00C0 to U+053F: Latin, Greek and Cyrillic. */
static int is_wide_letter(const uint8_t *at)
{
    return at[0] >= 0xC3 && at[0] <= 0xD4 && (at[1] & 0xC0) == 0x80;
}

static int is_punycode(const uint8_t *label, size_t size)
{
    return size > 4 && (label[0] | 0x20) == 'x' && (label[1] | 0x20) == 'n' && label[2] == '-' && label[3] == '-';
}

static size_t start_of_local_part(const uint8_t *text, size_t from, size_t sign)
{
    size_t start = sign;
    while (start > from) {
        const uint8_t byte = text[start - 1];
        if (is_ascii_letter(byte) || is_digit(byte) || (byte && strchr("._%+-", byte)))
            start--;
        else if (start - from >= 2 && is_wide_letter(text + start - 2))
            start -= 2;
        else
            break;
    }
    while (start < sign && text[start] == '.')
        start++;
    return start;
}

/* Returns the end of the longest domain that begins at `start`; 0 if none does. */
static size_t end_of_domain(const uint8_t *text, size_t size, size_t start)
{
    size_t end = 0;
    for (size_t label = start;;) {
        size_t at = label;
        size_t letters = 0; /* with which the label begins */
        size_t letters_end = label;
        while (at < size) {
            const size_t character_bytes = at + 1 < size && is_wide_letter(text + at) ? 2 : 1;
            const int is_letter = character_bytes == 2 || is_ascii_letter(text[at]);
            if (!is_letter && !is_digit(text[at]) && text[at] != '-')
                break;
            if (is_letter && letters_end == at) {
                letters++;
                letters_end += character_bytes;
            }
            at += character_bytes;
        }
        if (label > start && letters >= 2)
            end = is_punycode(text + label, at - label) ? at : letters_end;
        if (at == label || at == size || text[at] != '.')
            return end;
        label = at + 1;
    }
}

static int is_alphanumeric(uint8_t byte)
{
    return is_ascii_letter(byte) || is_digit(byte);
}

/* Whether a label begins with the extension of an image or another asset. None of these is a top-level domain. */
static int is_asset_extension(const uint8_t *label, size_t size)
{
    static const char *const extensions[] = {
        "apng", "avif", "bmp",  "css",  "eot", "eps",  "gif",  "heic", "ico",   "jpeg",
        "jpg",  "js",   "json", "jxl",  "mjs", "mp3",  "mp4",  "otf",  "pdf",   "png",
        "psd",  "svg",  "tif",  "tiff", "ttf", "webm", "webp", "woff", "woff2",
    };
    char lower_case[sizeof "woff2" + 1] = {0}; /* with room for one byte more than any extension has */
    for (size_t i = 0; i < size && i + 1 < sizeof lower_case && is_alphanumeric(label[i]); i++)
        lower_case[i] = (char)(label[i] | 0x20);
    for (size_t i = 0; i < sizeof extensions / sizeof *extensions; i++)
        if (!strcmp(lower_case, extensions[i]))
            return 1;
    return 0;
}

/* Whether what looks like the domain text[start, end) ends the name of an asset, as in logo@2x.png. */
static int is_asset_name(const uint8_t *text, size_t size, size_t start, size_t end)
{
    size_t extension = end;
    while (text[extension - 1] != '.')
        extension--;
    if (!is_asset_extension(text + extension, size - extension))
        return 0;
    /* A scale or a version may have anything behind it: logo@2x.min.png, vue@2.6.min.js. */
    size_t at = start;
    while (is_digit(text[at]))
        at++;
    const int is_scale = (text[at] | 0x20) == 'x' && !is_alphanumeric(text[at + 1]);
    const int is_version = text[at] == '.' && is_digit(text[at + 1]);
    if (at > start && (is_scale || is_version))
        return 1;
    return !end_of_domain(text, extension - 1, start); /* ann@example.org.png holds a real address */
}

/* Whether text[start, end) is the user and the host of git@host:path or ssh://git@host/path. */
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
    for (const uint8_t *found; from < size && (found = memchr(text + from, '@', size - from));) {
        const size_t sign = (size_t)(found - text);
        const size_t start = start_of_local_part(text, from, sign);
        const size_t end = start < sign ? end_of_domain(text, size, sign + 1) : 0;
        if (end && !is_asset_name(text, size, sign + 1, end) && !is_git_remote(text, size, start, end))
            return (mr_string){text + start, end - start};
        from = sign + 1;
    }
    return (mr_string){NULL, 0};
}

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

/* Returns the end of the public address that begins at `at`; 0 if none does. */
static size_t end_of_ipv4(const uint8_t *text, size_t size, size_t at)
{
    uint32_t address = 0;
    for (int part = 0; part < 4; part++) {
        if (part && (at == size || text[at++] != '.'))
            return 0;
        const size_t first = at;
        uint32_t number = 0;
        while (at < size && at - first < 4 && is_digit(text[at]))
            number = 10 * number + (uint32_t)(text[at++] - '0');
        if (at == first || number > 255 || (text[first] == '0' && at - first > 1))
            return 0;
        address = address << 8 | number;
    }
    const int is_in_word = at < size && is_ascii_letter(text[at]);
    const int has_fifth_number = at + 1 < size && text[at] == '.' && is_digit(text[at + 1]);
    return is_in_word || has_fifth_number || !is_public(address) ? 0 : at;
}

mr_string mr_find_ipv4(const uint8_t *text, size_t size, size_t from)
{
    const uint8_t *found;
    for (size_t next = from; next < size && (found = memchr(text + next, '.', size - next));) {
        const size_t point = (size_t)(found - text);
        next = point + 1;
        size_t start = point;
        while (start > from && point - start < 4 && is_digit(text[start - 1]))
            start--;
        if (start == point || (start > 0 && is_ascii_letter(text[start - 1])))
            continue;
        if (start > 1 && text[start - 1] == '.' && is_digit(text[start - 2]))
            continue;
        const size_t end = end_of_ipv4(text, size, start);
        if (end)
            return (mr_string){text + start, end - start};
    }
    return (mr_string){NULL, 0};
}
