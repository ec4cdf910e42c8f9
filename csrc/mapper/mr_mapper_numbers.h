/* int(), float(), str() and arithmetic in the mapper machine. Operations that overflow int64, or would raise in
 * Python, fall back to CPython. */
#ifndef MR_MAPPER_NUMBERS_H
#define MR_MAPPER_NUMBERS_H

#include "mapper/mr_mapper_text.h"
#include "values/mr_number.h"

#define NUMBER_BYTES_MAX 64 /* far below Python's smallest digit limit for int(), which counts leading zeros */

/* Slow path: parses a number that is long or has a plus sign, an exponent or surrounding whitespace (such as the CR of
 * CRLF). Returns 0 to fall back to CPython. */
NEVER_INLINE int parse_number(value *result, value text, int is_float)
{
    int64_t integer;
    double real;
    if (text.size > NUMBER_BYTES_MAX)
        return 0;
    text = strip_bytes(text, ascii_spaces, LEFT | RIGHT);
    if (is_float)
        return mr_float64_parse(text.text, text.size, &real) == MR_OK && set_float(result, real);
    return mr_int64_parse(text.text, text.size, &integer) == MR_OK && set_int(result, integer);
}

/* Computes int(operand). Returns 0 to fall back to CPython. */
ALWAYS_INLINE int to_int(value *result, value operand)
{
    int64_t integer;
    if (operand.type == MR_MAPPER_FLOAT)
        return truncate_double(result, operand.real);
    if (!(operand.type & MR_MAPPER_TEXT))
        return (operand.type & MR_MAPPER_INTEGRAL) && set_int(result, operand.integer);
    if (MR_INT64_READ(operand.text, operand.size, &integer))
        return set_int(result, integer);
    return parse_number(result, operand, 0);
}

/* Computes float(operand). Returns 0 to fall back to CPython. */
NEVER_INLINE int to_float(value *result, value operand)
{
    double real;
    if (!(operand.type & MR_MAPPER_TEXT))
        return to_double(operand, &real) && set_float(result, real);
    if (MR_FLOAT64_READ(operand.text, operand.size, &real))
        return set_float(result, real);
    return parse_number(result, operand, 1);
}

/* Computes str(operand) for a str, a number or None. Returns 0 to fall back to CPython. */
NEVER_INLINE int to_str(mr_mapper *machine, value *result, value operand)
{
    if (operand.type == MR_MAPPER_STR)
        return set_value(result, operand);
    uint8_t *out = allocate_text(machine, MR_FLOAT64_CHARS);
    if (!out || !(operand.type & (MR_MAPPER_NUMBER | MR_MAPPER_NONE)))
        return 0;
    if (operand.type == MR_MAPPER_INT) {
        machine->next_text = out + mr_int64_format(operand.integer, out);
    } else if (operand.type == MR_MAPPER_FLOAT) {
        machine->next_text = out + mr_float64_format(operand.real, out);
    } else {
        const char *name = operand.type == MR_MAPPER_NONE ? "None" : operand.integer ? "True" : "False";
        machine->next_text = (uint8_t *)memcpy(out, name, strlen(name)) + strlen(name);
    }
    return set_text(machine, result, out, MR_MAPPER_STR);
}

/* Computes base ** exponent by repeated squaring, for exponent >= 0. Returns 0 on overflow. */
NEVER_INLINE int int_power(value *result, int64_t base, int64_t exponent)
{
    int64_t power = 1;
    for (; exponent; exponent >>= 1) {
        if ((exponent & 1) && __builtin_mul_overflow(power, base, &power))
            return 0;
        if (exponent > 1 && __builtin_mul_overflow(base, base, &base))
            return 0;
    }
    return set_int(result, power);
}

/* Computes Python's // or % for ints, correcting C's rounding towards zero to rounding down. Returns 0 on overflow or
 * division by zero. */
ALWAYS_INLINE int divide_ints(value *result, int64_t dividend, int64_t divisor, int wants_remainder)
{
    if (!divisor || (dividend == INT64_MIN && divisor == -1))
        return 0;
    const int64_t remainder = dividend % divisor;
    const int was_rounded_up = remainder && (remainder < 0) != (divisor < 0);
    if (wants_remainder)
        return set_int(result, was_rounded_up ? remainder + divisor : remainder);
    return set_int(result, dividend / divisor - was_rounded_up);
}

/* Computes Python's // or % for floats. Returns 0 to fall back to CPython.
 *
 * floor(dividend / divisor) would be wrong when the division rounds, as in 1 // 0.1.
 */
NEVER_INLINE int divide_floats(value *result, double dividend, double divisor, int wants_remainder)
{
    const double estimate = dividend / divisor;
    if (!(fabs(estimate) < 0x1p49)) /* below this, the rounding errors of the quotient stay far from one half */
        return 0;
    const double remainder = fmod(dividend, divisor); /* fmod() is exact */
    const int was_rounded_up = remainder != 0 && (remainder < 0) != (divisor < 0);
    if (wants_remainder)
        return set_float(result, copysign(was_rounded_up ? remainder + divisor : remainder, divisor));
    return set_float(result, copysign(round((dividend - remainder) / divisor) - was_rounded_up, estimate));
}

/* Applies an arithmetic operation to two ints. Returns 0 to fall back to CPython. */
ALWAYS_INLINE int calculate_ints(value *result, mr_mapper_operation operation, int64_t left, int64_t right)
{
    int64_t integer;
    switch (operation) {
    case MR_MAPPER_ADD:
        return !__builtin_add_overflow(left, right, &integer) && set_int(result, integer);
    case MR_MAPPER_SUBTRACT:
        return !__builtin_sub_overflow(left, right, &integer) && set_int(result, integer);
    case MR_MAPPER_MULTIPLY:
        return !__builtin_mul_overflow(left, right, &integer) && set_int(result, integer);
    case MR_MAPPER_POWER:
        return int_power(result, left, right);
    default:
        return divide_ints(result, left, right, operation == MR_MAPPER_REMAINDER);
    }
}

/* Applies an arithmetic operation to two floats. Returns 0 to fall back to CPython. */
ALWAYS_INLINE int calculate_floats(value *result, mr_mapper_operation operation, double left, double right)
{
    switch (operation) {
    case MR_MAPPER_ADD:
        return set_float(result, left + right);
    case MR_MAPPER_SUBTRACT:
        return set_float(result, left - right);
    case MR_MAPPER_MULTIPLY:
        return set_float(result, left * right);
    case MR_MAPPER_DIVIDE:
        return right != 0 && set_float(result, left / right);
    case MR_MAPPER_POWER: { /* CPython also calls pow(), but has its own rules outside the normal range */
        const double power = pow(left, right);
        return (isnormal(power) || (left == 0 && right > 0)) && set_float(result, power);
    }
    default:
        return right != 0 && divide_floats(result, left, right, operation == MR_MAPPER_REMAINDER);
    }
}

/* Applies an arithmetic operation (ADD to POWER) to two numbers. Returns 0 to fall back to CPython. */
ALWAYS_INLINE int calculate(value *result, mr_mapper_operation operation, value left, value right)
{
    double left_real, right_real;
    const int gives_float = operation == MR_MAPPER_DIVIDE || (operation == MR_MAPPER_POWER && right.integer < 0);
    if (are_integral(left, right) && !gives_float)
        return calculate_ints(result, operation, left.integer, right.integer);
    return to_double(left, &left_real) && to_double(right, &right_real) &&
           calculate_floats(result, operation, left_real, right_real);
}

#endif
