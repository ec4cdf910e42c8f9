#include "text/mr_unicode_runs.h"

#include "base/mr_utf8.h"

/* Returns a code point's folded form and token flag, packed for mr_runs.h; an mr_describe_fn. */
static int32_t describe(void *state, uint32_t point)
{
    const int fold = ((const mr_unicode_rule *)state)->fold;
    const int is_token = mr_unicode_is_token(point);
    if (is_token && fold)
        point = point == MR_DOTTED_CAPITAL_I && fold == MR_FOLD_DOTTED_I ? 'i' : mr_unicode_fold(point);
    return (int32_t)(point << MR_RUNS_POINT_SHIFT) | (is_token ? MR_RUNS_MEMBER : 0);
}

void mr_unicode_prepare(mr_unicode_rule *rule, const mr_dispatch *path, int fold, int mark_lines, mr_runs_cache *cache)
{
    rule->fold = fold;
    rule->runs =
        (mr_runs_rule){.describe = describe, .state = rule, .cache = cache, .lower = fold, .mark_lines = mark_lines};
    rule->write_runs = mr_dispatch_runs(path);
    mr_runs_prepare(&rule->runs);
}

/* Returns the size of a prefix of the text that splits no token, and whose output is guaranteed to fit. */
static size_t fitting_prefix(const uint8_t *text, size_t len, int final, size_t capacity)
{
    const size_t size_max = capacity > MR_RUNS_SLACK ? (capacity - MR_RUNS_SLACK) / 3 * 2 : 0; /* see mr_runs_room() */
    if (final && len <= size_max)
        return len;
    for (size_t size = len < size_max ? len : size_max; size--;) {
        const uint8_t *next = text + size;
        if ((*next < 0x80 || mr_utf8_size(next, len - size)) && !mr_unicode_is_token(mr_utf8_next(&next)))
            return size;
    }
    return 0;
}

mr_status mr_unicode_tokenize(const mr_unicode_rule *rule, const uint8_t *text, size_t len, int final, uint8_t *out,
                              size_t capacity, size_t *consumed, size_t *written, size_t *needed)
{
    size_t pos = 0;
    size_t filled = 0;
    for (size_t size; (size = fitting_prefix(text + pos, len - pos, final, capacity - filled)); pos += size)
        filled = (size_t)(rule->write_runs(&rule->runs, (mr_string){text + pos, size}, out + filled) - out);
    const mr_status status = mr_unicode_expand(text + pos, len - pos, final, rule->fold, rule->runs.mark_lines,
                                               out + filled, capacity - filled, consumed, written, needed);
    *consumed += pos;
    *written += filled;
    if (filled)
        *needed = 0;
    return status;
}
