/* Quality filter: checks text statistics of documents against limits, and removes lines from documents that pass.
 *
 * docs/reference/quality.md defines the statistics. Words, n-grams and lines are compared by 64-bit hashes.
 */
#ifndef MR_QUALITY_H
#define MR_QUALITY_H

#include "base/mr_dispatch.h"
#include "base/mr_status.h"

#define MR_QUALITY_PADDING 128        /* readable bytes after the last text */
#define MR_QUALITY_TEXT_MAX (1 << 30) /* bytes */

typedef enum {
    MR_QUALITY_CHARACTERS,
    MR_QUALITY_REPEATED_PARAGRAPHS,
    MR_QUALITY_REPEATED_PARAGRAPH_CHARS,
    MR_QUALITY_REPEATED_LINES,
    MR_QUALITY_REPEATED_LINE_CHARS,
    MR_QUALITY_TOP_2GRAM,                                  /* followed by 3-grams and 4-grams */
    MR_QUALITY_REPEATED_5GRAMS = MR_QUALITY_TOP_2GRAM + 3, /* followed by 6-grams to 10-grams */
    MR_QUALITY_WORDS = MR_QUALITY_REPEATED_5GRAMS + 6,
    MR_QUALITY_WORD_LENGTH,
    MR_QUALITY_HASHES,
    MR_QUALITY_ELLIPSES,
    MR_QUALITY_BULLET_LINES,
    MR_QUALITY_ELLIPSIS_LINES,
    MR_QUALITY_ALPHABETIC_WORDS,
    MR_QUALITY_STOP_WORDS,
    MR_QUALITY_LOREM_IPSUM, /* this and the following statistics are measured after the line rules */
    MR_QUALITY_CURLY_BRACKETS,
    MR_QUALITY_SENTENCES,
    MR_QUALITY_PUNCTUATED_LINES,
    MR_QUALITY_SHORT_LINES,
    MR_QUALITY_REPEATED_KEPT_CHARS,
    MR_QUALITY_BREAKS_PER_WORD,
    MR_QUALITY_STATISTICS
} mr_quality_statistic;

/* A document passes if least <= statistic <= most. */
typedef struct {
    mr_quality_statistic statistic;
    double least, most;
} mr_quality_rule;

/* The rules for removing lines. 0 disables a rule. */
typedef struct {
    uint32_t max_word_length, punctuation, min_words, javascript, policy;
} mr_quality_line_rules;

typedef struct {
    uint64_t hash;     /* 0: the slot is free */
    uint64_t document; /* the value of mr_quality.document when the word was last seen */
} mr_quality_stop_word;

typedef struct {
    const mr_quality_rule *rules; /* sorted by statistic */
    size_t rule_count;
    mr_quality_line_rules lines;
    int punctuation;                  /* whether symbols count as separate words */
    mr_quality_stop_word *stop_words; /* a hash table, initially zeroed, with more slots than words */
    size_t stop_slots;
    uint64_t document; /* incremented for each stop word search */
} mr_quality;

typedef struct {
    const uint8_t *data;    /* the UTF-8 texts, followed by MR_QUALITY_PADDING bytes */
    const int64_t *offsets; /* count + 1 offsets into `data` */
    size_t count;
    int32_t *failed;      /* out: the first rule that each text fails, or -1 */
    double *values;       /* out: the statistic of that rule, or 0 */
    double *statistics;   /* out: count * rule_count values; may be NULL, which is faster */
    int64_t *new_offsets; /* out, only with line rules: offsets of the filtered texts at the start of `scratch` */
    int rewritten;        /* out: whether any line was removed; failed texts are left unchanged */
} mr_quality_batch;

/* Adds a stop word. MR_QUALITY_PADDING readable bytes must follow it. */
void mr_quality_add_stop_word(mr_quality *quality, const uint8_t *word, size_t size);

/* Applies the rules to every text of a batch. `scratch` is 8-byte aligned and has *scratch_size bytes, initially 0. On
 * MR_NEED_ROOM, grow it to the new *scratch_size and call again. Returns MR_CORRUPT if the offsets decrease or a text
 * is too long. */
mr_status mr_quality_judge(mr_quality *quality, const mr_dispatch *cpu, mr_quality_batch *batch, uint8_t *scratch,
                           size_t *scratch_size);

#endif
