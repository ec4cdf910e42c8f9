/* Recognizes text that is not a plain number: missing-value markers, and codes with leading zeros. */
#ifndef MR_MISSING_H
#define MR_MISSING_H

#include <string.h>

#include "base/mr_column.h"

/* Returns the text without leading and trailing spaces and tabs. */
static inline mr_string mr_trimmed(mr_string text)
{
    while (text.size && (text.at[text.size - 1] == ' ' || text.at[text.size - 1] == '\t'))
        text.size--;
    while (text.size && (*text.at == ' ' || *text.at == '\t'))
        text = (mr_string){text.at + 1, text.size - 1};
    return text;
}

/* Returns whether the text is empty or a missing-value marker such as "N/A", ignoring case and surrounding blanks. */
static inline int mr_is_missing(mr_string text)
{
    static const char markers[][8] = {
        "",     "na",      "n/a",     "n.a.",  "<na>",  "null",   "none",  "nil",          "missing",
        "\\n",  "-",       "--",      "---",   "?",     ".",      "..",    "\xE2\x80\x93", "\xE2\x80\x94",
        "#n/a", "#div/0!", "#value!", "#ref!", "#num!", "#name?", "#null!"};
    char lower[sizeof *markers] = {0};
    text = mr_trimmed(text);
    if (text.size >= sizeof lower || (text.size && memchr(text.at, 0, text.size)))
        return 0;
    for (size_t i = 0; i < text.size; i++)
        lower[i] = (char)(text.at[i] >= 'A' && text.at[i] <= 'Z' ? text.at[i] | 0x20 : text.at[i]);
    for (size_t i = 0; i < sizeof markers / sizeof *markers; i++)
        if (!memcmp(markers[i], lower, sizeof lower))
            return 1;
    return 0;
}

/* Returns whether a number has leading zeros, as postal codes do. */
static inline int mr_has_leading_zeros(mr_string text)
{
    size_t first = text.size && (*text.at == '-' || *text.at == '+');
    return text.size > first + 1 && text.at[first] == '0' && text.at[first + 1] >= '0' && text.at[first + 1] <= '9';
}

#endif
