/* The finders of grep against a naive search, and the records and the printer in buffers of exactly their room. */
#include "driver.h"
#include "text/mr_grep_print.h"
#include "text/mr_sequences.h"
#include "text/mr_trie.h"

#define LITERALS_MAX 12
#define LITERAL_BYTES_MAX 10

typedef struct {
    uint8_t text[LITERALS_MAX * (LITERAL_BYTES_MAX + 1)]; /* each with LF */
    size_t starts[LITERALS_MAX], sizes[LITERALS_MAX];
    size_t count, size;
} literals;

/* Returns the size of the longest literal at an offset of a line; 0 if there is none. */
static size_t longest_at(const literals *all, mr_string line, size_t at)
{
    size_t longest = 0;
    for (size_t i = 0; i < all->count; i++)
        if (all->sizes[i] <= line.size - at && !memcmp(line.at + at, all->text + all->starts[i], all->sizes[i]))
            longest = all->sizes[i] > longest ? all->sizes[i] : longest;
    return longest;
}

/* Writes what -o prints. */
static size_t naive_matches(const literals *all, mr_string text, uint8_t *out)
{
    size_t written = 0;
    for (size_t at = 0; at < text.size;) {
        const size_t size = longest_at(all, text, at);
        memcpy(out + written, text.at + at, size);
        written += size;
        if (size)
            out[written++] = '\n';
        at += size ? size : 1;
    }
    return written;
}

/* Prints all lines as context, into as little room as the printer asks for. They must be the text again. */
static void check_records(dice *dice, const mr_grep_lines *found)
{
    const mr_grep_layout layout = {.is_inverted = (int)roll(dice, 2), .is_numbered = 1, .before = 1000, .after = 1000};
    uint8_t *room = fresh(found->text.size + 1 + mr_grep_header_bytes(found->count));
    const size_t size = mr_grep_write_lines(found, &layout, room);
    uint8_t *records = exact(room, size);
    mr_grep_printer printer = {.has_context = 1, .before = 1000, .after = 1000, .selected_left = 1000};
    mr_grep_cursor cursor = {.records = {records, size}, .next_selected = 999};
    size_t printed = 0, want = 0, written;
    for (mr_status status = MR_NEED_FLUSH; status != MR_OK; printed += written) {
        uint8_t *out = fresh(want);
        status = mr_grep_print(&printer, &cursor, out, want, &written, &want);
        CHECK(status != MR_CORRUPT && (!written || !memcmp(out, found->text.at + printed, written - 1)));
        free(out);
    }
    CHECK(printed == found->text.size + (found->text.at[found->text.size - 1] != '\n'));
    free(records);
    free(room);
}

/* Wrapped lines without marks have no matches. */
static void check_wrapped(const mr_grep_lines *found)
{
    const mr_grep_layout bare = {.is_bare = 1};
    uint8_t *wrapped = fresh(3 * (found->text.size + 1)), out[1];
    int64_t *offsets = fresh((found->count + 1) * sizeof *offsets);
    mr_grep_gather(found, MR_GREP_WRAPPED, wrapped, offsets);
    CHECK(!mr_grep_write_marked(found, &bare, MR_GREP_WRAPPED, wrapped, offsets, out));
    free(offsets);
    free(wrapped);
}

static void check_finder(dice *dice, const mr_finder *finder, const mr_dfa *anchored, const literals *all,
                         mr_string text)
{
    const mr_grep_layout bare = {.is_bare = 1};
    mr_grep_lines found = {text, fresh(text.size * sizeof(mr_match)), 0};
    uint8_t *out = fresh(2 * text.size), *expected = fresh(2 * text.size);
    uint32_t *marks = fresh(text.size * sizeof *marks);
    mr_grep_find(&found, finder, text.size);
    mr_grep_narrow(&found, finder);
    const size_t size = anchored ? mr_grep_write_dfa_matches(&found, &bare, finder->tables, anchored, marks, out)
                                 : mr_grep_write_matches(&found, &bare, finder, out);
    CHECK(size == naive_matches(all, text, expected) && !memcmp(out, expected, size));
    check_records(dice, &found);
    check_wrapped(&found);
    free(marks);
    free(expected);
    free(out);
    free(found.lines);
}

static void check_sequences(dice *dice, const mr_dispatch *path, const literals *all, mr_string text)
{
    mr_sequences *sequences = memset(fresh(sizeof *sequences), 0, sizeof *sequences);
    for (size_t i = 0; i < all->count; i++) {
        uint8_t sets[LITERAL_BYTES_MAX + 2][MR_BYTE_SET] = {{0}};
        memset(sets[0], 0xFF, MR_BYTE_SET);
        memset(sets[all->sizes[i] + 1], 0xFF, MR_BYTE_SET);
        for (size_t at = 0; at < all->sizes[i]; at++)
            sets[at + 1][all->text[all->starts[i] + at] / 8] = (uint8_t)(1u << all->text[all->starts[i] + at] % 8);
        mr_sequences_add(sequences, (const uint8_t *)sets, all->sizes[i] + 2);
    }
    sequences->probe = mr_dispatch_probe(path);
    mr_sequences_tune(sequences, (mr_string){text.at, roll(dice, 2) ? text.size : 0});
    check_finder(dice, &(mr_finder){mr_sequences_find, sequences}, NULL, all, text);
    free(sequences);
}

static void check_trie(dice *dice, const literals *all, mr_string text)
{
    mr_trie trie = {.nodes = fresh((all->size + 1) * sizeof(mr_trie_node)), .slot_bits = 8, .start_bits = 6};
    trie.slots = memset(fresh(256 * sizeof(uint32_t)), 0, 256 * sizeof(uint32_t));
    trie.starts = memset(fresh(8), 0, 8);
    memset(trie.before, 0xFF, MR_BYTE_SET);
    memset(trie.after, 0xFF, MR_BYTE_SET);
    uint8_t *copy = exact(all->text, all->size);
    mr_trie_cursor *cursors = fresh(all->count * sizeof *cursors);
    mr_trie_build(&trie, copy, all->count, cursors);
    free(cursors);
    free(copy);
    check_finder(dice, &(mr_finder){mr_trie_find, &trie}, NULL, all, text);
    free(trie.starts);
    free(trie.slots);
    free(trie.nodes);
}

/* The automata of the pattern "a", which is its own reverse. The classes are LF, a and the rest. */
static void check_dfa(dice *dice, mr_string text)
{
    const uint32_t yes = MR_DFA_ACCEPTS;
    const uint32_t from_anywhere[] = {0, 0, 0, 0, 6, 3, yes, yes | 6, yes | 3};
    const uint32_t from_start[] = {0, 0, 0, 0, 6, 0, yes, yes, yes};
    const literals only_a = {.text = "a\n", .sizes = {1}, .count = 1, .size = 2};
    mr_dfa anywhere = {.transitions = from_anywhere};
    for (unsigned byte = 0; byte < 256; byte++) {
        anywhere.classes[byte] = byte == '\n' ? 0 : byte == 'a' ? 1 : 2;
        anywhere.starts[byte] = 3;
    }
    mr_dfa anchored = anywhere;
    anchored.transitions = from_start;
    check_finder(dice, &(mr_finder){mr_dfa_find, &anywhere}, &anchored, &only_a, text);
}

static void grep_round(dice *dice, const mr_dispatch *path, size_t size)
{
    static const uint8_t alphabet[] = "aaaab\xe9 \n";
    literals all = {.count = 1 + roll(dice, roll(dice, 2) ? 1 : LITERALS_MAX)};
    const size_t shortest = 1 + roll(dice, LITERAL_BYTES_MAX - 2), letters = 5 + roll(dice, 4);
    for (size_t i = 0; i < all.count; i++) {
        all.starts[i] = all.size;
        all.sizes[i] = shortest + roll(dice, 3);
        for (size_t at = 0; at < all.sizes[i]; at++)
            all.text[all.size++] = alphabet[roll(dice, 6)];
        all.text[all.size++] = '\n';
    }
    uint8_t *bytes = fresh(size);
    for (size_t at = 0; at < size; at++)
        bytes[at] = alphabet[roll(dice, letters)];
    const mr_string text = {bytes, size};
    const mr_grep_literal first = {path->vector, {all.text, all.sizes[0]}};
    if (all.count == 1)
        check_finder(dice, &(mr_finder){mr_grep_find_literal, &first}, NULL, &all, text);
    check_sequences(dice, path, &all, text);
    check_trie(dice, &all, text);
    check_dfa(dice, text);
    free(bytes);
}

void check_grep(void)
{
    for (int level = 0; level < MR_CPU_LEVELS; level++) {
        const mr_dispatch *path = mr_dispatch_at((mr_cpu_level)level);
        dice dice = {11}; /* the same texts on every level */
        for (size_t round = 0; path && round < 900; round++)
            grep_round(&dice, path, 1 + round % 300);
    }
}
