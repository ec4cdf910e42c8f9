/* Ids that come again, in tables of every size and with old ones in a second table, against a list of all events. */
#include "driver.h"
#include "streaming/mr_seen.h"
#include "streaming/mr_windows.h"

enum { SLOTS_BITS = 9, IDS = 200, ROWS = 64, ROUNDS = 300, BLOCKS = 14 };

typedef struct {
    int64_t time[IDS]; /* the greatest of each id, or MR_TIME_NONE */
} list;

/* Takes a batch of random events, whose ids are numbers in a column, and compares what is kept. */
static void check_batch(dice *dice, mr_seen *seen, const mr_seen *older, const mr_bloom *known, list *list, int64_t now)
{
    size_t rows = roll(dice, ROWS + 1), wanted = 0, changed, found;
    uint64_t *numbers = fresh(rows * 8), *times = fresh(rows * 8), *marks = fresh(rows * 8), late = 0, old = 0;
    uint32_t *taken = fresh(rows * 4), *kept = fresh(rows * 4), by = 0;
    mr_seen_id *ids = fresh(rows * sizeof *ids);
    for (size_t i = 0; i < rows; i++) {
        numbers[i] = roll(dice, IDS);
        taken[i] = (uint32_t)i;
        times[i] = (uint64_t)(now + (int64_t)roll(dice, 60) - 40);
        marks[i] = (uint64_t)now;
        int64_t time = (int64_t)times[i], *before = &list->time[numbers[i]];
        if (time + seen->within <= now) {
            old++;
            continue;
        }
        if (*before == MR_TIME_NONE || *before + seen->within <= now)
            kept[wanted++] = (uint32_t)i;
        *before = time > *before ? time : *before;
    }
    mr_column column = {.type = MR_TYPE_INT, .numbers = numbers};
    mr_seen_hash(&column, &by, 1, (mr_hash128){1, 2}, taken, rows, ids);
    if (older)
        mr_seen_fetch(seen, older, known, ids, rows);
    found = mr_seen_deduplicate(seen, ids, rows, taken, times, marks, &changed, &late);
    CHECK(found == wanted && late == old && changed <= rows - old && !memcmp(taken, kept, found * 4));
    mr_seen_expire(seen, now, roll(dice, 200));
    free(numbers);
    free(times);
    free(marks);
    free(taken);
    free(kept);
    free(ids);
}

void check_seen(void)
{
    dice dice = {1978};
    list list;
    mr_seen seen = {fresh_slots(sizeof(mr_seen_id) << SLOTS_BITS), SLOTS_BITS, 0, 0, 25}, older = seen;
    uint32_t *words = fresh_slots(BLOCKS * MR_BLOOM_WORDS * 4);
    mr_bloom known = {words, BLOCKS};
    for (size_t i = 0; i < IDS; i++)
        list.time[i] = MR_TIME_NONE;
    for (int64_t round = 0; round < ROUNDS; round++) {
        if (round == ROUNDS / 2) { /* the table is put away, and a new one begins */
            CHECK(mr_seen_fill_bloom(&seen, &known) > round / 3 - 25);
            older = seen;
            seen = (mr_seen){fresh_slots(sizeof(mr_seen_id) << SLOTS_BITS), SLOTS_BITS, 0, 0, 25};
        }
        check_batch(&dice, &seen, older.slots == seen.slots ? 0 : &older, &known, &list, round / 3);
        CHECK(seen.used <= IDS);
    }
    mr_seen_expire(&seen, 1000, 1 << SLOTS_BITS);
    CHECK(!seen.used);
    free(seen.slots);
    free(older.slots);
    free(words);
}
