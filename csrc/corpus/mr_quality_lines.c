#include "corpus/mr_quality_lines.h"

#include "corpus/mr_quality_characters.h"
#include "corpus/mr_quality_repeats.h"

#define SHORT_LINE 30 /* characters */
#define LITERAL(string) string, sizeof string - 1

enum { LOREM_IPSUM = 1, JAVASCRIPT = 2, POLICY = 4 };

static const struct {
    uint8_t text[15], size, kind;
} phrases[] = {
    {LITERAL("lorem ipsum"), LOREM_IPSUM}, {LITERAL("javascript"), JAVASCRIPT}, {LITERAL("terms of use"), POLICY},
    {LITERAL("privacy policy"), POLICY},   {LITERAL("cookie policy"), POLICY},  {LITERAL("uses cookies"), POLICY},
    {LITERAL("use of cookies"), POLICY},   {LITERAL("use cookies"), POLICY},
};

#define PHRASES (sizeof phrases / sizeof *phrases)

/* Returns the kind of the phrase that the text begins with, or 0. */
static unsigned phrase_at(const uint8_t *text, size_t size)
{
    for (size_t p = 0; p < PHRASES; p++)
        for (size_t i = 0; i < size && (text[i] | (text[i] >= 'A') << 5) == phrases[p].text[i];)
            if (++i == phrases[p].size)
                return phrases[p].kind;
    return 0;
}

/* Returns the kinds of the phrases in a line. Three bytes of each phrase select the places to compare. */
static unsigned phrases_in(const uint8_t *line, size_t size)
{
    unsigned kinds = 0;
    for (size_t at = 0; at + 9 < size; at += 16) {
        mr_quality_bytes a = mr_quality_load(line + at) | 0x20, b = mr_quality_load(line + at + 4) | 0x20;
        mr_quality_bytes c = mr_quality_load(line + at + 9) | 0x20, found = {0};
        uint64_t halves[2];
        for (size_t p = 0; p < PHRASES; p++)
            found |= (a == phrases[p].text[0]) & (b == phrases[p].text[4]) & (c == phrases[p].text[9]);
        memcpy(halves, &found, sizeof halves);
        for (size_t i = 0; (halves[0] | halves[1]) && i < 16 && at + i < size; i++)
            kinds |= found[i] ? phrase_at(line + at + i, size - at - i) : 0;
    }
    return kinds;
}

/* Returns the size of the suffix if the line ends with it, or 0. */
static inline uint32_t suffix(const uint8_t *line, uint32_t size, const char *end, uint32_t end_size)
{
    return size >= end_size && !memcmp(line + size - end_size, end, end_size) ? end_size : 0;
}

/* Returns the size of a line without the citation marks at its end, such as [12]. */
static uint32_t without_citations(const uint8_t *line, uint32_t size)
{
    while (size && line[size - 1] == ']') {
        uint32_t at = size - 1;
        while (at && line[at - 1] >= '0' && line[at - 1] <= '9')
            at--;
        at -= suffix(line, size - 1, LITERAL("edit")) + suffix(line, size - 1, LITERAL("citation needed"));
        if (!at || line[at - 1] != '[')
            break;
        size = at - 1;
    }
    return size;
}

static inline int is_quote(uint32_t point)
{
    return point == '"' || point == '\'';
}

/* Returns the last character of [from, *to), or 0, and takes it off. */
static inline uint32_t pop(const mr_quality_text *text, uint32_t from, uint32_t *to)
{
    *to = mr_quality_last(text, MR_BYTE_CHARACTER, from, *to);
    return *to > from ? mr_quality_decode(text->bytes + --*to) : 0;
}

static int ends_sentence(const mr_quality_text *text, uint32_t from, uint32_t to)
{
    uint32_t point;
    to = from + without_citations(text->bytes + from, to - from);
    do
        point = pop(text, from, &to);
    while (is_quote(point) || point == ')' || point == 0x2019 || point == 0x201D);
    if (point != '.')
        return mr_quality_is_terminal(point);
    point = pop(text, from, &to);
    if (mr_quality_is_letter(point)) /* not after an initial, as in "J." and "e.g." */
        return to > from && text->bytes[to - 1] != '.';
    return point != '.';
}

static uint32_t count_sentences(const mr_quality_text *text, uint32_t from, uint32_t to, double enough)
{
    uint32_t count = 1, next;
    for (; count < enough && (next = mr_quality_first(text, MR_BYTE_CHUNK, from + 1, to)) < to; from = next)
        count += (uint32_t)ends_sentence(text, from, mr_quality_last(text, MR_BYTE_IN_WORD, from, next));
    return count;
}

static int has_long_word(const mr_quality_text *text, uint32_t from, uint32_t to, uint32_t most)
{
    for (uint32_t next; to - from > most; from = next) {
        next = mr_quality_first(text, MR_BYTE_CHUNK, from + 1, to);
        if (next - from > most && mr_quality_count(text, MR_BYTE_VISIBLE, from, next) > most)
            return 1;
    }
    return 0;
}

static int has_closing_punctuation(const uint8_t *line, uint32_t size)
{
    size = without_citations(line, size);
    return size && (mr_quality_is_terminal(line[size - 1]) || is_quote(line[size - 1])) &&
           !suffix(line, size, LITERAL("..."));
}

/* Judges a stripped line. As in C4, a line counts against its document only if no earlier rule has removed it. */
static int keeps(const mr_quality_text *text, const mr_quality_line_rules *rules, uint32_t from, uint32_t to,
                 double *statistics)
{
    const uint8_t *line = text->bytes + from;
    if ((rules->punctuation && !has_closing_punctuation(line, to - from)) ||
        mr_quality_count(text, MR_BYTE_CHUNK, from, to) < rules->min_words ||
        (rules->max_word_length && has_long_word(text, from, to, rules->max_word_length)))
        return 0;
    unsigned kinds = phrases_in(line, to - from);
    statistics[MR_QUALITY_LOREM_IPSUM] += !!(kinds & LOREM_IPSUM);
    if (rules->javascript && kinds & JAVASCRIPT)
        return 0;
    statistics[MR_QUALITY_CURLY_BRACKETS] += !!memchr(line, '{', to - from);
    return !(rules->policy && kinds & POLICY);
}

uint32_t mr_quality_filter_lines(const mr_quality_text *text, const mr_quality_line_rules *rules,
                                 double enough_sentences, uint8_t *out, double *statistics)
{
    mr_quality_set seen = mr_quality_empty_set(text->work, text->lines);
    uint32_t size = 0, lines = 0, sentences = 0, punctuated = 0, brief = 0, characters = 0, repeated = 0, words = 0;
    statistics[MR_QUALITY_LOREM_IPSUM] = statistics[MR_QUALITY_CURLY_BRACKETS] = 0;
    for (uint32_t start = 0, next; start < text->size; start = next) {
        uint32_t end = mr_quality_first(text, MR_BYTE_BREAK, start, text->size);
        uint32_t from = mr_quality_first(text, MR_BYTE_IN_WORD, start, end);
        uint32_t to = mr_quality_last(text, MR_BYTE_IN_WORD, from, end);
        next = mr_quality_first(text, MR_BYTE_CHARACTER, end + 1, text->size);
        if (!keeps(text, rules, from, to, statistics))
            continue;
        if (out)
            memcpy(out + size, text->bytes + start, next - start);
        size += next - start;
        if (from == to)
            continue;
        uint32_t length = mr_quality_count(text, MR_BYTE_CHARACTER, from, to);
        lines++;
        characters += length;
        brief += length <= SHORT_LINE;
        words += mr_quality_count(text, MR_BYTE_WORD, from, to);
        sentences += count_sentences(text, from, to, enough_sentences - sentences);
        repeated += mr_quality_seen(seen, mr_quality_hash(text->bytes + from, to - from)) ? length : 0;
        to = from + without_citations(text->bytes + from, to - from);
        punctuated += (uint32_t)mr_quality_is_terminal(pop(text, from, &to));
    }
    statistics[MR_QUALITY_SENTENCES] = sentences;
    statistics[MR_QUALITY_PUNCTUATED_LINES] = mr_quality_ratio(punctuated, lines);
    statistics[MR_QUALITY_SHORT_LINES] = mr_quality_ratio(brief, lines);
    statistics[MR_QUALITY_REPEATED_KEPT_CHARS] = mr_quality_ratio(repeated, characters);
    statistics[MR_QUALITY_BREAKS_PER_WORD] = mr_quality_ratio(lines - 1, words);
    return size;
}
