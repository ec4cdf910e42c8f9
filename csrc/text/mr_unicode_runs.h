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

/* Has the contract of mr_unicode_expand(), to which it leaves the last tokens before the text or the room ends. */
mr_status mr_unicode_tokenize(const mr_unicode_rule *rule, const uint8_t *text, size_t len, int final, uint8_t *out,
                              size_t room, size_t *consumed, size_t *written, size_t *want);

#endif
