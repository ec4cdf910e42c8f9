/* Lengths, indices and slices in the mapper machine. Those of a str count characters, not bytes. */
#ifndef MR_MAPPER_SEQUENCES_H
#define MR_MAPPER_SEQUENCES_H

#include "mapper/mr_mapper_text.h"

/* CPython knows the length of a str and the place of each character. So the work of finding them weighs more than other
 * work, and a loop that does it for a long text in each round soon falls back. */
#define WORK_PER_COUNTED_BYTE 16
#define WORK_PER_SKIPPED_CHARACTER 256
#define FREE_CHARACTERS 32 /* to skip so many takes about as long as an instruction of CPython */

ALWAYS_INLINE uint32_t count_characters(value text)
{
    uint32_t count = text.size;
    for (size_t at = 0; at < text.size; at += VECTOR) {
        const uint64_t continuations =
            mask_of(in_range(vector_at(text.text + at), 0x80, 0xBF)) & first_bits(text.size - at);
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
    /* A loop over the words of a line may ask for its length each time, which is free in CPython. */
    if (machine->measured.text != sized.text || machine->measured.size != sized.size) {
        machine->measured = sized;
        machine->measured_length = count_characters(sized);
        machine->work_left -= (int64_t)sized.size * WORK_PER_COUNTED_BYTE;
    }
    return machine->measured_length;
}

ALWAYS_INLINE int length(mr_mapper *machine, value *result, value sized)
{
    const int64_t count = length_of(machine, sized);
    return count >= 0 && set_int(result, count);
}

/* Returns the offset of the character at a position of a str with `count` characters. Walks from the nearer end. */
ALWAYS_INLINE size_t offset_of(mr_mapper *machine, value text, int64_t count, int64_t position)
{
    const int is_forward = position <= count / 2;
    int64_t steps = is_forward ? position : count - position;
    size_t at = is_forward ? 0 : text.size;
    if (steps > FREE_CHARACTERS)
        machine->work_left -= steps * WORK_PER_SKIPPED_CHARACTER;
    while (is_forward && steps && at < text.size)
        steps -= !is_continuation(text.text[++at]);
    while (!is_forward && steps && at)
        steps -= !is_continuation(text.text[--at]);
    return at;
}

/* Returns whole[start:stop], where 0 <= start <= stop <= count, its length. */
ALWAYS_INLINE value part_of(mr_mapper *machine, value whole, int64_t count, int64_t start, int64_t stop)
{
    if (whole.type & MR_MAPPER_SEQUENCE)
        return (value){.items = whole.items + start, .size = (uint32_t)(stop - start), .type = whole.type};
    if (count == whole.size)
        return text_between(whole, (size_t)start, (size_t)stop);
    const value rest = text_between(whole, offset_of(machine, whole, count, start), whole.size);
    return text_between(rest, 0, offset_of(machine, rest, count - start, stop - start));
}

ALWAYS_INLINE int item(mr_mapper *machine, value *result, value whole, value index)
{
    if ((whole.type & MR_MAPPER_SEQUENCE) && index.type == MR_MAPPER_INT && (uint64_t)index.integer < whole.size)
        return set_value(result, load(whole.items + index.integer)); /* the most frequent case, with fewer tests */
    const int64_t count = length_of(machine, whole);
    if (count < 0 || !(index.type & MR_MAPPER_INTEGRAL) || index.integer < -count || index.integer >= count)
        return 0;
    const int64_t position = index.integer < 0 ? index.integer + count : index.integer;
    if (whole.type & MR_MAPPER_SEQUENCE)
        return set_value(result, load(whole.items + position));
    if (whole.type == MR_MAPPER_BYTES)
        return set_int(result, whole.text[position]);
    return set_value(result, part_of(machine, whole, count, position, position + 1));
}

/* Returns the position from 0 to `count` that a bound of a slice stands for. */
ALWAYS_INLINE int64_t position_of(value bound, int64_t count, int64_t if_none)
{
    if (bound.type == MR_MAPPER_NONE)
        return if_none;
    if (bound.integer < 0)
        return bound.integer < -count ? 0 : bound.integer + count;
    return bound.integer > count ? count : bound.integer;
}

NEVER_INLINE int slice(mr_mapper *machine, value *result, value whole, const value *from, const value *until)
{
    const int64_t count = length_of(machine, whole);
    if (count < 0 || ((from->type | until->type) & ~(MR_MAPPER_INTEGRAL | MR_MAPPER_NONE)))
        return 0;
    const int64_t start = position_of(*from, count, 0);
    const int64_t stop = position_of(*until, count, count);
    return set_value(result, part_of(machine, whole, count, start, stop < start ? start : stop));
}

ALWAYS_INLINE int pack(mr_mapper *machine, value *result, const value *first, const value *last)
{
    value *items = machine->next_item;
    const ptrdiff_t count = last + 1 - first;
    if (count < 0 || count > machine->items_end - items)
        return 0;
    for (ptrdiff_t index = 0; index < count; index++)
        items[index] = load(first + index);
    machine->next_item += count;
    return set_value(result, (value){.items = items, .size = (uint32_t)count, .type = MR_MAPPER_TUPLE});
}

ALWAYS_INLINE int unpack(value *result, value sequence, int64_t count_min, int64_t count_max)
{
    if (!(sequence.type & MR_MAPPER_SEQUENCE) || sequence.size < count_min || sequence.size > count_max)
        return 0;
    sequence.type = MR_MAPPER_LIST;
    return set_value(result, sequence);
}

/* Moves the first item out of a list. Unlike the others, it returns whether there was one. */
ALWAYS_INLINE int take_first(value *list, value *first)
{
    if (!list->size)
        return 0;
    list->size--;
    return set_value(first, *list->items++);
}

#endif
