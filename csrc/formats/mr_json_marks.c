#include "formats/mr_json_marks.h"

#include <string.h>

void mr_json_marks_begin(mr_json_marks *marks, size_t at)
{
    marks->at[0] = (uint32_t)at - 1;
    marks->found = 1;
    marks->before = marks->line = marks->line_count = 0;
    marks->scanned = marks->len = at;
    marks->inside = marks->escaped = 0;
}

/* Returns the bytes of a lane that are behind a backslash which is not escaped itself. */
static uint64_t escaped_bytes(mr_json_marks *marks, uint64_t backslashes)
{
    uint64_t escaped = marks->escaped;
    for (uint64_t left = backslashes & ~escaped; left;) {
        uint64_t first = left & -left;
        escaped |= first << 1;
        left &= ~(first | first << 1);
    }
    marks->escaped = (backslashes & ~escaped) >> 63;
    return escaped;
}

static void add_lane(mr_json_marks *marks, const uint64_t *masks, size_t at)
{
    uint64_t quotes = masks[0], ends = masks[3];
    if (masks[1] | marks->escaped)
        quotes &= ~escaped_bytes(marks, masks[1]);
    uint64_t inside = mr_mask_parity(quotes) ^ marks->inside;
    for (uint64_t open = ends & inside; open; open = ends & inside) /* no string goes on behind its line */
        inside ^= 0 - (open & -open);
    marks->inside = 0 - (inside >> 63);
    uint64_t wanted = (masks[2] & ~inside) | (quotes & inside) | ends;
    uint32_t found = marks->found, line_count = marks->line_count;
    for (; wanted; wanted &= wanted - 1) {
        unsigned bit = (unsigned)__builtin_ctzll(wanted);
        marks->at[found] = (uint32_t)at + bit;
        marks->lines[line_count] = found++;
        line_count += ends >> bit & 1;
    }
    marks->found = found;
    marks->line_count = line_count;
}

mr_status mr_json_marks_scan(mr_json_marks *marks, const uint8_t *text, size_t len, int final)
{
    marks->len = len;
    marks->found -= marks->before;
    memmove(marks->at, marks->at + marks->before, marks->found * sizeof *marks->at);
    marks->before = marks->line = marks->line_count = 0;
    if (marks->room - marks->found < MR_JSON_SCAN + 2)
        return MR_NEED_ROOM;
    size_t left = len - marks->scanned < marks->wanted ? len - marks->scanned : marks->wanted;
    marks->wanted = marks->wanted < MR_JSON_SCAN ? 2 * marks->wanted : MR_JSON_SCAN;
    size_t lanes = left / MR_MASK_LANE, rest = left % MR_MASK_LANE;
    marks->mask(text + marks->scanned, lanes, marks->masks);
    for (size_t i = 0; i < lanes; i++, marks->scanned += MR_MASK_LANE)
        add_lane(marks, marks->masks + i * MR_JSON_MASKS, marks->scanned);
    if (!final || marks->scanned + rest < len)
        return MR_OK;
    if (rest) { /* the page after the text may not exist */
        uint8_t lane[MR_MASK_LANE] = {0};
        memcpy(lane, text + marks->scanned, rest);
        marks->mask(lane, 1, marks->masks);
        add_lane(marks, marks->masks, marks->scanned);
        marks->scanned = len;
    }
    uint32_t last = marks->line_count ? marks->lines[marks->line_count - 1] : 0;
    if (mr_json_behind(marks, last) < len) { /* the last line has no LF */
        marks->lines[marks->line_count++] = marks->found;
        marks->at[marks->found++] = (uint32_t)len;
    }
    return MR_OK;
}
