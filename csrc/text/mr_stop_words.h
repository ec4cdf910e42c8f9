/* Writes the tokens of text that are not in a set of stop words, each followed by an LF. */
#ifndef MR_STOP_WORDS_H
#define MR_STOP_WORDS_H

#include <stddef.h>
#include <stdint.h>

#include "base/mr_status.h"
#include "text/mr_tokenize.h"

#define MR_STOP_SLACK 18 /* room that a token needs besides its bytes */

typedef struct {
    uint64_t head; /* the first eight bytes of the word, filled up with zeros */
    uint32_t size; /* 0: the slot is free */
    uint32_t at;   /* of the word in `text` */
} mr_stop_slot;

/* A hash table with linear probing. The caller gives it 2^bits slots of zeros, bits >= 1, and leaves one free. */
typedef struct {
    mr_stop_slot *slots;
    unsigned bits;
    const uint8_t *text; /* of all words; eight more bytes may be read behind it */
} mr_stop_set;

typedef struct {
    mr_tokenize_fn tokenize;
    int lower;      /* fold A-Z to a-z before the lookup */
    int mark_lines; /* also write an LF for each run of separators that has one; not for the tokenizer of lines */
    mr_stop_set set;
} mr_stop_rule;

/* Adds the word text[at, at + size), which is not empty. */
void mr_stop_add(mr_stop_set *set, uint32_t at, uint32_t size);

/* The contract is that of mr_unicode_expand(). The empty tokens of the tokenizer of lines are written, too. */
mr_status mr_stop_expand(const mr_stop_rule *rule, const uint8_t *text, size_t len, int final, uint8_t *out,
                         size_t room, size_t *consumed, size_t *written, size_t *want);

#endif
