/* Finds e-mail addresses and public IPv4 addresses in UTF-8 text. Each function returns the first match within
 * text[from, size), or a string of size 0. Finding all matches in a text takes linear time in total. */
#ifndef MR_ADDRESSES_H
#define MR_ADDRESSES_H

#include "base/mr_column.h"

/* Finds an e-mail address: a local part of letters, digits and . _ % + -, then @, then a domain whose last label has at
 * least two letters or starts with xn--. Letters are ASCII letters and U+00C0 to U+053F, so a character of a script
 * that is written without spaces ends an address. Asset names such as logo@2x.png and Git remotes such as
 * git@host.org:path are ignored. */
mr_string mr_find_email(const uint8_t *text, size_t size, size_t from);

/* Finds an IPv4 address: four numbers up to 255 without leading zeros, neither adjacent to an ASCII letter nor part of
 * a longer dotted sequence. Private, shared, local, multicast, reserved and documentation ranges (RFC 6890) are
 * ignored. */
mr_string mr_find_ipv4(const uint8_t *text, size_t size, size_t from);

#endif
