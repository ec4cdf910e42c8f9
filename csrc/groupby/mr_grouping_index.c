#include "groupby/mr_grouping_index.h"

#include <string.h>

#include "groupby/mr_grouping_keys.h"

#define FREE_SIZE (1 << 15) /* positions that any table may have */
#define SPARSITY 32         /* more positions for each group */
#define ROW_CREDIT 16       /* positions that each row pays for: a cache line */
#define GROUP_COST 8        /* of entering a group into a complete index, in positions */
#define RETRY_ROWS 4096     /* rows between a plan that failed and the next one */
#define TOO_LARGE ((uint64_t)1 << 31)

void mr_group_index_clear(mr_group_index *index)
{
    index->size = 0;
    index->credit = FREE_SIZE;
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

/* Appends a digit to the positions, which the first one sets. Returns 0 if a row has no such digit. */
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
    uint64_t outside = 0; /* its sign */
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

/* Enters the groups that a complete index has not seen. */
static void cover_groups(mr_grouping_table *table)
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

/* Returns a range for the ints of some rows and of an earlier range, if there is one. Where that has to grow, it gets a
 * margin of its width divided by 2^shift. */
static mr_group_digit range_of(const mr_column *column, size_t from, size_t count, const mr_group_digit *before,
                               unsigned shift)
{
    int64_t least = INT64_MAX, most = INT64_MIN;
    for (size_t i = from; i < from + count; i++) {
        int64_t value = (int64_t)column->numbers[i];
        if (column->nulls && column->null[i])
            continue;
        least = value < least ? value : least;
        most = value > most ? value : most;
    }
    if (least > most)
        return before ? *before : (mr_group_digit){0};
    __int128 first = least, last = most;
    int grows_down = 1, grows_up = 1;
    if (before && before->size) {
        __int128 old_first = (int64_t)before->first, old_last = old_first + before->size - 1;
        grows_down = first<old_first, grows_up = last> old_last;
        first = grows_down ? first : old_first, last = grows_up ? last : old_last;
    }
    __int128 margin = (last - first) >> shift;
    first -= grows_down ? margin : 0, last += grows_up ? margin : 0;
    first = first < INT64_MIN ? INT64_MIN : first;
    return (mr_group_digit){0, (uint64_t)first, last - first < TOO_LARGE ? (uint64_t)(last - first + 1) : TOO_LARGE};
}

/* Writes digits for some rows behind the present ones. Returns the size of their index, or TOO_LARGE. */
static uint64_t plan(const mr_grouping_table *table, const mr_column *columns, size_t from, size_t count,
                     int prefers_codes, unsigned shift)
{
    const mr_group_index *index = &table->index;
    uint64_t size = 1;
    for (uint32_t k = 0; k < table->by_count && size < TOO_LARGE; k++) {
        const mr_column *column = &columns[table->by[k]];
        const mr_group_digit *before = index->size && !index->digit[k].serial ? &index->digit[k] : 0;
        mr_group_digit *digit = &index->digit[table->by_count + k];
        if (column->dictionary && (prefers_codes || !has_ints(column)))
            *digit = (mr_group_digit){column->dictionary->serial, 0, column->dictionary->count};
        else if (has_ints(column))
            *digit = range_of(column, from, count, before, before || shift ? shift : 4);
        else
            return TOO_LARGE;
        size *= digit->size + 1;
    }
    return size < TOO_LARGE ? size : TOO_LARGE;
}

/* Replaces the index by one that has positions for some rows, if that pays. Ranges are preferred, since they outlast
 * dictionaries; and they double, so that ascending keys cause few replacements. */
static int replace(mr_grouping_table *table, const mr_column *columns, size_t from, size_t count)
{
    mr_group_index *index = &table->index;
    for (int attempt = 0; attempt < 3; attempt++) {
        uint64_t size = plan(table, columns, from, count, attempt == 2, attempt ? 4 : 0);
        if (size > index->room || size > FREE_SIZE + SPARSITY * table->used)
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
        if (index->credit < index->retry_credit || !replace(table, columns, from, count) ||
            !find_positions(table, columns, from, count, positions))
            return 0;
    if (index->is_complete)
        cover_groups(table);
    return 1;
}
