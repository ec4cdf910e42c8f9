/* A register machine that runs translated Python mappers on slices of the input, without Python objects.
 *
 * The machine implements only the common case of each operation, and never raises errors. When it cannot guarantee
 * CPython's result, it discards the record's output pairs and stops, so that the caller can fall back to CPython for
 * that record. This is the dual-mode execution of Tuplex (Spiegelberg et al., SIGMOD 2021). mrcore/engine/translation
 * compiles the programs.
 *
 * Any program that passes mr_mapper_prepare() is safe to run, even a nonsensical one:
 *   - Each value carries its type, which each instruction checks.
 *   - Text and list items have separate buffers, and records are copied in. A stale register from an earlier record
 *     therefore still points to text or to whole values, although that text may be invalid UTF-8.
 *   - Only NEXT jumps backwards, and it stops a record whose work is out of proportion to its size.
 */
#ifndef MR_MAPPER_H
#define MR_MAPPER_H

#include <stddef.h>
#include <stdint.h>

#include "text/mr_runs.h"

#define MR_MAPPER_PADDING 80            /* readable bytes before and after all text; in `text`, also writable */
#define MR_MAPPER_REGISTERS_MAX 4096    /* so that their byte offsets fit in a 16-bit operand */
#define MR_MAPPER_BATCH 256             /* a run pauses at this many pairs, so that they stay in the L1 cache */
#define MR_MAPPER_CACHED_POINTS 0x20000 /* the two planes of Unicode that have cased letters and emoji */
#define MR_MAPPER_UNUSUAL_CASE 1        /* returned instead of a lower-case letter: `lower_text` is needed */

/* Each operation, and the kind of its `target` operand. The other operands are the registers a, b and c. */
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
    X(MARK, REGISTER)        /* the size of the stack, on which a list is built */                                 \
    X(PUSH, REGISTER)        /* puts a on the stack */                                                             \
    X(COLLECT, REGISTER)     /* pops the list of all that was pushed since the MARK that gave a */                 \
    X(RANGE, REGISTER)       /* list(range(a, b, c)) */                                                            \
    X(GET, REGISTER)         /* a.get(b, c) of a JSON object */                                                    \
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
    X(JOIN, REGISTER)        /* a.join(b) */                                                                       \
    X(REPLACE, REGISTER)     /* a.replace(b, c) */                                                                 \
    X(COUNT, REGISTER)       /* a.count(b) of text */                                                              \
    X(FIND, REGISTER)        /* a.find(b) */                                                                       \
    X(DECODE, REGISTER)      /* a.decode() */                                                                      \
    X(FIND_RUNS, REGISTER)   /* b.findall(a); c is whether the pattern b can match LF */                           \
    X(SPLIT_CLASS, REGISTER) /* b.split(a); c has the MR_MAPPER_CLASS_ flags of the pattern b */                   \
    X(IS_OF_CLASS, REGISTER) /* a.isalpha() or the like, with the class b; c is whether bytes have it */           \
    X(PARSE_JSON, REGISTER)  /* json.loads(a) */                                                                   \
    X(PARSE_CSV, REGISTER)   /* next(csv.reader([a], delimiter=b)); c is csv.field_size_limit() */                 \
    X(TO_STR, REGISTER)      /* str(a) */                                                                          \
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
    X(IN, REGISTER)          /* a in b */                                                                          \
    X(NOT, REGISTER)         /* not a */

#define MR_MAPPER_ENUMERATE(name, target) MR_MAPPER_##name,
typedef enum { MR_MAPPER_OPERATIONS(MR_MAPPER_ENUMERATE) MR_MAPPER_OPERATION_COUNT } mr_mapper_operation;

extern const char *const mr_mapper_operation_names[MR_MAPPER_OPERATION_COUNT];

typedef struct {
    uint16_t operation;
    uint16_t target; /* the register of the result, or the index of the instruction to jump to */
    uint16_t a, b, c;
} mr_mapper_instruction;

/* Value types. They are bit flags, so that one test covers several types. 0 marks an empty slot of a set. */
enum {
    MR_MAPPER_NONE = 1,
    MR_MAPPER_BOOL = 2,
    MR_MAPPER_INT = 4,
    MR_MAPPER_FLOAT = 8, /* never NaN */
    MR_MAPPER_STR = 16,  /* in UTF-8 */
    MR_MAPPER_BYTES = 32,
    MR_MAPPER_LIST = 64,
    MR_MAPPER_TUPLE = 128,
    MR_MAPPER_SET = 256,      /* a constant hash table of `size` slots: 0, or a power of two with an empty slot */
    MR_MAPPER_OBJECT = 512,   /* a JSON object of `size` members; its items are a key, a value, a key and so on */
    MR_MAPPER_OPAQUE = 1024,  /* a valid value in a JSON object that only CPython can hold, such as NaN */
    MR_MAPPER_PATTERN = 2048, /* a constant class of characters */

    MR_MAPPER_INTEGRAL = MR_MAPPER_BOOL | MR_MAPPER_INT,
    MR_MAPPER_NUMBER = MR_MAPPER_INTEGRAL | MR_MAPPER_FLOAT,
    MR_MAPPER_TEXT = MR_MAPPER_STR | MR_MAPPER_BYTES,
    MR_MAPPER_SCALAR = MR_MAPPER_NONE | MR_MAPPER_NUMBER | MR_MAPPER_TEXT,
    MR_MAPPER_SEQUENCE = MR_MAPPER_LIST | MR_MAPPER_TUPLE
};

enum { MR_MAPPER_CLASS_HAS_NEWLINE = 1, MR_MAPPER_CLASS_IS_REPEATED = 2 };

typedef struct mr_mapper_value {
    union {
        int64_t integer;
        double real;
        const uint8_t *text;
        const struct mr_mapper_value *items;
        const mr_runs_rule *rule;
    };
    uint32_t size; /* number of bytes or items; 0 for other types */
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
    uint32_t start; /* offset in the input */
    uint32_t size;
    uint32_t is_declined; /* set by the caller to force a fallback to CPython */
    uint32_t pairs_end;   /* output: the index after the record's last pair */
} mr_mapper_record;

/* Returns the lower case of a non-ASCII code point if it is always a single character of the same UTF-8 length.
 * Otherwise returns MR_MAPPER_UNUSUAL_CASE. */
typedef uint32_t (*mr_mapper_lower_fn)(uint32_t point);

/* Writes the lower case of any str to `out`. Returns its size, or -1 if that exceeds `room` or the text is invalid. */
typedef ptrdiff_t (*mr_mapper_lower_text_fn)(const uint8_t *text, size_t size, uint8_t *out, size_t room);

typedef struct {
    const mr_mapper_instruction *code;
    /* Register 0 receives the record; the others are initialized with the program's constants. */
    mr_mapper_value *registers;
    uint32_t record_type; /* bytes, or str if the caller sets is_declined on invalid UTF-8 */

    /* The types that the shuffle accepts. */
    const char *key_type;   /* the type letters of a KeyCodec; empty until the task's first key */
    uint32_t value_types;   /* accepted value types; 0 replaces every value with the int 1 */
    uint32_t is_descending; /* whether the keys have a descending order, in which None cannot be the whole key */

    /* Unicode properties, taken from the running Python. */
    mr_mapper_value spaces; /* the bitmap of white space in a str: bit p % 8 of byte p / 8 for the code point p */
    mr_mapper_lower_fn lower;
    mr_mapper_lower_text_fn lower_text;
    uint32_t *lower_cache; /* MR_MAPPER_CACHED_POINTS results of `lower`; 0 if not cached yet */

    const mr_dispatch *cpu_path; /* for the kernels of UTF-8, JSON strings and runs */

    /* Caller-allocated buffers: start, end and next free position. A record that overflows a buffer falls back. */
    uint8_t *text, *text_end, *next_text;
    mr_mapper_value *items, *items_end, *next_item;
    mr_mapper_pair *pairs, *pairs_end, *next_pair;

    /* State of the current record. */
    mr_mapper_value *stack;   /* the last value pushed; it grows down from `items_end` towards `next_item` */
    int64_t work_left;        /* remaining work budget, in bytes that instructions may scan */
    mr_mapper_value measured; /* the last long str whose characters were counted */
    uint32_t measured_length; /* its cached character count */
} mr_mapper;

typedef enum {
    MR_MAPPER_PAUSED,   /* the records are done, or the batch of pairs is full */
    MR_MAPPER_UNUSUAL,  /* CPython must run the next record */
    MR_MAPPER_FIRST_KEY /* CPython must run the next record, only to determine the task's key type from it */
} mr_mapper_stop;

/* Validates the instructions, and converts their register numbers to byte offsets. Returns the index of the first
 * unsafe instruction, or `count` if all are safe. */
size_t mr_mapper_prepare(mr_mapper_instruction *code, size_t count, size_t register_count);

/* Inserts a member into the hash slots of a constant set. Returns 0 if it is not a scalar. */
int mr_mapper_set_add(mr_mapper_value *slots, uint32_t slot_count, const mr_mapper_value *member);

/* Runs the program on the records starting at index *next, and advances *next past the completed records. Their output
 * is in [pairs, next_pair) until the next call. `input` must be the same buffer in all calls. */
mr_mapper_stop mr_mapper_run(mr_mapper *machine, const uint8_t *input, mr_mapper_record *records, size_t count,
                             size_t *next);

#endif
