/* The vector path of the Unicode tokenizer (mr_unicode.h), as a rule for the kernel of mr_runs.h. */
#ifndef MR_UNICODE_RUNS_H
#define MR_UNICODE_RUNS_H

#include "text/mr_runs.h"
#include "text/mr_unicode.h"

typedef struct {
    int fold;
    mr_runs_rule runs;
    mr_runs_fn write_runs;
} mr_unicode_rule;

/* Sets up a rule, which must not move afterwards. */
void mr_unicode_prepare(mr_unicode_rule *rule, const mr_dispatch *path, int fold, int mark_lines, mr_runs_cache *cache);

/* Writes the Unicode tokens of a text, one per line, with the same outputs and statuses as mr_unicode_expand(). Uses
 * the vector path, and falls back to that function near the end of the text or the output. */
mr_status mr_unicode_tokenize(const mr_unicode_rule *rule, const uint8_t *text, size_t len, int final, uint8_t *out,
                              size_t capacity, size_t *consumed, size_t *written, size_t *needed);

#endif
