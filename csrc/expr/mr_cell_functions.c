#include "expr/mr_cell_functions.h"

#include "expr/mr_nulls.h"
#include "formats/mr_json_text.h"
#include "values/mr_cell_json.h"
#include "values/mr_wide.h"

#define LIMB_UNIT ((mr_wide)1 << MR_LIMB_BITS)
#define TOP_LIMB 4
#define COUNT_MAX ((uint64_t)1 << 37)
#define KEY_SIGN ((mr_wide_magnitude)1 << 127)

/* ---- text */

/* Whether canonical JSON may have NaN or an infinity. These begin the text, or follow a mark. */
static int may_have_name(mr_string text)
{
    int has_name = text.size && (*text.at == 'N' || *text.at == 'I');
    for (size_t i = 1; i < text.size; i++) {
        const uint8_t before = text.at[i - 1];
        const int follows_mark = (before == ',') | (before == ':') | (before == '[') | (before == '-');
        has_name |= follows_mark & ((text.at[i] == 'N') | (text.at[i] == 'I'));
    }
    return has_name;
}

static mr_status unquote(mr_string text, mr_string *result, mr_room_left *room)
{
    const uint8_t *bad = NULL;
    if (text.size < 2)
        return MR_CORRUPT;
    if (!mr_room_has(room, text.size))
        return MR_NEED_ROOM;
    *result = (mr_string){room->at, mr_json_unescape(text.at + 1, text.size - 2, room->at, &bad)};
    room->at += result->size;
    return bad ? MR_CORRUPT : MR_OK;
}

static inline mr_status text_of(const mr_cell_call *call, mr_string cell, mr_string *result, mr_room_left *room)
{
    uint8_t *start = room->at;
    mr_status status = MR_OK;
    *result = cell;
    if (call->operation == MR_CELL_SAME)
        return MR_OK;
    if (call->operation == MR_CELL_JSON) {
        status = mr_cell_to_json(call->layout, cell, MR_LIST_NULLS, room);
    } else if (call->operation == MR_UUID_TEXT) {
        if (cell.size != MR_WIDE_BYTES)
            return MR_CORRUPT;
        if (!mr_room_has(room, MR_WIDE_CHARS))
            return MR_NEED_ROOM;
        if (call->number)
            *room->at++ = '"';
        room->at += mr_uuid_format(cell.at, room->at);
        if (call->number)
            *room->at++ = '"';
    } else {
        const int is_field = call->operation == MR_CELL_JSON_FIELD && cell.size;
        if (is_field && *cell.at == '"')
            return unquote(cell, result, room);
        if (!may_have_name(cell))
            return MR_OK;
        status = is_field && (*cell.at | 0x20) != '{' ? MR_CORRUPT : mr_json_normalize(cell, MR_LIST_NULLS, room);
    }
    *result = (mr_string){start, (size_t)(room->at - start)};
    return status;
}

/* ---- lists with nulls, which an aggregation collects as bytes */

static inline mr_status member_of(const mr_column *values, int is_null, size_t row, mr_string *result,
                                  mr_room_left *room)
{
    uint8_t *start = room->at;
    int fits;
    if (is_null)
        fits = mr_room_put_byte(room, 0);
    else if (!mr_type_is_text(values->type))
        fits = mr_member_put_number(room, values->type, values->numbers[row]);
    else /* an empty string may have no address */
        fits = values->strings[row].size ? mr_member_put(room, values->strings[row]) : mr_room_put_byte(room, 1);
    *result = (mr_string){start, (size_t)(room->at - start)};
    return fits ? MR_OK : MR_NEED_ROOM;
}

static mr_status of_members(const mr_layout *layout, mr_string cell, mr_string *result, mr_room_left *room)
{
    static const mr_layout BYTES[] = {{.kind = MR_LAYOUT_LIST, .children = 1}, {.kind = MR_LAYOUT_BINARY}};
    uint8_t *start = room->at;
    mr_members members;
    if (!mr_members_open(&members, BYTES, cell))
        return MR_CORRUPT;
    const size_t count = members.count;
    if (!mr_room_has(room, cell.size) || !mr_list_cell_begin(room))
        return MR_NEED_ROOM;
    for (mr_string member; members.count; mr_room_put(room, member.at, member.size))
        if (!mr_members_take(&members, BYTES + 1, &member))
            return MR_CORRUPT;
    mr_list_cell_end(room, start, count, layout[1].width);
    *result = (mr_string){start, (size_t)(room->at - start)};
    return MR_OK;
}

/* ---- wide numbers */

/* What stays the same for all rows. */
typedef struct {
    mr_wide unit_a, unit_b; /* by which the operands get the places with which they are computed */
    mr_wide limit;          /* the least number with too many digits */
} factors;

static factors factors_of(const mr_cell_call *call)
{
    factors all = {1, 1, mr_wide_power(MR_WIDE_DIGITS)};
    unsigned scale = call->scale_a > call->scale_b ? call->scale_a : call->scale_b;
    if (call->operation == MR_WIDE_INT) {
        all.unit_a = mr_wide_power(call->scale_a);
    } else if (call->operation == MR_WIDE_RESCALE) {
        all.unit_a = mr_wide_power(call->scale_out - call->scale_a);
    } else if (call->operation >= MR_WIDE_EQUAL && call->operation != MR_WIDE_MULTIPLY) {
        all.unit_a = mr_wide_power(scale - call->scale_a);
        all.unit_b = mr_wide_power(scale - call->scale_b);
    }
    return all;
}

static inline int load(const mr_column *column, size_t row, mr_wide *value)
{
    if (mr_type_is_text(column->type))
        return mr_wide_load(column->strings[row], value);
    *value = (int64_t)column->numbers[row];
    return 1;
}

static inline int rescale(mr_wide *value, mr_wide unit)
{
    return unit == 1 || !__builtin_mul_overflow(*value, unit, value);
}

static inline mr_status put_wide(mr_column *out, size_t row, mr_wide value, mr_room_left *room)
{
    if (!mr_type_is_text(out->type)) {
        out->numbers[row] = (uint64_t)value;
        return (int64_t)value == value ? MR_OK : MR_CORRUPT;
    }
    if (!mr_room_has(room, MR_WIDE_BYTES))
        return MR_NEED_ROOM;
    mr_wide_store(room->at, value);
    out->strings[row] = (mr_string){room->at, MR_WIDE_BYTES};
    room->at += MR_WIDE_BYTES;
    return MR_OK;
}

static inline mr_status put_real(mr_column *out, size_t row, double real)
{
    memcpy(&out->numbers[row], &real, sizeof real);
    return MR_OK;
}

/* Only the operand with fewer places is multiplied. If that overflows, it has the larger magnitude. */
static inline int compare(mr_wide x, mr_wide y, const factors *all)
{
    const int sign_x = x < 0 ? -1 : 1;
    const int sign_y = y < 0 ? -1 : 1;
    if (!rescale(&x, all->unit_a))
        return sign_x;
    return rescale(&y, all->unit_b) ? (x > y) - (x < y) : -sign_y;
}

static inline int calculate(mr_cell_operation operation, mr_wide *x, mr_wide y, const factors *all)
{
    if (!rescale(x, all->unit_a) || !rescale(&y, all->unit_b))
        return 0;
    const int overflows = operation == MR_WIDE_ADD        ? __builtin_add_overflow(*x, y, x)
                          : operation == MR_WIDE_SUBTRACT ? __builtin_sub_overflow(*x, y, x)
                          : operation == MR_WIDE_MULTIPLY ? __builtin_mul_overflow(*x, y, x)
                                                          : 0;
    return !overflows && -all->limit < *x && *x < all->limit;
}

static inline mr_status compute_wide(const mr_cell_call *call, const factors *all, mr_column *out, const mr_column *a,
                                     const mr_column *b, const mr_column *c, size_t row, mr_room_left *room)
{
    const mr_cell_operation operation = call->operation;
    mr_wide x, y = 0;
    if (!load(a, row, &x) || (operation >= MR_WIDE_EQUAL && !load(b, row, &y)))
        return MR_CORRUPT;
    switch (operation) {
    case MR_WIDE_TEXT:
        if (!mr_room_has(room, MR_WIDE_CHARS))
            return MR_NEED_ROOM;
        out->strings[row] = (mr_string){room->at, mr_wide_format(x, call->scale_a, room->at)};
        room->at += out->strings[row].size;
        return MR_OK;
    case MR_WIDE_KEY:
    case MR_WIDE_OF_KEY:
        return put_wide(out, row, (mr_wide)((mr_wide_magnitude)x ^ KEY_SIGN), room);
    case MR_WIDE_OF_LIMBS:
        y = (int64_t)b->numbers[row] * LIMB_UNIT + (int64_t)c->numbers[row];
        if (!rescale(&x, LIMB_UNIT * LIMB_UNIT) || __builtin_add_overflow(x, y, &x))
            return MR_CORRUPT;
        return put_wide(out, row, x, room);
    case MR_WIDE_FLOAT:
        return put_real(out, row, mr_wide_quotient(x, call->scale_a, 1));
    case MR_WIDE_MEAN:
        if (b->numbers[row] - 1 >= COUNT_MAX)
            return MR_CORRUPT;
        return put_real(out, row, mr_wide_quotient(x, call->scale_a, b->numbers[row]));
    case MR_WIDE_INT:
        return put_wide(out, row, x / all->unit_a, room);
    case MR_WIDE_EQUAL:
        out->numbers[row] = compare(x, y, all) == 0;
        return MR_OK;
    case MR_WIDE_LESS:
        out->numbers[row] = compare(x, y, all) < 0;
        return MR_OK;
    default:
        return calculate(operation, &x, y, all) ? put_wide(out, row, x, room) : MR_CORRUPT;
    }
}

/* A sum takes five limbs of each value, so they get a loop of their own, in which the shift is a constant. */
static inline mr_status take_limbs(unsigned number, mr_column *out, const mr_column *a, size_t *next, size_t rows)
{
    const mr_string *cells = a->strings;
    uint64_t *limbs = out->numbers;
    size_t row = *next;
    for (mr_wide x; row < rows; row++) {
        if (mr_wide_load(cells[row], &x)) {
            x >>= MR_LIMB_BITS * number;
            limbs[row] = (uint64_t)(number == TOP_LIMB ? x : x & (LIMB_UNIT - 1));
        } else if (!mr_is_null(out, row)) {
            break;
        }
    }
    *next = row;
    return row < rows ? MR_CORRUPT : MR_OK;
}

static mr_status compute_rows(const mr_cell_call *call, mr_column *out, const mr_column *a, const mr_column *b,
                              const mr_column *c, size_t *next, size_t rows, mr_room_left *room)
{
    const factors all = factors_of(call);
    mr_room_left left = *room;
    mr_status status = MR_OK;
    size_t row = *next;
    for (; row < rows; row++) {
        if (mr_is_null(out, row))
            continue;
        if (call->operation >= MR_WIDE_TEXT)
            status = compute_wide(call, &all, out, a, b, c, row, &left);
        else if (call->operation == MR_CELL_MEMBER)
            status = member_of(a, b->numbers[row] != 0, row, &out->strings[row], &left);
        else if (call->operation == MR_CELL_OF_MEMBERS)
            status = of_members(call->layout, a->strings[row], &out->strings[row], &left);
        else
            status = text_of(call, a->strings[row], &out->strings[row], &left);
        if (status)
            break;
    }
    *room = left;
    *next = row;
    return status;
}

mr_status mr_cell_compute(const mr_cell_call *call, mr_column *out, const mr_column *a, const mr_column *b,
                          const mr_column *c, size_t *row, size_t rows, mr_room_left *room)
{
    switch (call->operation) {
    case MR_CELL_PYTHON:
        while (*row < rows && mr_is_null(out, *row))
            ++*row;
        return *row < rows ? MR_CORRUPT : MR_OK;
    case MR_WIDE_LIMB:
        switch (call->number) {
        case 0:
            return take_limbs(0, out, a, row, rows);
        case 1:
            return take_limbs(1, out, a, row, rows);
        case 2:
            return take_limbs(2, out, a, row, rows);
        case 3:
            return take_limbs(3, out, a, row, rows);
        default:
            return take_limbs(TOP_LIMB, out, a, row, rows);
        }
    default:
        return compute_rows(call, out, a, b, c, row, rows, room);
    }
}
