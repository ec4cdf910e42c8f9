#include "groupby/mr_grouping_index.h"

#include <string.h>

#include "groupby/mr_grouping_keys.h"

#define BASE_POSITIONS (1 << 15) /* positions allowed regardless of the number of rows and groups */
#define POSITIONS_PER_GROUP 32   /* additional positions allowed per group */
#define ROW_CREDIT 16            /* rebuild budget earned per row, in positions: one cache line */
#define GROUP_COST 8             /* cost of entering a group into a complete index, in positions */
#define RETRY_ROWS 4096          /* rows to wait after a rejected rebuild */
#define TOO_LARGE ((uint64_t)1 << 31)

void mr_group_index_clear(mr_group_index *index)
{
    index->size = 0;
    index->credit = BASE_POSITIONS;
    index->retry_credit = 0;
}

void mr_group_index_credit(mr_group_index *index, size_t rows)
{
    index->credit += ROW_CREDIT * (int64_t)rows;
}

static int has_ints(const mr_column *column)
{
    return column->type != MR_TYPE_FLOAT && !mr_type_is_text(column->type);
}

/* Adds one key column to each row's position in the group index: position = position * radix + digit. The digit is the
 * row's dictionary code, or its int minus the start of a range. With `is_first`, initializes the positions. Returns 0
 * if the dictionary has changed or a value is out of range. */
static inline __attribute__((always_inline)) int add_digit(const mr_group_digit *digit, const mr_column *column,
                                                           size_t from, size_t count, uint32_t *restrict positions,
                                                           int is_first)
{
    const uint32_t radix = is_first ? 0 : (uint32_t)digit->size + 1;
    if (digit->serial) {
        if (!column->dictionary || column->dictionary->serial != digit->serial)
            return 0;
        const uint32_t *codes = column->codes + from;
        for (size_t i = 0; i < count; i++)
            positions[i] = (is_first ? 0 : positions[i] * radix) + codes[i];
        return 1;
    }
    const uint64_t *numbers = column->numbers + from, first = digit->first, size = digit->size;
    uint64_t outside = 0; /* the sign bit is set if any value is out of range */
    if (column->nulls) {
        const uint8_t *nulls = column->null + from;
        for (size_t i = 0; i < count; i++) {
            uint64_t value = numbers[i] - first, is_value = (uint64_t)(nulls[i] != 0) - 1;
            outside |= (value | (size - 1 - value)) & is_value;
            positions[i] = (is_first ? 0 : positions[i] * radix) + (uint32_t)(size + ((value - size) & is_value));
        }
    } else {
        for (size_t i = 0; i < count; i++) {
            uint64_t value = numbers[i] - first;
            outside |= value | (size - 1 - value);
            positions[i] = (is_first ? 0 : positions[i] * radix) + (uint32_t)value;
        }
    }
    return !(outside >> 63);
}

/* Computes each row's position in the current index. Returns 0 if the index does not cover every row. */
static int find_positions(const mr_grouping_table *table, const mr_column *columns, size_t from, size_t count,
                          uint32_t *positions)
{
    const mr_group_digit *digit = table->index.digit;
    if (!table->by_count)
        memset(positions, 0, count * sizeof *positions);
    else if (!add_digit(digit, &columns[table->by[0]], from, count, positions, 1))
        return 0;
    for (uint32_t k = 1; k < table->by_count; k++)
        if (!add_digit(&digit[k], &columns[table->by[k]], from, count, positions, 0))
            return 0;
    return 1;
}

/* Enters the groups created since the last update into an index of int ranges, skipping keys outside those ranges. */
static void index_new_groups(mr_grouping_table *table)
{
    mr_group_index *index = &table->index;
    while (index->covered < table->used) {
        const uint64_t *key = key_of(table, ++index->covered);
        uint64_t position = 0;
        int is_inside = 1;
        for (uint32_t k = 0; k < table->by_count; k++) { /* each column has one word */
            uint64_t value = key[k] - index->digit[k].first, size = index->digit[k].size;
            int is_null = key[k] == KEY_NULL && key_is_null(table, key, k);
            is_inside &= is_null || value < size;
            position = position * (size + 1) + (is_null ? size : value);
        }
        if (is_inside)
            index->numbers[position] = (uint32_t)index->covered;
    }
}

/* Returns a range that covers the ints in rows [from, from + count) and the `previous` range, if any. Each side that
 * grows gets a margin of the width divided by 2^shift. */
static mr_group_digit covering_range(const mr_column *column, size_t from, size_t count, const mr_group_digit *previous,
                                     unsigned shift)
{
    int64_t min = INT64_MAX, max = INT64_MIN;
    for (size_t i = from; i < from + count; i++) {
        int64_t value = (int64_t)column->numbers[i];
        if (column->nulls && column->null[i])
            continue;
        min = value < min ? value : min;
        max = value > max ? value : max;
    }
    if (min > max)
        return previous ? *previous : (mr_group_digit){0};
    __int128 first = min, last = max;
    int grows_down = 1, grows_up = 1;
    if (previous && previous->size) {
        __int128 old_first = (int64_t)previous->first, old_last = old_first + previous->size - 1;
        grows_down = first < old_first;
        grows_up = last > old_last;
        first = grows_down ? first : old_first, last = grows_up ? last : old_last;
    }
    __int128 margin = (last - first) >> shift;
    first -= grows_down ? margin : 0, last += grows_up ? margin : 0;
    first = first < INT64_MIN ? INT64_MIN : first;
    return (mr_group_digit){0, (uint64_t)first, last - first < TOO_LARGE ? (uint64_t)(last - first + 1) : TOO_LARGE};
}

/* Plans a layout of the group index that covers these rows. Each key column becomes one digit of a mixed-radix
 * position, based on an int range or on dictionary codes. Stores the planned digits after the current ones in
 * index->digit. Returns the number of positions that they need, or TOO_LARGE. */
static uint64_t plan_digits(const mr_grouping_table *table, const mr_column *columns, size_t from, size_t count,
                            int prefers_codes, unsigned shift)
{
    const mr_group_index *index = &table->index;
    uint64_t size = 1;
    for (uint32_t k = 0; k < table->by_count && size < TOO_LARGE; k++) {
        const mr_column *column = &columns[table->by[k]];
        const mr_group_digit *previous = index->size && !index->digit[k].serial ? &index->digit[k] : 0;
        mr_group_digit *digit = &index->digit[table->by_count + k];
        if (column->dictionary && (prefers_codes || !has_ints(column)))
            *digit = (mr_group_digit){column->dictionary->serial, 0, column->dictionary->count};
        else if (has_ints(column))
            *digit = covering_range(column, from, count, previous, previous || shift ? shift : 4);
        else
            return TOO_LARGE;
        size *= digit->size + 1;
    }
    return size < TOO_LARGE ? size : TOO_LARGE;
}

/* Rebuilds the index to cover the rows, if its size and cost are acceptable. Returns whether it did.
 *
 * It tries three layouts: int ranges that double, so that ascending keys cause few rebuilds; ranges with a margin of
 * 1/16; and dictionary codes. Ranges come first because they stay valid when dictionaries change.
 */
static int try_rebuild(mr_grouping_table *table, const mr_column *columns, size_t from, size_t count)
{
    mr_group_index *index = &table->index;
    for (int attempt = 0; attempt < 3; attempt++) {
        uint64_t size = plan_digits(table, columns, from, count, attempt == 2, attempt ? 4 : 0);
        if (size > index->room || size > BASE_POSITIONS + POSITIONS_PER_GROUP * table->used)
            continue;
        const mr_group_digit *planned = index->digit + table->by_count;
        int is_complete = 1;
        for (uint32_t k = 0; k < table->by_count; k++)
            is_complete &= !planned[k].serial;
        int64_t cost = (int64_t)(size + (is_complete ? GROUP_COST * table->used : 0));
        if (cost > index->credit)
            continue;
        memcpy(index->digit, planned, table->by_count * sizeof *planned);
        memset(index->numbers, 0, size * sizeof *index->numbers);
        index->size = size, index->is_complete = is_complete, index->covered = 0;
        index->credit -= cost, index->retry_credit = 0;
        return 1;
    }
    index->retry_credit = index->credit + RETRY_ROWS * ROW_CREDIT;
    return 0;
}

int mr_group_index_locate(mr_grouping_table *table, const mr_column *columns, size_t from, size_t count,
                          uint32_t *positions)
{
    mr_group_index *index = &table->index;
    if (!index->size || !find_positions(table, columns, from, count, positions))
        if (index->credit < index->retry_credit || !try_rebuild(table, columns, from, count) ||
            !find_positions(table, columns, from, count, positions))
            return 0;
    if (index->is_complete)
        index_new_groups(table);
    return 1;
}
