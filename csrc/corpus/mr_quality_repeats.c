#include "corpus/mr_quality_repeats.h"

enum { TOP_MAX = 4, BUCKETS = 128 };

/* Of lines or of paragraphs. */
typedef struct {
    mr_quality_set seen;
    uint32_t all, repeated, characters;
} tally;

static inline void add_piece(const mr_quality_text *text, tally *pieces, uint64_t hash, uint32_t from, uint32_t to)
{
    pieces->all++;
    if (mr_quality_seen(pieces->seen, hash) && mr_quality_first(text, MR_BYTE_IN_WORD, from, to) < to) {
        pieces->repeated++;
        pieces->characters += mr_quality_count(text, MR_BYTE_CHARACTER, from, to);
    }
}

void mr_quality_repeated_lines(const mr_quality_text *text, double *statistics)
{
    const uint32_t *edge = text->edges, *end = edge + 2 * text->runs;
    tally lines = {.seen = mr_quality_empty_set(text->work, text->runs)};
    tally paragraphs = {.seen = mr_quality_empty_set(lines.seen.hashes + lines.seen.slots, text->runs)};
    uint32_t first = mr_quality_first(text, MR_BYTE_IN_WORD, 0, text->size), start = first;
    uint32_t last = mr_quality_last(text, MR_BYTE_IN_WORD, first, text->size);
    if (text->runs) /* splitting at LF leaves an empty line before the first and after the last */
        lines.all = (edge[0] > 0) + (end[-1] < text->size);
    for (uint64_t paragraph = 0; edge < end; edge += 2) {
        uint32_t from = edge[0], to = edge[1];
        uint64_t hash = mr_quality_hash(text->bytes + from, to - from);
        add_piece(text, &lines, hash, from, to);
        if (from < first || to > last) { /* paragraphs are those of the stripped text */
            from = from < first ? first : from;
            to = to > last ? last : to;
            if (from >= to)
                continue;
            hash = mr_quality_hash(text->bytes + from, to - from);
        }
        paragraph = mr_quality_mix(paragraph, hash);
        if (to == last || edge[2] > to + 1) {
            add_piece(text, &paragraphs, paragraph, start, to);
            paragraph = 0;
            start = edge[2];
        }
    }
    statistics[MR_QUALITY_REPEATED_PARAGRAPHS] = mr_quality_ratio(paragraphs.repeated, paragraphs.all);
    statistics[MR_QUALITY_REPEATED_PARAGRAPH_CHARS] = mr_quality_ratio(paragraphs.characters, text->characters);
    statistics[MR_QUALITY_REPEATED_LINES] = mr_quality_ratio(lines.repeated, lines.all);
    statistics[MR_QUALITY_REPEATED_LINE_CHARS] = mr_quality_ratio(lines.characters, text->characters);
}

/* The n-gram at word `at` first occurred at the earlier word `first`. Repeats are listed in the order of `at`. */
typedef struct {
    uint32_t at, first;
} repeat;

/* A hash table of first occurrences. */
typedef struct {
    const uint64_t *prefixes;
    uint64_t power;   /* MR_QUALITY_BASE to the n */
    uint32_t *places; /* UINT32_MAX: the slot is free */
    size_t n, slots;
} table;

/* Returns the part of the work area that follows the list of repeats. */
static void *spare(const mr_quality_text *text)
{
    return (repeat *)text->work + text->words;
}

static inline table empty_table(const mr_quality_text *text, uint32_t n, size_t keys)
{
    table made = {text->prefixes, 1, spare(text), n, mr_quality_slots(keys)};
    memset(made.places, 0xFF, made.slots * sizeof *made.places);
    while (n--)
        made.power *= MR_QUALITY_BASE;
    return made;
}

static inline uint64_t hash_at(const table *seen, size_t at)
{
    return seen->prefixes[at + seen->n] - seen->prefixes[at] * seen->power;
}

/* Adds the n-gram to the table if it is new, and otherwise to the list. Returns the end of the list. */
static inline repeat *add_ngram(const table *seen, size_t at, repeat *end)
{
    uint64_t hash = hash_at(seen, at);
    size_t slot = mr_quality_slot(hash, seen->slots);
    for (; __builtin_expect(seen->places[slot] != UINT32_MAX, 0); slot = slot + 1 < seen->slots ? slot + 1 : 0) {
        if (hash_at(seen, seen->places[slot]) == hash) {
            *end = (repeat){(uint32_t)at, seen->places[slot]};
            return end + 1;
        }
    }
    seen->places[slot] = (uint32_t)at;
    return end;
}

/* An n-gram repeats only where a shorter one does, so all lists but the first are made from the previous one. */
static void list_repeats(const mr_quality_text *text, mr_quality_ngrams *ngrams, uint32_t n)
{
    repeat *list = text->work, *end = list;
    size_t places = text->words - n + 1;
    table seen = empty_table(text, n, ngrams->n ? ngrams->repeats : places);
    if (!ngrams->n)
        for (size_t at = 0; at < places; at++)
            end = add_ngram(&seen, at, end);
    for (const repeat *old = list, *stop = list + ngrams->repeats; old < stop && old->at < places; old++) {
        if (hash_at(&seen, old->at) == hash_at(&seen, old->first))
            *end++ = *old;
        else
            end = add_ngram(&seen, old->at, end);
    }
    ngrams->n = n;
    ngrams->repeats = (uint32_t)(end - list);
}

static inline uint32_t characters_of_words(const mr_quality_text *text, uint32_t from, uint32_t to)
{
    return mr_quality_count(text, MR_BYTE_VISIBLE, text->starts[from], text->starts[to]);
}

/* Of equally frequent n-grams, the earliest counts. */
static uint64_t top_characters(const mr_quality_text *text, uint32_t n, uint32_t repeats)
{
    const repeat *list = text->work;
    uint32_t *counts = spare(text);
    uint64_t best = UINT32_MAX; /* the count, then the complement of the place */
    for (uint32_t i = 0; i < repeats; i++)
        counts[list[i].first] = 0;
    for (uint32_t i = 0; i < repeats; i++) {
        uint64_t rank = (uint64_t)++counts[list[i].first] << 32 | ~list[i].first;
        best = rank > best ? rank : best;
    }
    uint32_t at = ~(uint32_t)best;
    return ((best >> 32) + 1) * (characters_of_words(text, at, at + n) + n - 1);
}

/* Bounds top_characters() for every n: all occurrences of an n-gram add to the bucket of its first two words. */
static uint64_t top_bound(const mr_quality_text *text)
{
    const table pairs = {.prefixes = text->prefixes, .power = MR_QUALITY_BASE * MR_QUALITY_BASE, .n = 2};
    uint64_t buckets[BUCKETS] = {0}, most = 0;
    for (size_t at = 0; at + 1 < text->words; at++)
        buckets[hash_at(&pairs, at) % BUCKETS] += text->starts[at + TOP_MAX] - text->starts[at] + TOP_MAX - 1;
    for (size_t i = 0; i < BUCKETS; i++)
        most = buckets[i] > most ? buckets[i] : most;
    return most;
}

/* Reads the text from the left and skips over each n-gram that was seen. Those that begin inside it are not seen. */
static uint32_t repeated_characters(const mr_quality_text *text, uint32_t n, uint32_t repeats)
{
    const repeat *list = text->work;
    uint8_t *unseen = memset(spare(text), 0, text->words);
    uint32_t characters = 0, next = 0;
    for (uint32_t i = 0; i < repeats; i++) {
        if (list[i].at < next)
            continue;
        if (!unseen[list[i].first]) {
            next = list[i].at + n;
            characters += characters_of_words(text, list[i].at, next);
            memset(unseen + list[i].at, 1, n);
        }
        unseen[list[i].first] = 0;
    }
    return characters;
}

/* Bounds repeated_characters() for this n and all greater ones, by the words that are in any repeat. */
static uint32_t repeated_bound(const mr_quality_text *text, uint32_t n, uint32_t repeats)
{
    const repeat *list = text->work;
    uint32_t characters = 0;
    for (uint32_t i = 0; i < repeats;) {
        uint32_t from = list[i].at, to = from;
        while (i < repeats && list[i].at <= to)
            to = list[i++].at + n;
        characters += characters_of_words(text, from, to);
    }
    return characters;
}

double mr_quality_ngram_share(const mr_quality_text *text, mr_quality_ngrams *ngrams, uint32_t n, double enough)
{
    double *bound = n <= TOP_MAX ? &ngrams->top_bound : &ngrams->repeated_bound;
    if (text->words < n)
        return 0;
    if (n <= TOP_MAX && enough > 0 && !*bound && text->words >= BUCKETS)
        *bound = mr_quality_ratio(top_bound(text), text->characters);
    if (*bound && *bound <= enough)
        return *bound;
    if (!ngrams->n || ngrams->repeats)
        list_repeats(text, ngrams, n);
    if (n <= TOP_MAX)
        return mr_quality_ratio(top_characters(text, n, ngrams->repeats), text->characters);
    if (!ngrams->repeats)
        return 0;
    if (enough > 0 && (*bound = mr_quality_ratio(repeated_bound(text, n, ngrams->repeats), text->characters)) <= enough)
        return *bound;
    return mr_quality_ratio(repeated_characters(text, n, ngrams->repeats), text->characters);
}
