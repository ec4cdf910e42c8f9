/* Sequences in the mapper machine: len(), indexing, slicing, and building tuples and lists. For a str, they count
 * characters, not bytes. */
#ifndef MR_MAPPER_SEQUENCES_H
#define MR_MAPPER_SEQUENCES_H

#include "mapper/mr_mapper_text.h"

/* CPython finds the length of a str, and any of its characters, in constant time. Scanning UTF-8 for them is therefore
 * charged more than other work, so that a loop that does it on a long text soon falls back. */
#define WORK_PER_COUNTED_BYTE 16
#define WORK_PER_SKIPPED_CHARACTER 256
#define FREE_CHARACTERS 32 /* not charged: skipping this many takes about as long as one CPython instruction */

/* Returns the number of code points in UTF-8 text: its size minus its continuation bytes. */
NEVER_INLINE uint32_t count_characters(value text)
{
    uint32_t count = text.size;
    for (size_t offset = 0; offset < text.size; offset += VECTOR) {
        const uint64_t continuations =
            mask_of(in_range(vector_at(text.text + offset), 0x80, 0xBF)) & first_bits(text.size - offset);
        if (continuations)
            count -= (uint32_t)__builtin_popcountll(continuations);
    }
    return count;
}

/* Returns len() of a value, or -1 if it has none. */
ALWAYS_INLINE int64_t length_of(mr_mapper *machine, value sized)
{
    if (sized.type != MR_MAPPER_STR)
        return sized.type & (MR_MAPPER_BYTES | MR_MAPPER_SEQUENCE) ? (int64_t)sized.size : -1;
    if (sized.size <= 2 * VECTOR)
        return count_characters(sized);
    /* Cache the count: a loop over a line's words may call len(line) in every iteration, which is free in CPython. */
    if (machine->measured.text != sized.text || machine->measured.size != sized.size) {
        machine->measured = sized;
        machine->measured_length = count_characters(sized);
        machine->work_left -= (int64_t)sized.size * WORK_PER_COUNTED_BYTE;
    }
    return machine->measured_length;
}

/* Computes len(sized). Returns 0 to fall back to CPython. */
ALWAYS_INLINE int length(mr_mapper *machine, value *result, value sized)
{
    const int64_t count = length_of(machine, sized);
    return count >= 0 && set_int(result, count);
}

/* Returns the byte offset of character `position` in a str of `count` characters, scanning from the nearer end. */
ALWAYS_INLINE size_t offset_of(mr_mapper *machine, value text, int64_t count, int64_t position)
{
    const int is_forward = position <= count / 2;
    int64_t steps = is_forward ? position : count - position;
    size_t offset = is_forward ? 0 : text.size;
    if (steps > FREE_CHARACTERS)
        machine->work_left -= steps * WORK_PER_SKIPPED_CHARACTER;
    while (is_forward && steps && offset < text.size)
        steps -= !is_continuation(text.text[++offset]);
    while (!is_forward && steps && offset)
        steps -= !is_continuation(text.text[--offset]);
    return offset;
}

/* Returns sequence[start:stop]. `count` is its length, and 0 <= start <= stop <= count. */
ALWAYS_INLINE value part_of(mr_mapper *machine, value sequence, int64_t count, int64_t start, int64_t stop)
{
    if (sequence.type & MR_MAPPER_SEQUENCE)
        return (value){.items = sequence.items + start, .size = (uint32_t)(stop - start), .type = sequence.type};
    if (count == sequence.size)
        return text_between(sequence, (size_t)start, (size_t)stop);
    const value rest = text_between(sequence, offset_of(machine, sequence, count, start), sequence.size);
    return text_between(rest, 0, offset_of(machine, rest, count - start, stop - start));
}

/* Computes sequence[index]. Returns 0 to fall back to CPython. */
ALWAYS_INLINE int item(mr_mapper *machine, value *result, value sequence, value index)
{
    if ((sequence.type & MR_MAPPER_SEQUENCE) && index.type == MR_MAPPER_INT && (uint64_t)index.integer < sequence.size)
        return set_value(result, load(sequence.items + index.integer)); /* fast path for the most common case */
    const int64_t count = length_of(machine, sequence);
    if (count < 0 || !(index.type & MR_MAPPER_INTEGRAL) || index.integer < -count || index.integer >= count)
        return 0;
    const int64_t position = index.integer < 0 ? index.integer + count : index.integer;
    if (sequence.type & MR_MAPPER_SEQUENCE)
        return set_value(result, load(sequence.items + position));
    if (sequence.type == MR_MAPPER_BYTES)
        return set_int(result, sequence.text[position]);
    return set_value(result, part_of(machine, sequence, count, position, position + 1));
}

/* Resolves a slice bound, which may be None or negative, to a position in [0, count]. */
ALWAYS_INLINE int64_t position_of(value bound, int64_t count, int64_t if_none)
{
    if (bound.type == MR_MAPPER_NONE)
        return if_none;
    if (bound.integer < 0)
        return bound.integer < -count ? 0 : bound.integer + count;
    return bound.integer > count ? count : bound.integer;
}

/* Computes sequence[from:until]. Returns 0 to fall back to CPython. */
NEVER_INLINE int slice(mr_mapper *machine, value *result, value sequence, const value *from, const value *until)
{
    const int64_t count = length_of(machine, sequence);
    if (count < 0 || ((from->type | until->type) & ~(MR_MAPPER_INTEGRAL | MR_MAPPER_NONE)))
        return 0;
    const int64_t start = position_of(*from, count, 0);
    const int64_t stop = position_of(*until, count, count);
    return set_value(result, part_of(machine, sequence, count, start, stop < start ? start : stop));
}

/* Computes text.find(part). Returns 0 to fall back to CPython. */
NEVER_INLINE int find(mr_mapper *machine, value *result, value text, value part)
{
    if (!are_text(text, part) || !part.size)
        return 0;
    const size_t offset = find_part(machine, text, 0, part);
    const int64_t position = offset == text.size ? -1 : length_of(machine, text_between(text, 0, offset));
    return machine->work_left >= 0 && set_int(result, position);
}

/* Builds a tuple from the registers `first` to `last`, inclusive. Returns 0 to fall back to CPython. */
ALWAYS_INLINE int pack(mr_mapper *machine, value *result, const value *first, const value *last)
{
    value *items = machine->next_item;
    const ptrdiff_t count = last + 1 - first;
    if (count < 0 || count > machine->stack - items)
        return 0;
    for (ptrdiff_t index = 0; index < count; index++)
        items[index] = load(first + index);
    machine->next_item += count;
    return set_value(result, (value){.items = items, .size = (uint32_t)count, .type = MR_MAPPER_TUPLE});
}

/* Converts a list or tuple of count_min to count_max items to a list. Returns 0 to fall back to CPython. */
ALWAYS_INLINE int unpack(value *result, value sequence, int64_t count_min, int64_t count_max)
{
    if (!(sequence.type & MR_MAPPER_SEQUENCE) || sequence.size < count_min || sequence.size > count_max)
        return 0;
    sequence.type = MR_MAPPER_LIST;
    return set_value(result, sequence);
}

/* Computes `scalar in sequence` for a list or a tuple. Returns 0 to fall back to CPython. */
NEVER_INLINE int is_item(mr_mapper *machine, value *result, value scalar, value sequence)
{
    if (!(sequence.type & MR_MAPPER_SEQUENCE))
        return 0;
    value is_equal = {0};
    for (size_t index = 0; index < sequence.size && !is_equal.integer; index++) {
        machine->work_left -= WORK_PER_ITERATION + (int64_t)scalar.size;
        if (machine->work_left < 0 || !equal(&is_equal, scalar, sequence.items[index]))
            return 0;
    }
    return set_bool(result, (int)is_equal.integer);
}

/* ---- building lists ----
 *
 * The items of a list must be adjacent, but computing one may allocate other items. They therefore wait on a stack. */

ALWAYS_INLINE int64_t stack_size(const mr_mapper *machine)
{
    return machine->items_end - machine->stack;
}

/* Returns 0 if the item buffer is full. */
ALWAYS_INLINE int push(mr_mapper *machine, value element)
{
    return machine->stack > machine->next_item && set_value(--machine->stack, element);
}

/* Pops all but `kept_count` values, as a list in the order of their pushes. Returns 0 to fall back to CPython. */
ALWAYS_INLINE int collect(mr_mapper *machine, value *result, int64_t kept_count)
{
    value *items = machine->next_item;
    const value *top = machine->stack;
    if (kept_count < 0 || kept_count > stack_size(machine))
        return 0;
    const int64_t count = stack_size(machine) - kept_count;
    if (count > top - items)
        return 0;
    for (int64_t index = 0; index < count; index++)
        items[index] = load(top + count - 1 - index);
    machine->stack += count;
    return set_list(machine, result, items + count);
}

/* Computes list(range(start, stop, step)). Returns 0 to fall back to CPython. */
NEVER_INLINE int range(mr_mapper *machine, value *result, const value *start, const value *stop, const value *step)
{
    value *end = machine->next_item;
    if ((start->type | stop->type | step->type) != MR_MAPPER_INT || !step->integer)
        return 0;
    for (int64_t number = start->integer; step->integer > 0 ? number < stop->integer : number > stop->integer;) {
        if (end == machine->stack)
            return 0;
        set_int(end++, number);
        if (__builtin_add_overflow(number, step->integer, &number))
            break;
    }
    return set_list(machine, result, end);
}

/* Pops the first item of a list into *first. Returns 0 if the list is empty; here, 0 does not mean a fallback. */
ALWAYS_INLINE int take_first(value *list, value *first)
{
    if (!list->size)
        return 0;
    list->size--;
    return set_value(first, *list->items++);
}

#endif
