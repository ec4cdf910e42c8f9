#include "corpus/mr_quality_repeats.h"

/* The largest n of the most-frequent-n-gram statistics, and the number of hash buckets in top_bound(). */
enum { TOP_N_MAX = 4, BUCKETS = 128 };

/* Counts duplicate lines or paragraphs, and their characters. */
typedef struct {
    mr_quality_set seen;
    uint32_t total, repeated, characters;
} duplicate_counts;

/* Counts the line or paragraph [from, to). It is a duplicate if its hash was seen before and it is not blank. */
static inline void count_piece(const mr_quality_text *text, duplicate_counts *pieces, uint64_t hash, uint32_t from,
                               uint32_t to)
{
    pieces->total++;
    if (mr_quality_seen(pieces->seen, hash) && mr_quality_first(text, MR_BYTE_IN_WORD, from, to) < to) {
        pieces->repeated++;
        pieces->characters += mr_quality_count(text, MR_BYTE_CHARACTER, from, to);
    }
}

void mr_quality_repeated_lines(const mr_quality_text *text, double *statistics)
{
    const uint32_t *edge = text->edges, *end = edge + 2 * text->runs;
    duplicate_counts lines = {.seen = mr_quality_empty_set(text->work, text->runs)};
    duplicate_counts paragraphs = {.seen = mr_quality_empty_set(lines.seen.hashes + lines.seen.slots, text->runs)};
    uint32_t text_start = mr_quality_first(text, MR_BYTE_IN_WORD, 0, text->size), paragraph_start = text_start;
    uint32_t text_end = mr_quality_last(text, MR_BYTE_IN_WORD, text_start, text->size);
    if (text->runs) /* a leading or trailing LF counts as one empty line */
        lines.total = (edge[0] > 0) + (end[-1] < text->size);
    for (uint64_t paragraph_hash = 0; edge < end; edge += 2) {
        uint32_t from = edge[0], to = edge[1];
        uint64_t hash = mr_quality_hash(text->bytes + from, to - from);
        count_piece(text, &lines, hash, from, to);
        if (from < text_start || to > text_end) { /* paragraphs exclude the whitespace at both ends of the text */
            from = from < text_start ? text_start : from;
            to = to > text_end ? text_end : to;
            if (from >= to)
                continue;
            hash = mr_quality_hash(text->bytes + from, to - from);
        }
        paragraph_hash = mr_quality_mix(paragraph_hash, hash);
        /* A paragraph ends at the end of the text, or at two or more LFs. */
        if (to == text_end || edge[2] > to + 1) {
            count_piece(text, &paragraphs, paragraph_hash, paragraph_start, to);
            paragraph_hash = 0;
            paragraph_start = edge[2];
        }
    }
    statistics[MR_QUALITY_REPEATED_PARAGRAPHS] = mr_quality_ratio(paragraphs.repeated, paragraphs.total);
    statistics[MR_QUALITY_REPEATED_PARAGRAPH_CHARS] = mr_quality_ratio(paragraphs.characters, text->characters);
    statistics[MR_QUALITY_REPEATED_LINES] = mr_quality_ratio(lines.repeated, lines.total);
    statistics[MR_QUALITY_REPEATED_LINE_CHARS] = mr_quality_ratio(lines.characters, text->characters);
}

/* The n-gram at word index `position` first occurred at the earlier index `first`. Lists are sorted by `position`. */
typedef struct {
    uint32_t position, first;
} repeat;

/* A hash table with the word index of each n-gram's first occurrence. */
typedef struct {
    const uint64_t *prefixes;
    uint64_t power;      /* MR_QUALITY_BASE^n */
    uint32_t *positions; /* UINT32_MAX: the slot is free */
    size_t n, slots;
} ngram_table;

/* Returns the part of the work area that follows the list of repeats. */
static void *scratch_after_repeats(const mr_quality_text *text)
{
    return (repeat *)text->work + text->words;
}

/* Creates an empty hash table for up to `keys` n-grams in the text's scratch memory. */
static inline ngram_table empty_table(const mr_quality_text *text, uint32_t n, size_t keys)
{
    ngram_table result = {text->prefixes, 1, scratch_after_repeats(text), n, mr_quality_slots(keys)};
    memset(result.positions, 0xFF, result.slots * sizeof *result.positions);
    while (n--)
        result.power *= MR_QUALITY_BASE;
    return result;
}

/* Returns the hash of the n-gram that starts at word `position`, computed from two prefix hashes. */
static inline uint64_t ngram_hash(const ngram_table *seen, size_t position)
{
    return seen->prefixes[position + seen->n] - seen->prefixes[position] * seen->power;
}

/* Inserts the n-gram at word `position` into the table if it is new. Otherwise appends it to the list of repeats at
 * `end`. Returns the new end of the list. */
static inline repeat *add_ngram(const ngram_table *seen, size_t position, repeat *end)
{
    uint64_t hash = ngram_hash(seen, position);
    size_t slot = mr_quality_slot(hash, seen->slots);
    for (; __builtin_expect(seen->positions[slot] != UINT32_MAX, 0); slot = slot + 1 < seen->slots ? slot + 1 : 0) {
        if (ngram_hash(seen, seen->positions[slot]) == hash) {
            *end = (repeat){(uint32_t)position, seen->positions[slot]};
            return end + 1;
        }
    }
    seen->positions[slot] = (uint32_t)position;
    return end;
}

/* Lists in text->work every position whose n-gram also occurs earlier. An n-gram can repeat only where its prefix does,
 * so after the first call only the positions in the previous list are checked. */
static void list_repeats(const mr_quality_text *text, mr_quality_ngrams *ngrams, uint32_t n)
{
    repeat *list = text->work, *end = list;
    size_t ngram_count = text->words - n + 1;
    ngram_table seen = empty_table(text, n, ngrams->n ? ngrams->repeats : ngram_count);
    if (!ngrams->n)
        for (size_t position = 0; position < ngram_count; position++)
            end = add_ngram(&seen, position, end);
    for (const repeat *old = list, *stop = list + ngrams->repeats; old < stop && old->position < ngram_count; old++) {
        if (ngram_hash(&seen, old->position) == ngram_hash(&seen, old->first))
            *end++ = *old;
        else
            end = add_ngram(&seen, old->position, end);
    }
    ngrams->n = n;
    ngrams->repeats = (uint32_t)(end - list);
}

/* Returns the number of non-whitespace characters in the words with the indices [from, to). */
static inline uint32_t characters_of_words(const mr_quality_text *text, uint32_t from, uint32_t to)
{
    return mr_quality_count(text, MR_BYTE_VISIBLE, text->starts[from], text->starts[to]);
}

/* Returns the characters in all occurrences of the most frequent n-gram, counting one space between words. Ties go to
 * the earliest n-gram. */
static uint64_t top_characters(const mr_quality_text *text, uint32_t n, uint32_t repeats)
{
    const repeat *list = text->work;
    uint32_t *counts = scratch_after_repeats(text);
    uint64_t best = UINT32_MAX; /* repeat count << 32 | ~first position, so the maximum wins */
    for (uint32_t i = 0; i < repeats; i++)
        counts[list[i].first] = 0;
    for (uint32_t i = 0; i < repeats; i++) {
        uint64_t rank = (uint64_t)++counts[list[i].first] << 32 | ~list[i].first;
        best = rank > best ? rank : best;
    }
    uint32_t position = ~(uint32_t)best;
    return ((best >> 32) + 1) * (characters_of_words(text, position, position + n) + n - 1);
}

/* Returns a cheap upper bound, valid for every n, on the characters in all occurrences of the most frequent n-gram.
 * Each position adds the size of its longest n-gram to a bucket chosen by its first two words, so all occurrences of an
 * n-gram share a bucket. */
static uint64_t top_bound(const mr_quality_text *text)
{
    const ngram_table bigrams = {.prefixes = text->prefixes, .power = MR_QUALITY_BASE * MR_QUALITY_BASE, .n = 2};
    uint64_t buckets[BUCKETS] = {0}, largest = 0;
    for (size_t position = 0; position + 1 < text->words; position++)
        buckets[ngram_hash(&bigrams, position) % BUCKETS] +=
            text->starts[position + TOP_N_MAX] - text->starts[position] + TOP_N_MAX - 1;
    for (size_t i = 0; i < BUCKETS; i++)
        largest = buckets[i] > largest ? buckets[i] : largest;
    return largest;
}

/* Returns the number of characters in repeated n-grams. Scans from left to right, and counts and skips each n-gram that
 * was seen before. N-grams that start inside a skipped range do not count as seen. */
static uint32_t repeated_characters(const mr_quality_text *text, uint32_t n, uint32_t repeats)
{
    const repeat *list = text->work;
    uint8_t *unseen = memset(scratch_after_repeats(text), 0, text->words);
    uint32_t characters = 0, next = 0;
    for (uint32_t i = 0; i < repeats; i++) {
        if (list[i].position < next)
            continue;
        if (!unseen[list[i].first]) {
            next = list[i].position + n;
            characters += characters_of_words(text, list[i].position, next);
            memset(unseen + list[i].position, 1, n);
        }
        unseen[list[i].first] = 0;
    }
    return characters;
}

/* Returns an upper bound on repeated_characters() for this and any larger n: the characters of all words that any
 * repeat covers. */
static uint32_t repeated_bound(const mr_quality_text *text, uint32_t n, uint32_t repeats)
{
    const repeat *list = text->work;
    uint32_t characters = 0;
    for (uint32_t i = 0; i < repeats;) {
        uint32_t from = list[i].position, to = from;
        while (i < repeats && list[i].position <= to)
            to = list[i++].position + n;
        characters += characters_of_words(text, from, to);
    }
    return characters;
}

double mr_quality_ngram_share(const mr_quality_text *text, mr_quality_ngrams *ngrams, uint32_t n, double threshold)
{
    double *bound = n <= TOP_N_MAX ? &ngrams->top_bound : &ngrams->repeated_bound;
    if (text->words < n)
        return 0;
    /* Try cheap upper bounds first, and compute the exact share only if they exceed the threshold. */
    if (n <= TOP_N_MAX && threshold > 0 && !*bound && text->words >= BUCKETS)
        *bound = mr_quality_ratio(top_bound(text), text->characters);
    if (*bound && *bound <= threshold)
        return *bound;
    if (!ngrams->n || ngrams->repeats)
        list_repeats(text, ngrams, n);
    if (n <= TOP_N_MAX)
        return mr_quality_ratio(top_characters(text, n, ngrams->repeats), text->characters);
    if (!ngrams->repeats)
        return 0;
    if (threshold > 0 &&
        (*bound = mr_quality_ratio(repeated_bound(text, n, ngrams->repeats), text->characters)) <= threshold)
        return *bound;
    return mr_quality_ratio(repeated_characters(text, n, ngrams->repeats), text->characters);
}
