/* GCC would move the size and the type of each value through a vector register, and merge the jumps of run_record(). */
#if !defined(__clang__)
#pragma GCC optimize("no-tree-slp-vectorize", "no-gcse", "no-crossjumping")
#endif

#include "mapper/mr_mapper.h"

#include "mapper/mr_mapper_classes.h"
#include "mapper/mr_mapper_csv.h"
#include "mapper/mr_mapper_json.h"
#include "mapper/mr_mapper_numbers.h"
#include "mapper/mr_mapper_pairs.h"
#include "mapper/mr_mapper_sequences.h"

#define NAME_OF(name, target) #name,
const char *const mr_mapper_operation_names[] = {MR_MAPPER_OPERATIONS(NAME_OF)};

enum { TARGET_REGISTER, TARGET_FORWARD, TARGET_ANYWHERE };
#define TARGET_OF(name, target) TARGET_##target,
static const uint8_t target_kinds[] = {MR_MAPPER_OPERATIONS(TARGET_OF)};

size_t mr_mapper_prepare(mr_mapper_instruction *code, size_t count, size_t register_count)
{
    if (register_count > MR_MAPPER_REGISTERS_MAX)
        return 0;
    for (size_t index = 0; index < count; index++) {
        const mr_mapper_instruction instruction = code[index];
        if (instruction.operation >= MR_MAPPER_OPERATION_COUNT)
            return index;
        if (instruction.a >= register_count || instruction.b >= register_count || instruction.c >= register_count)
            return index;
        const int kind = target_kinds[instruction.operation];
        if (instruction.target >= (kind == TARGET_REGISTER ? register_count : count))
            return index;
        if (kind == TARGET_FORWARD && instruction.target <= index)
            return index;
        if (index == count - 1 && instruction.operation != MR_MAPPER_END)
            return index;
        code[index].target *= kind == TARGET_REGISTER ? sizeof(value) : 1;
        code[index].a *= sizeof(value);
        code[index].b *= sizeof(value);
        code[index].c *= sizeof(value);
    }
    return count;
}

int mr_mapper_set_add(mr_mapper_value *slots, uint32_t slot_count, const mr_mapper_value *member)
{
    const value scalar = canonical(*member);
    return (scalar.type & MR_MAPPER_SCALAR) && set_value(slots + slot_of(slots, slot_count, scalar), scalar);
}

/* Charges an operand's size to the work budget, for an instruction that may scan all of it. Returns the operand. */
ALWAYS_INLINE value charge_scan(mr_mapper *machine, value operand)
{
    machine->work_left -= operand.size;
    return operand;
}

#define REGISTER(operand) ((value *)(registers + instruction->operand))
#define RESULT REGISTER(target)
#define A (*REGISTER(a))
#define B (*REGISTER(b))
#define C (*REGISTER(c))

/* Threaded code: each instruction ends with its own jump to the next, which saves the loop around a switch.
 *
 * No two operations that use the same vector constant may be inlined here. GCC would load that constant in one block
 * before every instruction, and all jumps would then go through that block. */
#define LABEL_OF(name, target) &&name,
#define GO_TO(next) goto *labels[(instruction = (next))->operation]
#define JUMP_IF(condition)                 \
    if (condition)                         \
        GO_TO(code + instruction->target); \
    GO_TO(instruction + 1)
#define TRY(succeeded)                     \
    if (__builtin_expect(!(succeeded), 0)) \
        return 0;                          \
    GO_TO(instruction + 1)

/* Runs the program on the record in register 0. Returns 0 if the record must fall back to CPython. */
static int run_record(mr_mapper *machine, uint32_t plain_type)
{
    static const void *const labels[] = {MR_MAPPER_OPERATIONS(LABEL_OF)};
    const mr_mapper_instruction *const code = machine->code;
    const mr_mapper_instruction *instruction;
    char *const registers = (char *)machine->registers;
    GO_TO(code);
END:
    return 1;
FALL_BACK:
    return 0;
JUMP:
    GO_TO(code + instruction->target);
IF_TRUE:
    JUMP_IF(is_true(A));
IF_FALSE:
    JUMP_IF(!is_true(A));
NEXT:
    machine->work_left -= WORK_PER_ITERATION;
    if (machine->work_left < 0 || A.type != MR_MAPPER_LIST)
        return 0;
    JUMP_IF(take_first(&A, &B));
EMIT:
    TRY(emit(machine, A, B, plain_type));
EMIT_EACH:
    TRY(emit_each(machine, A, B, plain_type));
MOVE:
    TRY(set_value(RESULT, load(&A)));
PACK:
    TRY(pack(machine, RESULT, &A, &B));
AS_TUPLE:
    TRY(A.type == MR_MAPPER_TUPLE && set_value(RESULT, load(&A)));
UNPACK:
    TRY(unpack(RESULT, A, B.integer, C.integer));
MARK:
    TRY(set_int(RESULT, stack_size(machine)));
PUSH:
    TRY(push(machine, load(&A)));
COLLECT:
    TRY(collect(machine, RESULT, A.integer));
RANGE:
    TRY(range(machine, RESULT, &A, &B, &C));
GET:
    TRY(get_member(machine, RESULT, A, B, &C));
ITEM:
    TRY(item(machine, RESULT, A, B) || get_member(machine, RESULT, A, B, NULL));
SLICE:
    TRY(slice(machine, RESULT, A, &B, &C));
LENGTH:
    TRY(length(machine, RESULT, A));
SPLIT:
    TRY(split(machine, RESULT, charge_scan(machine, A), &B, &C));
STRIP:
    TRY(strip(machine, RESULT, charge_scan(machine, A), B, C, LEFT | RIGHT));
LSTRIP:
    TRY(strip(machine, RESULT, charge_scan(machine, A), B, C, LEFT));
RSTRIP:
    TRY(strip(machine, RESULT, charge_scan(machine, A), B, C, RIGHT));
LOWER:
    TRY(lower(machine, RESULT, A));
STARTS_WITH:
    TRY(has_affix(machine, RESULT, A, B, LEFT));
ENDS_WITH:
    TRY(has_affix(machine, RESULT, A, B, RIGHT));
JOIN:
    TRY(join(machine, RESULT, A, charge_scan(machine, B)));
REPLACE:
    TRY(replace(machine, RESULT, charge_scan(machine, A), &B, &C));
COUNT:
    TRY(count_parts(machine, RESULT, charge_scan(machine, A), B));
FIND:
    TRY(find(machine, RESULT, charge_scan(machine, A), B));
DECODE:
    TRY(decode(machine, RESULT, charge_scan(machine, A)));
FIND_RUNS:
    TRY(find_runs(machine, RESULT, charge_scan(machine, A), &B, is_true(C)));
SPLIT_CLASS:
    TRY(split_at_class(machine, RESULT, charge_scan(machine, A), &B, C.integer));
IS_OF_CLASS:
    TRY(is_of_class(RESULT, charge_scan(machine, A), &B, is_true(C)));
PARSE_JSON:
    TRY(parse_json(machine, RESULT, charge_scan(machine, A)));
PARSE_CSV:
    TRY(parse_csv(machine, RESULT, charge_scan(machine, A), &B, &C));
TO_STR:
    TRY(to_str(machine, RESULT, A));
TO_INT:
    TRY(to_int(RESULT, A));
TO_FLOAT:
    TRY(to_float(RESULT, A));
ADD:
    TRY(calculate(RESULT, MR_MAPPER_ADD, A, B) || concatenate(machine, RESULT, A, B));
SUBTRACT:
    TRY(calculate(RESULT, MR_MAPPER_SUBTRACT, A, B));
MULTIPLY:
    TRY(calculate(RESULT, MR_MAPPER_MULTIPLY, A, B));
DIVIDE:
    TRY(calculate(RESULT, MR_MAPPER_DIVIDE, A, B));
QUOTIENT:
    TRY(calculate(RESULT, MR_MAPPER_QUOTIENT, A, B));
REMAINDER:
    TRY(calculate(RESULT, MR_MAPPER_REMAINDER, A, B));
POWER:
    TRY(calculate(RESULT, MR_MAPPER_POWER, A, B));
EQUAL:
    TRY(equal(RESULT, charge_scan(machine, A), B));
LESS:
    TRY(less(RESULT, charge_scan(machine, A), B));
IN:
    TRY(is_member(RESULT, charge_scan(machine, A), B) || is_substring(machine, RESULT, A, B) ||
        is_item(machine, RESULT, A, B) || has_member(machine, RESULT, A, B));
NOT:
    TRY(set_bool(RESULT, !is_true(A)));
}

mr_mapper_stop mr_mapper_run(mr_mapper *machine, const uint8_t *input, mr_mapper_record *records, size_t count,
                             size_t *next)
{
    const uint32_t plain_type = plain_key_type(machine);
    /* Pairs point into the text buffer, so it cannot be reused during a run. Pausing at an eighth leaves most of the
     * buffer free for each record. */
    const uint8_t *text_full = machine->text + (machine->text_end - machine->text) / 8;
    const mr_mapper_pair *pairs_full = machine->pairs + MR_MAPPER_BATCH;
    machine->next_text = machine->text;
    machine->next_pair = machine->pairs;
    for (; *next < count && machine->next_pair < pairs_full && machine->next_text <= text_full; ++*next) {
        mr_mapper_record *record = records + *next;
        mr_mapper_pair *first_pair = machine->next_pair;
        machine->next_item = machine->items;
        machine->stack = machine->items_end;
        machine->work_left = ((int64_t)record->size + 1) * WORK_PER_BYTE;
        machine->measured.size = 0;
        machine->registers[0] =
            (value){.text = input + record->start, .size = record->size, .type = machine->record_type};
        const int succeeded = !record->is_declined && run_record(machine, plain_type);
        if (!succeeded || (!machine->key_type[0] && machine->next_pair > first_pair)) {
            machine->next_pair = first_pair;
            return succeeded ? MR_MAPPER_FIRST_KEY : MR_MAPPER_UNUSUAL;
        }
        record->pairs_end = (uint32_t)(machine->next_pair - machine->pairs);
    }
    return MR_MAPPER_PAUSED;
}
