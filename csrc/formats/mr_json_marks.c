#include "formats/mr_json_marks.h"

#include <string.h>

void mr_json_marks_begin(mr_json_marks *marks, size_t offset)
{
    marks->at[0] = (uint32_t)offset - 1;
    marks->found = 1;
    marks->before = marks->line = marks->line_count = 0;
    marks->scanned = marks->len = offset;
    marks->inside = marks->escaped = 0;
}

/* Returns the mask of a lane's bytes that directly follow an unescaped backslash. */
static uint64_t escaped_bytes(mr_json_marks *marks, uint64_t backslashes)
{
    uint64_t escaped = marks->escaped;
    for (uint64_t remaining = backslashes & ~escaped; remaining;) {
        uint64_t first = remaining & -remaining;
        escaped |= first << 1;
        remaining &= ~(first | first << 1);
    }
    marks->escaped = (backslashes & ~escaped) >> 63;
    return escaped;
}

/* Appends the offsets of the structural characters, opening quotes and line ends in 64 bytes of text to marks->at.
 * Appends the index of each line end to marks->lines. */
static void add_lane(mr_json_marks *marks, const uint64_t *masks, size_t lane_start)
{
    uint64_t quotes = masks[0], line_ends = masks[3];
    if (masks[1] | marks->escaped)
        quotes &= ~escaped_bytes(marks, masks[1]);
    uint64_t inside = mr_mask_parity(quotes) ^ marks->inside;
    for (uint64_t open = line_ends & inside; open; open = line_ends & inside) /* a line end closes an open string */
        inside ^= 0 - (open & -open);
    marks->inside = 0 - (inside >> 63);
    uint64_t mark_bits = (masks[2] & ~inside) | (quotes & inside) | line_ends;
    uint32_t mark_count = marks->found, line_count = marks->line_count;
    for (; mark_bits; mark_bits &= mark_bits - 1) {
        unsigned bit = (unsigned)__builtin_ctzll(mark_bits);
        marks->at[mark_count] = (uint32_t)lane_start + bit;
        /* Branch-free: the entry is always written, but counted only for a line end. */
        marks->lines[line_count] = mark_count++;
        line_count += line_ends >> bit & 1;
    }
    marks->found = mark_count;
    marks->line_count = line_count;
}

mr_status mr_json_marks_scan(mr_json_marks *marks, const uint8_t *text, size_t len, int final)
{
    marks->len = len;
    /* Keep only the marks of the incomplete last line. */
    marks->found -= marks->before;
    memmove(marks->at, marks->at + marks->before, marks->found * sizeof *marks->at);
    marks->before = marks->line = marks->line_count = 0;
    if (marks->room - marks->found < MR_JSON_SCAN + 2)
        return MR_NEED_ROOM;
    size_t scan_size = len - marks->scanned < marks->wanted ? len - marks->scanned : marks->wanted;
    marks->wanted = marks->wanted < MR_JSON_SCAN ? 2 * marks->wanted : MR_JSON_SCAN;
    size_t lanes = scan_size / MR_MASK_LANE, tail_size = scan_size % MR_MASK_LANE;
    marks->mask(text + marks->scanned, lanes, marks->masks);
    for (size_t i = 0; i < lanes; i++, marks->scanned += MR_MASK_LANE)
        add_lane(marks, marks->masks + i * MR_JSON_MASKS, marks->scanned);
    if (!final || marks->scanned + tail_size < len)
        return MR_OK;
    if (tail_size) { /* copy the partial lane: the page after the text may be unmapped */
        uint8_t lane[MR_MASK_LANE] = {0};
        memcpy(lane, text + marks->scanned, tail_size);
        marks->mask(lane, 1, marks->masks);
        add_lane(marks, marks->masks, marks->scanned);
        marks->scanned = len;
    }
    uint32_t last = marks->line_count ? marks->lines[marks->line_count - 1] : 0;
    if (mr_json_offset_after(marks, last) < len) { /* the last line has no LF */
        marks->lines[marks->line_count++] = marks->found;
        marks->at[marks->found++] = (uint32_t)len;
    }
    return MR_OK;
}
