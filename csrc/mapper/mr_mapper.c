#include "mapper/mr_mapper.h"

#include "mapper/mr_mapper_numbers.h"
#include "mapper/mr_mapper_pairs.h"
#include "mapper/mr_mapper_sequences.h"

/* The limit on the work of a record keeps a run short, because signals wait for its end. It leaves room for a loop over
 * all pairs of a few hundred words. */
#define WORK_PER_BYTE 1024
#define WORK_PER_ITERATION 16

#define NAME_OF(name, target) #name,
const char *const mr_mapper_operation_names[] = {MR_MAPPER_OPERATIONS(NAME_OF)};

enum { TARGET_REGISTER, TARGET_FORWARD, TARGET_ANYWHERE };
#define TARGET_OF(name, target) TARGET_##target,
static const uint8_t target_kinds[] = {MR_MAPPER_OPERATIONS(TARGET_OF)};

size_t mr_mapper_check(const mr_mapper_instruction *code, size_t count, size_t register_count)
{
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
    }
    return count;
}

int mr_mapper_set_add(mr_mapper_value *slots, uint32_t slot_count, const mr_mapper_value *member)
{
    const value scalar = canonical(*member);
    return (scalar.type & MR_MAPPER_SCALAR) && set_value(slots + slot_of(slots, slot_count, scalar), scalar);
}

/* Counts an operand that an instruction may read whole as work. */
ALWAYS_INLINE value scanned(mr_mapper *machine, value operand)
{
    machine->work_left -= operand.size;
    return operand;
}

#define REGISTER(operand) (registers + instruction->operand)
#define RESULT REGISTER(target)
#define A load(REGISTER(a))
#define B load(REGISTER(b))

/* Runs the program on the record in the first register. Returns 0 if it must fall back. */
ALWAYS_INLINE int run_record(mr_mapper *machine, uint32_t plain_type)
{
    const mr_mapper_instruction *const code = machine->code;
    const mr_mapper_instruction *next = code;
    value *const registers = machine->registers;
    for (int is_usual = 1; is_usual;) {
        const mr_mapper_instruction *instruction = next++;
        switch (instruction->operation) {
        case MR_MAPPER_END:
            return 1;
        case MR_MAPPER_FALL_BACK:
            return 0;
        case MR_MAPPER_JUMP:
            next = code + instruction->target;
            break;
        case MR_MAPPER_IF_TRUE:
            if (is_true(A))
                next = code + instruction->target;
            break;
        case MR_MAPPER_IF_FALSE:
            if (!is_true(A))
                next = code + instruction->target;
            break;
        case MR_MAPPER_NEXT: {
            value *rest = REGISTER(a);
            machine->work_left -= WORK_PER_ITERATION;
            is_usual = rest->type == MR_MAPPER_LIST && machine->work_left >= 0;
            if (is_usual && rest->size) {
                const value *first = rest->items++;
                rest->size--;
                *REGISTER(b) = *first;
                next = code + instruction->target;
            }
            break;
        }
        case MR_MAPPER_EMIT:
            is_usual = emit(machine, A, B, plain_type);
            break;
        case MR_MAPPER_EMIT_EACH:
            is_usual = emit_each(machine, A, B, plain_type);
            break;
        case MR_MAPPER_MOVE:
            is_usual = set_value(RESULT, A);
            break;
        case MR_MAPPER_PACK:
            is_usual = pack(machine, RESULT, REGISTER(a), REGISTER(b));
            break;
        case MR_MAPPER_AS_TUPLE:
            is_usual = REGISTER(a)->type == MR_MAPPER_TUPLE && set_value(RESULT, A);
            break;
        case MR_MAPPER_UNPACK:
            is_usual = unpack(RESULT, A, REGISTER(b)->integer, REGISTER(c)->integer);
            break;
        case MR_MAPPER_ITEM:
            is_usual = item(machine, RESULT, A, B);
            break;
        case MR_MAPPER_SLICE:
            is_usual = slice(machine, RESULT, A, REGISTER(b), REGISTER(c));
            break;
        case MR_MAPPER_LENGTH:
            is_usual = length(machine, RESULT, A);
            break;
        case MR_MAPPER_SPLIT:
            is_usual = split(machine, RESULT, scanned(machine, A), REGISTER(b), REGISTER(c));
            break;
        case MR_MAPPER_STRIP:
            is_usual = strip(machine, RESULT, scanned(machine, A), *REGISTER(b), *REGISTER(c), LEFT | RIGHT);
            break;
        case MR_MAPPER_LSTRIP:
            is_usual = strip(machine, RESULT, scanned(machine, A), *REGISTER(b), *REGISTER(c), LEFT);
            break;
        case MR_MAPPER_RSTRIP:
            is_usual = strip(machine, RESULT, scanned(machine, A), *REGISTER(b), *REGISTER(c), RIGHT);
            break;
        case MR_MAPPER_LOWER:
            is_usual = lower(machine, RESULT, A);
            break;
        case MR_MAPPER_STARTS_WITH:
            is_usual = has_affix(machine, RESULT, A, B, LEFT);
            break;
        case MR_MAPPER_ENDS_WITH:
            is_usual = has_affix(machine, RESULT, A, B, RIGHT);
            break;
        case MR_MAPPER_TO_INT:
            is_usual = to_int(RESULT, A);
            break;
        case MR_MAPPER_TO_FLOAT:
            is_usual = to_float(RESULT, A);
            break;
        case MR_MAPPER_ADD:
            is_usual = calculate(RESULT, MR_MAPPER_ADD, A, B) || concatenate(machine, RESULT, A, B);
            break;
        case MR_MAPPER_SUBTRACT:
            is_usual = calculate(RESULT, MR_MAPPER_SUBTRACT, A, B);
            break;
        case MR_MAPPER_MULTIPLY:
            is_usual = calculate(RESULT, MR_MAPPER_MULTIPLY, A, B);
            break;
        case MR_MAPPER_DIVIDE:
            is_usual = calculate(RESULT, MR_MAPPER_DIVIDE, A, B);
            break;
        case MR_MAPPER_QUOTIENT:
            is_usual = calculate(RESULT, MR_MAPPER_QUOTIENT, A, B);
            break;
        case MR_MAPPER_REMAINDER:
            is_usual = calculate(RESULT, MR_MAPPER_REMAINDER, A, B);
            break;
        case MR_MAPPER_POWER:
            is_usual = calculate(RESULT, MR_MAPPER_POWER, A, B);
            break;
        case MR_MAPPER_EQUAL:
            is_usual = equal(RESULT, scanned(machine, A), B);
            break;
        case MR_MAPPER_LESS:
            is_usual = less(RESULT, scanned(machine, A), B);
            break;
        case MR_MAPPER_IN:
            is_usual = is_member(RESULT, scanned(machine, A), B) || is_substring(machine, RESULT, A, B);
            break;
        case MR_MAPPER_NOT:
            is_usual = set_bool(RESULT, !is_true(A));
            break;
        default:
            __builtin_unreachable();
        }
    }
    return 0;
}

mr_mapper_stop mr_mapper_run(mr_mapper *machine, const uint8_t *input, mr_mapper_record *records, size_t count,
                             size_t *next)
{
    const uint32_t plain_type = plain_key_type(machine);
    /* Pairs point into the text, so that is kept until the run ends. Each record finds most of the buffer free. */
    const uint8_t *text_full = machine->text + (machine->text_end - machine->text) / 8;
    const mr_mapper_pair *pairs_full = machine->pairs + MR_MAPPER_BATCH;
    machine->next_text = machine->text;
    machine->next_pair = machine->pairs;
    for (; *next < count && machine->next_pair < pairs_full && machine->next_text <= text_full; ++*next) {
        mr_mapper_record *record = records + *next;
        mr_mapper_pair *first_pair = machine->next_pair;
        machine->next_item = machine->items;
        machine->work_left = ((int64_t)record->size + 1) * WORK_PER_BYTE;
        machine->measured.size = 0;
        machine->registers[0] = (value){.text = input + record->start, .size = record->size, .type = machine->record_type};
        const int is_usual = !record->is_declined && run_record(machine, plain_type);
        if (!is_usual || (!machine->key_type[0] && machine->next_pair > first_pair)) {
            machine->next_pair = first_pair;
            return is_usual ? MR_MAPPER_FIRST_KEY : MR_MAPPER_UNUSUAL;
        }
        record->pairs_end = (uint32_t)(machine->next_pair - machine->pairs);
    }
    return MR_MAPPER_PAUSED;
}
