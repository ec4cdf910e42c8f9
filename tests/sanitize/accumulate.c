/* The table of float sums, which gets not a byte more than it asks for. */
#include "driver.h"
#include "aggregates/mr_accumulate.h"

#define FIRST_BITS 6

typedef struct {
    mr_accumulate_table table;
    void *chunk[4096]; /* of the arena */
    size_t chunks;
} accumulators;

static accumulators *open_table(void)
{
    accumulators *all = fresh(sizeof *all);
    *all =
        (accumulators){.table = {.bits = FIRST_BITS, .slots = fresh_slots(sizeof(mr_accumulate_slot) << FIRST_BITS)}};
    return all;
}

static void close_table(accumulators *all)
{
    while (all->chunks)
        free(all->chunk[--all->chunks]);
    free(all->table.slots);
    free(all);
}

static void add_all(accumulators *all, const uint8_t *const *keys, const uint32_t *sizes, const double *values,
                    size_t n)
{
    mr_accumulate_table *table = &all->table;
    size_t next = 0;
    while (mr_accumulate_add(table, keys, sizes, values, n, &next) == MR_NEED_ROOM) {
        if (table->want_bytes) {
            CHECK(all->chunks < sizeof all->chunk / sizeof *all->chunk);
            table->arena_room = table->want_bytes;
            table->arena = all->chunk[all->chunks++] = fresh(table->want_bytes);
        } else {
            void *old = table->slots;
            mr_accumulate_rehash(table, fresh_slots(sizeof(mr_accumulate_slot) << (table->bits + 1)), table->bits + 1);
            free(old);
        }
    }
    CHECK(next == n);
}

/* Row i has key i % key_count, which is a number in a block of exactly its size. */
static void check_rows(dice *dice, size_t n, size_t key_count)
{
    accumulators *all = open_table();
    const uint8_t **keys = fresh(n * sizeof *keys);
    uint32_t *sizes = fresh(n * sizeof *sizes);
    double *values = fresh(n * sizeof *values);
    for (size_t i = 0; i < n; i++) {
        char number[400];
        sizes[i] =
            (uint32_t)snprintf(number, sizeof number, "%0*zu", 1 + (int)(i % key_count % 30) * 10, i % key_count);
        keys[i] = exact(number, sizes[i]);
        values[i] = (double)roll(dice, 2001) - 1000; /* whole numbers, which doubles add exactly */
    }
    add_all(all, keys, sizes, values, n);
    CHECK(all->table.used == (n < key_count ? n : key_count));
    for (const mr_accumulate_slot *slot = all->table.slots; slot < all->table.slots + (1 << all->table.bits); slot++) {
        if (!slot->entry)
            continue;
        size_t key = 0;
        for (uint32_t i = 0; i < slot->key_size; i++)
            key = key * 10 + slot->entry->key[i] - '0';
        double total = 0;
        uint64_t count = 0;
        for (size_t i = key; i < n; i += key_count, count++)
            total += values[i];
        uint64_t bits;
        CHECK(mr_sum_divide(&slot->entry->sum, 1, &bits) == MR_OK);
        CHECK(!memcmp(&bits, &total, sizeof bits) && slot->entry->count == count);
    }
    for (size_t i = 0; i < n; i++)
        free((void *)(uintptr_t)keys[i]);
    free(keys), free(sizes), free(values);
    close_table(all);
}

/* Sums that become wide take their limbs from the arena. A value that has waited for them is counted once. */
static void check_wide(dice *dice)
{
    accumulators *all = open_table();
    const uint8_t *keys[3] = {(const uint8_t *)"a", (const uint8_t *)"b", (const uint8_t *)"c"};
    const uint32_t sizes[3] = {1, 1, 1};
    for (int round = 0; round < 100; round++) {
        double values[3];
        for (int i = 0; i < 3; i++)
            memcpy(&values[i], &(uint64_t){roll(dice, MR_SUM_INFINITY)}, sizeof *values);
        add_all(all, keys, sizes, values, 3);
    }
    CHECK(all->table.used == 3 && all->chunks == 6); /* an entry and its limbs, each */
    for (size_t i = 0; i < 1 << FIRST_BITS; i++)
        CHECK(!all->table.slots[i].entry || all->table.slots[i].entry->count == 100);
    close_table(all);
}

void check_accumulate(void)
{
    dice dice = {11};
    static const size_t sizes[] = {0, 1, 2, 63, 64, 65, 1000};
    for (size_t i = 0; i < sizeof sizes / sizeof *sizes; i++)
        for (size_t key_count = 1; key_count <= 500; key_count = key_count * 7 + 3)
            check_rows(&dice, sizes[i], key_count);
    check_wide(&dice);
}
