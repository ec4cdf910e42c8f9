/* Character classes in the mapper machine: findall() and split() of a regular expression, and methods like isalpha().
 *
 * A class is a rule of the tokenizer in text/mr_runs.h, which asks CPython about each character that it has not seen.
 * LF is never a member of a rule, so the instructions have a separate operand for it.
 */
#ifndef MR_MAPPER_CLASSES_H
#define MR_MAPPER_CLASSES_H

#include "mapper/mr_mapper_text.h"

/* Returns whether `pattern` is a class, and of the type of `text`. */
ALWAYS_INLINE int applies_to(value pattern, value text)
{
    return pattern.type == MR_MAPPER_PATTERN && text.type == (pattern.rule->is_bytes ? MR_MAPPER_BYTES : MR_MAPPER_STR);
}

/* Consumes the character at *next. Returns 1 if it is in the class, 0 if it is not, and -1 to fall back to CPython. */
ALWAYS_INLINE int take_character(const mr_runs_rule *rule, const uint8_t **next)
{
    if (**next < 0x80 || rule->is_bytes)
        return rule->byte_flags[*(*next)++] & MR_RUNS_MEMBER;
    const uint32_t point = mr_utf8_next(next);
    return point > 0x10FFFF ? -1 : mr_runs_is_member(rule, point); /* stale text may be invalid */
}

/* Computes pattern.findall(text). Returns 0 to fall back to CPython. */
NEVER_INLINE int find_runs(mr_mapper *machine, value *result, value text, const value *pattern, int matches_newline)
{
    if (!applies_to(*pattern, text))
        return 0;
    if (matches_newline && find_byte(text, 0, '\n') < text.size) /* the kernel ends every run at LF */
        return 0;
    uint8_t *start = allocate_text(machine, mr_runs_room(text.size));
    const mr_string source = {text.text, text.size};
    uint8_t *stop = start ? mr_dispatch_runs(machine->cpu_path)(pattern->rule, source, start) : NULL;
    if (!stop)
        return 0;
    machine->next_text = stop;
    value lines;
    set_text(machine, &lines, start, text.type);
    value *end = split_at_separator(machine, lines, SIZE_MAX, (value){.text = (const uint8_t *)"\n", .size = 1});
    return end && set_list(machine, result, end - 1); /* the last run also ends with LF */
}

/* Computes pattern.split(text). `options` has the MR_MAPPER_CLASS_ flags. Returns 0 to fall back to CPython. */
NEVER_INLINE int split_at_class(mr_mapper *machine, value *result, value text, const value *pattern, int64_t options)
{
    if (!applies_to(*pattern, text))
        return 0;
    const mr_runs_rule *rule = pattern->rule;
    const int has_newline = (options & MR_MAPPER_CLASS_HAS_NEWLINE) != 0;
    const int is_repeated = (options & MR_MAPPER_CLASS_IS_REPEATED) != 0;
    const uint8_t *const end = text.text + text.size;
    value *item = machine->next_item;
    size_t start = 0;
    int follows_separator = 0; /* only if the class is repeated */
    for (const uint8_t *next = text.text; next < end;) {
        const size_t offset = (size_t)(next - text.text);
        const int is_separator = (*next == '\n' && has_newline) ? (next++, 1) : take_character(rule, &next);
        if (is_separator < 0 || next > end || item == machine->stack)
            return 0;
        /* The item is written for each character, because the ends of words would mispredict a branch. */
        *item = text_between(text, start, offset);
        item += is_separator & !follows_separator;
        start = is_separator ? (size_t)(next - text.text) : start;
        follows_separator = is_separator & is_repeated;
    }
    if (item == machine->stack)
        return 0;
    *item = text_between(text, start, text.size);
    return set_list(machine, result, item + 1);
}

/* Computes a method such as text.isalpha(), given the class of the characters for which it is true in a str. Returns 0
 * to fall back to CPython. */
NEVER_INLINE int is_of_class(value *result, value text, const value *pattern, int is_method_of_bytes)
{
    const int is_bytes = text.type == MR_MAPPER_BYTES && is_method_of_bytes;
    if (pattern->type != MR_MAPPER_PATTERN || !(is_bytes || text.type == MR_MAPPER_STR))
        return 0;
    int is_member = text.size > 0;
    for (const uint8_t *next = text.text; next < text.text + text.size && is_member > 0;)
        is_member = is_bytes && *next >= 0x80 ? 0 : take_character(pattern->rule, &next);
    return is_member >= 0 && set_bool(result, is_member);
}

#endif
