#include "expr/mr_cell_functions.h"

#include "expr/mr_nulls.h"
#include "formats/mr_json_text.h"
#include "values/mr_cell_json.h"
#include "values/mr_wide.h"

#define LIMB_UNIT ((mr_wide)1 << MR_LIMB_BITS)
#define TOP_LIMB 4
#define COUNT_MAX ((uint64_t)1 << 37) /* the maximum values in a mean of wide decimals */
#define KEY_SIGN ((mr_wide_magnitude)1 << 127)

/* ---- text */

/* Returns whether canonical JSON may contain NaN or Infinity: it has an N or I at the start, or after one of , : [ - */
static int may_have_non_finite(mr_string text)
{
    int found = text.size && (*text.at == 'N' || *text.at == 'I');
    for (size_t i = 1; i < text.size; i++) {
        const uint8_t previous = text.at[i - 1];
        const int follows_punctuation = (previous == ',') | (previous == ':') | (previous == '[') | (previous == '-');
        found |= follows_punctuation & ((text.at[i] == 'N') | (text.at[i] == 'I'));
    }
    return found;
}

/* Writes the unescaped contents of a quoted JSON string to `buffer`. Returns MR_CORRUPT if it is invalid. */
static mr_status unquote(mr_string text, mr_string *result, mr_room_left *buffer)
{
    const uint8_t *bad_escape = NULL;
    if (text.size < 2)
        return MR_CORRUPT;
    if (!mr_room_has(buffer, text.size))
        return MR_NEED_ROOM;
    *result = (mr_string){buffer->at, mr_json_unescape(text.at + 1, text.size - 2, buffer->at, &bad_escape)};
    buffer->at += result->size;
    return bad_escape ? MR_CORRUPT : MR_OK;
}

/* Converts one value to JSON, UUID text or a CSV field, according to call->operation. If nothing changes, *result
 * points to the input. MR_CORRUPT means that Python must handle the value. */
static inline mr_status convert_to_text(const mr_cell_call *call, mr_string cell, mr_string *result,
                                        mr_room_left *buffer)
{
    uint8_t *start = buffer->at;
    mr_status status = MR_OK;
    *result = cell;
    if (call->operation == MR_CELL_SAME)
        return MR_OK;
    if (call->operation == MR_CELL_JSON) {
        status = mr_cell_to_json(call->layout, cell, MR_LIST_NULLS, buffer);
    } else if (call->operation == MR_UUID_TEXT) {
        if (cell.size != MR_WIDE_BYTES)
            return MR_CORRUPT;
        if (!mr_room_has(buffer, MR_WIDE_CHARS))
            return MR_NEED_ROOM;
        if (call->number)
            *buffer->at++ = '"';
        buffer->at += mr_uuid_format(cell.at, buffer->at);
        if (call->number)
            *buffer->at++ = '"';
    } else {
        const int is_field = call->operation == MR_CELL_JSON_FIELD && cell.size;
        if (is_field && *cell.at == '"')
            return unquote(cell, result, buffer);
        if (!may_have_non_finite(cell))
            return MR_OK;
        status = is_field && (*cell.at | 0x20) != '{' ? MR_CORRUPT : mr_json_normalize(cell, MR_LIST_NULLS, buffer);
    }
    *result = (mr_string){start, (size_t)(buffer->at - start)};
    return status;
}

/* ---- lists that may contain nulls, which an aggregation collects as encoded members */

/* Encodes one row's value, or a null, as a length-prefixed list member (mr_cell.h). */
static inline mr_status encode_member(const mr_column *values, int is_null, size_t row, mr_string *result,
                                      mr_room_left *buffer)
{
    uint8_t *start = buffer->at;
    int fits;
    if (is_null)
        fits = mr_room_put_byte(buffer, 0);
    else if (!mr_type_is_text(values->type))
        fits = mr_member_put_number(buffer, values->type, values->numbers[row]);
    else /* an empty string may have a NULL pointer, which would be encoded as a null */
        fits = values->strings[row].size ? mr_member_put(buffer, values->strings[row]) : mr_room_put_byte(buffer, 1);
    *result = (mr_string){start, (size_t)(buffer->at - start)};
    return fits ? MR_OK : MR_NEED_ROOM;
}

/* Builds a list of the type `layout` from `cell`, a list of byte strings that each hold one encoded member. */
static mr_status list_from_members(const mr_layout *layout, mr_string cell, mr_string *result, mr_room_left *buffer)
{
    static const mr_layout BYTES[] = {{.kind = MR_LAYOUT_LIST, .children = 1}, {.kind = MR_LAYOUT_BINARY}};
    uint8_t *start = buffer->at;
    mr_members members;
    if (!mr_members_open(&members, BYTES, cell))
        return MR_CORRUPT;
    const size_t count = members.count;
    if (!mr_room_has(buffer, cell.size) || !mr_list_cell_begin(buffer))
        return MR_NEED_ROOM;
    for (mr_string member; members.count; mr_room_put(buffer, member.at, member.size))
        if (!mr_members_take(&members, BYTES + 1, &member))
            return MR_CORRUPT;
    mr_list_cell_end(buffer, start, count, layout[1].width);
    *result = (mr_string){start, (size_t)(buffer->at - start)};
    return MR_OK;
}

/* ---- wide numbers */

/* Constants of a wide-number operation, computed once per batch. */
typedef struct {
    mr_wide unit_a, unit_b; /* the powers of ten that convert each operand to the working scale */
    mr_wide limit;          /* 10^38, the smallest number with too many digits */
} scale_factors;

/* Returns the powers of ten that an operation needs to align or convert the scales of its decimal operands. */
static scale_factors compute_scale_factors(const mr_cell_call *call)
{
    scale_factors scaling = {1, 1, mr_wide_power(MR_WIDE_DIGITS)};
    unsigned scale = call->scale_a > call->scale_b ? call->scale_a : call->scale_b;
    if (call->operation == MR_WIDE_INT) {
        scaling.unit_a = mr_wide_power(call->scale_a);
    } else if (call->operation == MR_WIDE_RESCALE) {
        scaling.unit_a = mr_wide_power(call->scale_out - call->scale_a);
    } else if (call->operation >= MR_WIDE_EQUAL && call->operation != MR_WIDE_MULTIPLY) {
        scaling.unit_a = mr_wide_power(scale - call->scale_a);
        scaling.unit_b = mr_wide_power(scale - call->scale_b);
    }
    return scaling;
}

/* Loads an int, a decimal or a wide number (one stored as a byte string) as a 128-bit integer. Returns 0 if it does not
 * fit. */
static inline int load_wide(const mr_column *column, size_t row, mr_wide *value)
{
    if (mr_type_is_text(column->type))
        return mr_wide_load(column->strings[row], value);
    *value = (int64_t)column->numbers[row];
    return 1;
}

/* Multiplies *value by `unit`. Returns 0 on overflow. */
static inline int rescale(mr_wide *value, mr_wide unit)
{
    return unit == 1 || !__builtin_mul_overflow(*value, unit, value);
}

/* Stores a 128-bit result: as 16 bytes if `out` holds byte strings, and otherwise as an int64. In the second case,
 * returns MR_CORRUPT if it does not fit. */
static inline mr_status put_wide(mr_column *out, size_t row, mr_wide value, mr_room_left *buffer)
{
    if (!mr_type_is_text(out->type)) {
        out->numbers[row] = (uint64_t)value;
        return (int64_t)value == value ? MR_OK : MR_CORRUPT;
    }
    if (!mr_room_has(buffer, MR_WIDE_BYTES))
        return MR_NEED_ROOM;
    mr_wide_store(buffer->at, value);
    out->strings[row] = (mr_string){buffer->at, MR_WIDE_BYTES};
    buffer->at += MR_WIDE_BYTES;
    return MR_OK;
}

static inline mr_status put_float(mr_column *out, size_t row, double value)
{
    memcpy(&out->numbers[row], &value, sizeof value);
    return MR_OK;
}

/* Compares two decimals of possibly different scales, and returns -1, 0 or 1. Only the operand with the smaller scale
 * is multiplied; if that overflows, it has the larger magnitude. */
static inline int compare_wide(mr_wide x, mr_wide y, const scale_factors *scaling)
{
    const int sign_x = x < 0 ? -1 : 1;
    const int sign_y = y < 0 ? -1 : 1;
    if (!rescale(&x, scaling->unit_a))
        return sign_x;
    return rescale(&y, scaling->unit_b) ? (x > y) - (x < y) : -sign_y;
}

/* Rescales both operands, then sets *x to their sum, difference or product. Other operations only rescale. Returns 0 if
 * the result exceeds 38 digits. */
static inline int checked_arithmetic(mr_cell_operation operation, mr_wide *x, mr_wide y, const scale_factors *scaling)
{
    if (!rescale(x, scaling->unit_a) || !rescale(&y, scaling->unit_b))
        return 0;
    int overflows = 0;
    if (operation == MR_WIDE_ADD)
        overflows = __builtin_add_overflow(*x, y, x);
    else if (operation == MR_WIDE_SUBTRACT)
        overflows = __builtin_sub_overflow(*x, y, x);
    else if (operation == MR_WIDE_MULTIPLY)
        overflows = __builtin_mul_overflow(*x, y, x);
    return !overflows && -scaling->limit < *x && *x < scaling->limit;
}

/* Computes one row of an operation on 128-bit numbers. Returns MR_CORRUPT if the row must fall back to Python. */
static inline mr_status compute_wide(const mr_cell_call *call, const scale_factors *scaling, mr_column *out,
                                     const mr_column *a, const mr_column *b, const mr_column *c, size_t row,
                                     mr_room_left *buffer)
{
    const mr_cell_operation operation = call->operation;
    mr_wide x, y = 0;
    if (!load_wide(a, row, &x) || (operation >= MR_WIDE_EQUAL && !load_wide(b, row, &y)))
        return MR_CORRUPT;
    switch (operation) {
    case MR_WIDE_TEXT:
        if (!mr_room_has(buffer, MR_WIDE_CHARS))
            return MR_NEED_ROOM;
        out->strings[row] = (mr_string){buffer->at, mr_wide_format(x, call->scale_a, buffer->at)};
        buffer->at += out->strings[row].size;
        return MR_OK;
    case MR_WIDE_KEY:
    case MR_WIDE_OF_KEY:
        return put_wide(out, row, (mr_wide)((mr_wide_magnitude)x ^ KEY_SIGN), buffer);
    case MR_WIDE_OF_LIMBS:
        y = (int64_t)b->numbers[row] * LIMB_UNIT + (int64_t)c->numbers[row];
        if (!rescale(&x, LIMB_UNIT * LIMB_UNIT) || __builtin_add_overflow(x, y, &x))
            return MR_CORRUPT;
        return put_wide(out, row, x, buffer);
    case MR_WIDE_FLOAT:
        return put_float(out, row, mr_wide_quotient(x, call->scale_a, 1));
    case MR_WIDE_MEAN:
        if (b->numbers[row] - 1 >= COUNT_MAX)
            return MR_CORRUPT;
        return put_float(out, row, mr_wide_quotient(x, call->scale_a, b->numbers[row]));
    case MR_WIDE_INT:
        return put_wide(out, row, x / scaling->unit_a, buffer);
    case MR_WIDE_EQUAL:
        out->numbers[row] = compare_wide(x, y, scaling) == 0;
        return MR_OK;
    case MR_WIDE_LESS:
        out->numbers[row] = compare_wide(x, y, scaling) < 0;
        return MR_OK;
    default:
        return checked_arithmetic(operation, &x, y, scaling) ? put_wide(out, row, x, buffer) : MR_CORRUPT;
    }
}

/* Extracts one 26-bit limb from each 128-bit number in rows [*next, rows). Stops with MR_CORRUPT at a value that does
 * not fit in 128 bits. A sum needs five limbs per value, so this has its own loop, inlined with a constant shift. */
static inline mr_status extract_limbs(unsigned limb_index, mr_column *out, const mr_column *a, size_t *next,
                                      size_t rows)
{
    const mr_string *cells = a->strings;
    uint64_t *limbs = out->numbers;
    size_t row = *next;
    for (mr_wide x; row < rows; row++) {
        if (mr_wide_load(cells[row], &x)) {
            x >>= MR_LIMB_BITS * limb_index;
            limbs[row] = (uint64_t)(limb_index == TOP_LIMB ? x : x & (LIMB_UNIT - 1));
        } else if (!mr_is_null(out, row)) {
            break;
        }
    }
    *next = row;
    return row < rows ? MR_CORRUPT : MR_OK;
}

/* Applies an operation to the non-null rows in [*next, rows). Stops at the first row that fails, and leaves its index
 * in *next. */
static mr_status compute_rows(const mr_cell_call *call, mr_column *out, const mr_column *a, const mr_column *b,
                              const mr_column *c, size_t *next, size_t rows, mr_room_left *buffer)
{
    const scale_factors scaling = compute_scale_factors(call);
    mr_room_left local_buffer = *buffer;
    mr_status status = MR_OK;
    size_t row = *next;
    for (; row < rows; row++) {
        if (mr_is_null(out, row))
            continue;
        if (call->operation >= MR_WIDE_TEXT)
            status = compute_wide(call, &scaling, out, a, b, c, row, &local_buffer);
        else if (call->operation == MR_CELL_MEMBER)
            status = encode_member(a, b->numbers[row] != 0, row, &out->strings[row], &local_buffer);
        else if (call->operation == MR_CELL_OF_MEMBERS)
            status = list_from_members(call->layout, a->strings[row], &out->strings[row], &local_buffer);
        else
            status = convert_to_text(call, a->strings[row], &out->strings[row], &local_buffer);
        if (status)
            break;
    }
    *buffer = local_buffer;
    *next = row;
    return status;
}

mr_status mr_cell_compute(const mr_cell_call *call, mr_column *out, const mr_column *a, const mr_column *b,
                          const mr_column *c, size_t *row, size_t rows, mr_room_left *buffer)
{
    switch (call->operation) {
    case MR_CELL_PYTHON:
        while (*row < rows && mr_is_null(out, *row))
            ++*row;
        return *row < rows ? MR_CORRUPT : MR_OK;
    case MR_WIDE_LIMB:
        switch (call->number) {
        case 0:
            return extract_limbs(0, out, a, row, rows);
        case 1:
            return extract_limbs(1, out, a, row, rows);
        case 2:
            return extract_limbs(2, out, a, row, rows);
        case 3:
            return extract_limbs(3, out, a, row, rows);
        default:
            return extract_limbs(TOP_LIMB, out, a, row, rows);
        }
    default:
        return compute_rows(call, out, a, b, c, row, rows, buffer);
    }
}
