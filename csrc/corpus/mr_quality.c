#include "corpus/mr_quality.h"

#include <math.h>

#include "corpus/mr_quality_lines.h"
#include "corpus/mr_quality_repeats.h"

#define GUESS_MAX (2 << 20) /* most bytes of index that are requested before the words of a text are counted */

/* A document being judged. Each costly step runs when the first rule needs it. */
typedef struct {
    mr_quality_text text;
    mr_quality_ngrams ngrams;
    int has_runs, has_words, is_filtered;
    uint8_t *out;  /* for the kept lines; NULL without line rules */
    uint32_t kept; /* their size */
    double statistics[MR_QUALITY_STATISTICS];
} document;

/* Returns the slot that has the word, or the free one where it belongs. */
static mr_quality_stop_word *stop_slot(const mr_quality *quality, uint64_t hash)
{
    size_t at = mr_quality_slot(hash, quality->stop_slots);
    while (quality->stop_words[at].hash && quality->stop_words[at].hash != hash)
        at = at + 1 < quality->stop_slots ? at + 1 : 0;
    return quality->stop_words + at;
}

void mr_quality_add_stop_word(mr_quality *quality, const uint8_t *word, size_t size)
{
    uint64_t hash = mr_quality_hash(word, size);
    stop_slot(quality, hash)->hash = hash;
}

static uint32_t count_stop_words(mr_quality *quality, const mr_quality_text *text, double enough)
{
    uint32_t count = 0;
    quality->document++;
    for (size_t i = 0; i < text->words; i++) {
        mr_quality_stop_word *word = stop_slot(quality, text->prefixes[i + 1] - text->prefixes[i] * MR_QUALITY_BASE);
        if (word->hash && word->document != quality->document) {
            word->document = quality->document;
            if (++count >= enough)
                break;
        }
    }
    return count;
}

/* Returns the value from which on the exact count of something no longer matters. */
static double enough_of(const mr_quality *quality, mr_quality_statistic statistic, int exact)
{
    double enough = 0;
    for (const mr_quality_rule *rule = quality->rules; rule < quality->rules + quality->rule_count; rule++) {
        if (rule->statistic != statistic)
            continue;
        if (exact || rule->most < INFINITY)
            return INFINITY;
        enough = rule->least > enough ? rule->least : enough;
    }
    return enough;
}

static void filter_lines(const mr_quality *quality, document *doc, int exact)
{
    if (doc->is_filtered++)
        return;
    double enough = enough_of(quality, MR_QUALITY_SENTENCES, exact);
    doc->kept = mr_quality_filter_lines(&doc->text, &quality->lines, enough, doc->out, doc->statistics);
}

/* Returns the statistic of a rule. Unless it has to be exact, a value that passes may stand for another that does. */
static double measure(mr_quality *quality, const mr_quality_path *path, document *doc, const mr_quality_rule *rule,
                      int exact)
{
    mr_quality_text *text = &doc->text;
    switch (rule->statistic) {
    case MR_QUALITY_CHARACTERS:
        return text->characters;
    case MR_QUALITY_WORDS:
        return text->alphanumeric_words;
    case MR_QUALITY_WORD_LENGTH:
        return mr_quality_ratio(text->alphanumeric_word_chars, text->alphanumeric_words);
    case MR_QUALITY_HASHES:
        return mr_quality_ratio(text->hashes, text->words);
    case MR_QUALITY_ELLIPSES:
        return mr_quality_ratio(text->ellipses, text->words);
    case MR_QUALITY_BULLET_LINES:
        return mr_quality_ratio(text->bullet_lines, text->lines);
    case MR_QUALITY_ELLIPSIS_LINES:
        return mr_quality_ratio(text->ellipsis_lines, text->lines);
    case MR_QUALITY_ALPHABETIC_WORDS:
        return mr_quality_ratio(text->alphabetic_words, text->words);
    case MR_QUALITY_REPEATED_PARAGRAPHS ... MR_QUALITY_REPEATED_LINE_CHARS:
        if (!doc->has_runs++) {
            path->find_runs(text);
            mr_quality_repeated_lines(text, doc->statistics);
        }
        return doc->statistics[rule->statistic];
    case MR_QUALITY_LOREM_IPSUM ... MR_QUALITY_BREAKS_PER_WORD:
        filter_lines(quality, doc, exact);
        return doc->statistics[rule->statistic];
    default:
        if (!doc->has_words++)
            path->hash_words(text);
        if (rule->statistic == MR_QUALITY_STOP_WORDS)
            return count_stop_words(quality, text, enough_of(quality, MR_QUALITY_STOP_WORDS, exact));
        return mr_quality_ngram_share(text, &doc->ngrams, rule->statistic - MR_QUALITY_TOP_2GRAM + 2,
                                      exact || rule->least > 0 ? 0 : rule->most);
    }
}

static void judge(mr_quality *quality, const mr_quality_path *path, document *doc, mr_quality_batch *batch, size_t i)
{
    batch->failed[i] = -1;
    batch->values[i] = 0;
    for (size_t r = 0; r < quality->rule_count && (batch->failed[i] < 0 || batch->statistics); r++) {
        const mr_quality_rule *rule = quality->rules + r;
        double value = measure(quality, path, doc, rule, batch->statistics != NULL);
        if (batch->statistics)
            batch->statistics[i * quality->rule_count + r] = value;
        if (batch->failed[i] < 0 && (value < rule->least || value > rule->most)) {
            batch->failed[i] = (int32_t)r;
            batch->values[i] = value;
        }
    }
    if (!doc->out)
        return;
    if (batch->failed[i] < 0)
        filter_lines(quality, doc, 0);
    else
        memcpy(doc->out, doc->text.bytes, doc->kept = doc->text.size);
    batch->new_offsets[i + 1] = batch->new_offsets[i] + doc->kept;
    batch->rewritten |= doc->kept < doc->text.size;
}

/* The offsets of the parts of an index, which begins with the lanes. */
typedef struct {
    size_t edges, starts, prefixes, work, end;
} layout;

static layout lay_out(size_t size, size_t words, size_t lines)
{
    size_t for_words = 8 * mr_quality_slots(words), for_lines = 16 * mr_quality_slots(lines);
    layout at = {.edges = (size / 64 + 1) * sizeof(mr_quality_lane)};
    at.starts = at.edges + 4 * (2 * lines + MR_QUALITY_SLACK);
    at.prefixes = at.starts + 4 * (words + words % 2 + MR_QUALITY_SLACK);
    at.work = at.prefixes + 8 * (words + 1);
    at.end = at.work + (for_words > for_lines ? for_words : for_lines);
    return at;
}

mr_status mr_quality_judge(mr_quality *quality, const mr_dispatch *cpu, mr_quality_batch *batch, uint8_t *scratch,
                           size_t *room)
{
    const int64_t *offsets = batch->offsets;
    size_t longest = 0, texts = 0;
    for (size_t i = 0; i < batch->count; i++) {
        size_t size = (size_t)offsets[i + 1] - (size_t)offsets[i];
        if (size > MR_QUALITY_TEXT_MAX)
            return MR_CORRUPT;
        longest = size > longest ? size : longest;
    }
    if (batch->new_offsets) {
        batch->new_offsets[0] = 0;
        texts = ((size_t)(offsets[batch->count] - offsets[0]) + MR_QUALITY_PADDING + 63) / 64 * 64;
    }
    layout at = lay_out(longest, longest, longest);
    if (*room < texts + at.edges) {
        *room = texts + (at.end < at.edges + GUESS_MAX ? at.end : at.edges + GUESS_MAX);
        return MR_NEED_ROOM;
    }
    uint8_t *index = scratch + texts;
    batch->rewritten = 0;
    for (size_t i = 0; i < batch->count; i++) {
        document doc = {
            .text = {batch->data + offsets[i], (uint32_t)(offsets[i + 1] - offsets[i]), .lanes = (void *)index},
            .out = texts ? scratch + batch->new_offsets[i] : NULL,
        };
        cpu->quality->scan(&doc.text, quality->punctuation);
        at = lay_out(doc.text.size, doc.text.words, doc.text.lines);
        if (*room < texts + at.end) {
            *room = texts + at.end;
            return MR_NEED_ROOM;
        }
        doc.text.edges = (void *)(index + at.edges);
        doc.text.starts = (void *)(index + at.starts);
        doc.text.prefixes = (void *)(index + at.prefixes);
        doc.text.work = index + at.work;
        judge(quality, cpu->quality, &doc, batch, i);
    }
    return MR_OK;
}
