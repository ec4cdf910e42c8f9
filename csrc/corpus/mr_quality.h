/* Judges documents by limits on statistics of their text, and removes lines from those that pass.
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
    MR_QUALITY_TOP_2GRAM,                                  /* up to 4 */
    MR_QUALITY_REPEATED_5GRAMS = MR_QUALITY_TOP_2GRAM + 3, /* up to 10 */
    MR_QUALITY_WORDS = MR_QUALITY_REPEATED_5GRAMS + 6,
    MR_QUALITY_WORD_LENGTH,
    MR_QUALITY_HASHES,
    MR_QUALITY_ELLIPSES,
    MR_QUALITY_BULLET_LINES,
    MR_QUALITY_ELLIPSIS_LINES,
    MR_QUALITY_ALPHABETIC_WORDS,
    MR_QUALITY_STOP_WORDS,
    MR_QUALITY_LOREM_IPSUM, /* from here on, after the line rules */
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

/* Which lines are removed; 0 switches a rule off. */
typedef struct {
    uint32_t max_word_length, punctuation, min_words, javascript, policy;
} mr_quality_line_rules;

typedef struct {
    uint64_t hash;     /* 0: the slot is free */
    uint64_t document; /* the last one that had the word */
} mr_quality_stop_word;

typedef struct {
    const mr_quality_rule *rules; /* ascending by statistic */
    size_t rule_count;
    mr_quality_line_rules lines;
    int punctuation;                  /* whether each symbol is a word of its own */
    mr_quality_stop_word *stop_words; /* a hash table: zeros at first, with more slots than words */
    size_t stop_slots;
    uint64_t document; /* counts the searches for stop words */
} mr_quality;

typedef struct {
    const uint8_t *data;    /* UTF-8, and the padding */
    const int64_t *offsets; /* count + 1 */
    size_t count;
    int32_t *failed;      /* out: the first rule that each text fails, or -1 */
    double *values;       /* out: the statistic of that rule, or 0 */
    double *statistics;   /* out: count * rule_count; NULL if they are not wanted, which is faster */
    int64_t *new_offsets; /* out, if there are line rules: of the new texts, which are at the start of the scratch */
    int rewritten;        /* out: whether a line was removed. A text that fails a rule loses none. */
} mr_quality_batch;

/* The word is followed by the padding. */
void mr_quality_add_stop_word(mr_quality *quality, const uint8_t *word, size_t size);

/* `scratch` has *room bytes, aligned to 8; begin with none. MR_NEED_ROOM: repeat the call with the new *room.
 * MR_CORRUPT: the offsets descend, or a text is too long. */
mr_status mr_quality_judge(mr_quality *quality, const mr_dispatch *cpu, mr_quality_batch *batch, uint8_t *scratch,
                           size_t *room);

#endif
