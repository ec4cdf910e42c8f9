#include "expr/mr_backtrack.h"

#include "strings/mr_characters.h"

#define INLINE static inline __attribute__((always_inline))

/* What to try when the instructions behind a choice fail. */
typedef struct {
    enum { RESUME, RESTORE, GIVE_BACK, TAKE_MORE } kind;
    uint32_t next;  /* the instruction; of RESTORE the slot */
    uint32_t at;    /* the offset; of RESTORE the slot's value */
    uint32_t limit; /* of GIVE_BACK the offset where the run began; of TAKE_MORE the characters left */
} choice;

typedef struct {
    const mr_backtracker *backtracker;
    mr_string text;
    int64_t budget;
    mr_status fault; /* why the search must end; it also empties the budget */
} search;

static __attribute__((noinline)) uint64_t sets_of_wide(search *s, size_t at, size_t *size)
{
    int32_t class = mr_shapes_class(s->backtracker->shapes, s->text, at, size);
    if (class >= 0 && *size > 1)
        return s->backtracker->symbol_sets[class & 0xFFFF];
    s->fault = class < 0 ? MR_CORRUPT : MR_OVERFLOW; /* one could not step back over a stray byte */
    s->budget = -1;
    return 0;
}

/* Returns the sets of the character at an offset, and sets its size. The end of the text is in no set. */
INLINE uint64_t sets_at(search *s, size_t at, size_t *size)
{
    *size = 1;
    if (at == s->text.size)
        return 0;
    uint8_t byte = s->text.at[at];
    if (__builtin_expect(byte < 0x80, 1) || s->backtracker->is_bytes)
        return s->backtracker->byte_sets[byte];
    const uint32_t class = mr_shapes_cached_class(s->backtracker->shapes, s->text, at, size);
    if (__builtin_expect(class != 0, 1))
        return s->backtracker->symbol_sets[class & 0xFFFF];
    size_t wide_size; /* so that the caller's variable can stay in a register */
    const uint64_t sets = sets_of_wide(s, at, &wide_size);
    *size = wide_size;
    return sets;
}

/* Returns the offset of the character before one that is not the first. */
INLINE size_t previous(const search *s, size_t at)
{
    size_t before = at - 1;
    while (before && at - before < 4 && mr_continues(s->text.at[before]) && !s->backtracker->is_bytes)
        before--;
    return before;
}

/* Returns the offset behind up to `most` characters of a set. */
INLINE size_t run_end(search *s, size_t at, uint32_t set, uint32_t most)
{
    const uint64_t *byte_sets = s->backtracker->byte_sets;
    const uint64_t bit = (uint64_t)1 << set;
    const uint8_t *bytes = s->text.at;
    if (most == MR_BACKTRACK_NONE) {
        for (size_t size;; at += size) {
            while (at < s->text.size && byte_sets[bytes[at]] & bit)
                at++;
            if (!(sets_at(s, at, &size) & bit))
                return at;
        }
    }
    for (size_t left = most, size; left; left--, at += size) {
        const size_t first = at, stop = s->text.size - at < left ? s->text.size : at + left;
        while (at < stop && byte_sets[bytes[at]] & bit)
            at++;
        left -= at - first;
        if (at == stop || !(sets_at(s, at, &size) & bit))
            break;
    }
    return at;
}

INLINE int is_boundary(search *s, size_t at)
{
    size_t size;
    uint64_t before = at ? sets_at(s, previous(s, at), &size) : 0;
    return (int)((before ^ sets_at(s, at, &size)) >> MR_BACKTRACK_WORD);
}

INLINE int is_at(search *s, mr_regex_operation position, size_t at)
{
    const mr_string text = s->text;
    switch (position) {
    case MR_REGEX_TEXT_START:
        return !at;
    case MR_REGEX_TEXT_END:
        return at == text.size;
    case MR_REGEX_LINE_START:
        return !at || text.at[at - 1] == '\n';
    case MR_REGEX_LINE_END:
        return at == text.size || text.at[at] == '\n';
    case MR_REGEX_LAST_LINE_END:
        return at == text.size || (at + 1 == text.size && text.at[at] == '\n');
    default:
        return is_boundary(s, at) == (position == MR_REGEX_BOUNDARY);
    }
}

/* Gives back a character of a run, and all further ASCII at which the next instruction would fail at once. The budget
 * has paid for these when the run took them. Returns the new end of the run. */
INLINE size_t shorter_run(const search *s, const choice *run)
{
    const mr_regex_instruction *next = &s->backtracker->program[run->next];
    const uint8_t *bytes = s->text.at;
    size_t at = previous(s, run->at);
    while (next->operation == MR_REGEX_SAVE)
        next++;
    if (next->operation != MR_REGEX_CHARACTER)
        return at;
    const uint64_t *byte_sets = s->backtracker->byte_sets, bit = (uint64_t)1 << next->a;
    while (at > run->limit && (bytes[at] | bytes[at - 1]) < 0x80 && !(byte_sets[bytes[at]] & bit))
        at--;
    return at;
}

/* Takes the latest choice that has another way, and sets where that goes on. Returns 0 if there is none. */
INLINE int backtrack(search *s, choice *choices, size_t *count, uint32_t *slots, uint32_t *next, size_t *at)
{
    for (; *count; --*count) {
        choice *last = &choices[*count - 1];
        size_t size;
        if (last->kind == RESTORE) {
            slots[last->next] = last->at;
            continue;
        }
        if (last->kind == RESUME) {
            --*count;
        } else if (last->kind == GIVE_BACK) {
            last->at = (uint32_t)shorter_run(s, last);
            *count -= last->at <= last->limit;
        } else if (last->limit && sets_at(s, last->at, &size) >> s->backtracker->program[last->next - 1].a & 1) {
            last->at += (uint32_t)size;
            last->limit--;
        } else {
            continue;
        }
        *next = last->next;
        *at = last->at;
        return 1;
    }
    return 0;
}

/* Returns the end of a match that begins at an offset, or SIZE_MAX. If there is none, the slots are as before. */
INLINE size_t match_at(search *s, size_t at, uint32_t *slots)
{
    const mr_regex_instruction *program = s->backtracker->program;
    choice choices[MR_BACKTRACK_CHOICES];
    const size_t start = at;
    size_t count = 0, size;
    for (uint32_t next = 0; --s->budget >= 0;) {
        const mr_regex_instruction *now = &program[next++];
        int fits = 1;
        if (count == MR_BACKTRACK_CHOICES) {
            s->budget = -1;
            break;
        }
        switch (now->operation) {
        case MR_REGEX_CHARACTER:
            fits = sets_at(s, at, &size) >> now->a & 1;
            at += size;
            for (; fits && program[next].operation == MR_REGEX_CHARACTER; s->budget--) { /* a word takes no dispatch */
                fits = sets_at(s, at, &size) >> program[next++].a & 1;
                at += size;
            }
            if (!fits || program[next].operation != MR_REGEX_GREEDY) /* nor does the second half of x+ */
                break;
            now = &program[next++];
            __attribute__((fallthrough));
        case MR_REGEX_GREEDY:
            size = run_end(s, at, now->a, now->b) - at;
            choices[count] = (choice){GIVE_BACK, next, (uint32_t)(at + size), (uint32_t)at};
            count += size > 0;
            at += size;
            s->budget -= (int64_t)size;
            break;
        case MR_REGEX_LAZY:
            choices[count++] = (choice){TAKE_MORE, next, (uint32_t)at, now->b};
            break;
        case MR_REGEX_SPLIT: { /* an alternative whose first character fails needs no choice */
            const uint64_t sets = sets_at(s, at, &size);
            for (next--; program[next].operation == MR_REGEX_SPLIT; next = program[next].b, s->budget--) {
                const mr_regex_instruction *preferred = &program[program[next].a];
                if (preferred->operation != MR_REGEX_CHARACTER || sets >> preferred->a & 1) {
                    choices[count++] = (choice){RESUME, program[next].b, (uint32_t)at, 0};
                    next = program[next].a;
                    break;
                }
            }
            break;
        }
        case MR_REGEX_JUMP:
            next = now->a;
            break;
        case MR_REGEX_SAVE:
            choices[count++] = (choice){RESTORE, now->a, slots[now->a], 0};
            slots[now->a] = (uint32_t)at;
            break;
        case MR_REGEX_MATCH:
            if (at > start || !s->backtracker->skips_empty)
                return at;
            fits = 0;
            break;
        default:
            fits = is_at(s, (mr_regex_operation)now->operation, at);
        }
        if (!fits && !backtrack(s, choices, &count, slots, &next, &at))
            break;
    }
    return SIZE_MAX;
}

/* Returns where to try after a match has failed at an offset inside the text.
 *
 * If the pattern begins with `x+`, a later start in the same run of x could only try the same ends of that run
 * again. */
static size_t next_start(search *s, size_t at)
{
    const mr_regex_instruction *first = s->backtracker->program;
    size_t size;
    while (first->operation == MR_REGEX_SAVE)
        first++;
    const int is_run = first->operation == MR_REGEX_CHARACTER && first[1].operation == MR_REGEX_GREEDY &&
                       first[1].a == first->a && first[1].b == MR_BACKTRACK_NONE;
    const size_t end = is_run ? run_end(s, at, first->a, MR_BACKTRACK_NONE) : at;
    sets_at(s, at, &size);
    return end > at ? end : at + size;
}

/* Skips characters with which no match begins. */
INLINE size_t next_candidate(const mr_shapes *shapes, mr_string text, size_t at)
{
    for (size_t size = 0;; at += size) {
        while (at < text.size && !(shapes->bytes[text.at[at]] & (MR_SHAPE_BEGINS | MR_SHAPE_WIDE)))
            at++;
        if (at == text.size || !(shapes->bytes[text.at[at]] & MR_SHAPE_WIDE))
            return at;
        const uint32_t class = mr_shapes_cached_class(shapes, text, at, &size);
        if (!class || class & MR_SHAPE_BEGINS)
            return at;
    }
}

mr_status mr_backtrack_search(const mr_backtracker *backtracker, mr_string text, size_t from, int64_t *budget,
                              uint32_t *bounds, uint32_t *slots)
{
    const mr_shapes *shapes = backtracker->shapes;
    search s = {backtracker, text, *budget, MR_OVERFLOW};
    size_t at = from, end = SIZE_MAX;
    for (uint32_t slot = 0; slot < backtracker->slot_count; slot++)
        slots[slot] = MR_BACKTRACK_NONE;
    if (shapes->is_anchored) {
        end = match_at(&s, at, slots);
    } else if (!shapes->required.size || shapes->is_prefix || mr_shapes_find(shapes, text, at) != SIZE_MAX) {
        for (; s.budget >= 0; at = next_start(&s, at)) {
            if (shapes->is_prefix && (at = mr_shapes_find(shapes, text, at)) == SIZE_MAX)
                break;
            at = next_candidate(shapes, text, at);
            if ((end = match_at(&s, at, slots)) != SIZE_MAX || at == text.size)
                break;
        }
    }
    *budget = s.budget;
    if (s.budget < 0)
        return s.fault;
    bounds[0] = (uint32_t)at;
    bounds[1] = (uint32_t)end;
    return end == SIZE_MAX ? MR_NEED_INPUT : MR_OK;
}
