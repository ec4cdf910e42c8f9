/* The group table: whichever way rows find their groups, and whichever of them go through cells, keys and states have
 * the bytes that mr_ordered.h and mr_state_add() give. */
#include <math.h>

#include "driver.h"
#include "groupby/mr_grouping_keys.h"

#define KEYS 3
#define VALUES 4 /* two columns of ints, then two of floats */
#define IDS 6000 /* most different keys of a case */
#define TEXT 40

typedef struct {
    uint32_t ids, null_odds; /* the id `ids` is null */
    uint64_t first, stride;
    int is_coded, ascends;
    mr_dictionary dictionary;
    uint32_t turn; /* between ids and codes */
    uint64_t numbers[IDS];
    mr_string strings[IDS];
    uint8_t text[IDS][TEXT];
} key_source;

static uint64_t bits_of(double value)
{
    uint64_t bits;
    memcpy(&bits, &value, sizeof bits);
    return bits;
}

static void open_source(key_source *source, dice *dice, mr_type type, uint32_t ids)
{
    const uint64_t firsts[] = {0, (uint64_t)-700, INT64_MAX - 40, (uint64_t)INT64_MIN, KEY_NULL - 1};
    const uint64_t strides[] = {1, 1, 5, 1 << 20};
    source->ids = ids;
    source->null_odds = roll(dice, 2) ? 0 : 1 + (uint32_t)roll(dice, 1 << roll(dice, 13));
    source->first = firsts[roll(dice, 5)], source->stride = strides[roll(dice, 4)];
    source->is_coded = (int)roll(dice, 2), source->ascends = !roll(dice, 4), source->dictionary.serial = 0;
    size_t longest = roll(dice, 2) ? 13 : TEXT - 2;
    for (uint32_t id = 0; id < ids; id++) {
        size_t size = id < 2 ? id : 2 + roll(dice, longest + 1), at = size < 2 ? 0 : size - 2;
        memset(source->text[id], 0, TEXT);
        source->text[id][at] = (uint8_t)id, source->text[id][at + 1] = (uint8_t)(id >> 8);
        source->strings[id] = (mr_string){source->text[id], size};
        source->numbers[id] =
            type == MR_TYPE_FLOAT ? bits_of(id == 1 ? NAN : id * 0.5) : source->first + id * source->stride;
    }
}

/* Fills a column of keys, and appends its ids to those of the rows. */
static void make_keys(key_source *source, dice *dice, mr_column *column, size_t rows, size_t before, uint32_t *ids)
{
    static uint64_t serial;
    if (!source->dictionary.serial || !roll(dice, 8)) {
        source->dictionary = (mr_dictionary){.serial = ++serial, .count = source->ids};
        source->turn = (uint32_t)roll(dice, source->ids);
    }
    column->dictionary = source->is_coded && roll(dice, 10) ? &source->dictionary : 0;
    column->nulls = 0;
    for (size_t i = 0; i < rows; i++) {
        uint32_t id = (uint32_t)(source->ascends ? (before + i) / 4 % source->ids : roll(dice, source->ids));
        int is_null = source->null_odds && !roll(dice, source->null_odds);
        column->nulls += column->null[i] = (uint8_t)is_null;
        column->codes[i] = is_null ? source->ids : (id + source->turn) % source->ids;
        column->strings[i] = is_null ? (mr_string){0, 0} : source->strings[id];
        column->numbers[i] = is_null ? 0 : source->numbers[id];
        if (column->type == MR_TYPE_FLOAT && !is_null && id < 2) /* both zeros are one key, and so are all NaN */
            column->numbers[i] ^= roll(dice, 2) << 63;
        ids[i] = ids[i] * (source->ids + 1) + (is_null ? source->ids : id);
    }
}

/* Fills a column with values that fit cells, or with some at and beyond their limits. */
static void make_values(dice *dice, mr_column *column, size_t rows, int has_outliers)
{
    const int64_t ints[] = {INT64_MIN,    INT64_MAX, 1ll << 48,     (1ll << 48) - 1,
                            -(1ll << 48), 1 << 24,   (1 << 24) - 1, -(1 << 24)};
    const double floats[] = {INFINITY, -INFINITY, NAN,   -0.0,   5e-324,
                             1e-300,   1.7e308,   -1e-9, 0x1p16, 0x1.fffffffffffffp15};
    uint64_t null_odds = roll(dice, 3) ? 0 : 1 + roll(dice, 9);
    uint64_t odds = has_outliers && !roll(dice, 4) ? 1 + roll(dice, 900) : 0;
    uint64_t outlier = column->type == MR_TYPE_FLOAT ? bits_of(floats[roll(dice, 10)]) : (uint64_t)ints[roll(dice, 8)];
    column->nulls = 0;
    for (size_t i = 0; i < rows; i++) {
        int64_t value = (int64_t)roll(dice, 2000000) - 1000000;
        column->nulls += column->null[i] = null_odds && !roll(dice, null_odds);
        column->numbers[i] = column->type == MR_TYPE_FLOAT ? bits_of((double)value / 1000) : (uint64_t)value;
        column->numbers[i] = column->null[i] ? 0 : odds && !roll(dice, odds) ? outlier : column->numbers[i];
    }
}

static uint32_t choose_states(dice *dice, const mr_column *columns, mr_state *state)
{
    const mr_state_kind kinds[] = {MR_STATE_NULLS, MR_STATE_SUM,     MR_STATE_SUM,      MR_STATE_MIN,
                                   MR_STATE_MAX,   MR_STATE_SQUARES, MR_STATE_PRODUCTS, MR_STATE_LAST};
    uint32_t count = 1 + (uint32_t)roll(dice, 15);
    state[0] = (mr_state){.kind = MR_STATE_ROWS, .column = KEYS, .other = KEYS};
    for (uint32_t s = 1; s < count; s++) {
        mr_state_kind kind = kinds[roll(dice, 8)];
        uint32_t column = KEYS + (uint32_t)roll(dice, VALUES), other = KEYS + (uint32_t)roll(dice, VALUES);
        int is_pair = (kind < MR_STATE_MIN || kind > MR_STATE_LAST) && roll(dice, 2);
        state[s] = (mr_state){.kind = kind, .type = columns[column].type, .column = column};
        state[s].other = is_pair ? other : column;
    }
    return count;
}

/* The groups since the table was cleared. */
typedef struct {
    uint32_t number[IDS]; /* 1 + that of each id */
    uint64_t count, *rows, *limbs;
    mr_state_arena arena;
} reference;

static void note_rows(reference *wanted, const mr_grouping_table *table, const mr_column *columns, const uint32_t *ids,
                      size_t from, size_t to)
{
    uint64_t *rows[MR_BATCH];
    for (size_t i = from; i < to; i++) {
        if (!wanted->number[ids[i]]) {
            uint8_t key[KEYS * (2 * TEXT + 10)], *end = key;
            size_t size;
            wanted->number[ids[i]] = table->numbers[i] + 1;
            wanted->count++;
            for (uint32_t k = 0; k < table->by_count; k++)
                end = mr_ordered_put(&columns[k], i, k + 1 == table->by_count, end);
            const uint8_t *found = mr_grouping_key(table, table->numbers[i], &size);
            CHECK(size == (size_t)(end - key) && !memcmp(found, key, size));
        }
        CHECK(wanted->number[ids[i]] == table->numbers[i] + 1);
        rows[i] = wanted->rows + table->numbers[i] * table->states->words;
    }
    CHECK(wanted->count == table->used);
    for (uint32_t s = 0; s < table->states->count; s++)
        mr_state_add(&table->states->state[s], columns, rows, from, to, &wanted->arena);
}

static void compare_and_clear(reference *wanted, mr_grouping_table *table)
{
    static uint8_t found[16 * MR_PRODUCTS_BYTES], bytes[sizeof found];
    const mr_states *states = table->states;
    for (uint64_t group = 0; group < table->used; group++) {
        size_t size = (size_t)(mr_states_encode(states, wanted->rows + group * states->words, bytes) - bytes);
        mr_grouping_states(table, group); /* reading changes nothing */
        CHECK(mr_states_encode(states, mr_grouping_states(table, group), found) == found + size);
        CHECK(!memcmp(found, bytes, size));
    }
    memset(wanted->number, 0, sizeof wanted->number);
    memset(wanted->rows, 0, wanted->count * states->words * sizeof *wanted->rows);
    wanted->count = 0, wanted->arena.at = wanted->limbs;
    mr_grouping_clear(table);
}

static void check_case(dice *dice, mr_column *columns)
{
    static key_source sources[KEYS];
    static reference wanted;
    const mr_type types[] = {MR_TYPE_INT, MR_TYPE_DATE, MR_TYPE_STRING, MR_TYPE_FLOAT};
    const uint32_t by[KEYS] = {0, 1, 2}, most_ids[] = {1, IDS - 1, 76, 17},
                   by_count = (uint32_t)roll(dice, 12) * 3 / 10;
    for (uint32_t k = 0; k < by_count; k++) {
        columns[k].type = types[roll(dice, 4)];
        open_source(&sources[k], dice, columns[k].type,
                    roll(dice, 3) ? most_ids[by_count] : 1 + (uint32_t)roll(dice, 2));
    }
    mr_state state[16];
    mr_states states = {state, choose_states(dice, columns, state), 0, 0, 1};
    mr_states_compute_layout(&states);
    uint32_t numbers[MR_BATCH], ids[MR_BATCH];
    size_t words = roll(dice, 3) ? 1 << 21 : 1 << 15;
    uint64_t *memory = fresh(words * sizeof *memory);
    mr_grouping_table table = {.by = by, .by_count = by_count, .states = &states, .numbers = numbers};
    table.has_partials = roll(dice, 6) != 0;
    CHECK(mr_grouping_open(&table, memory, words));
    wanted.rows = memset(fresh(IDS * states.words * 8), 0, IDS * states.words * 8);
    wanted.arena.at = wanted.limbs = fresh(IDS * states.limbs * 8 + 8);
    int has_outliers = (int)roll(dice, 2);
    for (size_t done = 0, total = roll(dice, 4) ? 6000 : 40000, rows; done < total; done += rows) {
        rows = roll(dice, 3) ? MR_BATCH : roll(dice, MR_BATCH);
        memset(ids, 0, sizeof ids);
        for (uint32_t k = 0; k < by_count; k++)
            make_keys(&sources[k], dice, &columns[k], rows, done, ids);
        for (uint32_t v = KEYS; v < KEYS + VALUES; v++)
            make_values(dice, &columns[v], rows, has_outliers);
        for (size_t next = 0, from = 0; next < rows; from = next) {
            mr_status status = mr_grouping_add(&table, columns, rows, &next);
            note_rows(&wanted, &table, columns, ids, from, next);
            if (status != MR_OK && table.want_keys) {
                free(table.keys);
                table.keys = fresh(table.keys_room = table.want_keys);
            } else if (status != MR_OK) {
                CHECK(table.used);
                compare_and_clear(&wanted, &table);
            }
        }
        CHECK(mr_grouping_bytes(&table) <= words * sizeof *memory);
    }
    compare_and_clear(&wanted, &table);
    free(table.keys), free(memory), free(wanted.rows), free(wanted.limbs);
}

void check_grouping(void)
{
    dice dice = {1951};
    mr_column columns[KEYS + VALUES];
    for (int c = 0; c < KEYS + VALUES; c++)
        columns[c] = (mr_column){.type = c < KEYS + 2 ? MR_TYPE_INT : MR_TYPE_FLOAT,
                                 .null = fresh(MR_BATCH),
                                 .numbers = fresh(MR_BATCH * 8),
                                 .strings = fresh(MR_BATCH * sizeof(mr_string)),
                                 .codes = fresh(MR_BATCH * 4)};
    for (int round = 0; round < 150; round++)
        check_case(&dice, columns);
    for (int c = 0; c < KEYS + VALUES; c++)
        free(columns[c].null), free(columns[c].numbers), free(columns[c].strings), free(columns[c].codes);
}
