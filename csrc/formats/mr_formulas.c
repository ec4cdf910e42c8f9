#include "formats/mr_formulas.h"

#include <stdlib.h>
#include <string.h>

#include "formats/mr_spreadsheet_functions.h"

#define BLOCK_LANES 16 /* the lanes whose masks are computed at a time */

static bool is_digit(uint8_t byte)
{
    return byte >= '0' && byte <= '9';
}

static bool is_lower(uint8_t byte)
{
    return byte >= 'a' && byte <= 'z';
}

static bool is_alphanumeric(uint8_t byte)
{
    return is_digit(byte) || is_lower(byte | 0x20);
}

static bool is_one_of(uint8_t byte, const char *bytes)
{
    return byte && strchr(bytes, byte);
}

static bool is_ascii_space(uint8_t byte)
{
    return byte == ' ' || (byte >= '\t' && byte <= '\r');
}

/* Returns the size of the whitespace character or byte order mark at `at`, which is before `end`; 0 if there is none.
 */
static size_t space_size(const uint8_t *at, const uint8_t *end)
{
    if (at[0] < 0x80)
        return is_ascii_space(at[0]);
    if (end - at >= 2 && at[0] == 0xC2)
        return at[1] == 0x85 || at[1] == 0xA0 ? 2 : 0;
    if (end - at < 3)
        return 0;
    if (at[0] == 0xE2 && at[1] == 0x80)
        return (at[2] >= 0x80 && at[2] <= 0x8B) || at[2] == 0xA8 || at[2] == 0xA9 || at[2] == 0xAF ? 3 : 0;
    return !memcmp(at, "\xE3\x80\x80", 3) || !memcmp(at, "\xEF\xBB\xBF", 3) ? 3 : 0;
}

static bool starts_with_sign(const uint8_t *at, const uint8_t *end)
{
    if (at[0] == 0xEF)
        return end - at >= 3 && at[1] == 0xBC && is_one_of(at[2], "\x9D\x8B\x8D\xA0");
    return at[0] == '=' || at[0] == '+' || at[0] == '-' || at[0] == '@';
}

static const uint8_t *after_digits(const uint8_t *at, const uint8_t *end)
{
    while (at < end && is_digit(*at))
        at++;
    return at;
}

/* Whether the whole text, which is not empty, is a negative number, such as -5, -.5, -1e-07 or -inf. */
static bool is_negative_number(const uint8_t *at, const uint8_t *end)
{
    if (*at++ != '-')
        return false;
    if (end - at == 3 && !memcmp(at, "inf", 3))
        return true;
    const uint8_t *const first = at;
    at = after_digits(at, end);
    const bool has_point = at < end && *at == '.';
    at = after_digits(at + has_point, end);
    if (at - first == has_point)
        return false;
    if (at < end && (*at | 0x20) == 'e') {
        at++;
        at += at < end && (*at == '+' || *at == '-');
        return at < end && after_digits(at, end) == end;
    }
    return at == end;
}

/* Whether the text begins with a name, a reference, a number or a string, possibly behind unary operators. */
static bool starts_with_operand(const uint8_t *at, const uint8_t *end)
{
    while (at < end && (is_ascii_space(*at) || is_one_of(*at, "+-@({[.$_!#'\\")))
        at++;
    /* A quote begins a string, as in =""&A1, unless it is the last byte: that one closes the cell. */
    return at < end && (is_alphanumeric(*at) || *at >= 0x80 || (*at == '"' && at + 1 < end));
}

static int compare_names(const void *left, const void *right)
{
    return strcmp(left, right);
}

#define IS_LISTED(name, names) \
    (bsearch(name, names, sizeof names / sizeof *names, sizeof *names, compare_names) != NULL)

static bool is_function_name(const uint8_t *at, const uint8_t *end)
{
    if (end - at > MR_FUNCTION_NAME_MAX)
        return false;
    char name[MR_FUNCTION_NAME_MAX + 1] = {};
    bool has_lower = false;
    for (char *to = name; at < end; at++) {
        has_lower |= is_lower(*at);
        *to++ = (char)(is_lower(*at) ? *at - 'a' + 'A' : *at);
    }
    return IS_LISTED(name, MR_SPREADSHEET_FUNCTIONS) && !(has_lower && IS_LISTED(name, MR_MATHEMATICAL_FUNCTIONS));
}

static const uint8_t *before_spaces(const uint8_t *start, const uint8_t *at)
{
    while (at > start && is_ascii_space(at[-1]))
        at--;
    return at;
}

/* Whether the parenthesis at `open` follows the name of a function. The text begins with a sign at `start`. */
static bool is_call(const uint8_t *start, const uint8_t *open)
{
    const uint8_t *const name_end = before_spaces(start, open);
    const uint8_t *name = name_end;
    while (name > start && (is_alphanumeric(name[-1]) || name[-1] == '.' || name[-1] == '_'))
        name--;
    if (name == name_end || (name_end < open && is_alphanumeric(before_spaces(start, name)[-1])))
        return false;
    /* Files store newer functions with a prefix, as in _xlfn.CONCAT, so try the name after each dot too. */
    while (!is_function_name(name, name_end)) {
        const uint8_t *const dot = memchr(name, '.', (size_t)(name_end - name));
        if (!dot)
            return false;
        name = dot + 1;
    }
    return true;
}

/* Applies a rule to the text of a cell, which lacks its opening quote. */
static bool is_formula(const uint8_t *cell, const uint8_t *end, bool is_strict)
{
    const uint8_t *sign = cell;
    for (size_t size; sign < end && (size = space_size(sign, end)); sign += size) {
        if (is_strict && (*sign == '\t' || *sign == '\r'))
            return true;
    }
    if (sign == end || !starts_with_sign(sign, end))
        return false;
    if (is_strict)
        return !is_negative_number(cell, end);
    if (*sign == '=' && starts_with_operand(sign + 1, end))
        return true;
    for (const uint8_t *at = sign + 1; at < end; at++) {
        if (*at == '|' || (*at == '(' && is_call(sign, at)))
            return true;
    }
    return false;
}

/* Returns the offset after the last of the separators in the lane at `lane_start`, or `otherwise` if it has none. */
static size_t after_last(uint64_t separators, size_t lane_start, size_t otherwise)
{
    return separators ? lane_start + MR_MASK_LANE - (size_t)__builtin_clzll(separators) : otherwise;
}

size_t mr_formulas_find(const mr_formula_search *search, const uint8_t *text, size_t size, size_t *offsets,
                        size_t capacity, size_t *consumed)
{
    static const uint8_t mark_bytes[MR_MASK_BYTES + 1] = MR_FORMULA_MARKS;
    const uint8_t layout_bytes[MR_MASK_BYTES] = {search->delimiter, '\n', search->has_quotes ? '"' : '\r'};
    uint64_t layout[BLOCK_LANES * MR_MASK_BYTES], marks[BLOCK_LANES * MR_MASK_BYTES];
    uint8_t last_lane[MR_MASK_LANE] = {};
    uint64_t in_quotes = 0; /* all ones if the previous lane ended inside quotes */
    bool is_marked = false; /* whether the cell that continues from the previous lane has a mark */
    size_t count = 0, cell_start = 0;
    for (size_t lane_start = 0; lane_start < size;) {
        const uint8_t *block = text + lane_start;
        size_t lanes = (size - lane_start) / MR_MASK_LANE;
        if (lanes > BLOCK_LANES) {
            lanes = BLOCK_LANES;
        } else if (!lanes) {
            block = memcpy(last_lane, block, size - lane_start);
            lanes = 1;
        }
        search->mask(block, lanes, layout_bytes, layout);
        search->mask(block, lanes, mark_bytes, marks);
        for (size_t index = 0; index < lanes * MR_MASK_BYTES; index += MR_MASK_BYTES, lane_start += MR_MASK_LANE) {
            uint64_t separators = layout[index] | layout[index + 1];
            if (!search->has_quotes) {
                separators |= layout[index + 2];
            } else if (layout[index + 2] | in_quotes) {
                const uint64_t quoted = mr_mask_parity(layout[index + 2]) ^ in_quotes;
                in_quotes = -(quoted >> 63);
                separators &= ~quoted;
            }
            const uint64_t marked = marks[index] | marks[index + 1] | marks[index + 2];
            uint64_t ends = search->is_strict ? separators : 0;
            if (marked | is_marked) {
                /* The bits of a cell are a run of ones. Adding its marks carries into the bit of its separator. */
                const unsigned __int128 sum = (unsigned __int128)~separators + marked + is_marked;
                is_marked = sum >> 64;
                ends |= (uint64_t)sum & separators;
            }
            for (; ends; ends &= ends - 1) {
                const size_t end = lane_start + (size_t)__builtin_ctzll(ends);
                size_t start = after_last(separators & ((ends & -ends) - 1), lane_start, cell_start);
                start += text[start] == '"'; /* spreadsheets remove it even from lines that have no quoting */
                if (!is_formula(text + start, text + end, search->is_strict))
                    continue;
                offsets[count++] = start;
                if (count == capacity) {
                    *consumed = end + 1;
                    return count;
                }
            }
            cell_start = after_last(separators, lane_start, cell_start);
        }
    }
    *consumed = cell_start;
    return count;
}
