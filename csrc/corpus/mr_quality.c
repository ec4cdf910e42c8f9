#include "corpus/mr_quality.h"

#include <math.h>

#include "corpus/mr_quality_lines.h"
#include "corpus/mr_quality_repeats.h"

#define INITIAL_INDEX_BYTES_MAX (2 << 20) /* cap on the index memory requested before a text's words are counted */

/* The state of the document being checked. Each expensive step runs lazily, when a rule first needs it. */
typedef struct {
    mr_quality_text text;
    mr_quality_ngrams ngrams;
    int has_runs, has_words, is_filtered;
    uint8_t *out;       /* receives the kept lines; NULL if there are no line rules */
    uint32_t kept_size; /* bytes of the kept lines */
    double statistics[MR_QUALITY_STATISTICS];
} document;

/* Returns the slot of the stop word with this hash, or the empty slot where it would be inserted. */
static mr_quality_stop_word *find_stop_word_slot(const mr_quality *quality, uint64_t hash)
{
    size_t index = mr_quality_slot(hash, quality->stop_slots);
    while (quality->stop_words[index].hash && quality->stop_words[index].hash != hash)
        index = index + 1 < quality->stop_slots ? index + 1 : 0;
    return quality->stop_words + index;
}

void mr_quality_add_stop_word(mr_quality *quality, const uint8_t *word, size_t size)
{
    uint64_t hash = mr_quality_hash(word, size);
    find_stop_word_slot(quality, hash)->hash = hash;
}

/* Returns the number of distinct stop words in a text, but stops counting at `limit`. */
static uint32_t count_stop_words(mr_quality *quality, const mr_quality_text *text, double limit)
{
    uint32_t count = 0;
    quality->document++;
    for (size_t i = 0; i < text->words; i++) {
        /* A word's hash follows from two consecutive prefix hashes. */
        mr_quality_stop_word *word =
            find_stop_word_slot(quality, text->prefixes[i + 1] - text->prefixes[i] * MR_QUALITY_BASE);
        if (word->hash && word->document != quality->document) {
            word->document = quality->document;
            if (++count >= limit)
                break;
        }
    }
    return count;
}

/* Returns the count at which a statistic satisfies all its rules, so that counting can stop. Returns infinity if the
 * exact value is needed or a rule has an upper limit. */
static double count_limit(const mr_quality *quality, mr_quality_statistic statistic, int exact)
{
    double limit = 0;
    for (const mr_quality_rule *rule = quality->rules; rule < quality->rules + quality->rule_count; rule++) {
        if (rule->statistic != statistic)
            continue;
        if (exact || rule->most < INFINITY)
            return INFINITY;
        limit = rule->least > limit ? rule->least : limit;
    }
    return limit;
}

/* Applies the line rules to a document and computes the statistics of the kept lines, unless already done. */
static void filter_lines(const mr_quality *quality, document *doc, int exact)
{
    if (doc->is_filtered++)
        return;
    double sentence_limit = count_limit(quality, MR_QUALITY_SENTENCES, exact);
    doc->kept_size = mr_quality_filter_lines(&doc->text, &quality->lines, sentence_limit, doc->out, doc->statistics);
}

/* Returns the value of a rule's statistic for a document. Unless `exact` is set, a passing value may be replaced by a
 * cheaper bound that also passes. */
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
            return count_stop_words(quality, text, count_limit(quality, MR_QUALITY_STOP_WORDS, exact));
        return mr_quality_ngram_share(text, &doc->ngrams, rule->statistic - MR_QUALITY_TOP_2GRAM + 2,
                                      exact || rule->least > 0 ? 0 : rule->most);
    }
}

/* Checks document `i` against the rules, and stores its first failure in the batch. With line rules, also outputs its
 * text: filtered if it passes, and unchanged if it fails. */
static void apply_rules(mr_quality *quality, const mr_quality_path *path, document *doc, mr_quality_batch *batch,
                        size_t i)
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
        memcpy(doc->out, doc->text.bytes, doc->kept_size = doc->text.size);
    batch->new_offsets[i + 1] = batch->new_offsets[i] + doc->kept_size;
    batch->rewritten |= doc->kept_size < doc->text.size;
}

/* Byte offsets of the arrays of an mr_quality_text in the scratch memory. The lanes are at offset 0. */
typedef struct {
    size_t edges, starts, prefixes, work, end;
} index_layout;

/* Returns the scratch memory layout for a text with the given numbers of bytes, words and lines. */
static index_layout lay_out_index(size_t size, size_t words, size_t lines)
{
    size_t word_work_bytes = 8 * mr_quality_slots(words), line_work_bytes = 16 * mr_quality_slots(lines);
    index_layout offsets = {.edges = (size / 64 + 1) * sizeof(mr_quality_lane)};
    offsets.starts = offsets.edges + 4 * (2 * lines + MR_QUALITY_SLACK);
    offsets.prefixes = offsets.starts + 4 * (words + words % 2 + MR_QUALITY_SLACK);
    offsets.work = offsets.prefixes + 8 * (words + 1);
    offsets.end = offsets.work + (word_work_bytes > line_work_bytes ? word_work_bytes : line_work_bytes);
    return offsets;
}

mr_status mr_quality_judge(mr_quality *quality, const mr_dispatch *cpu, mr_quality_batch *batch, uint8_t *scratch,
                           size_t *scratch_size)
{
    const int64_t *offsets = batch->offsets;
    size_t longest = 0, output_bytes = 0;
    for (size_t i = 0; i < batch->count; i++) {
        size_t size = (size_t)offsets[i + 1] - (size_t)offsets[i];
        if (size > MR_QUALITY_TEXT_MAX)
            return MR_CORRUPT;
        longest = size > longest ? size : longest;
    }
    /* The scratch memory holds the filtered texts, followed by the index of one document. */
    if (batch->new_offsets) {
        batch->new_offsets[0] = 0;
        output_bytes = ((size_t)(offsets[batch->count] - offsets[0]) + MR_QUALITY_PADDING + 63) / 64 * 64;
    }
    /* The scan needs only the lanes. Its word and line counts then determine the size of the other arrays. */
    index_layout sections = lay_out_index(longest, longest, longest);
    if (*scratch_size < output_bytes + sections.edges) {
        *scratch_size = output_bytes + (sections.end < sections.edges + INITIAL_INDEX_BYTES_MAX
                                            ? sections.end
                                            : sections.edges + INITIAL_INDEX_BYTES_MAX);
        return MR_NEED_ROOM;
    }
    uint8_t *index = scratch + output_bytes;
    batch->rewritten = 0;
    for (size_t i = 0; i < batch->count; i++) {
        document doc = {
            .text = {batch->data + offsets[i], (uint32_t)(offsets[i + 1] - offsets[i]), .lanes = (void *)index},
            .out = output_bytes ? scratch + batch->new_offsets[i] : NULL,
        };
        cpu->quality->scan(&doc.text, quality->punctuation);
        sections = lay_out_index(doc.text.size, doc.text.words, doc.text.lines);
        if (*scratch_size < output_bytes + sections.end) {
            *scratch_size = output_bytes + sections.end;
            return MR_NEED_ROOM;
        }
        doc.text.edges = (void *)(index + sections.edges);
        doc.text.starts = (void *)(index + sections.starts);
        doc.text.prefixes = (void *)(index + sections.prefixes);
        doc.text.work = index + sections.work;
        apply_rules(quality, cpu->quality, &doc, batch, i);
    }
    return MR_OK;
}
