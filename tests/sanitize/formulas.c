/* The search for spreadsheet formulas on random cells, which end where their memory ends. */
#include "driver.h"
#include "formats/mr_formulas.h"

enum { ROUNDS = 20000, PIECES_MAX = 60, PIECE_BYTES_MAX = 32 };

void check_formulas(void)
{
    static const char *const pieces[] = {
        ",",   "\n",  "\t",   "\r",       "\"",       "=",    "-",
        "@",   "(",   "|",    " ",        ".",        "1",    "e",
        "sum", "inf", "\xC2", "\xE2\x80", "\xEF\xBC", "\x9D", "FORECAST.ETS.SEASONALITY",
    };
    dice dice = {12600};
    size_t total = 0;
    for (unsigned round = 0; round < ROUNDS; round++) {
        char bytes[PIECES_MAX * PIECE_BYTES_MAX];
        size_t size = 0;
        for (uint64_t count = 1 + roll(&dice, PIECES_MAX); count; count--)
            size += (size_t)sprintf(bytes + size, "%s", pieces[roll(&dice, sizeof pieces / sizeof *pieces)]);
        const mr_formula_search search = {mr_mask_scalar, roll(&dice, 2) ? ',' : '\t', roll(&dice, 2), roll(&dice, 2)};
        uint8_t *text = exact(bytes, size);
        size_t *offsets = fresh(size * sizeof *offsets), consumed;
        const size_t count = mr_formulas_find(&search, text, size, offsets, size, &consumed);
        /* A search that stops after each formula finds the same ones. */
        size_t start = 0, offset, step;
        for (size_t i = 0; i < count; i++, start += step)
            CHECK(mr_formulas_find(&search, text + start, size - start, &offset, 1, &step) &&
                  start + offset == offsets[i]);
        CHECK(!mr_formulas_find(&search, text + start, size - start, &offset, 1, &step) && start + step == consumed);
        total += count;
        free(offsets);
        free(text);
    }
    CHECK(total > ROUNDS / 10);
}
