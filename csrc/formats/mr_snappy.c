#include "formats/mr_snappy.h"

#include <string.h>

#include "base/mr_bytes.h"
#include "formats/mr_thrift.h"

#define BACKOFF_MAX 2048 /* maximum output bytes between attempts of decode_pairs() on data without pairs */
#define SLACK 96         /* bytes that the fast loop may access from the start of an element; a copy is at most 64 */

typedef struct {
    const uint8_t *in, *in_end;
    uint8_t *start, *out, *out_end;
} snappy;

/* Returns whether both buffers have enough bytes left for the fast loops, which overrun each element. */
static inline int has_slack(const snappy *s)
{
    return s->in_end - s->in > SLACK && s->out_end - s->out > SLACK;
}

static inline void move16(uint8_t *to, const uint8_t *from)
{
    uint8_t bytes[16];
    memcpy(bytes, from, sizeof bytes);
    memcpy(to, bytes, sizeof bytes);
}

/* Copies `length` bytes from `offset` bytes back in the output. If the ranges overlap, the pattern repeats. */
static inline void copy_match(uint8_t *out, size_t offset, size_t length, size_t out_left)
{
    if (out_left < SLACK) {
        for (size_t i = 0; i < length; i++)
            out[i] = (out - offset)[i];
        return;
    }
    /* Repeat a pattern of 1, 2, 4 or 8 bytes in a register, because a load that spans several recent stores stalls. */
    static const uint64_t repeaters[9] = {0, 0x0101010101010101, 0x0001000100010001, [4] = 0x100000001, [8] = 1};
    if (offset <= 8 && repeaters[offset]) {
        const uint64_t word = (mr_bytes_load(out - offset, 8) & UINT64_MAX >> (64 - 8 * offset)) * repeaters[offset];
        for (size_t position = 0; position < 64; position += sizeof word)
            memcpy(out + position, &word, sizeof word);
        return;
    }
    const uint8_t *from = out - offset, *end = out + length;
    /* Double the pattern until it covers 16 bytes, then copy 16 bytes at a time. */
    for (; offset < 16 && out < end; out += offset, offset *= 2)
        move16(out, from);
    for (; out < end; out += 16, from += 16)
        move16(out, from);
}

/* Decodes one literal or copy, with full bounds checks. Returns 0 if it is corrupt. */
static inline int decode_element(snappy *s)
{
    size_t tag = *s->in++, kind = tag & 3, length = (tag >> 2) + 1;
    size_t in_left = (size_t)(s->in_end - s->in), out_left = (size_t)(s->out_end - s->out);
    /* The operand after the tag is a copy's offset (1, 2 or 4 bytes), or the length of a literal over 60 bytes. */
    size_t operand_size = kind ? (size_t)1 << (kind - 1) : length > 60 ? length - 60 : 0;
    if (operand_size > in_left)
        return 0;
    size_t operand = in_left >= 4 ? mr_bytes_load(s->in, 4) & (((uint64_t)1 << 8 * operand_size) - 1)
                                  : mr_bytes_load(s->in, operand_size);
    s->in += operand_size;
    if (!kind) {
        length = operand_size ? operand + 1 : length;
        if (length > in_left - operand_size || length > out_left)
            return 0;
        memcpy(s->out, s->in, length);
        s->in += length;
    } else {
        size_t offset = kind == 1 ? tag >> 5 << 8 | operand : operand;
        length = kind == 1 ? (tag >> 2 & 7) + 4 : length;
        if (offset - 1 >= (size_t)(s->out - s->start) || length > out_left)
            return 0;
        copy_match(s->out, offset, length, out_left);
    }
    s->out += length;
    return 1;
}

/* The decoded form of a tag byte. A copy's offset is `offset` plus the next two bytes ANDed with `mask`. For a literal,
 * that sum is 0. */
typedef struct {
    uint16_t length; /* UINT16_MAX for a long literal or a copy with a 4-byte offset */
    uint16_t offset, mask;
    uint16_t offset_min; /* a copy with a smaller offset overlaps its source */
} tag_info;

#define LENGTH(t) ((t) % 4 == 1 ? (t) / 4 % 8 + 4 : (t) / 4 + 1)
#define IS_LONG(t) ((t) % 4 == 3 || ((t) % 4 == 0 && (t) / 4 >= 60))
#define TAG(t)                                                               \
    {IS_LONG(t) ? UINT16_MAX : LENGTH(t), (t) % 4 == 1 ? (t) / 32 * 256 : 0, \
     (t) % 4 == 1   ? 0xFF                                                   \
     : (t) % 4 == 2 ? 0xFFFF                                                 \
                    : 0,                                                     \
     (t) % 4 ? LENGTH(t) : 0}
#define TAGS_4(t) TAG(t), TAG(t + 1), TAG(t + 2), TAG(t + 3)
#define TAGS_16(t) TAGS_4(t), TAGS_4(t + 4), TAGS_4(t + 8), TAGS_4(t + 12)
#define TAGS_64(t) TAGS_16(t), TAGS_16(t + 16), TAGS_16(t + 32), TAGS_16(t + 48)
static const tag_info tag_table[256] = {TAGS_64(0), TAGS_64(64), TAGS_64(128), TAGS_64(192)};

/* Decodes about `max_output` bytes, stopping at the first long, overlapping or invalid element.
 *
 * Literals and copies run the same instructions, because in text their order is unpredictable. Both candidates for the
 * next tag are loaded before one is chosen. Each element copies at least `copy_size` bytes, regardless of its length.
 */
static inline void decode_short_elements(snappy *s, size_t max_output, size_t copy_size)
{
    const uint8_t *in = s->in, *in_limit = s->in_end - SLACK, *start = s->start, *out_limit = s->out_end - SLACK;
    uint8_t *out = s->out;
    if (out_limit - out > (ptrdiff_t)max_output)
        out_limit = out + max_output;
    for (size_t tag = *in; in < in_limit && out < out_limit;) {
        const tag_info *info = &tag_table[tag];
        size_t kind = tag & 3, length = info->length;
        size_t offset = (mr_bytes_load(in + 1, 2) & info->mask) + info->offset;
        if (length > 64 || offset < info->offset_min || offset > (size_t)(out - start))
            break;
        /* Optimization barrier: otherwise the compiler derives the next tag's addresses from the sums below, which
         * delays the loads. */
        const uint8_t *literal = in + 1;
        __asm__("" : "+r"(literal));
        const uint8_t *match = out - offset, *after_copy = literal + kind, *after_literal = literal + (tag >> 2) + 1;
        size_t tag_after_copy = in[kind + 1], tag_after_literal = in[(tag >> 2) + 2];
        /* Optimization barrier: otherwise the compiler moves the loads into branches. */
        __asm__(""
                : "+r"(match), "+r"(after_copy), "+r"(tag_after_copy), "+r"(literal), "+r"(after_literal),
                  "+r"(tag_after_literal));
        const uint8_t *from = kind ? match : literal;
        in = kind ? after_copy : after_literal;
        tag = kind ? tag_after_copy : tag_after_literal;
        for (size_t i = 0; i < copy_size; i += 16)
            move16(out + i, from + i);
        if (__builtin_expect(length > copy_size, 0))
            for (size_t i = copy_size; i < 64; i += 16)
                move16(out + i, from + i);
        out += length;
    }
    s->in = in;
    s->out = out;
}

/* Decodes consecutive pairs of a literal and a copy that total 8 bytes. Returns the number of bytes written.
 *
 * An array of 64-bit numbers consists almost entirely of such pairs: a number's low bytes are new, and its high bytes
 * repeat an earlier number. One load fetches both tags, and one store writes the number, so the CPU can forward it to
 * the next pair's load.
 */
static inline size_t decode_pairs(snappy *s)
{
    static const uint64_t literal_bytes[4] = {0xFF, 0xFFFF, 0xFFFFFF, 0xFFFFFFFF};
    const uint8_t *in = s->in;
    uint8_t *start = s->start;
    const size_t first = (size_t)(s->out - start), in_left = (size_t)(s->in_end - in),
                 out_left = (size_t)(s->out_end - s->out);
    /* A pair also takes at most 8 input bytes. */
    const size_t last = first + (in_left < out_left ? in_left : out_left) - 8;
    size_t position = first;
    for (; position <= last; position += 8) {
        uint64_t word = mr_bytes_load(in, 8);
        if (word & 0xF3) /* not a literal of 1 to 4 bytes */
            break;
        /* The literal has literal_extra + 1 bytes, and `copy` holds the input after it. */
        size_t literal_extra = word >> 2 & 3, copy = (word >> 16) >> (2 * word & 63);
        const tag_info *info = &tag_table[copy & 0xFF];
        size_t offset = (copy >> 8 & info->mask) + info->offset;
        if (literal_extra + info->length != 7 || offset < 8 || offset > position)
            break;
        uint64_t match = mr_bytes_load(start + (position - offset), 8);
        uint64_t number = match ^ ((match ^ word >> 8) & literal_bytes[literal_extra]);
        memcpy(start + position, &number, sizeof number);
        in += literal_extra + 3 + (copy & 3);
    }
    s->in = in;
    s->out = start + position;
    return position - first;
}

mr_status mr_snappy_decompress(const uint8_t *in, size_t in_size, uint8_t *out, size_t out_size)
{
    mr_thrift head = {in, in + in_size, MR_OK};
    if (mr_thrift_varint(&head) != out_size || head.status != MR_OK)
        return MR_CORRUPT;
    snappy s = {head.at, head.end, out, out, out + out_size};
    /* Try the decoder for 64-bit numbers, and back off exponentially while it yields little. */
    for (size_t backoff = 0; s.in < s.in_end;) {
        if (has_slack(&s))
            backoff = decode_pairs(&s) >= 64 ? 0 : (2 * backoff + 1) % BACKOFF_MAX;
        const uint8_t *backoff_start = s.out;
        for (size_t done = 0; done <= backoff && s.in < s.in_end; done = (size_t)(s.out - backoff_start)) {
            if (has_slack(&s) && out_size / 5 > in_size / 2) /* data that compresses well has many long copies */
                decode_short_elements(&s, backoff - done, 32);
            else if (has_slack(&s))
                decode_short_elements(&s, backoff - done, 16);
            if (s.in < s.in_end && !decode_element(&s))
                return MR_CORRUPT;
        }
    }
    return s.out == s.out_end ? MR_OK : MR_CORRUPT;
}
