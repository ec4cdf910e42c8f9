/* The scanners of addresses on texts that begin and end with their memory, also in the middle of a character. */
#include "driver.h"
#include "corpus/mr_addresses.h"

enum { ROUNDS = 60000, TEXT_BYTES_MAX = 48 };

typedef mr_string (*finder)(const uint8_t *text, size_t size, size_t from);

static uint8_t *make_pieces(dice *dice, size_t size)
{
    static const char *const pieces[] = {"@",      ".",      "a",      "org",  "a@b.",    "xn--", "-",
                                         " ",      "1",      "8.",     "8.8.", "8.8.8.8", "255",  "0",
                                         "\u00E9", "\u044F", "\u4E2D", "\xC3", "\xD4",    "\x80"};
    uint8_t *text = fresh(size);
    for (size_t at = 0; at < size;)
        for (const char *piece = pieces[roll(dice, sizeof pieces / sizeof *pieces)]; *piece && at < size;)
            text[at++] = (uint8_t)*piece++;
    return text;
}

/* Counts the addresses from `from` on. Each lies behind the one before it, and is an address on its own too. */
static size_t count_addresses(finder find, const uint8_t *text, size_t size, size_t from)
{
    size_t count = 0;
    for (mr_string address; (address = find(text, size, from)).size; count++) {
        CHECK(address.at >= text + from && address.at + address.size <= text + size);
        CHECK(!memchr(address.at, ' ', address.size));
        uint8_t *alone = exact(address.at, address.size);
        CHECK(find(alone, address.size, 0).size == address.size);
        free(alone);
        from = (size_t)(address.at - text) + address.size;
    }
    return count;
}

void check_addresses(void)
{
    dice dice = {6890};
    size_t emails = 0;
    size_t ips = 0;
    for (unsigned round = 0; round < ROUNDS; round++) {
        const size_t size = roll(&dice, TEXT_BYTES_MAX);
        const size_t from = round % 4 ? 0 : roll(&dice, size + 1);
        uint8_t *text = make_pieces(&dice, size);
        emails += count_addresses(mr_find_email, text, size, from);
        ips += count_addresses(mr_find_ipv4, text, size, from);
        free(text);
    }
    CHECK(emails > ROUNDS / 50 && ips > ROUNDS / 50);
}
