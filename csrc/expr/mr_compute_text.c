/* The operations of mr_compute.h on text. */
#include <string.h>

#include "base/mr_bytes.h"
#include "strings/mr_characters.h"
#include "expr/mr_compute.h"
#include "expr/mr_find.h"
#include "expr/mr_nulls.h"
#include "expr/mr_vector.h"

#define LITERALS_MAX 16 /* of a pattern that is matched by searching for them */

/* Returns the offset of the character behind the one at `at`. */
static size_t behind(mr_string text, size_t at)
{
    for (at++; at < text.size && (text.at[at] & 0xC0) == 0x80;)
        at++;
    return at;
}

static int has_at(mr_string text, size_t at, mr_string part)
{
    return !part.size || mr_bytes_same(text.at + at, part.at, part.size);
}

/* Goes on behind the last % with one character more whenever the rest does not fit, so the cost is the product of both
 * lengths at most. */
static int is_like(mr_string text, mr_string pattern)
{
    size_t at = 0, p = 0, retry = 0, star = SIZE_MAX;
    while (at < text.size) {
        if (p < pattern.size && pattern.at[p] == '%') {
            star = ++p;
            retry = at;
        } else if (p < pattern.size && pattern.at[p] == '_') {
            at = behind(text, at);
            p++;
        } else if (p < pattern.size && pattern.at[p] == text.at[at]) {
            at++;
            p++;
        } else if (star != SIZE_MAX) {
            at = retry = behind(text, retry);
            p = star;
        } else {
            return 0;
        }
    }
    while (p < pattern.size && pattern.at[p] == '%')
        p++;
    return p == pattern.size;
}

/* A LIKE pattern as the literal texts between its wildcards. The first and the last one may be empty. */
typedef struct {
    mr_string text, literal[LITERALS_MAX];
    size_t count;
    int is_exact; /* it has no _, and all of its literals are listed; else these only rule out texts */
} like_pattern;

static void split_pattern(like_pattern *pattern, mr_string text)
{
    *pattern = (like_pattern){.text = text, .is_exact = 1};
    for (size_t start = 0, at = 0; at <= text.size; at++) {
        if (at < text.size && text.at[at] != '%' && text.at[at] != '_')
            continue;
        int is_end = !start || at == text.size, fits = pattern->count < LITERALS_MAX - 1;
        if (is_end || (at > start && fits))
            pattern->literal[pattern->count++] = (mr_string){at > start ? text.at + start : NULL, at - start};
        pattern->is_exact &= (at == text.size || text.at[at] == '%') && (is_end || fits);
        start = at + 1;
    }
}

/* The earliest occurrence of each literal leaves the most text for the others, so no other one needs to be tried. */
static int matches(const mr_vector *vector, mr_string text, const like_pattern *pattern)
{
    mr_string prefix = pattern->literal[0], suffix = pattern->literal[pattern->count - 1];
    if (pattern->count == 1)
        return text.size == prefix.size && mr_bytes_same(text.at, prefix.at, prefix.size);
    if (text.size < prefix.size + suffix.size || !has_at(text, 0, prefix) ||
        !has_at(text, text.size - suffix.size, suffix))
        return 0;
    size_t at = prefix.size, end = text.size - suffix.size;
    for (size_t i = 1; i + 1 < pattern->count; i++) {
        size_t found = at == end ? SIZE_MAX : vector->find((mr_string){text.at + at, end - at}, pattern->literal[i]);
        if (found == SIZE_MAX)
            return 0;
        at += found + pattern->literal[i].size;
    }
    return pattern->is_exact || is_like(text, pattern->text);
}

/* Whether there are rows, and all have the very same string, as those of a constant do. */
static int is_constant(const mr_string *strings, size_t rows)
{
    return rows && !memcmp(strings, strings + 1, (rows - 1) * sizeof *strings);
}

static void contains(const mr_vector *vector, uint64_t *to, const mr_string *texts, const mr_string *parts, size_t rows)
{
    size_t offsets[MR_BATCH];
    const int is_one_search = is_constant(parts, rows) && parts->size;
    if (is_one_search)
        mr_find_in_all(vector, texts, rows, *parts, offsets);
    for (size_t i = 0; i < rows; i++)
        to[i] = !parts[i].size || (is_one_search ? offsets[i] : vector->find(texts[i], parts[i])) != SIZE_MAX;
}

static void like(const mr_vector *vector, uint64_t *to, const mr_string *texts, const mr_string *patterns, size_t rows)
{
    like_pattern pattern;
    if (is_constant(patterns, rows)) {
        split_pattern(&pattern, *patterns);
        if (pattern.count > 2 && !pattern.literal[0].size) { /* only the texts with its first literal can match */
            size_t offsets[MR_BATCH];
            mr_find_in_all(vector, texts, rows, pattern.literal[1], offsets);
            const int is_enough = pattern.is_exact && pattern.count == 3 && !pattern.literal[2].size;
            for (size_t i = 0; i < rows; i++)
                to[i] = offsets[i] != SIZE_MAX && (is_enough || matches(vector, texts[i], &pattern));
            return;
        }
    }
    for (size_t i = 0; i < rows; i++) {
        if (!i || patterns[i].at != pattern.text.at || patterns[i].size != pattern.text.size)
            split_pattern(&pattern, patterns[i]);
        to[i] = (uint64_t)matches(vector, texts[i], &pattern);
    }
}

static mr_string part_of(mr_string text, int64_t first, int64_t count)
{
    size_t start = 0;
    for (; first > 1 && start < text.size; first--)
        start = behind(text, start);
    size_t end = start;
    while (count-- > 0 && end < text.size)
        end = behind(text, end);
    return (mr_string){text.at + start, end - start};
}

#define EACH(made)                    \
    for (size_t i = 0; i < rows; i++) \
    to[i] = (uint64_t)(made)

/* Nulls are computed like the empty strings and zeros that they hold, and then cleared. */
void mr_compute_text(const mr_vector *vector, const mr_step *step, mr_column *column, size_t rows)
{
    const mr_column *a = &column[step->a], *b = &column[step->b], *c = &column[step->c];
    const mr_string *x = a->strings, *y = b->strings;
    mr_column *out = &column[step->out];
    uint64_t *to = out->numbers;
    mr_nulls_join(out, a, b, rows);
    switch (step->operation) {
    case MR_LENGTH:
        EACH(a->type == MR_TYPE_BINARY ? x[i].size : mr_characters_count(x[i]));
        break;
    case MR_CONTAINS:
        contains(vector, to, x, y, rows);
        break;
    case MR_STARTS:
        EACH(x[i].size >= y[i].size && has_at(x[i], 0, y[i]));
        break;
    case MR_ENDS:
        EACH(x[i].size >= y[i].size && has_at(x[i], x[i].size - y[i].size, y[i]));
        break;
    case MR_LIKE:
        like(vector, to, x, y, rows);
        break;
    default:
        for (size_t i = 0; i < rows; i++) {
            if (mr_is_null(c, i))
                mr_nulls_add(out, i, rows);
            out->strings[i] = x[i].size ? part_of(x[i], (int64_t)b->numbers[i], (int64_t)c->numbers[i]) : x[i];
        }
    }
    mr_nulls_clear(out, rows);
}
