/* Texts of dense words and escapes survive JSON, and all paths hash them alike, within the slack of their buffers. */
#include "driver.h"
#include "corpus/mr_document.h"
#include "corpus/mr_grams.h"
#include "strings/mr_normalize.h"
#include "corpus/mr_shingles.h"

/* With a full filter, the probe returns the end of every tail, and its n-gram lies within the window. */
static void check_grams(const mr_dispatch *cpu, mr_words *words, const uint8_t *text, size_t size, dice *dice)
{
    mr_grams *grams = fresh(sizeof *grams);
    mr_gram_window *window = fresh(sizeof *window);
    const uint64_t filter = UINT64_MAX;
    uint16_t ends[MR_SHINGLES_WORDS];
    mr_grams_init(grams, 1 + (unsigned)roll(dice, MR_SHINGLE_MAX));
    for (mr_words_begin(words, text, size); cpu->shingles->next(words);) {
        size_t hits = mr_grams_probe(grams, window, words, &filter, 0, ends);
        for (size_t i = 0; i < hits; i++) {
            CHECK(mr_grams_tail_start(grams, window->totals, ends[i]) < ends[i]);
            CHECK(!window->dropped || mr_grams_start(grams, window->totals, ends[i]) != MR_GRAM_NONE);
        }
    }
    free(grams), free(window);
}

/* Normalization stays within any room, also for text that is cut inside a character, and is idempotent. */
static void check_normalization(const uint8_t *text, size_t size, dice *dice)
{
    const mr_normal_form form = (mr_normal_form)roll(dice, 4);
    uint8_t *tight = exact(text, size);
    size_t written = MR_NORMALIZE_NO_ROOM;
    for (size_t room = 1 + roll(dice, size + 1); written == MR_NORMALIZE_NO_ROOM; room *= 2) {
        uint8_t *out = fresh(room);
        written = mr_normalize(form, tight, size, 0, out, room);
        if (written != MR_NORMALIZE_NO_ROOM) {
            uint8_t *again = fresh(8 * written + 256);
            CHECK(mr_normalize(form, out, written, 0, again, 8 * written + 256) == written &&
                  !memcmp(out, again, written));
            free(again);
        }
        free(out);
    }
    free(tight);
}

/* The search for line ends ignores the line ends in the slack, and stays within its array. */
static void check_line_ends(const mr_dispatch *cpu, const uint8_t *text, size_t size)
{
    size = size < MR_DOCUMENT_WINDOW ? size : MR_DOCUMENT_WINDOW;
    uint8_t *tight = fresh(size + MR_DOCUMENT_SLACK);
    uint16_t *ends = fresh((MR_DOCUMENT_WINDOW + 4) * sizeof *ends);
    memset(tight, '\n', size + MR_DOCUMENT_SLACK);
    memcpy(tight, text, size);
    size_t count = mr_document_line_ends(cpu->mask, tight, size, ends), seen = 0;
    for (size_t i = 0; i < size; i++)
        if (text[i] == '\n')
            CHECK(seen < count && ends[seen++] == i + 1);
    CHECK(seen == count);
    free(tight), free(ends);
}

static void check_text(const mr_dispatch *cpu, const uint8_t *text, size_t size, dice *dice)
{
    uint8_t *line = fresh(6 * size + 9 + MR_DOCUMENT_SLACK);
    memcpy(line, "{\"t\":\"", 6);
    size_t end = 6 + cpu->document->escape(text, size, line + 6);
    memcpy(line + end, "\"}\n", 3);
    uint8_t *tight = exact(line, end + 3 + MR_DOCUMENT_SLACK), *out = fresh(end + 3 + MR_DOCUMENT_SLACK);
    mr_string value;
    mr_document document = {.names = {{(const uint8_t *)"t", 1}}, .count = 1, .values = &value, .out = out};
    CHECK(!cpu->document->parse(&document, tight) && document.size == size && !memcmp(out, text, size));
    tight[roll(dice, end + 2)] = '\n';
    CHECK(cpu->document->parse(&document, tight));

    mr_words *words = fresh(sizeof *words);
    mr_minhash *minhash = fresh(sizeof *minhash);
    uint16_t signatures[2][MR_MINHASH_MAX];
    mr_minhash_seed(minhash, 1 + (unsigned)roll(dice, size < 200 ? MR_MINHASH_MAX : 60), 1 + (unsigned)roll(dice, 64),
                    size);
    mr_minhash_sign(cpu->shingles, minhash, words, text, size, signatures[0]);
    mr_minhash_sign(&mr_shingles_scalar, minhash, words, text, size, signatures[1]);
    CHECK(!memcmp(signatures[0], signatures[1], 2 * minhash->hashes));
    mr_hash128 hash = cpu->shingles->hash(text, size), wanted = mr_hash_xxh3_128(text, size);
    CHECK(hash.low == wanted.low && hash.high == wanted.high);
    check_line_ends(cpu, text, size);
    check_grams(cpu, words, text, size, dice);
    check_normalization(text, size - (size && roll(dice, 2)), dice);
    free(line), free(tight), free(out), free(words), free(minhash);
}

void check_corpus_documents(void)
{
    static const char *const pieces[] = {"a ",     "B",      "\n",         "\"",     "\\",     "\1",
                                         "\u023A", "\u4E2D", "\U00020000", "\u2014", "\u1000", "\u0301",
                                         "\u0323", "\uFDFA", "\uAC01",     "\u11A8"};
    enum { KINDS = sizeof pieces / sizeof *pieces };
    dice dice = {1997};
    for (unsigned round = 0; round < 300; round++) {
        size_t size = 0, least = roll(&dice, round % 2 ? 140 : 10000), first = roll(&dice, KINDS),
               used = 1 + round % 3 * 4;
        uint8_t *text = fresh(least + 4 + MR_DOCUMENT_SLACK);
        while (size < least)
            for (const char *piece = pieces[(first + roll(&dice, used)) % KINDS]; *piece;)
                text[size++] = (uint8_t)*piece++;
        for (int level = 0; level < MR_CPU_LEVELS; level++)
            if (mr_dispatch_at((mr_cpu_level)level))
                check_text(mr_dispatch_at((mr_cpu_level)level), text, size, &dice);
        free(text);
    }
}
