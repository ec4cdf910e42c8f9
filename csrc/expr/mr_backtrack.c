#include "expr/mr_backtrack.h"

#include "strings/mr_characters.h"

#define INLINE static inline __attribute__((always_inline))

/* A choice point: the action to take when matching fails. RESUME tries another alternative, RESTORE undoes a capture,
 * GIVE_BACK shortens a greedy repetition, and TAKE_MORE extends a lazy one. */
typedef struct {
    enum { RESUME, RESTORE, GIVE_BACK, TAKE_MORE } kind;
    uint32_t next;  /* the instruction to resume at; for RESTORE, the capture slot */
    uint32_t at;    /* the text offset to resume at; for RESTORE, the slot's old value */
    uint32_t limit; /* for GIVE_BACK, the repetition's start; for TAKE_MORE, the characters still allowed */
} choice;

typedef struct {
    const mr_backtracker *backtracker;
    mr_string text;
    int64_t budget;
    mr_status fault; /* the status to return if the budget is negative; an error also sets the budget to -1 */
} search;

/* Returns the mask of character sets that contain the non-ASCII character at `offset`, and sets *size to its length.
 * Aborts the search if it is invalid or cannot be classified. */
static __attribute__((noinline)) uint64_t sets_of_multibyte(search *s, size_t offset, size_t *size)
{
    int32_t class = mr_shapes_class(s->backtracker->shapes, s->text, offset, size);
    if (class >= 0 && *size > 1)
        return s->backtracker->symbol_sets[class & 0xFFFF];
    s->fault = class < 0 ? MR_CORRUPT : MR_OVERFLOW; /* backtracking cannot step back over invalid UTF-8 */
    s->budget = -1;
    return 0;
}

/* Returns the mask of character sets that contain the character at `offset`, and sets *size to its length. Returns 0 at
 * the end of the text. */
INLINE uint64_t sets_at(search *s, size_t offset, size_t *size)
{
    *size = 1;
    if (offset == s->text.size)
        return 0;
    uint8_t byte = s->text.at[offset];
    if (__builtin_expect(byte < 0x80, 1) || s->backtracker->is_bytes)
        return s->backtracker->byte_sets[byte];
    const uint32_t class = mr_shapes_cached_class(s->backtracker->shapes, s->text, offset, size);
    if (__builtin_expect(class != 0, 1))
        return s->backtracker->symbol_sets[class & 0xFFFF];
    size_t wide_size; /* so that the caller's variable can stay in a register */
    const uint64_t sets = sets_of_multibyte(s, offset, &wide_size);
    *size = wide_size;
    return sets;
}

/* Returns the start of the character before `offset`, which must not be 0. */
INLINE size_t previous_character(const search *s, size_t offset)
{
    size_t start = offset - 1;
    while (start && offset - start < 4 && mr_is_continuation_byte(s->text.at[start]) && !s->backtracker->is_bytes)
        start--;
    return start;
}

/* Skips up to `max_count` characters of a set, starting at `offset`, and returns the offset after them.
 * MR_BACKTRACK_NONE means no limit. */
INLINE size_t run_end(search *s, size_t offset, uint32_t set, uint32_t max_count)
{
    const uint64_t *byte_sets = s->backtracker->byte_sets;
    const uint64_t bit = (uint64_t)1 << set;
    const uint8_t *bytes = s->text.at;
    if (max_count == MR_BACKTRACK_NONE) {
        for (size_t size;; offset += size) {
            while (offset < s->text.size && byte_sets[bytes[offset]] & bit)
                offset++;
            if (!(sets_at(s, offset, &size) & bit))
                return offset;
        }
    }
    for (size_t remaining = max_count, size; remaining; remaining--, offset += size) {
        const size_t first = offset, stop = s->text.size - offset < remaining ? s->text.size : offset + remaining;
        while (offset < stop && byte_sets[bytes[offset]] & bit)
            offset++;
        remaining -= offset - first;
        if (offset == stop || !(sets_at(s, offset, &size) & bit))
            break;
    }
    return offset;
}

/* Returns whether \b matches: exactly one of the characters around `offset` is a word character. */
INLINE int is_word_boundary(search *s, size_t offset)
{
    size_t size;
    uint64_t previous_sets = offset ? sets_at(s, previous_character(s, offset), &size) : 0;
    return (int)((previous_sets ^ sets_at(s, offset, &size)) >> MR_BACKTRACK_WORD);
}

/* Returns whether a zero-width assertion, such as ^, $ or \b, holds at `offset`. */
INLINE int assertion_holds(search *s, mr_regex_operation assertion, size_t offset)
{
    const mr_string text = s->text;
    switch (assertion) {
    case MR_REGEX_TEXT_START:
        return !offset;
    case MR_REGEX_TEXT_END:
        return offset == text.size;
    case MR_REGEX_LINE_START:
        return !offset || text.at[offset - 1] == '\n';
    case MR_REGEX_LINE_END:
        return offset == text.size || text.at[offset] == '\n';
    case MR_REGEX_LAST_LINE_END:
        return offset == text.size || (offset + 1 == text.size && text.at[offset] == '\n');
    default:
        return is_word_boundary(s, offset) == (assertion == MR_REGEX_BOUNDARY);
    }
}

/* Shortens a greedy repetition by one character, and further past any ASCII characters on which the next instruction
 * would fail immediately. Returns its new end. These characters were charged to the budget when they were consumed. */
INLINE size_t shorten_greedy_run(const search *s, const choice *run)
{
    const mr_regex_instruction *next = &s->backtracker->program[run->next];
    const uint8_t *bytes = s->text.at;
    size_t offset = previous_character(s, run->at);
    while (next->operation == MR_REGEX_SAVE)
        next++;
    if (next->operation != MR_REGEX_CHARACTER)
        return offset;
    const uint64_t *byte_sets = s->backtracker->byte_sets, bit = (uint64_t)1 << next->a;
    while (offset > run->limit && (bytes[offset] | bytes[offset - 1]) < 0x80 && !(byte_sets[bytes[offset]] & bit))
        offset--;
    return offset;
}

/* Unwinds the stack to the latest choice point with an untried alternative, restoring captures on the way. Sets the
 * instruction *next and the text position *offset at which to resume. Returns 0 if no alternative remains. */
INLINE int backtrack(search *s, choice *choices, size_t *count, uint32_t *slots, uint32_t *next, size_t *offset)
{
    for (; *count; --*count) {
        choice *top = &choices[*count - 1];
        size_t size;
        if (top->kind == RESTORE) {
            slots[top->next] = top->at;
            continue;
        }
        if (top->kind == RESUME) {
            --*count;
        } else if (top->kind == GIVE_BACK) {
            top->at = (uint32_t)shorten_greedy_run(s, top);
            *count -= top->at <= top->limit;
        } else if (top->limit && sets_at(s, top->at, &size) >> s->backtracker->program[top->next - 1].a & 1) {
            top->at += (uint32_t)size;
            top->limit--;
        } else {
            continue;
        }
        *next = top->next;
        *offset = top->at;
        return 1;
    }
    return 0;
}

/* Runs the regex program at `offset`. Returns the end of the match, or SIZE_MAX if there is none or the budget runs
 * out. After a plain mismatch, the capture slots are unchanged. */
INLINE size_t match_at(search *s, size_t offset, uint32_t *slots)
{
    const mr_regex_instruction *program = s->backtracker->program;
    choice choices[MR_BACKTRACK_CHOICES];
    const size_t start = offset;
    size_t choice_count = 0, size;
    for (uint32_t next = 0; --s->budget >= 0;) {
        const mr_regex_instruction *instruction = &program[next++];
        int matched = 1;
        if (choice_count == MR_BACKTRACK_CHOICES) {
            s->budget = -1;
            break;
        }
        switch (instruction->operation) {
        case MR_REGEX_CHARACTER:
            matched = sets_at(s, offset, &size) >> instruction->a & 1;
            offset += size;
            /* Consecutive characters skip the dispatch. */
            for (; matched && program[next].operation == MR_REGEX_CHARACTER; s->budget--) {
                matched = sets_at(s, offset, &size) >> program[next++].a & 1;
                offset += size;
            }
            /* x+ is x followed by x*, which also skips the dispatch. */
            if (!matched || program[next].operation != MR_REGEX_GREEDY)
                break;
            instruction = &program[next++];
            __attribute__((fallthrough));
        case MR_REGEX_GREEDY:
            size = run_end(s, offset, instruction->a, instruction->b) - offset;
            choices[choice_count] = (choice){GIVE_BACK, next, (uint32_t)(offset + size), (uint32_t)offset};
            choice_count += size > 0;
            offset += size;
            s->budget -= (int64_t)size;
            break;
        case MR_REGEX_LAZY:
            choices[choice_count++] = (choice){TAKE_MORE, next, (uint32_t)offset, instruction->b};
            break;
        case MR_REGEX_SPLIT: { /* skip alternatives whose first character fails, without pushing a choice point */
            const uint64_t sets = sets_at(s, offset, &size);
            for (next--; program[next].operation == MR_REGEX_SPLIT; next = program[next].b, s->budget--) {
                const mr_regex_instruction *preferred = &program[program[next].a];
                if (preferred->operation != MR_REGEX_CHARACTER || sets >> preferred->a & 1) {
                    choices[choice_count++] = (choice){RESUME, program[next].b, (uint32_t)offset, 0};
                    next = program[next].a;
                    break;
                }
            }
            break;
        }
        case MR_REGEX_JUMP:
            next = instruction->a;
            break;
        case MR_REGEX_SAVE:
            choices[choice_count++] = (choice){RESTORE, instruction->a, slots[instruction->a], 0};
            slots[instruction->a] = (uint32_t)offset;
            break;
        case MR_REGEX_MATCH:
            if (offset > start || !s->backtracker->skips_empty)
                return offset;
            matched = 0;
            break;
        default:
            matched = assertion_holds(s, (mr_regex_operation)instruction->operation, offset);
        }
        if (!matched && !backtrack(s, choices, &choice_count, slots, &next, &offset))
            break;
    }
    return SIZE_MAX;
}

/* Returns the next start position to try after a failed match at `offset`, which must be inside the text.
 *
 * If the pattern starts with `x+`, the whole run of x is skipped: a later start in it would only retry the same ends.
 */
static size_t next_start(search *s, size_t offset)
{
    const mr_regex_instruction *first = s->backtracker->program;
    size_t size;
    while (first->operation == MR_REGEX_SAVE)
        first++;
    const int is_run = first->operation == MR_REGEX_CHARACTER && first[1].operation == MR_REGEX_GREEDY &&
                       first[1].a == first->a && first[1].b == MR_BACKTRACK_NONE;
    const size_t end = is_run ? run_end(s, offset, first->a, MR_BACKTRACK_NONE) : offset;
    sets_at(s, offset, &size);
    return end > offset ? end : offset + size;
}

/* Returns the first position at or after `offset` where a match might start, judging by one character. */
INLINE size_t next_candidate(const mr_shapes *shapes, mr_string text, size_t offset)
{
    for (size_t size = 0;; offset += size) {
        while (offset < text.size && !(shapes->bytes[text.at[offset]] & (MR_SHAPE_BEGINS | MR_SHAPE_WIDE)))
            offset++;
        if (offset == text.size || !(shapes->bytes[text.at[offset]] & MR_SHAPE_WIDE))
            return offset;
        const uint32_t class = mr_shapes_cached_class(shapes, text, offset, &size);
        if (!class || class & MR_SHAPE_BEGINS)
            return offset;
    }
}

mr_status mr_backtrack_search(const mr_backtracker *backtracker, mr_string text, size_t from, int64_t *budget,
                              uint32_t *bounds, uint32_t *slots)
{
    const mr_shapes *shapes = backtracker->shapes;
    search s = {backtracker, text, *budget, MR_OVERFLOW};
    size_t start = from, end = SIZE_MAX;
    for (uint32_t slot = 0; slot < backtracker->slot_count; slot++)
        slots[slot] = MR_BACKTRACK_NONE;
    if (shapes->is_anchored) {
        end = match_at(&s, start, slots);
    } else if (!shapes->required.size || shapes->is_prefix || mr_shapes_find(shapes, text, start) != SIZE_MAX) {
        for (; s.budget >= 0; start = next_start(&s, start)) {
            if (shapes->is_prefix && (start = mr_shapes_find(shapes, text, start)) == SIZE_MAX)
                break;
            start = next_candidate(shapes, text, start);
            if ((end = match_at(&s, start, slots)) != SIZE_MAX || start == text.size)
                break;
        }
    }
    *budget = s.budget;
    if (s.budget < 0)
        return s.fault;
    bounds[0] = (uint32_t)start;
    bounds[1] = (uint32_t)end;
    return end == SIZE_MAX ? MR_NEED_INPUT : MR_OK;
}
