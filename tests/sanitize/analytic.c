/* Windows: rows are partitioned, sorted, scanned by every function, and searched, in arrays of exactly their size. */
#include "driver.h"
#include "analytic/mr_asof.h"
#include "analytic/mr_over.h"
#include "analytic/mr_over_sort.h"
#include "analytic/mr_partition_table.h"
#include "values/mr_ordered.h"

#define TEXT_SIZE 40
#define SLOT_BITS 12

typedef struct {
    size_t rows;
    mr_column column;
    mr_array array;
} drawn_column;

static mr_array empty_array(mr_type type, size_t rows)
{
    return (mr_array){.type = type, .values = fresh(rows * 8), .nulls = memset(fresh(rows), 0, rows)};
}

static void free_array(mr_array array)
{
    free(array.values);
    free(array.nulls);
}

static drawn_column draw_column(dice *dice, mr_type type, size_t rows, const uint8_t *text)
{
    const uint64_t span = roll(dice, 2) ? 7 : UINT64_MAX;
    mr_column column = {
        .type = type, .null = fresh(rows), .numbers = fresh(rows * 8), .strings = fresh(rows * sizeof(mr_string))};
    for (size_t row = 0; row < rows; row++) {
        column.nulls += column.null[row] = !roll(dice, 5);
        column.numbers[row] = column.null[row] ? 0 : roll(dice, span);
        column.strings[row] = (mr_string){text, column.numbers[row] % TEXT_SIZE};
    }
    mr_array array = empty_array(type, rows);
    array.text = memset(fresh(MR_ARRAY_SIZE_BYTES + mr_array_text_size(&column, rows)), 0, MR_ARRAY_SIZE_BYTES);
    array.text_size = MR_ARRAY_SIZE_BYTES;
    mr_array_put(&array, &column, rows, 0, NULL);
    return (drawn_column){rows, column, array};
}

static void free_column(drawn_column drawn)
{
    free(drawn.column.null);
    free(drawn.column.numbers);
    free(drawn.column.strings);
    free(drawn.array.text);
    free_array(drawn.array);
}

/* Compares two rows of an array, with nulls first. */
static int compare_rows(const mr_array *array, size_t a, size_t b)
{
    if (array->nulls[a] || array->nulls[b])
        return array->nulls[b] - array->nulls[a];
    if (mr_type_is_text(array->type))
        return mr_array_compare_strings(mr_array_string(array, array->values[a]),
                                        mr_array_string(array, array->values[b]));
    const int is_float = array->type == MR_TYPE_FLOAT;
    const uint64_t first = is_float ? mr_ordered_of_float(array->values[a]) : array->values[a] ^ MR_ORDERED_SIGN;
    const uint64_t second = is_float ? mr_ordered_of_float(array->values[b]) : array->values[b] ^ MR_ORDERED_SIGN;
    return (first > second) - (first < second);
}

/* Numbers the partitions of a key that has a column `count` times. Returns how many there are. */
static size_t number_partitions(drawn_column key, uint32_t count, uint64_t *numbers)
{
    static const uint32_t BY[] = {0, 0};
    mr_partition_keys *keys = fresh(sizeof *keys);
    uint8_t *scratch = fresh(mr_partition_scratch_size(&key.column, BY, count, key.rows));
    mr_partition_encode(&key.column, BY, count, key.rows, scratch, keys);
    mr_partition_table table = {
        .count = 1, .text = fresh(MR_PARTITION_TEXT_START + keys->text_size), .text_size = MR_PARTITION_TEXT_START};
    mr_partition_slot *slots = calloc((size_t)1 << SLOT_BITS, sizeof *slots);
    mr_partition_rehash(&table, slots, SLOT_BITS);
    mr_partition_insert(&table, keys, numbers);
    mr_partition_rehash(&table, calloc((size_t)2 << SLOT_BITS, sizeof *slots), SLOT_BITS + 1);
    free(slots);
    uint64_t *again = fresh(key.rows * 8);
    mr_partition_find(&table, keys, again);
    for (size_t row = 1; row < key.rows; row++)
        CHECK(again[row] == numbers[row] &&
              (numbers[row] == numbers[row - 1]) == !compare_rows(&key.array, row, row - 1));
    free(again);
    free(table.slots);
    free(table.text);
    free(scratch);
    free(keys);
    return table.count;
}

static void sort_rows(drawn_column key, const uint64_t *offsets, size_t count, size_t largest, uint64_t *order)
{
    const size_t rows = key.rows;
    const mr_over_sorter sorter = {rows, order, fresh(rows), fresh(largest * 8), fresh(largest * 8)};
    const mr_array words = empty_array(MR_TYPE_INT, rows);
    mr_over_sort_begin(&sorter, offsets, count);
    mr_array_gather(&key.array, order, rows, &words);
    mr_over_sort_nulls(&sorter, words.nulls, 0, words.values);
    mr_array_gather(&key.array, order, rows, &words);
    mr_over_sort_values(&sorter, &key.array, 0, words.values);
    for (size_t number = 0; number < count; number++) {
        for (size_t index = offsets[number] + 1; index < offsets[number + 1]; index++) {
            const int comparison = compare_rows(&key.array, order[index - 1], order[index]);
            CHECK(comparison < 0 || (!comparison && order[index - 1] < order[index]));
        }
    }
    uint64_t *within = fresh(rows * 8);
    mr_array_factor(order, rows, within, words.values);
    for (size_t index = 0; index < rows; index++)
        CHECK(within[words.values[index]] == order[index]);
    free(within);
    free_array(words);
    free(sorter.starts);
    free(sorter.spare_words);
    free(sorter.spare_entries);
}

static void run_functions(dice *dice, mr_array sorted, size_t rows, const uint64_t *offsets, size_t count,
                          size_t largest)
{
    const mr_dispatch *path = NULL;
    while (!path)
        path = mr_dispatch_at((mr_cpu_level)roll(dice, MR_CPU_LEVELS));
    for (mr_over_kind kind = MR_OVER_SHIFT; kind <= MR_OVER_ROLLING_MAX; kind++) {
        const int is_text = mr_type_is_text(sorted.type);
        const int is_sum = kind == MR_OVER_CUM_SUM || kind == MR_OVER_ROLLING_SUM;
        if (is_text && kind == MR_OVER_ROLLING_MEAN)
            continue;
        mr_over over = {.kind = kind,
                        .is_reversed = (int)roll(dice, 2),
                        .size = 1 + roll(dice, 70),
                        .min_count = roll(dice, 3),
                        .argument = sorted,
                        .is_wide = is_text && is_sum,
                        .includes_start = (int)roll(dice, 2),
                        .includes_end = (int)roll(dice, 2),
                        .result = empty_array(sorted.type, rows),
                        .scratch = fresh(largest * 8),
                        .frame_sums = mr_dispatch_frame_sums(path)};
        over.result.text = fresh(rows * (MR_ARRAY_SIZE_BYTES + MR_WIDE_BYTES));
        if (sorted.type == MR_TYPE_INT && roll(dice, 2))
            over.times = sorted;
        if (sorted.type == MR_TYPE_FLOAT && roll(dice, 2))
            over.size += MR_OVER_ROUNDED_ROWS_MAX;
        const mr_status status = mr_over_run(&over, offsets, count);
        CHECK(status == MR_OK || (status == MR_OVERFLOW && is_sum));
        for (size_t row = 0; status == MR_OK && row < rows; row++)
            CHECK(!over.result.nulls[row] || !over.result.values[row]);
        free(over.result.text);
        free(over.scratch);
        free_array(over.result);
    }
}

/* Each row finds itself or an equal one among the sorted rows. */
static void search_rows(dice *dice, drawn_column times, mr_array sorted, mr_asof asof, uint64_t *numbers)
{
    for (size_t row = 0; row < times.rows; row++)
        if (sorted.nulls[row]) /* the right rows of a join have no nulls, so these get the least value */
            sorted.values[row] = sorted.type == MR_TYPE_INT     ? MR_ORDERED_SIGN
                                 : sorted.type == MR_TYPE_FLOAT ? (uint64_t)0xFFF << 52
                                                                : 0;
    asof.times = sorted;
    asof.hints = calloc(asof.count, 8);
    asof.strategy = (mr_asof_strategy)roll(dice, mr_type_is_text(sorted.type) ? 2 : 3);
    asof.allows_equal = 1;
    mr_asof_match(&asof, &times.column, times.rows, numbers);
    for (size_t row = 0; row < times.rows; row++) {
        CHECK((numbers[row] == MR_ARRAY_NO_ROW) == times.column.null[row]);
        CHECK(times.column.null[row] || times.column.null[numbers[row]] ||
              !compare_rows(&times.array, row, numbers[row]));
    }
    mr_array_get(&times.array, 0, numbers, times.rows, &times.column);
    free(asof.hints);
}

void check_analytic(void)
{
    static const mr_type TYPES[] = {MR_TYPE_INT, MR_TYPE_FLOAT, MR_TYPE_STRING};
    static const size_t SIZES[] = {1, 2, 24, 25, 65, 300, MR_BATCH};
    dice dice = {57};
    uint8_t *text = make_text(&dice, TEXT_SIZE);
    for (int round = 0; round < 200; round++) {
        const size_t rows = SIZES[roll(&dice, sizeof SIZES / sizeof *SIZES)];
        const drawn_column key = draw_column(&dice, TYPES[roll(&dice, 3)], rows, text);
        const drawn_column argument = draw_column(&dice, TYPES[roll(&dice, 3)], rows, text);
        uint64_t *numbers = fresh(rows * 8);
        uint64_t *order = fresh(rows * 8);
        const size_t count = number_partitions(key, 1 + (uint32_t)roll(&dice, 2), numbers);
        uint64_t *offsets = calloc(count + 1, 8);
        const size_t largest = mr_partition_offsets(numbers, rows, count, offsets);
        mr_partition_order(numbers, rows, count, offsets, order);
        sort_rows(argument, offsets, count, largest, order);
        mr_array sorted = empty_array(argument.array.type, rows);
        sorted.text = argument.array.text;
        mr_array_gather(&argument.array, order, rows, &sorted);
        const mr_array restored = empty_array(sorted.type, rows);
        mr_array_scatter(&sorted, order, rows, &restored);
        CHECK(!memcmp(restored.values, argument.array.values, rows * 8));
        CHECK(!memcmp(restored.nulls, argument.array.nulls, rows));
        run_functions(&dice, sorted, rows, offsets, count, largest);
        search_rows(&dice, argument, sorted, (mr_asof){.offsets = offsets, .count = count, .order = order}, numbers);
        free_array(restored);
        free_array(sorted);
        free(offsets);
        free(order);
        free(numbers);
        free_column(argument);
        free_column(key);
    }
    free(text);
}
