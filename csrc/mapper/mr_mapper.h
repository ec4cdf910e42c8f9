/* A register machine that runs translated Python mappers on slices of the input, without Python objects.
 *
 * The machine knows only the common case of each operation, and has no errors. Where it cannot be sure of CPython's
 * result, it drops the pairs of the record and stops, so that the caller can run the record in CPython. This dual-mode
 * execution is that of Tuplex (Spiegelberg et al., SIGMOD 2021). mrcore/engine/translation makes the programs.
 *
 * Any program that passes mr_mapper_prepare() is safe to run, however little sense it makes:
 *   - Each value carries its type, which each instruction checks.
 *   - Text and the items of lists have separate buffers, and records are copied in. So a register that an earlier
 *     record has left still points to text, or to whole values. Such text may be invalid UTF-8.
 *   - Only NEXT jumps backwards, and it stops a record whose work is out of proportion to its size.
 */
#ifndef MR_MAPPER_H
#define MR_MAPPER_H

#include <stddef.h>
#include <stdint.h>

#define MR_MAPPER_PADDING 80            /* readable bytes before and after all text; in `text`, also writable */
#define MR_MAPPER_REGISTERS_MAX 4096    /* whose offsets fit an operand */
#define MR_MAPPER_BATCH 256             /* pairs after which a run stops, so that they stay in the L1 cache */
#define MR_MAPPER_CACHED_POINTS 0x20000 /* the two planes of Unicode that have cased letters and emoji */
#define MR_MAPPER_UNUSUAL_CASE 1        /* in place of a lower-case letter: only CPython can tell */

/* Each operation with what its first operand is. The other operands are the registers a, b and c. */
#define MR_MAPPER_OPERATIONS(X)                                                                                    \
    X(END, REGISTER)         /* the record is done */                                                              \
    X(FALL_BACK, REGISTER)   /* CPython must run the record */                                                     \
    X(JUMP, FORWARD)         /* always */                                                                          \
    X(IF_TRUE, FORWARD)      /* jumps if a */                                                                      \
    X(IF_FALSE, FORWARD)     /* jumps if not a */                                                                  \
    X(NEXT, ANYWHERE)        /* unless the list a is empty: moves its first item to b, and jumps */                \
    X(EMIT, REGISTER)        /* yield a, b */                                                                      \
    X(EMIT_EACH, REGISTER)   /* for item in a: yield item, b */                                                    \
    X(MOVE, REGISTER)        /* a */                                                                               \
    X(PACK, REGISTER)        /* the tuple of the registers from a to b */                                          \
    X(AS_TUPLE, REGISTER)    /* a, which must be a tuple */                                                        \
    X(UNPACK, REGISTER)      /* list(a) of a list or tuple, which must have at least b and at most c items */      \
    X(ITEM, REGISTER)        /* a[b] */                                                                            \
    X(SLICE, REGISTER)       /* a[b:c] */                                                                          \
    X(LENGTH, REGISTER)      /* len(a) */                                                                          \
    X(SPLIT, REGISTER)       /* a.split(b, c) */                                                                   \
    X(STRIP, REGISTER)       /* a.strip(b); unless b is None, c is the bitmap of its characters */                 \
    X(LSTRIP, REGISTER)      /* a.lstrip(b), with the same c */                                                    \
    X(RSTRIP, REGISTER)      /* a.rstrip(b), with the same c */                                                    \
    X(LOWER, REGISTER)       /* a.lower() */                                                                       \
    X(STARTS_WITH, REGISTER) /* a.startswith(b) */                                                                 \
    X(ENDS_WITH, REGISTER)   /* a.endswith(b) */                                                                   \
    X(TO_INT, REGISTER)      /* int(a) */                                                                          \
    X(TO_FLOAT, REGISTER)    /* float(a) */                                                                        \
    X(ADD, REGISTER)         /* a + b */                                                                           \
    X(SUBTRACT, REGISTER)    /* a - b */                                                                           \
    X(MULTIPLY, REGISTER)    /* a * b, of numbers */                                                               \
    X(DIVIDE, REGISTER)      /* a / b */                                                                           \
    X(QUOTIENT, REGISTER)    /* a // b */                                                                          \
    X(REMAINDER, REGISTER)   /* a % b, of numbers */                                                               \
    X(POWER, REGISTER)       /* a ** b */                                                                          \
    X(EQUAL, REGISTER)       /* a == b */                                                                          \
    X(LESS, REGISTER)        /* a < b. The machine has no NaN, so NOT and these two give the other comparisons. */ \
    X(IN, REGISTER)          /* a in b, which is a set or text */                                                  \
    X(NOT, REGISTER)         /* not a */

#define MR_MAPPER_ENUMERATE(name, target) MR_MAPPER_##name,
typedef enum { MR_MAPPER_OPERATIONS(MR_MAPPER_ENUMERATE) MR_MAPPER_OPERATION_COUNT } mr_mapper_operation;

extern const char *const mr_mapper_operation_names[MR_MAPPER_OPERATION_COUNT];

typedef struct {
    uint16_t operation;
    uint16_t target; /* the register of the result, or the index of the instruction to jump to */
    uint16_t a, b, c;
} mr_mapper_instruction;

/* Bits, so that one test covers several types. 0 marks a free slot of a set. */
enum {
    MR_MAPPER_NONE = 1,
    MR_MAPPER_BOOL = 2,
    MR_MAPPER_INT = 4,
    MR_MAPPER_FLOAT = 8, /* never NaN */
    MR_MAPPER_STR = 16,  /* in UTF-8 */
    MR_MAPPER_BYTES = 32,
    MR_MAPPER_LIST = 64,
    MR_MAPPER_TUPLE = 128,
    MR_MAPPER_SET = 256, /* a constant hash table; its size is that of the slots, a power of two, and one is free */

    MR_MAPPER_INTEGRAL = MR_MAPPER_BOOL | MR_MAPPER_INT,
    MR_MAPPER_NUMBER = MR_MAPPER_INTEGRAL | MR_MAPPER_FLOAT,
    MR_MAPPER_TEXT = MR_MAPPER_STR | MR_MAPPER_BYTES,
    MR_MAPPER_SCALAR = MR_MAPPER_NONE | MR_MAPPER_NUMBER | MR_MAPPER_TEXT,
    MR_MAPPER_SEQUENCE = MR_MAPPER_LIST | MR_MAPPER_TUPLE
};

typedef struct mr_mapper_value {
    union {
        int64_t integer;
        double real;
        const uint8_t *text;
        const struct mr_mapper_value *items;
    };
    uint32_t size; /* bytes of text, or items; else 0 */
    uint32_t type;
} mr_mapper_value;

/* A key and a value in the encodings of mrcore/kernels/python/codec.pyx. An int value is not encoded. */
typedef struct {
    const uint8_t *key;
    union {
        int64_t integer;
        const uint8_t *value;
    };
    uint32_t key_size;
    uint32_t value_size; /* 0: the value is `integer` */
} mr_mapper_pair;

typedef struct {
    uint32_t start; /* in the input */
    uint32_t size;
    uint32_t is_declined; /* the machine must leave it to the caller */
    uint32_t pairs_end;   /* out: the index after that of its last pair */
} mr_mapper_record;

/* Returns the lower case of a character above ASCII if that is always one character with as many bytes, and else
 * MR_MAPPER_UNUSUAL_CASE. */
typedef uint32_t (*mr_mapper_lower_fn)(uint32_t point);

typedef struct {
    const mr_mapper_instruction *code;
    mr_mapper_value *registers; /* the first one gets the record; others begin with the program's constants */
    uint32_t record_type;       /* bytes, or str if the caller declines the records that are not UTF-8 */

    /* What the shuffle takes. */
    const char *key_type; /* the letters of a KeyCodec; empty: the task has had no key yet */
    uint32_t value_types; /* 0: every value counts as the int 1 */

    /* What the running Python says about characters. */
    mr_mapper_value spaces; /* the bitmap of white space in a str: bit p % 8 of byte p / 8 for the code point p */
    mr_mapper_lower_fn lower;
    uint32_t *lower_cache; /* MR_MAPPER_CACHED_POINTS results of `lower`; 0: not asked yet */

    /* The caller's buffers, each with its end and its first free place. A record that exceeds one falls back. */
    uint8_t *text, *text_end, *next_text;
    mr_mapper_value *items, *items_end, *next_item;
    mr_mapper_pair *pairs, *pairs_end, *next_pair;

    /* Of the current record. */
    int64_t work_left;        /* in bytes that instructions may scan */
    mr_mapper_value measured; /* the last long str whose characters were counted, and */
    uint32_t measured_length; /* their number */
} mr_mapper;

typedef enum {
    MR_MAPPER_PAUSED,   /* the records are done, or the batch of pairs is full */
    MR_MAPPER_UNUSUAL,  /* CPython must run the next record */
    MR_MAPPER_FIRST_KEY /* the same, but only because its first key decides the type of the task's keys */
} mr_mapper_stop;

/* Validates instructions, and replaces the numbers of their registers by offsets in bytes. Returns the index of the
 * first one that is not safe to run, or `count` if all are. */
size_t mr_mapper_prepare(mr_mapper_instruction *code, size_t count, size_t register_count);

/* Adds a member to the slots of a set. Returns 0 if sets cannot have it. */
int mr_mapper_set_add(mr_mapper_value *slots, uint32_t slot_count, const mr_mapper_value *member);

/* Runs records from the index *next on, and advances it past those that are done. Their pairs are then
 * [pairs, next_pair), and are valid until the next call. `input` must be the same buffer in all calls. */
mr_mapper_stop mr_mapper_run(mr_mapper *machine, const uint8_t *input, mr_mapper_record *records, size_t count,
                             size_t *next);

#endif
