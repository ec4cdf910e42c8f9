/* Quality rules on dense, repetitive and invalid text: all paths agree, in exactly the memory that they request. */
#include <math.h>

#include "driver.h"
#include "corpus/mr_quality.h"

enum { TEXTS = 3, ROUNDS = 800, RULES = MR_QUALITY_STATISTICS };

static uint8_t *make_pieces(dice *dice, size_t size)
{
    static const char *const pieces[] = {"a",      " ",      "\n",         "#",           ".",      "b ",
                                         "\r\n",   "[1]",    "]",          "\u2026",      "\u2028", "-",
                                         "\u044F", "\u2019", "\U0001F600", "use cookies", "\xFF",   "\x80"};
    size_t kinds = sizeof pieces / sizeof *pieces, first = roll(dice, kinds), used = 1 + roll(dice, kinds);
    uint8_t *text = fresh(size);
    for (size_t at = 0; at < size;)
        for (const char *piece = pieces[(first + roll(dice, used)) % kinds]; *piece && at < size;)
            text[at++] = (uint8_t)*piece++;
    return text;
}

static void judge(mr_quality *quality, const mr_dispatch *cpu, mr_quality_batch batch)
{
    uint8_t *scratch = NULL;
    size_t room = 0;
    for (mr_status status; (status = mr_quality_judge(quality, cpu, &batch, scratch, &room)) != MR_OK;) {
        CHECK(status == MR_NEED_ROOM);
        room = scratch ? room : room / 8; /* less than the first guess, so that the next request is exact */
        free(scratch);
        scratch = fresh(room);
    }
    CHECK(batch.rewritten == (batch.new_offsets[TEXTS] < batch.offsets[TEXTS]));
    free(scratch);
}

void check_quality(void)
{
    static const uint8_t stop_word[1 + MR_QUALITY_PADDING] = "b";
    dice dice = {2021};
    for (unsigned round = 0; round < ROUNDS; round++) {
        mr_quality_rule rules[RULES];
        mr_quality_stop_word slots[2] = {0};
        mr_quality quality = {rules, RULES, {round % 7, round % 5 == 0, round % 3, 1, 1}, round % 2, slots, 2, 0};
        int64_t offsets[TEXTS + 1] = {0}, new_offsets[TEXTS + 1];
        int32_t failed[2][TEXTS];
        double values[TEXTS], statistics[2][TEXTS * RULES];
        mr_quality_add_stop_word(&quality, stop_word, 1);
        for (unsigned r = 0; r < RULES; r++)
            rules[r] = (mr_quality_rule){r, 0, roll(&dice, 8) ? INFINITY : 0.2};
        for (size_t i = 0; i < TEXTS; i++)
            offsets[i + 1] = offsets[i] + (int64_t)roll(&dice, round % 101 ? 400 : 100000);
        uint8_t *data = make_pieces(&dice, (size_t)offsets[TEXTS] + MR_QUALITY_PADDING);
        mr_quality_batch batch = {data, offsets, TEXTS, failed[0], values, statistics[0], new_offsets, 0};
        judge(&quality, mr_dispatch_at(MR_CPU_SCALAR), batch);
        batch.failed = failed[1];
        for (mr_cpu_level level = 0; level < MR_CPU_LEVELS; level++) {
            for (int quick = 0; quick < 2 && mr_dispatch_at(level); quick++) {
                batch.statistics = quick ? NULL : statistics[1];
                judge(&quality, mr_dispatch_at(level), batch);
                CHECK(!memcmp(failed[0], failed[1], sizeof *failed));
                CHECK(!memcmp(statistics[0], statistics[1], sizeof *statistics));
            }
        }
        free(data);
    }
}
