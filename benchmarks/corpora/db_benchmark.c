/* db_benchmark groups|x|small|medium|big ROWS SEED > FILE: the tables of db-benchmark as CSV, of any size.
 *
 * `groups` is its table G1 with ROWS rows, and 100 as K. A key of K or ROWS / K values is a text (id1 to id3) or a
 * number (id4 to id6); v1 is a whole number up to 5, v2 one up to 15, and v3 a fraction below 100 of six decimals. All
 * are uniform.
 *
 * `x` is the left table of the joins, with ROWS rows. It is joined with `small`, `medium` and `big`, which have ROWS
 * divided by a million, by a thousand, and by one: 10 or more. For each of these sizes there is a key, id1 to id3. Of
 * its values 9 in 11 are in both tables, 1 in 11 only in x and 1 in 11 only in the others. A value is once in a table
 * of its size. id4 to id6 are the same keys as text.
 */
#include "random_words.h"

#include <string.h>

#define K 100u
#define KEYS 3
#define FRACTIONS 100000000u /* v, in millionths */
#define TABLES 4

static const char *const NAMES[TABLES] = {"x", "small", "medium", "big"};
static const uint32_t HAS_KEYS[TABLES] = {3, 1, 2, 3};

static uint32_t at_least_ten(uint32_t number)
{
    return number < 10 ? 10 : number;
}

static void shuffle(rng *r, uint32_t *values, uint32_t count)
{
    for (uint32_t left = count; left > 1; left--) {
        uint32_t other = rng_below(r, left), value = values[other];
        values[other] = values[left - 1];
        values[left - 1] = value;
    }
}

/* Returns the column of a key with `size` values in one table: each value once, then any of them, in random order. The
 * values come from one permutation of 1 to size * 11 / 10, which depends on the key alone. */
static uint32_t *make_keys(uint64_t seed, uint32_t key, uint32_t size, int is_left, uint32_t rows, rng *r)
{
    uint32_t all = size + size / 10, shared = size - size / 10, *values = allocate(all * sizeof *values);
    rng own = rng_seed(seed + 1 + key);
    for (uint32_t i = 0; i < all; i++)
        values[i] = i + 1;
    shuffle(&own, values, all);
    if (!is_left)
        memmove(values + shared, values + size, (size - shared) * sizeof *values);
    uint32_t *column = allocate(rows * sizeof *column);
    for (uint32_t i = 0; i < rows; i++)
        column[i] = values[i < size ? i : rng_below(r, size)];
    shuffle(r, column, rows);
    free(values);
    return column;
}

static char *put_id(char *at, uint32_t number, unsigned digits)
{
    char text[16];
    at = put_text(at, "id");
    size_t size = (size_t)(put_number(text, number) - text);
    for (; size < digits; digits--)
        *at++ = '0';
    memcpy(at, text, size);
    at += size;
    *at++ = ',';
    return at;
}

static char *put_whole(char *at, uint32_t number)
{
    at = put_number(at, number);
    *at++ = ',';
    return at;
}

static char *put_last(char *at, rng *r)
{
    at = put_fraction(at, (int32_t)rng_below(r, FRACTIONS), 1000000);
    *at++ = '\n';
    return at;
}

static void write_groups(corpus *c, uint32_t rows, rng *r)
{
    uint32_t many = rows / K ? rows / K : 1;
    c->used = (size_t)(put_text((char *)c->buffer, "id1,id2,id3,id4,id5,id6,v1,v2,v3\n") - (char *)c->buffer);
    for (; rows; rows--) {
        corpus_make_room(c);
        char *at = (char *)c->buffer + c->used;
        at = put_id(at, 1 + rng_below(r, K), 3);
        at = put_id(at, 1 + rng_below(r, K), 3);
        at = put_id(at, 1 + rng_below(r, many), 10);
        at = put_whole(at, 1 + rng_below(r, K));
        at = put_whole(at, 1 + rng_below(r, K));
        at = put_whole(at, 1 + rng_below(r, many));
        at = put_whole(at, 1 + rng_below(r, 5));
        at = put_whole(at, 1 + rng_below(r, 15));
        c->used = (size_t)(put_last(at, r) - (char *)c->buffer);
    }
}

static void write_side(corpus *c, uint32_t table, uint32_t rows, uint64_t seed, rng *r)
{
    uint32_t sizes[KEYS] = {at_least_ten(rows / 1000000), at_least_ten(rows / 1000), rows}, keys = HAS_KEYS[table];
    uint32_t count = table ? sizes[table - 1] : rows, *column[KEYS];
    char *at = (char *)c->buffer;
    for (uint32_t key = 0; key < keys; key++)
        column[key] = make_keys(seed, key, sizes[key], !table, count, r);
    for (uint32_t key = 0; key < 2 * keys; key++) { /* id1 and on, then id4 and on */
        at = put_text(at, "id");
        at = put_whole(at, 1 + key % keys + (key < keys ? 0 : KEYS));
    }
    c->used = (size_t)(put_text(at, table ? "v2\n" : "v1\n") - (char *)c->buffer);
    for (uint32_t row = 0; row < count; row++) {
        corpus_make_room(c);
        at = (char *)c->buffer + c->used;
        for (uint32_t key = 0; key < keys; key++)
            at = put_whole(at, column[key][row]);
        for (uint32_t key = 0; key < keys; key++)
            at = put_id(at, column[key][row], 1);
        c->used = (size_t)(put_last(at, r) - (char *)c->buffer);
    }
    for (uint32_t key = 0; key < keys; key++)
        free(column[key]);
}

int main(int argc, char **argv)
{
    uint32_t table = 0, rows = argc == 4 ? (uint32_t)strtoul(argv[2], NULL, 10) : 0;
    while (rows >= 10 && table < TABLES && strcmp(argv[1], NAMES[table]))
        table++;
    if (rows < 10 || (table == TABLES && strcmp(argv[1], "groups"))) {
        fprintf(stderr, "usage: db_benchmark groups|x|small|medium|big ROWS SEED > FILE, with 10 rows or more\n");
        return 2;
    }
    uint64_t seed = strtoull(argv[3], NULL, 10);
    rng r = rng_seed(seed + 10 + table);
    corpus c = corpus_open("0");
    if (table == TABLES)
        write_groups(&c, rows, &r);
    else
        write_side(&c, table, rows, seed, &r);
    corpus_flush(&c);
    free(c.buffer);
    return 0;
}
