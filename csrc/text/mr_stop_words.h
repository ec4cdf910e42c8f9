/* Writes the tokens of text that are not in a set of stop words, each followed by an LF. */
#ifndef MR_STOP_WORDS_H
#define MR_STOP_WORDS_H

#include <stddef.h>
#include <stdint.h>

#include "base/mr_status.h"
#include "text/mr_tokenize.h"

#define MR_STOP_SLACK 18 /* output bytes that a token needs in addition to its length */

typedef struct {
    uint64_t head; /* the first eight bytes of the word, padded with zeros */
    uint32_t size; /* 0: the slot is free */
    uint32_t at;   /* offset of the word in `text` */
} mr_stop_slot;

/* A hash set with linear probing. The caller provides 2^bits zeroed slots (bits >= 1), and must leave one free. */
typedef struct {
    mr_stop_slot *slots;
    unsigned bits;
    const uint8_t *text; /* all words concatenated, followed by eight readable bytes */
} mr_stop_set;

typedef struct {
    mr_tokenize_fn tokenize;
    int lower;      /* fold A-Z to a-z before the lookup */
    int mark_lines; /* also write an LF for each run of separators that contains one; not for the `lines` tokenizer */
    mr_stop_set set;
} mr_stop_rule;

/* Adds the non-empty word text[offset, offset + size) to the set. */
void mr_stop_add(mr_stop_set *set, uint32_t offset, uint32_t size);

/* Writes the tokens that are not stop words, one per line, including the empty tokens of the `lines` tokenizer. The
 * outputs and statuses are those of mr_unicode_expand(). */
mr_status mr_stop_expand(const mr_stop_rule *rule, const uint8_t *text, size_t len, int final, uint8_t *out,
                         size_t capacity, size_t *consumed, size_t *written, size_t *needed);

#endif
