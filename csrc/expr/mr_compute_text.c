/* The operations of mr_compute.h on text. */
#include <string.h>

#include "base/mr_bytes.h"
#include "strings/mr_characters.h"
#include "expr/mr_compute.h"
#include "expr/mr_find.h"
#include "expr/mr_nulls.h"
#include "expr/mr_vector.h"

#define LITERALS_MAX 16 /* maximum number of literals of a LIKE pattern that are matched by substring search */

/* Returns the start of the UTF-8 character after the one at `offset`. */
static size_t next_character(mr_string text, size_t offset)
{
    for (offset++; offset < text.size && (text.at[offset] & 0xC0) == 0x80;)
        offset++;
    return offset;
}

/* Returns whether `part` occurs in `text` at `offset`. The caller checks the bounds. */
static int matches_at(mr_string text, size_t offset, mr_string part)
{
    return !part.size || mr_bytes_same(text.at + offset, part.at, part.size);
}

/* Returns whether a text matches a LIKE pattern. On a mismatch, the most recent % absorbs one more character and
 * matching resumes after it, so the cost is at most the product of the two lengths. */
static int like_backtracking(mr_string text, mr_string pattern)
{
    size_t offset = 0, p = 0, retry_offset = 0, after_percent = SIZE_MAX;
    while (offset < text.size) {
        if (p < pattern.size && pattern.at[p] == '%') {
            after_percent = ++p;
            retry_offset = offset;
        } else if (p < pattern.size && pattern.at[p] == '_') {
            offset = next_character(text, offset);
            p++;
        } else if (p < pattern.size && pattern.at[p] == text.at[offset]) {
            offset++;
            p++;
        } else if (after_percent != SIZE_MAX) {
            offset = retry_offset = next_character(text, retry_offset);
            p = after_percent;
        } else {
            return 0;
        }
    }
    while (p < pattern.size && pattern.at[p] == '%')
        p++;
    return p == pattern.size;
}

/* A LIKE pattern, split into the literals between its wildcards. The first and last literals may be empty. */
typedef struct {
    mr_string text, literal[LITERALS_MAX];
    size_t count;
    int is_exact; /* there is no _ and all literals fit; otherwise the literals are only a prefilter */
} like_pattern;

/* Splits a LIKE pattern at its wildcards. Always keeps the prefix and suffix, and as many non-empty inner literals as
 * fit. */
static void split_pattern(like_pattern *pattern, mr_string text)
{
    *pattern = (like_pattern){.text = text, .is_exact = 1};
    for (size_t start = 0, offset = 0; offset <= text.size; offset++) {
        if (offset < text.size && text.at[offset] != '%' && text.at[offset] != '_')
            continue;
        int is_affix = !start || offset == text.size, fits = pattern->count < LITERALS_MAX - 1;
        if (is_affix || (offset > start && fits))
            pattern->literal[pattern->count++] = (mr_string){offset > start ? text.at + start : NULL, offset - start};
        pattern->is_exact &= (offset == text.size || text.at[offset] == '%') && (is_affix || fits);
        start = offset + 1;
    }
}

/* Returns whether a text matches a LIKE pattern, by finding its literals in order. Only the earliest occurrence of each
 * literal needs to be tried, because it leaves the most text for the rest. */
static int like_matches(const mr_vector *vector, mr_string text, const like_pattern *pattern)
{
    mr_string prefix = pattern->literal[0], suffix = pattern->literal[pattern->count - 1];
    if (pattern->count == 1)
        return text.size == prefix.size && mr_bytes_same(text.at, prefix.at, prefix.size);
    if (text.size < prefix.size + suffix.size || !matches_at(text, 0, prefix) ||
        !matches_at(text, text.size - suffix.size, suffix))
        return 0;
    size_t offset = prefix.size, end = text.size - suffix.size;
    for (size_t i = 1; i + 1 < pattern->count; i++) {
        size_t match =
            offset == end ? SIZE_MAX : vector->find((mr_string){text.at + offset, end - offset}, pattern->literal[i]);
        if (match == SIZE_MAX)
            return 0;
        offset += match + pattern->literal[i].size;
    }
    return pattern->is_exact || like_backtracking(text, pattern->text);
}

/* Returns whether there is at least one row and all rows have the same pointer and size, as in a constant column. */
static int is_constant(const mr_string *strings, size_t rows)
{
    return rows && !memcmp(strings, strings + 1, (rows - 1) * sizeof *strings);
}

/* Sets to[i] to whether texts[i] contains needles[i]. A constant needle is searched for in all rows at once. */
static void contains(const mr_vector *vector, uint64_t *to, const mr_string *texts, const mr_string *needles,
                     size_t rows)
{
    size_t offsets[MR_BATCH];
    const int is_one_search = is_constant(needles, rows) && needles->size;
    if (is_one_search)
        mr_find_in_all(vector, texts, rows, *needles, offsets);
    for (size_t i = 0; i < rows; i++)
        to[i] = !needles[i].size || (is_one_search ? offsets[i] : vector->find(texts[i], needles[i])) != SIZE_MAX;
}

/* Sets to[i] to whether texts[i] matches the LIKE pattern patterns[i]. */
static void like(const mr_vector *vector, uint64_t *to, const mr_string *texts, const mr_string *patterns, size_t rows)
{
    like_pattern pattern;
    if (is_constant(patterns, rows)) {
        split_pattern(&pattern, *patterns);
        /* The pattern starts with a wildcard: prefilter all rows by its first literal. */
        if (pattern.count > 2 && !pattern.literal[0].size) {
            size_t offsets[MR_BATCH];
            mr_find_in_all(vector, texts, rows, pattern.literal[1], offsets);
            const int is_plain_contains = pattern.is_exact && pattern.count == 3 && !pattern.literal[2].size;
            for (size_t i = 0; i < rows; i++)
                to[i] = offsets[i] != SIZE_MAX && (is_plain_contains || like_matches(vector, texts[i], &pattern));
            return;
        }
    }
    for (size_t i = 0; i < rows; i++) {
        if (!i || patterns[i].at != pattern.text.at || patterns[i].size != pattern.text.size)
            split_pattern(&pattern, patterns[i]);
        to[i] = (uint64_t)like_matches(vector, texts[i], &pattern);
    }
}

/* Returns up to `count` characters of a text, starting at the 1-based character position `first`. */
static mr_string substring(mr_string text, int64_t first, int64_t count)
{
    size_t start = 0;
    for (; first > 1 && start < text.size; first--)
        start = next_character(text, start);
    size_t end = start;
    while (count-- > 0 && end < text.size)
        end = next_character(text, end);
    return (mr_string){text.at + start, end - start};
}

#define FILL_ROWS(value)              \
    for (size_t i = 0; i < rows; i++) \
    to[i] = (uint64_t)(value)

/* Runs one string operation. Null rows are computed on their placeholder values (empty strings and zeros), and reset
 * afterwards. */
void mr_compute_text(const mr_vector *vector, const mr_step *step, mr_column *column, size_t rows)
{
    const mr_column *a = &column[step->a], *b = &column[step->b], *c = &column[step->c];
    const mr_string *x = a->strings, *y = b->strings;
    mr_column *out = &column[step->out];
    uint64_t *to = out->numbers;
    mr_nulls_join(out, a, b, rows);
    switch (step->operation) {
    case MR_LENGTH:
        FILL_ROWS(a->type == MR_TYPE_BINARY ? x[i].size : mr_characters_count(x[i]));
        break;
    case MR_CONTAINS:
        contains(vector, to, x, y, rows);
        break;
    case MR_STARTS:
        FILL_ROWS(x[i].size >= y[i].size && matches_at(x[i], 0, y[i]));
        break;
    case MR_ENDS:
        FILL_ROWS(x[i].size >= y[i].size && matches_at(x[i], x[i].size - y[i].size, y[i]));
        break;
    case MR_LIKE:
        like(vector, to, x, y, rows);
        break;
    default:
        for (size_t i = 0; i < rows; i++) {
            if (mr_is_null(c, i))
                mr_nulls_add(out, i, rows);
            out->strings[i] = x[i].size ? substring(x[i], (int64_t)b->numbers[i], (int64_t)c->numbers[i]) : x[i];
        }
    }
    mr_nulls_zero_values(out, rows);
}
