/* Finds e-mail addresses and public IPv4 addresses in UTF-8. Each function returns the first one that lies within
 * text[from, size), or a string of size 0. All calls for one text together take linear time.
 */
#ifndef MR_ADDRESSES_H
#define MR_ADDRESSES_H

#include "base/mr_column.h"

/* A local part of letters, digits and . _ % + -, an @, and a domain whose last label is two letters or more, or begins
 * with xn--. Letters are those of ASCII and U+00C0 to U+053F. Scripts without spaces end an address. Names of
 * assets, such as logo@2x.png, and Git's remotes, such as git@host.org:path, do not count. */
mr_string mr_find_email(const uint8_t *text, size_t size, size_t from);

/* Four numbers up to 255 without leading zeros, which touch no ASCII letter and are no part of a longer row of numbers.
 * Private, shared, local, multicast, reserved and documentation ranges (RFC 6890) do not count. */
mr_string mr_find_ipv4(const uint8_t *text, size_t size, size_t from);

#endif
